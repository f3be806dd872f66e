// `npm run bench -- [start] [memory] [health] [scale] [raft] [failover] [pull] [build] [spread] [mesh] [ingress] [counted-connections] [overlay] [swarm] [converge] [deploy] [dns] [network-setup] [control-plane] [command-line] [stack] [docker-api] [dashboard] [page] [metrics]`: all of them without a name.
import { benchBuild } from './build.ts';
import { benchCommandLine } from './command-line.ts';
import { benchControlPlane } from './control-plane.ts';
import { benchConverge } from './converge.ts';
import { benchCountedConnections } from './counted-connections.ts';
import { benchDashboard } from './dashboard.ts';
import { benchDeploy } from './deploy.ts';
import { benchDns } from './dns.ts';
import { benchDockerApi } from './docker-api.ts';
import { benchFailover } from './failover.ts';
import { benchHealth } from './health.ts';
import { benchIngress } from './ingress.ts';
import { benchMemory } from './memory.ts';
import { benchMesh } from './mesh.ts';
import { benchMetrics } from './metrics.ts';
import { benchNetworkSetup } from './network-setup.ts';
import { benchOverlay } from './overlay.ts';
import { benchPage } from './page.ts';
import { findUnpackedDocker } from './peer-programs.ts';
import { benchPull } from './pull.ts';
import { benchRaft } from './raft.ts';
import { benchScale } from './scale.ts';
import { benchSpread } from './spread.ts';
import { benchStack } from './stack.ts';
import { benchStart } from './start.ts';
import { benchSwarm } from './swarm.ts';
import { benchVolumeCopy } from './volume-copy.ts';

const BENCHMARKS: Readonly<Record<string, () => Promise<void>>> = {
  start: benchStart,
  memory: benchMemory,
  health: benchHealth,
  scale: benchScale,
  raft: benchRaft,
  failover: benchFailover,
  pull: benchPull,
  build: benchBuild,
  spread: benchSpread,
  mesh: benchMesh,
  ingress: benchIngress,
  'counted-connections': benchCountedConnections,
  overlay: benchOverlay,
  swarm: benchSwarm,
  converge: benchConverge,
  deploy: benchDeploy,
  dns: benchDns,
  'network-setup': benchNetworkSetup,
  'control-plane': benchControlPlane,
  'command-line': benchCommandLine,
  stack: benchStack,
  'docker-api': benchDockerApi,
  page: benchPage,
  dashboard: benchDashboard,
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
