// Kills a manager while a stack is deployed or removed. Afterwards, the stack must be complete or absent.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { disagreements } from './network-agreement.ts';
import {
  ask,
  containersOf,
  eventually,
  formatTask,
  isUp,
  pause,
  skep,
  type TestCluster,
} from './test-cluster.ts';

const PORT = 8091;
const WEB_REPLICAS = 2;
/** After this time, a command returns while the operation continues. */
const WAIT_TIMEOUT = '60s';

/** Long enough for the election of another leader. */
const AWAY_MS = 3_000;

/** The operations on each stack, in this order. A manager is killed during each one. */
const OPERATIONS = ['deploy', 'change', 'removal'] as const;
type Operation = (typeof OPERATIONS)[number];

/** Counts the results of the rounds. */
export interface KillTally {
  rounds: number;
  leadersKilled: number;
  /** The command reported success. */
  acknowledged: number;
  whole: number;
  /** The operation had no effect, so the user has to repeat it. */
  undone: number;
}

/** Returns a tally without rounds. */
export function newTally(): KillTally {
  return { rounds: 0, leadersKilled: 0, acknowledged: 0, whole: 0, undone: 0 };
}

export interface KillTrial {
  readonly cluster: TestCluster;
  readonly managers: readonly string[];
  readonly random: () => number;
  readonly tally: KillTally;
  readonly log: (line: string) => void;
}

/** Returns a stack file with each kind of object. The second version replaces one of the services. */
function stackFile(version: number): string {
  return `services:
  web:
    image: hello-web:1
    environment: { VERSION: "${version}" }
    ports: ["${PORT}:8080"]
    secrets: [key]
    configs: [settings]
    stop_grace_period: 1s
    deploy: { replicas: ${WEB_REPLICAS}, update_config: { parallelism: 0 } }
  side${version}:
    image: hello-web:1
    stop_grace_period: 1s
secrets:
  key: { content: sesame }
configs:
  settings: { content: "size = 3" }
`;
}

/** Returns the objects of a stack in this version; version 0 has none. */
function partsOfVersion(stack: string, version: number): readonly string[] {
  if (version === 0) return [];
  const services = [`service ${stack}_side${version}`, `service ${stack}_web ${version}`];
  return [
    `config ${stack}_settings`,
    `network ${stack}_default`,
    `secret ${stack}_key`,
    ...services,
    `stack ${stack}`,
  ];
}

/** Returns the existing objects of a stack, according to one manager. */
async function presentParts({ cluster }: KillTrial, stack: string, host: string): Promise<readonly string[]> {
  const isOwn = ({ spec }: { readonly spec: { readonly name: string } }) => spec.name.startsWith(`${stack}_`);
  return ask(
    cluster,
    async (call) => {
      const { services } = await call.listServices({});
      const { networks } = await call.listNetworks({});
      const files = await Promise.all(
        (['secret', 'config'] as const).map(async (kind) =>
          (await call.listFiles({ kind })).files.filter(isOwn).map(({ spec }) => `${kind} ${spec.name}`),
        ),
      );
      const { stacks } = await call.listStacks({});
      return [
        ...services.filter(isOwn).map(({ spec }) => {
          const version = /^VERSION=(.*)$/m.exec(spec.task.container.env.join('\n'))?.[1];
          return `service ${spec.name}${version === undefined ? '' : ` ${version}`}`;
        }),
        ...networks.filter(isOwn).map(({ spec }) => `network ${spec.name}`),
        ...files.flat(),
        ...stacks.filter(({ name }) => name === stack).map(({ name }) => `stack ${name}`),
      ].sort();
    },
    host,
  );
}

/** Waits until all managers agree on a complete version of the stack, and returns it. */
async function settledVersion(trial: KillTrial, stack: string): Promise<number> {
  let version = 0;
  await eventually(`${stack} is complete or absent`, async () => {
    const seen = await Promise.all(trial.managers.map((host) => presentParts(trial, stack, host)));
    const versions = seen.map((parts) =>
      [0, 1, 2].find((each) => partsOfVersion(stack, each).join() === parts.join()),
    );
    version = versions[0] ?? 0;
    const isSettled = versions.every((each) => each !== undefined && each === versions[0]);
    return isSettled ? '' : seen.map((parts) => parts.join()).join(' | ');
  });
  return version;
}

