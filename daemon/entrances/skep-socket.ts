import { rm } from 'node:fs/promises';
import type { Duplex } from 'node:stream';
import { SkepError } from '../../lib/errors.ts';
import { findGroupId, listenOnSocket, USER_GROUP } from '../../platform/listen.ts';
import { admit, type Guarded, handlersOf } from '../../proto/gate.ts';
import {
  AS_DEPLOYER,
  REPOSITORY_HEADER,
  REPOSITORY_VARIABLE,
  TOKEN_HEADER,
} from '../../proto/local/local-call.ts';
import { createLocalServer, type LocalServer } from '../../proto/local/local-server.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Arrival, Handlers, MethodTable } from '../../proto/method.ts';
import type { GuardedNode } from '../../proto/node-services.ts';
import {
  auditMethods,
  containerMethods,
  controlMethods,
  holdingsMethods,
  imageMethods,
  localMethods,
  nodeNetworksMethods,
} from '../../proto/services.ts';
import type { IdentifyToken } from './token-callers.ts';

/** The mode of the socket admits only administrators. They may act with a token, or for a repository. */
function callerOnSocket(arrival: Arrival, nodeId: string, identifyToken: IdentifyToken): Caller {
  const token = arrival.header(TOKEN_HEADER);
  if (token !== undefined) return { ...identifyToken(token), way: 'cli', proof: 'token' };
  const repository = arrival.header(REPOSITORY_HEADER);
  if (repository === undefined)
    return { kind: 'administrator', name: '', nodeId, way: 'cli', proof: 'socket' };
  // The limit is in the header, and not looked up, so that it outlasts the removal of the repository.
  const isLimited = repository.endsWith(AS_DEPLOYER);
  const name = isLimited ? repository.slice(0, -AS_DEPLOYER.length) : repository;
  if (/^[\w.-]{1,253}$/.test(name)) {
    const caller: Caller = { kind: 'repository', name, nodeId, way: 'git', proof: 'socket' };
    return isLimited ? { ...caller, rights: { items: [{ role: 'deployer', stack: name }] } } : caller;
  }
  throw new SkepError('INVALID_ARGUMENT', `the header ${REPOSITORY_HEADER} must be the name of a stack`, {
    help: `unset the variable ${REPOSITORY_VARIABLE}`,
  });
}

type Admit = <Table extends MethodTable>(table: Table, guarded: Guarded<Table>) => Handlers<Table, Arrival>;

function serverOf(node: GuardedNode, admitted: Admit): LocalServer {
  const server = createLocalServer();
  const open = <Table extends MethodTable>(table: Table, guarded: Guarded<Table>): void =>
    server.serve(table, admitted(table, guarded));
  open(controlMethods, node.control);
  open(localMethods, node.local);
  open(containerMethods, node.containers);
  open(imageMethods, node.images);
  open(nodeNetworksMethods, node.networks);
  open(holdingsMethods, node.holdings);
  open(auditMethods, node.audit);
  return server;
}

/** Serves a client of the dashboard's TLS port. Only its token says who it is, so the headers of its calls are dropped. */
export function serveTokenClient(
  node: GuardedNode,
  connection: Duplex,
  peerAddress: string,
  identify: () => Caller,
): void {
  const server = serverOf(node, (table, guarded) => {
    const handlers = admit(table, guarded, identify);
    return handlersOf(table, (_, name) => (input, { signal, callerFormat }: Arrival) => {
      const handler = handlers[name] as (input: unknown, arrival: Arrival) => unknown;
      return handler(input, {
        peerCertificate: null,
        peerAddress,
        signal,
        callerFormat,
        header: () => undefined,
      });
    });
  });
  connection.once('close', () => server.close());
  server.accept(connection);
}

/** Serves `skep` and gRPC clients on a unix socket. `nodeId` returns an empty string outside a swarm. */
export async function openSkepSocket(
  path: string,
  node: GuardedNode,
  nodeId: () => string,
  identifyToken: IdentifyToken,
): Promise<{ close(): Promise<void> }> {
  const server = serverOf(node, (table, guarded) =>
    admit(table, guarded, (arrival) => callerOnSocket(arrival, nodeId(), identifyToken)),
  );
  await listenOnSocket(server.listener, path, { groupId: await findGroupId(USER_GROUP) });
  return {
    async close() {
      server.close();
      await rm(path, { force: true });
    },
  };
}
