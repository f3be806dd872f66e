import { createHash } from 'node:crypto';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type {
  Cluster,
  ClusterSpec,
  JoinTokens,
  Node,
  NodeDescription,
  RootAuthority,
  StoreObject,
} from '../../../lib/domain/objects.ts';
import { newId } from '../../../lib/identifiers.ts';
import type { Clock, LogFields } from '../../../lib/seams.ts';
import { createStore, type ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { clusterSample } from '../../samples/cluster.ts';
import { nodeDescription } from '../../samples/node.ts';

export const nextId = (): string => newId(systemRandom);

/** Collects log messages. */
export function createLogRecord() {
  const lines: { readonly level: string; readonly message: string; readonly fields: LogFields }[] = [];
  return {
    lines,
    log: (level: string, message: string, fields: LogFields = {}) =>
      void lines.push({ level, message, fields }),
    text: () => lines.map((line) => `${line.message} ${JSON.stringify(line.fields)}`).join('\n'),
  };
}

/** Returns a store with one member that commits each entry in the next turn of the event loop. */
export function createTestStore(nowMs: () => number = Date.now): ReplicatedStore {
  let index = 0;
  const store: ReplicatedStore = createStore({
    nowMs,
    log: () => undefined,
    proposer: {
      isLeader: () => true,
      version: () => index,
      propose: async (entry) => {
        await new Promise((resolve) => setImmediate(resolve));
        index += 1;
        store.apply(entry, index);
        return index;
      },
    },
  });
  return store;
}

export async function put(store: ReplicatedStore, ...objects: StoreObject[]): Promise<void> {
  await store.update(() => objects.map((object) => ({ kind: 'put', object }) as const));
}

const META = { version: 0, createdAtMs: 0, updatedAtMs: 0 };

export function clusterObject(
  rootAuthority: RootAuthority = { certificatePem: '', keyPem: '' },
  joinTokens: JoinTokens = { worker: '', manager: '' },
  spec: Partial<ClusterSpec> = {},
): Cluster {
  const id = createHash('sha256').update(rootAuthority.certificatePem).digest('hex').slice(0, 25);
  return clusterSample({ id, spec: { ...DEFAULT_CLUSTER_SPEC, ...spec }, rootAuthority, joinTokens });
}

export function nodeObject(id: string, change: Partial<Node> = {}): Node {
  return {
    ...META,
    kind: 'node',
    id,
    spec: { role: 'worker', availability: 'active', labels: {} },
    status: { state: 'unknown', message: '', address: '' },
    routerAddress: '',
    certificateExpiresAtMs: 0,
    ...change,
  };
}

/** Returns a node with a hostname that is ready or down. */
export function describedNode(id: string, state: 'ready' | 'down' = 'ready'): Node {
  const status = { state, message: '', address: '' };
  return nodeObject(id, { status, description: descriptionOf(`host-${id}`) });
}

/** Returns a store with these nodes, all ready, and a clock that only the test advances. */
export async function openStoreWithNodes(...ids: readonly string[]) {
  const time = createManualClock();
  const store = createTestStore(time.clock.nowMs);
  await put(store, ...ids.map((id) => describedNode(id)));
  return { time, store };
}

/** Returns a clock that only the test advances. */
export function createManualClock(startMs = 1_000_000) {
  let nowMs = startMs;
  let timers: { readonly atMs: number; readonly callback: () => void }[] = [];
  const clock: Clock = {
    nowMs: () => nowMs,
    schedule: (delayMs, callback) => {
      const timer = { atMs: nowMs + delayMs, callback };
      timers.push(timer);
      return () => {
        timers = timers.filter((other) => other !== timer);
      };
    },
  };
  return {
    clock,
    /** Advances the time, runs the timers that are due, and waits until their changes are made. */
    async advance(byMs: number): Promise<void> {
      const untilMs = nowMs + byMs;
      for (;;) {
        await settle();
        const next = timers.filter((timer) => timer.atMs <= untilMs).sort((a, b) => a.atMs - b.atMs)[0];
        if (next === undefined) break;
        timers = timers.filter((timer) => timer !== next);
        nowMs = Math.max(nowMs, next.atMs);
        next.callback();
      }
      nowMs = untilMs;
      await settle();
    },
  };
}

/** Waits for some turns of the event loop, which is enough for a few successive transactions. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 12; turn++) await new Promise((resolve) => setImmediate(resolve));
}

export function descriptionOf(hostname: string): NodeDescription {
  return nodeDescription(hostname, { nanoCpus: 2e9, memoryBytes: 2 ** 32 });
}
