import { serveTunnels } from '../../../agent/swarm/tunnel/serve-tunnels.ts';
import { copiesMethods, type VolumeCopies } from '../../../agent/volumes/backup/volume-copies.ts';
import { removeNamedVolume } from '../../../agent/volumes/volume-claims.ts';
import { SkepError } from '../../../lib/errors.ts';
import { volumeBrokerHandlers } from '../../../manager/operations/volumes/volume-broker.ts';
import { guard } from '../../../proto/gate.ts';
import type { Call, CallSettings, Handlers, RpcClient } from '../../../proto/method.ts';
import { holdingsMethods, type volumeBrokerMethods, volumeMovesMethods } from '../../../proto/services.ts';
import type { tunnelAgentMethods } from '../../../proto/tunnel-services.ts';
import { type CallingAgent, wayThrough } from '../cluster/connection.ts';
import { type ManagerMachine, requireLeading } from '../cluster/manager.ts';
import { callOf } from '../cluster/shell.ts';
import type { World } from '../cluster/world.ts';
import type { DaemonParts } from './machine.ts';

const { createNodeVolume, removeNodeVolume } = holdingsMethods;
const NODE_METHODS = { ...volumeMovesMethods, ...copiesMethods, createNodeVolume, removeNodeVolume };

interface OpenSession {
  readonly caller: CallingAgent;
  readonly address: string;
  readonly sessionId: string;
  readonly signal: AbortSignal;
}

function tunnelClient(
  world: World,
  caller: CallingAgent,
  called: ManagerMachine,
): RpcClient<typeof tunnelAgentMethods> {
  const { rpc, manager } = wayThrough(world, called);
  const { nodeId } = caller;
  return {
    listen: ({ sessionId }, settings) =>
      rpc.stream(
        caller,
        manager,
        (signal) => {
          const { dispatcher, tunnels } = requireLeading(manager);
          dispatcher.requireSession(nodeId, sessionId);
          return tunnels.listen({ nodeId, signal });
        },
        settings,
      ),
    serve: (answers, settings) =>
      rpc.bidi(
        caller,
        manager,
        answers,
        (arrived, signal) => requireLeading(manager).tunnels.serve(arrived, { nodeId, signal }),
        settings,
      ),
  };
}

function brokerClient(
  world: World,
  { caller, signal }: OpenSession,
  called: ManagerMachine,
): RpcClient<typeof volumeBrokerMethods> {
  const { rpc, manager } = wayThrough(world, called);
  type Broker = Handlers<typeof volumeBrokerMethods>;
  const broker = (): Broker => {
    const { store, dispatcher } = requireLeading(manager);
    return volumeBrokerHandlers({
      store,
      readBarrier: async () => void (await manager.running?.member?.readIndex()),
      clock: world.inputs.clock,
      nodeIdOf: (sessionId) => {
        dispatcher.requireSession(caller.nodeId, sessionId);
        return caller.nodeId;
      },
    });
  };
  const unary =
    <Request, Response>(choose: (handlers: Broker) => (request: Request, call: Call) => Promise<Response>) =>
    (request: Request, settings?: CallSettings): Promise<Response> =>
      rpc.unary(
        caller,
        manager,
        async () => choose(broker())(request, callOf(new AbortController().signal)),
        { ...settings, signal },
      );
  return {
    claimVolumes: unary(({ claimVolumes }) => claimVolumes),
    findVolumeServices: unary(({ findVolumeServices }) => findVolumeServices),
    syncMirrors: unary(({ syncMirrors }) => syncMirrors),
    releaseVolume: unary(({ releaseVolume }) => releaseVolume),
  };
}

/** While a session is open, the node answers the calls of the leader, and asks it about volumes. */
export async function serveLeader(
  world: World,
  session: OpenSession,
  parts: Pick<DaemonParts, 'volumes' | 'claims' | 'moves' | 'mirrors'> & { readonly copies: VolumeCopies },
): Promise<void> {
  const { caller, address, sessionId, signal } = session;
  const manager = world.managerOf(address);
  if (manager === undefined) throw new SkepError('UNAVAILABLE', `${address} is not a manager`);
  const handlers: Handlers<typeof NODE_METHODS> = {
    ...parts.moves.handlers,
    ...parts.copies,
    createNodeVolume: ({ name, labels = {} }) =>
      parts.volumes.create({ name, driver: 'local', labels }).then(() => ({})),
    removeNodeVolume: ({ name }) => removeNamedVolume(parts, name, false).then(() => ({})),
  };
  const broker = { calls: brokerClient(world, session, manager), sessionId };
  const ends = [parts.claims, ...parts.mirrors].map(({ open }) => open(broker));
  try {
    await serveTunnels(
      tunnelClient(world, caller, manager),
      sessionId,
      { table: NODE_METHODS, handlers: guard(NODE_METHODS, handlers) },
      signal,
    );
  } finally {
    for (const end of ends) end();
  }
}
