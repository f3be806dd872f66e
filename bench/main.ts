// `npm run bench -- NAME...`: all benchmarks without a name. README.md lists them.
import { benchCommandLine } from './command-line.ts';
import { benchControlPlane } from './control-plane.ts';
import { benchConverge } from './converge.ts';
import { benchDeploy } from './deploy.ts';
import { benchDockerApi } from './docker-api.ts';
import { benchEncryption } from './encryption.ts';
import { benchFailover } from './failover.ts';
import { benchIngress } from './ingress.ts';
import { benchMemory } from './memory.ts';
import { benchMesh } from './mesh.ts';
import { benchMetrics } from './metrics.ts';
import { benchOverlay } from './overlay.ts';
import { findUnpackedDocker } from './peer-programs.ts';
import { benchPull } from './pull.ts';
import { benchRaft } from './raft.ts';
import { benchRebuild } from './rebuild.ts';
import { benchSpread } from './spread.ts';
import { benchStack } from './stack.ts';
import { benchStart } from './start.ts';
import { benchSwarm } from './swarm.ts';
import { benchVolumeCopy } from './volume-copy.ts';

const BENCHMARKS: Readonly<Record<string, () => Promise<void>>> = {
  start: benchStart,
  memory: benchMemory,
  raft: benchRaft,
  failover: benchFailover,
  pull: benchPull,
  spread: benchSpread,
  mesh: benchMesh,
  ingress: benchIngress,
  overlay: benchOverlay,
  encryption: benchEncryption,
  swarm: benchSwarm,
  converge: benchConverge,
  deploy: benchDeploy,
  rebuild: benchRebuild,
  'control-plane': benchControlPlane,
  'command-line': benchCommandLine,
  stack: benchStack,
  'docker-api': benchDockerApi,
  metrics: benchMetrics,
  'volume-copy': benchVolumeCopy,
};

findUnpackedDocker();
const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(BENCHMARKS);
for (const name of names) {
  const benchmark = BENCHMARKS[name];
  if (benchmark === undefined) {
    console.error(`there is no benchmark "${name}"; known are ${Object.keys(BENCHMARKS).join(', ')}`);
    process.exit(2);
  }
  await benchmark();
}
