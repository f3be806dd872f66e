import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { describeError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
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

/**
 * Deletes the kernel's conntrack entries for tasks that are gone. A scan of the table takes milliseconds, so the
 * cleanup runs after the new rules are in place, and one scan covers all changes since the last run.
 */
export type ConnectionCleanup = ReturnType<typeof createConnectionCleanup>;

export function createConnectionCleanup(options: {
  readonly send: SendNetlink;
  readonly settings: KernelSettings;
  readonly log: Log;
}) {
  const { log } = options;
  let pending: StaleTargets = NO_STALE_TARGETS;
  let orphansWanted = false;
  return {
    /** Adds targets whose connections the next `run` has to end. */
    add: (targets: StaleTargets) => {
      pending = mergeTargets(pending, targets);
    },
    /** Makes the next `run` also end connections without a task, and check how full the table is. */
    addOrphans: () => {
      orphansWanted = true;
    },
    /** Ends the connections to the added targets. Failures are not retried; a later orphan scan catches up. */
    run: async (networkState: NetworkState) => {
      const targets = pending;
      const withOrphans = orphansWanted;
      pending = NO_STALE_TARGETS;
      orphansWanted = false;
      try {
        await endConnections(options, targets, networkState);
        if (withOrphans) {
          await endOrphans(options.send, networkState);
          await warnWhenFull(options);
        }
      } catch (error) {
        log('warn', 'Cannot end connections to removed tasks; a later scan ends the remaining UDP flows.', {
          error: describeError(error),
        });
      }
    },
  };
}

async function endConnections(
  { send, settings }: { readonly send: SendNetlink; readonly settings: KernelSettings },
  added: StaleTargets,
  networkState: NetworkState,
): Promise<void> {
  if (added.gone.size + added.unready.size + added.opened.size + added.closed.size === 0) return;
  const targets = stillStale(added, networkState);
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
