import type { Change, Cluster, Node, Service, StoreObject, Task } from '../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../lib/services/blank-service.ts';
import { initialNetworks } from '../../manager/allocator/initial-networks.ts';
import { CONTROLLERS, startControlLoop } from '../../manager/control-loop.ts';
import type { Store } from '../../manager/store/store.ts';
import { systemClock } from '../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import { clusterSample } from '../../test/samples/cluster.ts';
import { nodeDescription } from '../../test/samples/node.ts';
import { createReplicaStore } from './store-in-memory.ts';
import { threadMs } from './thread-time.ts';

const META = { version: 0, createdAtMs: 0, updatedAtMs: 0 };
let lastId = 0;

/** Returns a unique ID with the usual length. */
export function nextId(): string {
  lastId += 1;
  return lastId.toString(36).padStart(25, '0');
}

export function sampleCluster(): Cluster {
  return clusterSample({
    id: nextId(),
    rootAuthority: { certificatePem: 'certificate', keyPem: 'key' },
    joinTokens: { worker: 'worker', manager: 'manager' },
  });
}

export function sampleNode(place: number): Node {
  return {
    kind: 'node',
    id: nextId(),
    ...META,
    spec: { role: 'worker', availability: 'active', labels: { rack: `r${place % 20}` } },
    description: nodeDescription(`node-${place}`, {
      nanoCpus: 64e9,
      memoryBytes: 256 * 1024 ** 3,
      dataPathAddress: '',
      hostRoutes: [],
      encryptionKeys: [],
      logFormat: LOG_FORMAT,
    }),
    status: { state: 'ready', message: '', address: '' },
    routerAddress: `10.255.${place >> 8}.${place & 255}`,
    certificateExpiresAtMs: 0,
  };
}

export function sampleService(name: string, replicas: number): Service {
  const blank = blankServiceSpec(name, { kind: 'replicated', replicas }, 'web:1');
  const task = { ...blank.task, reservations: { nanoCpus: 1e7, memoryBytes: 16 * 1024 ** 2 } };
  return { kind: 'service', id: nextId(), ...META, spec: { ...blank, task }, specVersion: 1 };
}

export function puts(objects: readonly StoreObject[]): readonly Change[] {
  return objects.map((object) => ({ kind: 'put', object }));
}

/** The store and the control loop of a leader, without a disk. */
export interface ClusterInMemory {
  readonly store: Store;
  readonly nodes: readonly Node[];
  /** Waits until the condition is true, which is checked after each entry. */
  until(condition: () => boolean): Promise<void>;
  close(): void;
}

/** Returns a manager that does not run tasks. */
export function sampleManager(place: number): Node {
  const node = sampleNode(place);
  return { ...node, spec: { ...node.spec, role: 'manager', availability: 'drain' } };
}

/** Starts a cluster with idle nodes. */
export async function startCluster(nodeCount: number): Promise<ClusterInMemory> {
  const store = createReplicaStore();
  const nodes = Array.from({ length: nodeCount }, (_, place) => sampleNode(place));
  const context = { nowMs: Date.now(), newId: nextId };
  await store.update(() => puts([sampleCluster(), ...initialNetworks(context), sampleManager(nodeCount)]));
  for (let at = 0; at < nodes.length; at += 1_000) {
    await store.update(() => puts(nodes.slice(at, at + 1_000)));
  }
  const loop = startControlLoop({
    store,
    controllers: CONTROLLERS,
    clock: systemClock,
    newId: nextId,
    log: (level, message, fields) => {
      if (level === 'error') console.error(message, fields);
    },
  });
  return {
    store,
    nodes,
    until: (condition) =>
      new Promise((resolve) => {
        const unwatch = store.watch(() => {
          if (!condition()) return;
          unwatch();
          resolve();
        });
        if (condition()) {
          unwatch();
          resolve();
        }
      }),
    close: () => loop.close(),
  };
}

/** Counts tasks that the scheduler assigns to nodes. */
export function countPlaced(store: Store): { readonly count: () => number; readonly stop: () => void } {
  let placed = 0;
  const stop = store.watch((changes) => {
    for (const change of changes) {
      if (change.kind === 'put' && isNewlyPlaced(change.object)) placed += 1;
    }
  });
  return { count: () => placed, stop };
}

function isNewlyPlaced(object: StoreObject): object is Task {
  // Tasks of a lost node are also written again, with another desired state.
  return object.kind === 'task' && object.status.state === 'ASSIGNED' && object.desiredState === 'RUNNING';
}

/** Shorter turns only contain the measurement itself. */
const IDLE_TURN_MS = 0.1;

/** Processor times, which do not depend on other programs. */
export interface Effort {
  readonly processorMs: number;
  /** Only of the main thread. */
  readonly longestTurnMs: number;
  readonly wallMs: number;
}

/** Measures the processor time of `work` in each turn of the event loop. */
export async function effortOf(work: () => Promise<unknown>): Promise<Effort> {
  const startedAt = performance.now();
  let processorMs = 0;
  let longestTurnMs = 0;
  let isOver = false;
  let before = process.cpuUsage();
  let threadBefore = threadMs();
  const measureTurn = (): void => {
    const { user, system } = process.cpuUsage(before);
    const turnMs = (user + system) / 1_000;
    if (turnMs > IDLE_TURN_MS) processorMs += turnMs;
    longestTurnMs = Math.max(longestTurnMs, threadMs() - threadBefore);
    threadBefore = threadMs();
    before = process.cpuUsage();
    if (!isOver) setImmediate(measureTurn);
  };
  setImmediate(measureTurn);
  await work();
  isOver = true;
  measureTurn();
  return { processorMs, longestTurnMs, wallMs: performance.now() - startedAt };
}
