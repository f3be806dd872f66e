import type { TLSSocket } from 'node:tls';
import { createSecureDockerServer, type DockerServerOptions } from '../../docker-api/server/docker-server.ts';
import { describeError, SkepError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import type { Clock, Log, Random } from '../../lib/seams.ts';
import { createWakeup, type Wakeup } from '../../lib/time/timing.ts';
import { dockerHosts, identifyClient } from '../../manager/ca/docker-access.ts';
import { createCertifier } from '../../manager/ca/server-certifier.ts';
import { mayAffect, type Store } from '../../manager/store/store.ts';
import { listenOnAddress } from '../../platform/listen.ts';
import { DOCKER_TLS_PORT, dockerAddressOf } from '../cluster/addresses.ts';

/** How often the node's role and certificate expiry are checked. Changes to the allowed clients apply at once. */
const CHECK_PERIOD_MS = 1_000;
const ALL_ADDRESSES = '0.0.0.0';

export interface DockerTcpOptions extends DockerServerOptions {
  /** `host[:port]` from the user. */
  readonly address: string;
  /** Returns an empty string outside a swarm. */
  readonly nodeId: () => string;
  /** Returns undefined when this node is not a manager. */
  readonly currentManager: () => { readonly store: Store; readonly advertiseAddress: string } | undefined;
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

/** Serves Docker's API over TLS while this node is a manager. The store lists the clients that may connect. */
export async function openDockerTcp(options: DockerTcpOptions): Promise<{ close(): Promise<void> }> {
  const { address, nodeId, currentManager, clock, log } = options;
  const store = () => currentManager()?.store;
  const currentAccess = () => store()?.view().cluster?.dockerAccess;
  const contextOf = (socket: TLSSocket) =>
    identifyClient(currentAccess(), socket.getPeerX509Certificate(), clock.nowMs());
  /** The open connections that were accepted, so that they can be closed when their client loses access. */
  const admitted = new Set<TLSSocket>();
  const server = createSecureDockerServer(options, (socket) => {
    const context = contextOf(socket);
    if (context instanceof SkepError) throw context;
    if (!admitted.has(socket)) {
      admitted.add(socket);
      socket.once('close', () => admitted.delete(socket));
    }
    return {
      kind: 'context',
      name: context.name,
      nodeId: nodeId(),
      way: 'api',
      proof: 'certificate',
      address: socket.remoteAddress ?? '',
    };
  });
  await listenOnAddress(server, splitHostPort(address, DOCKER_TLS_PORT), {
    subject: "Docker's API",
    help: 'choose another address with --docker-tcp',
  });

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
    for (const socket of admitted) if (contextOf(socket) instanceof SkepError) socket.destroy();
  };
  const wakeup = createWakeup(stop.signal);
  const following = followAccess(store, check, { clock, wakeup, signal: stop.signal });
  return {
    async close() {
      stop.abort();
      await following;
      server.close();
      server.closeAllConnections();
      for (const socket of admitted) socket.destroy();
    },
  };
}
