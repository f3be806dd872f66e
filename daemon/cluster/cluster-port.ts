import { Server } from '@grpc/grpc-js';
import { SkepError } from '../../lib/errors.ts';
import type { HostPort } from '../../lib/network/host-port.ts';
import type { GuardedCluster } from '../../manager/calls/cluster-handlers.ts';
import { admit, type Guarded, handlersOf, type Identify, recorded } from '../../proto/gate.ts';
import { type Arrival, MAX_MESSAGE_BYTES, type MethodTable } from '../../proto/method.ts';
import type { Recorder } from '../../proto/recorder.ts';
import { serve } from '../../proto/rpc.ts';
import {
  certificateAuthorityMethods,
  controlMethods,
  dispatcherMethods,
  heartbeatsMethods,
  imageBrokerMethods,
  logBrokerMethods,
  managersMethods,
  networkBrokerMethods,
  volumeBrokerMethods,
} from '../../proto/services.ts';
import { tunnelAgentMethods, tunnelMethods } from '../../proto/tunnel-services.ts';
import type { IdentityHolder } from '../identity/node-identity.ts';
import { serverCredentials } from '../identity/server-credentials.ts';

/** The time for calls under way, such as the one that has demoted this manager. */
const LAST_ANSWERS_MS = 2_000;

export interface ClusterPortOptions {
  readonly handlers: GuardedCluster;
  readonly identify: Identify;
  readonly recorder: Recorder;
  /** Resolves when this manager knows all changes that the leader has made so far. */
  readonly caughtUp: () => Promise<void>;
  readonly identities: IdentityHolder;
}

/** The entrance of a manager for other nodes. */
export interface ClusterPort {
  /** Throws FAILED_PRECONDITION when the address is in use. */
  listen(address: HostPort): Promise<void>;
  close(): void;
}

export function createClusterPort({
  handlers,
  identify,
  recorder,
  caughtUp,
  identities,
}: ClusterPortOptions): ClusterPort {
  const server = new Server({
    'grpc.max_receive_message_length': MAX_MESSAGE_BYTES,
    // Nobody reads these statistics, and they cost time in each call.
    'grpc.enable_channelz': 0,
  });
  const open = <Table extends MethodTable>(table: Table, guarded: Guarded<Table>): void =>
    serve(server, table, admit(table, recorded(table, guarded, recorder), identify));
  open(certificateAuthorityMethods, handlers.authority);
  const dispatcher = admit(
    dispatcherMethods,
    recorded(dispatcherMethods, handlers.dispatcher, recorder),
    identify,
  );
  serve(server, dispatcherMethods, dispatcher);
  serve(server, heartbeatsMethods, {
    // Each one passes the gate, because a certificate may expire, or lose its root.
    async *exchange(requests, arrival) {
      for await (const request of requests) yield dispatcher.heartbeat(request, arrival);
    },
  });
  open(logBrokerMethods, handlers.logBroker);
  open(imageBrokerMethods, handlers.imageBroker);
  open(networkBrokerMethods, handlers.networkBroker);
  open(volumeBrokerMethods, handlers.volumeBroker);
  open(tunnelAgentMethods, handlers.tunnelAgents);
  open(tunnelMethods, handlers.tunnels);
  open(controlMethods, handlers.control);
  // A node asks to join right after its promotion, which a follower may not have applied yet.
  const managers = admit(managersMethods, recorded(managersMethods, handlers.managers, recorder), identify);
  const afterCatchUp = handlersOf<typeof managersMethods, Arrival>(
    managersMethods,
    (_, name) => async (request, arrival) => {
      await caughtUp();
      return managers[name](request as never, arrival);
    },
  );
  serve(server, managersMethods, afterCatchUp);
  const bound: string[] = [];
  return {
    listen: ({ host, port }) =>
      new Promise((resolve, reject) => {
        bound.push(`${host}:${port}`);
        server.bindAsync(`${host}:${port}`, serverCredentials(identities), (error) => {
          if (error === null) return resolve();
          reject(
            new SkepError('FAILED_PRECONDITION', `cannot listen on ${host}:${port}: ${error.message}`, {
              help: 'if another daemon uses the port, choose another one with --listen-addr',
            }),
          );
        });
      }),
    close() {
      // Without channelz, `forceShutdown` leaves connections open, and nodes would keep them.
      for (const address of bound) server.drain(address, LAST_ANSWERS_MS);
      server.forceShutdown();
    },
  };
}
