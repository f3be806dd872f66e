import type { TLSSocket } from 'node:tls';
import { createSecureDockerServer, type DockerServerOptions } from '../../docker-api/server/docker-server.ts';
import { contextsOf } from '../../lib/access/accounts.ts';
import { CONTEXT_LEASE_MS } from '../../lib/defaults.ts';
import type { DockerAccess, DockerContext } from '../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import type { Clock, Log, Random } from '../../lib/seams.ts';
import { createWakeup, runPeriodically, type Wakeup } from '../../lib/time/timing.ts';
import { callerOfAccount } from '../../manager/access/core/callers.ts';
import { dockerHosts, identifyClient } from '../../manager/ca/docker-access.ts';
import { createCertifier } from '../../manager/ca/server-certifier.ts';
import type { Replica } from '../../manager/store/replica.ts';
import { mayAffect, type Store } from '../../manager/store/store.ts';
import { listenOnAddress } from '../../platform/listen.ts';
import { DOCKER_TLS_PORT, dockerAddressOf } from '../cluster/addresses.ts';

/** How often the node's role and certificate expiry are checked. Changes to the allowed clients apply at once. */
const CHECK_PERIOD_MS = 1_000;
const RENEW_PERIOD_MS = 5_000;
const ALL_ADDRESSES = '0.0.0.0';

export interface DockerTcpOptions extends DockerServerOptions {
  /** `host[:port]` from the user. */
  readonly address: string;
  /** Returns an empty string outside a swarm. */
  readonly nodeId: () => string;
  /** Returns undefined when this node is not a manager. */
  readonly currentManager: () =>
    | {
        readonly store: Store;
        readonly replica: Pick<Replica, 'readBarrier'>;
        readonly advertiseAddress: string;
      }
    | undefined;
  readonly clock: Clock;
  readonly random: Random;
}

/** Calls `check` after changes of the allowed clients, and regularly. */
async function followAccess(
  store: () => Store | undefined,
  check: () => Promise<void>,
  { clock, wakeup, signal }: { readonly clock: Clock; readonly wakeup: Wakeup; readonly signal: AbortSignal },
): Promise<void> {
  let followed: Store | undefined;
  let unwatch: (() => void) | undefined;
  while (!signal.aborted) {
    const current = store();
    if (current !== followed) {
      unwatch?.();
      unwatch = current?.watch((changes) => {
        if (mayAffect(changes, 'cluster')) wakeup.wake();
      });
      followed = current;
    }
    await check();
    const cancel = clock.schedule(CHECK_PERIOD_MS, wakeup.wake);
    await wakeup.next();
    cancel();
  }
  unwatch?.();
}

function warnOnce(log: Log): (thrown: unknown) => void {
  let last = '';
  return (thrown) => {
    const error = describeError(thrown);
    if (error !== last) log('warn', "This manager has no certificate for Docker's API.", { error });
    last = error;
  };
}

/**
 * Keeps track of whether a leader has recently confirmed the list of contexts. A timer ends the lease, because the
 * time of day can be set back.
 */
function startLease({ currentManager, clock }: DockerTcpOptions) {
  let isValid = false;
  let isClosed = false;
  let cancelEnd = (): void => undefined;
  const renew = async (): Promise<void> => {
    const manager = currentManager();
    if (!manager?.store.view().cluster?.dockerAccess?.contexts.length) return;
    await manager.replica.readBarrier();
    if (isClosed) return;
    cancelEnd();
    isValid = true;
    cancelEnd = clock.schedule(CONTEXT_LEASE_MS, () => {
      isValid = false;
    });
  };
  const stopRenewing = runPeriodically(clock, RENEW_PERIOD_MS, () => renew().catch(() => undefined));
  return {
    isValid: () => isValid,
    /** Throws UNAVAILABLE if there is no leader. The lease only covers reading. */
    async requireFor({ name }: DockerContext, onlyReads: boolean): Promise<void> {
      if (isValid && onlyReads) return;
      await renew().catch((cause: unknown) => {
        throw new SkepError(
          'UNAVAILABLE',
          `this manager reaches no leader, and cannot tell whether the context "${name}" was revoked`,
          { cause, help: 'use another manager, or the socket of this node over SSH' },
        );
      });
    },
    close(): void {
      isClosed = true;
      stopRenewing();
      cancelEnd();
    },
  };
}

