// `npm run bench -- NAME... [--against COMMIT [--runs N]]`: all benchmarks without a name. README.md lists them.

import { parseArgs } from 'node:util';
import { describeError, SkepError } from '../lib/errors.ts';
import { buildCommit, compareBuilds, type Subject } from './against.ts';
import { benchCommandLine } from './command-line.ts';
import { benchControlPlane } from './control-plane.ts';
import { benchConverge } from './converge.ts';
import { benchDeploy } from './deploy.ts';
import { benchDockerApi } from './docker-api.ts';
import { benchEncryption } from './encryption.ts';
import { benchFailover } from './failover.ts';
import { benchIngress } from './ingress.ts';
import { benchMemory } from './memory.ts';
import { fetchWebArchive } from './mesh/web-server.ts';
import { benchMesh } from './mesh.ts';
import { benchMetrics } from './metrics.ts';
import { benchNodes } from './nodes.ts';
import { benchOverlay } from './overlay.ts';
import { findUnpackedDocker } from './peer-programs.ts';
import { benchPull } from './pull.ts';
import { benchRaft } from './raft.ts';
import { benchRebuild } from './rebuild.ts';
import { benchServer } from './server.ts';
import { benchSpread } from './spread.ts';
import { benchStack } from './stack.ts';
import { benchStart } from './start.ts';
import { benchNomad, benchSecret, benchSwarm, benchUpdate } from './swarm.ts';
import { benchUpload } from './upload.ts';
import { benchVolumeCopy } from './volume-copy.ts';

interface Benchmark {
  run(): Promise<void>;
  readonly subject: Subject;
  /** Downloads what it needs, because comparisons run without a network. */
  readonly fetch?: () => Promise<unknown>;
}

const BENCHMARKS: Readonly<Record<string, Benchmark>> = {
  start: { run: benchStart, subject: 'modules' },
  memory: { run: benchMemory, subject: 'programs' },
  server: { run: benchServer, subject: 'programs' },
  raft: { run: benchRaft, subject: 'modules' },
  failover: { run: benchFailover, subject: 'modules' },
  pull: { run: benchPull, subject: 'programs' },
  spread: { run: benchSpread, subject: 'modules' },
  mesh: { run: benchMesh, subject: 'programs', fetch: fetchWebArchive },
  ingress: { run: benchIngress, subject: 'modules' },
  upload: { run: benchUpload, subject: 'modules' },
  overlay: { run: benchOverlay, subject: 'modules' },
  encryption: { run: benchEncryption, subject: 'modules' },
  swarm: { run: benchSwarm, subject: 'programs' },
  update: { run: benchUpdate, subject: 'programs' },
  nodes: { run: benchNodes, subject: 'modules' },
  secret: { run: benchSecret, subject: 'programs' },
  nomad: { run: benchNomad, subject: 'programs' },
  converge: { run: benchConverge, subject: 'modules' },
  deploy: { run: benchDeploy, subject: 'programs' },
  rebuild: { run: benchRebuild, subject: 'programs' },
  'control-plane': { run: benchControlPlane, subject: 'modules' },
  'command-line': { run: benchCommandLine, subject: 'programs' },
  stack: { run: benchStack, subject: 'modules' },
  'docker-api': { run: benchDockerApi, subject: 'programs' },
  metrics: { run: benchMetrics, subject: 'programs' },
  'volume-copy': { run: benchVolumeCopy, subject: 'modules' },
};

function benchmarkOf(name: string): Benchmark {
  const benchmark = Object.hasOwn(BENCHMARKS, name) ? BENCHMARKS[name] : undefined;
  if (benchmark !== undefined) return benchmark;
  const known = Object.keys(BENCHMARKS).join(', ');
  throw new SkepError('NOT_FOUND', `there is no benchmark "${name}"; known are ${known}`);
}

async function readArguments() {
  const { values, positionals } = parseArgs({
    options: { against: { type: 'string' }, runs: { type: 'string' } },
    allowPositionals: true,
  });
  const runs = Number(values.runs ?? 3);
  if (!Number.isInteger(runs) || runs < 1 || (values.runs !== undefined && values.against === undefined)) {
    throw new SkepError('INVALID_ARGUMENT', '--runs needs --against, and a whole number from 1 on');
  }
  const names = positionals.length > 0 ? positionals : Object.keys(BENCHMARKS);
  const chosen = names.map((name) => ({ name, ...benchmarkOf(name) }));
  return {
    chosen,
    runs,
    other: values.against === undefined ? undefined : await buildCommit(values.against),
  };
}

const { chosen, runs, other } = await readArguments().catch((thrown: unknown) => {
  console.error(describeError(thrown));
  process.exit(2);
});
findUnpackedDocker();
for (const { name, run, subject, fetch } of chosen) {
  await fetch?.();
  if (other === undefined) await run();
  else compareBuilds(name, subject, other, runs);
}