/** Waits until only the tasks and containers of this version exist, and all kernels match the store. */
async function awaitOnly({ cluster }: KillTrial, stack: string, version: number): Promise<void> {
  const wanted = version === 0 ? 0 : WEB_REPLICAS + 1;
  await eventually(`${wanted} tasks of ${stack}, their containers, and nothing else`, async () => {
    const request = { serviceReferences: [], nodeReferences: [], desiredRunning: false };
    const { tasks: all } = await ask(cluster, (call) => call.listTasks(request));
    const tasks = all.filter(({ serviceName }) => serviceName.startsWith(`${stack}_`));
    // Completed tasks remain in the history while their service exists.
    const open = tasks.filter((task) => isUp(task) || wanted === 0 || task.desiredState === 'RUNNING');
    const containers = (await containersOf(cluster)).length;
    if (open.length === wanted && open.every(isUp) && containers === wanted) return '';
    return `${containers} containers; ${tasks.map(formatTask).join('; ')}`;
  });
  await eventually('the kernels match the store', async () =>
    (await disagreements(cluster, 'h1')).join('; '),
  );
}

async function leaderOf({ cluster, managers }: KillTrial): Promise<string> {
  const { nodes } = await ask(cluster, (call) => call.listNodes({}));
  const leader = nodes.find(({ manager }) => manager?.leader === true)?.description?.hostname;
  return leader ?? managers[0] ?? 'h1';
}

async function run({ cluster }: KillTrial, host: string, stack: string, operation: Operation) {
  if (operation === 'removal')
    return skep(cluster, host, 'stack', 'rm', '--wait-timeout', WAIT_TIMEOUT, stack);
  const file = join(cluster.folder, `${operation}.yml`);
  await writeFile(file, stackFile(operation === 'deploy' ? 1 : 2));
  const words = ['stack', 'deploy', '--prune', '--quiet', '--wait-timeout', WAIT_TIMEOUT, '-c', file, stack];
  return skep(cluster, host, ...words);
}

/** Kills a manager during the operation, and checks that it was completed or had no effect. */
async function killDuring(
  trial: KillTrial,
  stack: string,
  operation: Operation,
  usualMs: number,
): Promise<void> {
  const { cluster, managers, random, tally, log } = trial;
  const [before, after] = { deploy: [0, 1], change: [1, 2], removal: [2, 0] }[operation] as [number, number];
  const leader = await leaderOf(trial);
  const pick = () => managers[Math.floor(random() * managers.length)] ?? leader;
  const [caller, victim] = [pick(), random() < 0.5 ? leader : pick()];
  const delayMs = random() * usualMs;
  const running = run(trial, caller, stack, operation);
  await pause(delayMs);
  await killDaemon(cluster.name, victim, { hold: true });
  // The tasks of the manager can only end after its restart.
  await Promise.race([running, pause(AWAY_MS)]);
  await releaseDaemon(cluster.name, victim);
  const { exitCode, stderr } = await running;
  const version = await settledVersion(trial, stack);
  const round = `${operation} of ${stack} at ${caller}, ${victim}${victim === leader ? ' (leader)' : ''} killed after ${delayMs.toFixed(0)} ms`;
  if (version !== before && version !== after) throw new Error(`${round}: it is in version ${version}`);
  if (exitCode === 0 && version !== after) throw new Error(`${round}: it was acknowledged without effect`);
  tally.rounds += 1;
  if (victim === leader) tally.leadersKilled += 1;
  if (exitCode === 0) tally.acknowledged += 1;
  if (version === after) tally.whole += 1;
  else tally.undone += 1;
  log(
    `${round}: ${version === after ? 'done' : 'undone'}; ${exitCode} ${stderr.trim().split('\n').at(-1) ?? ''}`,
  );
  if (version !== after) await mustRun(trial, stack, operation);
  await awaitOnly(trial, stack, after);
}

async function mustRun(trial: KillTrial, stack: string, operation: Operation): Promise<void> {
  const { exitCode, stderr } = await run(trial, 'h1', stack, operation);
  if (exitCode !== 0) throw new Error(`${operation} of ${stack}: ${stderr}`);
}

/** Measures the duration of each operation without a fault. */
export async function measureOperations(trial: KillTrial): Promise<ReadonlyMap<Operation, number>> {
  const usualMs = new Map<Operation, number>();
  for (const operation of OPERATIONS) {
    const startMs = Date.now();
    await mustRun(trial, 'measured', operation);
    usualMs.set(operation, Date.now() - startMs);
  }
  return usualMs;
}

/** Deploys, changes and removes stacks for this number of rounds, with a kill during each operation. */
export async function runStackKills(
  trial: KillTrial,
  rounds: number,
  usualMs: ReadonlyMap<Operation, number>,
): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    const operation = OPERATIONS[round % OPERATIONS.length] ?? 'deploy';
    const stack = `k${Math.floor(round / OPERATIONS.length)}`;
    await killDuring(trial, stack, operation, usualMs.get(operation) ?? 0);
  }
}
