import { SkepError } from '../../../lib/errors.ts';
import type { LogLevel } from '../../../lib/seams.ts';
import { createEtcdClient } from '../../../manager/etcd/etcd-client.ts';
import { createEtcdReplica, type EtcdReplicaOptions } from '../../../manager/etcd/etcd-replica.ts';
import type { Replica } from '../../../manager/store/replica.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { eventually } from '../../harness/eventually.ts';
import type { EtcdServer } from './etcd-server.ts';

export interface LogLine {
  readonly level: LogLevel;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** The replica of a manager, with functions that disturb it. */
export interface TestReplica {
  readonly nodeId: string;
  readonly replica: Replica;
  readonly lines: readonly LogLine[];
  /** While disabled, no timer of this manager runs: it receives events, but does not renew its lease or retry. */
  enableTimers(isEnabled: boolean): void;
  /** Stops the clock that measures leases, so that they never end for this manager. */
  stopClock(): void;
  /** Etcd makes the next change, but its response is lost. */
  loseNextResponse(): void;
  /** From now on, the watches of this manager receive no events. */
  blockWatches(): void;
}

export interface TestReplicas {
  start(nodeId: string, options?: Partial<EtcdReplicaOptions>): Promise<TestReplica>;
  /** Waits for a leader and returns it. */
  leader(): Promise<TestReplica>;
  all(): readonly TestReplica[];
  close(replica: TestReplica): Promise<void>;
}

/** Runs `body` with replicas that use one etcd, and closes them. */
export async function withReplicas(
  server: EtcdServer,
  body: (replicas: TestReplicas) => Promise<void>,
): Promise<void> {
  const open: TestReplica[] = [];
  let hasStarted = false;
  const close = async (one: TestReplica): Promise<void> => {
    open.splice(open.indexOf(one), 1);
    one.enableTimers(true);
    await one.replica.close();
  };
  const start = async (nodeId: string, options: Partial<EtcdReplicaOptions> = {}): Promise<TestReplica> => {
    const lines: LogLine[] = [];
    const timers = createTimers();
    let stoppedAtMs: number | undefined;
    let areWatchesBlocked = false;
    let losesResponse = false;
    const connect: typeof createEtcdClient = async (settings) => {
      const client = await createEtcdClient(settings);
      return {
        ...client,
        transact: async (request) => {
          const answer = await client.transact(request);
          const isChange = answer.succeeded && request.steps.some(({ kind }) => kind === 'put');
          if (!isChange || !losesResponse) return answer;
          losesResponse = false;
          throw new SkepError('UNAVAILABLE', 'the connection broke');
        },
        watch: (range, revision, watcher) =>
          client.watch(range, revision, {
            onEnd: watcher.onEnd,
            onEvents: (events, isWhole) => {
              if (!areWatchesBlocked) watcher.onEvents(events, isWhole);
            },
          }),
      };
    };
    const replica = await createEtcdReplica({
      guard: (_view, changes) => changes,
      endpoints: [server.endpoint],
      nodeId,
      isFirst: !hasStarted,
      clock: { nowMs: systemClock.nowMs, schedule: timers.schedule },
      monotonicMs: () => stoppedAtMs ?? performance.now(),
      random: systemRandom,
      log: (level, message, fields = {}) => lines.push({ level, message, fields }),
      leaseSeconds: 30,
      connect,
      ...options,
    });
    hasStarted = true;
    const one: TestReplica = {
      nodeId,
      replica,
      lines,
      enableTimers: timers.enableTimers,
      stopClock: () => {
        stoppedAtMs = performance.now();
      },
      loseNextResponse: () => {
        losesResponse = true;
      },
      blockWatches: () => {
        areWatchesBlocked = true;
      },
    };
    open.push(one);
    return one;
  };
  try {
    await body({
      start,
      close,
      all: () => [...open],
      leader: () => eventually('a leader', () => open.find(({ replica }) => replica.leadership().isLeader)),
    });
  } finally {
    await Promise.all([...open].map(close));
  }
}

/** Returns timers that can be disabled together. Timers that are due meanwhile run when they are enabled. */
function createTimers() {
  let isEnabled = true;
  let due: (() => void)[] = [];
  return {
    schedule: (delayMs: number, callback: () => void): (() => void) => {
      let isCancelled = false;
      const run = (): void => {
        if (!isCancelled) callback();
      };
      const cancel = systemClock.schedule(delayMs, () => {
        if (isEnabled) run();
        else due.push(run);
      });
      return () => {
        isCancelled = true;
        cancel();
      };
    },
    enableTimers: (value: boolean): void => {
      isEnabled = value;
      if (!isEnabled) return;
      const now = due;
      due = [];
      for (const run of now) run();
    },
  };
}
