import { rm } from 'node:fs/promises';
import { SkepError } from '../../lib/errors.ts';
import { findGroupId, listenOnSocket, USER_GROUP } from '../../platform/listen.ts';
import { admit, type Guarded } from '../../proto/gate.ts';
import {
  AS_DEPLOYER,
  REPOSITORY_HEADER,
  REPOSITORY_VARIABLE,
  TOKEN_HEADER,
} from '../../proto/local/local-call.ts';
import { createLocalServer } from '../../proto/local/local-server.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Arrival, MethodTable } from '../../proto/method.ts';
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

/** Serves `skep` and gRPC clients on a unix socket. `nodeId` returns an empty string outside a swarm. */
export async function openSkepSocket(
  path: string,
  node: GuardedNode,
  nodeId: () => string,
  identifyToken: IdentifyToken,
): Promise<{ close(): Promise<void> }> {
  const server = createLocalServer();
  const open = <Table extends MethodTable>(table: Table, guarded: Guarded<Table>): void =>
    server.serve(
      table,
      admit(table, guarded, (arrival) => callerOnSocket(arrival, nodeId(), identifyToken)),
    );
  open(controlMethods, node.control);
  open(localMethods, node.local);
  open(containerMethods, node.containers);
  open(imageMethods, node.images);
  open(nodeNetworksMethods, node.networks);
  open(holdingsMethods, node.holdings);
  open(auditMethods, node.audit);
  await listenOnSocket(server.listener, path, { groupId: await findGroupId(USER_GROUP) });
  return {
    async close() {
      server.close();
      await rm(path, { force: true });
    },
  };
}
