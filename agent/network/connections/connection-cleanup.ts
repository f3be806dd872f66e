import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import type { KernelSettings } from '../host-settings.ts';
import { deleteConnections, readConnections, type SendNetlink } from '../kernel-port.ts';
import {
  endedConnections,
  fewestScans,
  mergeTargets,
  NO_STALE_TARGETS,
  orphanConnections,
  type StaleTargets,
  staleFilters,
  stillStale,
  stillUnready,
  UDP_FLOWS,
  UNANSWERED_CONNECTIONS,
} from './core/stale-connections.ts';

/** Kernel settings for the number of tracked connections and its limit. */
const COUNT_SETTING = 'net/netfilter/nf_conntrack_count';
const MAX_SETTING = 'net/netfilter/nf_conntrack_max';
/** The share of the table above which a warning is logged. New connections fail when the table is full. */
const NEARLY_FULL = 0.9;
/** How long the addresses of drained tasks are collected for one scan. No client waits for it. */
const COLLECT_MS = 2_000;
/** A task that has just stopped being ready may be about to answer, and ending that connection would break it. */
const ANSWER_MS = 1_000;

/**
 * Deletes the kernel's conntrack entries for tasks that are gone. A scan of the table takes milliseconds even if it is
 * empty, so the cleanup runs after the new rules are in place, and one scan covers all changes since the last run.
 */
export type ConnectionCleanup = ReturnType<typeof createConnectionCleanup>;

interface CleanupOptions {
  readonly send: SendNetlink;
  readonly settings: KernelSettings;
  readonly clock: Clock;
  readonly log: Log;
}

export function createConnectionCleanup(options: CleanupOptions) {
  const { clock, log } = options;
  let pending: StaleTargets = NO_STALE_TARGETS;
  let drained = new Set<string>();
  let dueAtMs: number | undefined;
  let orphansWanted = false;
  const unready = collectUnready(clock);
  const takeDrained = (): StaleTargets => {
    const gone = drained;
    drained = new Set();
    dueAtMs = undefined;
    return { ...NO_STALE_TARGETS, gone };
  };
  const warn = (error: unknown): void =>
    log('warn', 'Cannot end connections to removed tasks; a later scan ends the remaining UDP flows.', {
      error: describeError(error),
    });
  return {
    /** Adds targets whose connections the next `run` has to end. */
    add: (targets: StaleTargets) => {
      pending = mergeTargets(pending, targets);
      unready.add(targets.unready);
    },
    /** Adds addresses whose connections a `run` ends from `dueAtMs` on. */
    addDrained: (addresses: ReadonlySet<string>) => {
      for (const address of addresses) drained.add(address);
      if (drained.size > 0) dueAtMs ??= clock.nowMs() + COLLECT_MS;
    },
    dueAtMs: () => {
      const times = [dueAtMs, unready.dueAtMs()].filter((timeMs) => timeMs !== undefined);
      return times.length === 0 ? undefined : Math.min(...times);
    },
    warnWhenFull: () => warnWhenFull(options),
    /** Ends the connections to all removed tasks now, if the next state gives one of their addresses to a task. */
    prepareFor: async (next: NetworkState) => {
      const removed = { ...NO_STALE_TARGETS, gone: new Set([...drained, ...pending.gone]) };
      if (stillStale(removed, next).gone.size === removed.gone.size) return;
      takeDrained();
      pending = { ...pending, gone: NO_STALE_TARGETS.gone };
      await endConnections(options, removed).catch(warn);
    },
    /** Makes the next `run` also end connections without a task, and check how full the table is. */
    addOrphans: () => {
      orphansWanted = true;
    },
    /** Ends the connections to the added targets. Failures are not retried; a later orphan scan catches up. */
    run: async (networkState: NetworkState) => {
      const withOrphans = orphansWanted;
      const isDue = withOrphans || (dueAtMs !== undefined && clock.nowMs() >= dueAtMs);
      const targets = mergeTargets(
        stillStale(pending, networkState),
        isDue ? takeDrained() : NO_STALE_TARGETS,
      );
      const waitedFor = unready.takeDue();
      pending = NO_STALE_TARGETS;
      orphansWanted = false;
      await endConnections(options, targets).catch(warn);
      if (waitedFor.size > 0)
        await endUnanswered(options.send, stillUnready(waitedFor, networkState)).catch(warn);
      if (!withOrphans) return;
      await endOrphans(options.send, networkState).catch(warn);
      await warnWhenFull(options).catch(warn);
    },
  };
}

/** Keeps the addresses of tasks that are no longer ready, until those have had their time to answer. */
function collectUnready(clock: Clock) {
  /** The oldest comes first. */
  const sinceMs = new Map<string, number>();
  const dueAtMs = (): number | undefined => {
    const [oldestMs] = sinceMs.values();
    return oldestMs === undefined ? undefined : oldestMs + COLLECT_MS;
  };
  return {
    add: (addresses: ReadonlySet<string>) => {
      for (const address of addresses) {
        sinceMs.delete(address);
        sinceMs.set(address, clock.nowMs());
      }
    },
    dueAtMs,
    takeDue: (): ReadonlySet<string> => {
      const nowMs = clock.nowMs();
      if (nowMs < (dueAtMs() ?? Number.POSITIVE_INFINITY)) return new Set();
      const due = [...sinceMs].flatMap(([address, atMs]) => (nowMs - atMs >= ANSWER_MS ? address : []));
      for (const address of due) sinceMs.delete(address);
      return new Set(due);
    },
  };
}

/**
 * The kernel would keep such an entry for two minutes, and send each repeated SYN to the same task, as well as each new
 * connection from the same port of the client.
 */
async function endUnanswered(send: SendNetlink, addresses: ReadonlySet<string>): Promise<void> {
  if (addresses.size === 0) return;
  const found = await readConnections(send, [UNANSWERED_CONNECTIONS]);
  await deleteConnections(
    send,
    found.filter(({ isUnanswered, replyAddress }) => isUnanswered && addresses.has(replyAddress)),
  );
}

async function endConnections({ send, settings }: CleanupOptions, targets: StaleTargets): Promise<void> {
  const filters = staleFilters(targets);
  if (filters.length === 0) return;
  const count = filters.length > 1 ? await settings.read(COUNT_SETTING) : null;
  // One at a time, so that an answer that is too long does not undo the scans before it.
  for (const filter of count === null ? filters : fewestScans(filters, Number(count)))
    await deleteConnections(send, endedConnections(await readConnections(send, [filter]), targets));
}

/**
 * Ends only UDP flows. A TCP connection to an address without a task has no route and ends by itself, and a busy node
 * tracks too many TCP connections to read in one netlink dump.
 */
async function endOrphans(send: SendNetlink, networkState: NetworkState): Promise<void> {
  await deleteConnections(send, orphanConnections(await readConnections(send, UDP_FLOWS), networkState));
}

async function warnWhenFull(options: {
  readonly settings: KernelSettings;
  readonly log: Log;
}): Promise<void> {
  const [count, max] = await Promise.all([COUNT_SETTING, MAX_SETTING].map(options.settings.read));
  if (count == null || max == null || Number(count) <= Number(max) * NEARLY_FULL) return;
  options.log(
    'warn',
    'The table of tracked connections is nearly full. New connections fail when it is full.',
    {
      connections: Number(count),
      max: Number(max),
      help: `raise ${MAX_SETTING.replaceAll('/', '.')}`,
    },
  );
}
