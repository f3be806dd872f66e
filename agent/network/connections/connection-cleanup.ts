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
  UDP_FLOWS,
} from './core/stale-connections.ts';

/** Kernel settings for the number of tracked connections and its limit. */
const COUNT_SETTING = 'net/netfilter/nf_conntrack_count';
const MAX_SETTING = 'net/netfilter/nf_conntrack_max';
/** The share of the table above which a warning is logged. New connections fail when the table is full. */
const NEARLY_FULL = 0.9;
/** How long the addresses of drained tasks are collected for one scan. No client waits for it. */
const COLLECT_MS = 2_000;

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
    },
    /** Adds addresses whose connections a `run` ends from `dueAtMs` on. */
    addDrained: (addresses: ReadonlySet<string>) => {
      for (const address of addresses) drained.add(address);
      if (drained.size > 0) dueAtMs ??= clock.nowMs() + COLLECT_MS;
    },
    dueAtMs: () => dueAtMs,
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
      pending = NO_STALE_TARGETS;
      orphansWanted = false;
      try {
        await endConnections(options, targets);
        if (withOrphans) {
          await endOrphans(options.send, networkState);
          await warnWhenFull(options);
        }
      } catch (error) {
        warn(error);
      }
    },
  };
}

async function endConnections({ send, settings }: CleanupOptions, targets: StaleTargets): Promise<void> {
  const filters = staleFilters(targets);
  if (filters.length === 0) return;
  const count = filters.length > 1 ? await settings.read(COUNT_SETTING) : null;
  const found = await readConnections(send, count === null ? filters : fewestScans(filters, Number(count)));
  await deleteConnections(send, endedConnections(found, targets));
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
