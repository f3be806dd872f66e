import type { NetworkState } from '../../../lib/domain/assignment.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { createDelayedRun } from '../../../lib/time/timing.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { DNS_PORT, NAME_SERVER_PORT } from '../core/names.ts';
import type { Steps } from './core/name-table.ts';
import type { Upstreams } from './core/resolvers.ts';
import { createServerOwner } from './server-owner.ts';
import { killServers } from './server-process.ts';
import { createTableFile, hasEarlierNames, readSavedState, removeTable } from './table-file.ts';

const RETRY_MS = 1_000;
const NO_NAMES: NetworkState = { peers: [], networks: [], balancers: [], backends: [] };

/** Returns the port for the name server. In a user namespace, newer kernels refuse the rules that change a port. */
export async function chooseNameServerPort(): Promise<number> {
  const ids = await textOrNull('/proc/self/uid_map');
  return ids === null || /^\s*0\s+0\s+4294967295\s*$/.test(ids) ? NAME_SERVER_PORT : DNS_PORT;
}

/** Its owner has to be closed first. */
export async function removeNameServer(runRoot: string): Promise<void> {
  if (!hasEarlierNames(runRoot)) return;
  await killServers(runRoot);
  await removeTable(runRoot);
}

interface NodeDnsOptions {
  readonly runRoot: string;
  /** Resolves when the kernel has the routes of the latest network state. */
  readonly routesApplied: () => Promise<void>;
  readonly upstreams: () => Upstreams;
  readonly clock: Clock;
  readonly log: Log;
}

export type NodeDns = ReturnType<typeof createNodeDns>;

/** Owns the name server and its table. Until the first `apply`, the names of the previous daemon stay. */
export function createNodeDns({ runRoot, routesApplied, upstreams, clock, log }: NodeDnsOptions) {
  const table = createTableFile(runRoot);
  const owner = createServerOwner({ runRoot, prepare, clock, log });
  const next = createDelayedRun(clock, advance);
  let networkState = readSavedState(runRoot);
  let nodeId = '';
  let failure: SkepError | null = null;
  let isClosed = false;
  let isOutdated = false;
  let writing: Steps<void> | null = null;
  const waiting: (() => void)[] = [];

  function* write(): Steps<void> {
    do {
      isOutdated = false;
      if (networkState === null && table.keep(upstreams())) return;
      networkState ??= NO_NAMES;
      const change = yield* table.write({ networkState, nodeId, upstreams: upstreams() });
      void routesApplied().then(() => table.markRouted(change));
    } while (isOutdated);
  }

  function settle(): void {
    writing = null;
    for (const resolve of waiting.splice(0)) resolve();
  }

  function refresh(): void {
    isOutdated = true;
    if (writing === null) advance();
  }

  async function written(): Promise<void> {
    if (writing !== null) await new Promise<void>((resolve) => waiting.push(resolve));
  }

  function prepare(): Promise<void> {
    refresh();
    return written();
  }

  function advance(): void {
    if (isClosed) return;
    writing ??= write();
    try {
      if (writing.next().done !== true) {
        next.in(0);
        return;
      }
      failure = null;
    } catch (cause) {
      const isFirst = failure === null;
      const help = `make room in ${runRoot}`;
      failure = new SkepError('UNAVAILABLE', 'cannot write the table of the name server', { cause, help });
      if (isFirst)
        log('error', 'The name server has old names; retrying.', { error: describeError(failure) });
      next.in(RETRY_MS);
    }
    settle();
  }

  return {
    apply(state: NetworkState, ownId: string): void {
      networkState = state;
      nodeId = ownId;
      refresh();
    },
    /** Must be called when the upstreams have changed. */
    refresh,
    /** Resolves when the table has the latest state, or cannot be written. Only large changes take time. */
    written,
    /** With an old table, a new container would get the names of the one that had its address before. */
    requireCurrent(): void {
      if (failure !== null) throw failure;
      if (writing !== null) throw new SkepError('UNAVAILABLE', 'the name server does not have all names yet');
    },
    serve: async (port: number): Promise<void> => (isClosed ? undefined : owner.serve(port)),
    /** The server goes on answering. */
    close(): Promise<void> {
      isClosed = true;
      next.close();
      settle();
      return owner.close();
    },
  };
}