/** Serves Docker's API over TLS while this node is a manager. The store lists the clients that may connect. */
export async function openDockerTcp(options: DockerTcpOptions): Promise<{ close(): Promise<void> }> {
  const { address, nodeId, currentManager, clock, log } = options;
  const store = () => currentManager()?.store;
  const currentAccess = (): DockerAccess | undefined => {
    const cluster = store()?.view().cluster;
    return cluster?.dockerAccess && { ...cluster.dockerAccess, contexts: contextsOf(cluster) };
  };
  const contextOf = (socket: TLSSocket) =>
    identifyClient(currentAccess(), socket.getPeerX509Certificate(), clock.nowMs());
  const hasNoRole = (context: DockerContext) =>
    store()?.view().cluster?.dockerAccess?.contexts.includes(context) === true;
  /** The open connections, and whether they began without a role. They are closed when their client loses access. */
  const admitted = new Map<TLSSocket, boolean>();
  const server = createSecureDockerServer(options, async (socket, onlyReads) => {
    const claimed = contextOf(socket);
    if (!(claimed instanceof SkepError) && hasNoRole(claimed)) await lease.requireFor(claimed, onlyReads);
    // The renewal of the lease may have brought a revocation.
    const context = contextOf(socket);
    if (context instanceof SkepError) throw context;
    if (!admitted.has(socket) && !socket.destroyed) {
      admitted.set(socket, hasNoRole(context));
      socket.once('close', () => admitted.delete(socket));
    }
    const { name, createdAtMs } = context;
    const view = store()?.view();
    const entrance = { way: 'api', proof: 'certificate', address: socket.remoteAddress ?? '' } as const;
    // A context without a role works as the socket does. The calls of others ask the leader themselves.
    if (view === undefined || hasNoRole(context))
      return { kind: 'context', name, nodeId: nodeId(), ...entrance };
    const account = { kind: 'context', name, createdAtMs, groups: [] } as const;
    return { ...callerOfAccount(view, account, nodeId(), clock.nowMs()), ...entrance };
  });
  await listenOnAddress(server, splitHostPort(address, DOCKER_TLS_PORT), {
    subject: "Docker's API",
    help: 'choose another address with --docker-tcp',
  });

  const lease = startLease(options);
  const certify = createCertifier(server, options);
  const warn = warnOnce(log);
  const stop = new AbortController();
  const check = async (): Promise<void> => {
    const clientAddress = dockerAddressOf(address, currentManager()?.advertiseAddress ?? ALL_ADDRESSES);
    const access = currentAccess();
    const names = [
      splitHostPort(clientAddress, DOCKER_TLS_PORT).host,
      ...(access === undefined ? [] : dockerHosts(access)),
    ];
    await certify(access?.authority, names).catch(warn);
    // Close the connections of clients that lost access, because a request for events or logs can last for days.
    for (const [socket, hadNoRole] of admitted) {
      const context = contextOf(socket);
      const hasChanged = context instanceof SkepError || hadNoRole !== hasNoRole(context);
      if (hasChanged || (hadNoRole && !lease.isValid())) socket.destroy();
    }
  };
  const wakeup = createWakeup(stop.signal);
  const following = followAccess(store, check, { clock, wakeup, signal: stop.signal });
  return {
    async close() {
      stop.abort();
      lease.close();
      await following;
      server.close();
      server.closeAllConnections();
      for (const socket of admitted.keys()) socket.destroy();
    },
  };
}
