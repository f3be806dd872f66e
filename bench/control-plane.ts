// Managers of large clusters: first their decisions in this process, then complete managers with disks and agents.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Service } from '../lib/domain/objects.ts';
import { projectRoot } from '../platform/project.ts';
import {
  type ClusterInMemory,
  countPlaced,
  type Effort,
  effortOf,
  puts,
  sampleService,
  startCluster,
} from './control-plane/cluster-in-memory.ts';
import { benchWholeCluster } from './control-plane/whole-cluster.ts';
import { median, summarize } from './statistics.ts';

const NODES = 1_000;
const SERVICES = 100;
const REPLICAS = 1_000;
const ROUNDS = 3;
const SCALINGS = 31;

interface Placing {
  readonly placed: number;
  readonly wallMs: number;
  readonly processorMs: number;
  readonly residentMb: number;
}

async function place(nodes: number, services: number, replicas: number): Promise<Placing> {
  const program = join(projectRoot(), 'dist', 'bench', 'control-plane', 'place-tasks.js');
  const { stdout } = await promisify(execFile)(process.execPath, [
    program,
    ...[nodes, services, replicas].map(String),
  ]);
  return JSON.parse(stdout) as Placing;
}

async function benchPlacing(): Promise<void> {
  console.log('only the scheduler, with a store that applies each pass');
  const medians: number[] = [];
  for (const [nodes, services, replicas, rounds] of [
    [NODES, SERVICES, REPLICAS / 10, ROUNDS],
    [NODES, SERVICES, REPLICAS, ROUNDS],
    [10 * NODES, 10 * SERVICES, REPLICAS, 1],
  ] as const) {
    const runs: Placing[] = [];
    for (let round = 0; round < rounds; round++) runs.push(await place(nodes, services, replicas));
    const rates = runs.map(({ placed, processorMs }) => placed / (processorMs / 1_000));
    medians.push(median(runs.map(({ processorMs }) => processorMs)));
    console.log(
      `  ${services * replicas} tasks on ${nodes} nodes: ${summarize(rates, 0)} per second of processor time, ` +
        `${summarize(
          runs.map(({ wallMs }) => wallMs),
          0,
        )} ms, ${summarize(
          runs.map(({ residentMb }) => residentMb),
          0,
        )} MB`,
    );
  }
  console.log(
    `  ten times the tasks take ${((medians[1] ?? 0) / (medians[0] ?? 1)).toFixed(1)} times as long`,
  );
}

function show(what: string, { wallMs, processorMs, longestTurnMs }: Effort): void {
  const figures = [wallMs, processorMs, longestTurnMs].map((ms) => ms.toFixed(0));
  console.log(
    `  ${what}: ${figures[0]} ms, ${figures[1]} ms of processor time, longest event loop turn ${figures[2]} ms`,
  );
}

/** Creates services, and waits until all tasks have a node. */
async function fill(cluster: ClusterInMemory): Promise<void> {
  const placed = countPlaced(cluster.store);
  const services = Array.from({ length: SERVICES }, (_, place) =>
    sampleService(`service-${place}`, REPLICAS),
  );
  await cluster.store.update(() => puts(services));
  await cluster.until(() => placed.count() >= SERVICES * REPLICAS);
  placed.stop();
}

async function loseNode(cluster: ClusterInMemory): Promise<void> {
  const { store, nodes } = cluster;
  const lost = store.view().nodes.get(nodes[0]?.id ?? '');
  if (lost === undefined) return;
  const count = store.view().tasksOfNode(lost.id).length;
  const placed = countPlaced(store);
  await store.update(() => puts([{ ...lost, status: { ...lost.status, state: 'down' } }]));
  await cluster.until(() => placed.count() >= count);
  placed.stop();
}

async function scaleByOne(cluster: ClusterInMemory, serviceId: string): Promise<void> {
  const placed = countPlaced(cluster.store);
  await cluster.store.update((view) => {
    const service = view.services.get(serviceId) as Service;
    const { mode } = service.spec;
    const replicas = mode.kind === 'replicated' ? mode.replicas + 1 : 0;
    return puts([{ ...service, spec: { ...service.spec, mode: { kind: 'replicated', replicas } } }]);
  });
  await cluster.until(() => placed.count() >= 1);
  placed.stop();
}

/** Measures the processor time to place one more task, alternating between an empty and a full cluster. */
async function benchScaling(full: ClusterInMemory): Promise<void> {
  const empty = await startCluster(NODES);
  const times = new Map<ClusterInMemory, number[]>([
    [empty, []],
    [full, []],
  ]);
  const service = sampleService('scaled', 0);
  for (const cluster of times.keys()) await cluster.store.update(() => puts([service]));
  for (let round = 0; round < SCALINGS; round++) {
    for (const [cluster, figures] of times) {
      figures.push((await effortOf(() => scaleByOne(cluster, service.id))).processorMs);
    }
  }
  const [inEmpty = [], inFull = []] = [...times.values()];
  const ratio = (median(inFull) / median(inEmpty)).toFixed(2);
  console.log(
    `  scaling by one: ${summarize(inFull)} ms, in an empty cluster ${summarize(inEmpty)} ms, ratio ${ratio}`,
  );
  empty.close();
}

export async function benchControlPlane(): Promise<void> {
  await benchPlacing();
  await benchCluster();
  await benchWholeCluster(NODES, SERVICES * REPLICAS);
}

/** Prints the cost of creating services, losing a node and scaling, with all controllers. */
export async function benchCluster(): Promise<void> {
  console.log(`all controllers, ${SERVICES} services of ${REPLICAS} tasks on ${NODES} nodes`);
  const cluster = await startCluster(NODES);
  show('placing all tasks', await effortOf(() => fill(cluster)));
  show('replacing the tasks of a lost node', await effortOf(() => loseNode(cluster)));
  await benchScaling(cluster);
  cluster.close();
}
