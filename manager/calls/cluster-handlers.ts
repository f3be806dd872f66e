import { newId } from '../../lib/identifiers.ts';
import type { Seams } from '../../lib/seams.ts';
import { guard } from '../../proto/gate.ts';
import type { Caller, TunnelFrame } from '../../proto/messages.ts';
import type { Call, Handlers, MethodTable } from '../../proto/rpc.ts';
import {
  certificateAuthorityMethods,
  controlMethods,
  dispatcherMethods,
  imageBrokerMethods,
  logBrokerMethods,
  managersMethods,
  networkBrokerMethods,
  volumeBrokerMethods,
} from '../../proto/services.ts';
import { tunnelAgentMethods, tunnelMethods } from '../../proto/tunnel-services.ts';
import { forwardHeaders } from '../ca/authenticate.ts';
import { certificateAuthorityHandlers } from '../ca/certificate-authority.ts';
import { dispatcherHandlers } from '../dispatcher/dispatcher.ts';
import { callingNodeOf } from '../dispatcher/open-sessions.ts';
import { volumeBrokerHandlers } from '../operations/volumes/volume-broker.ts';
import type { Replica } from '../store/replica.ts';
import { type ControlAnswer, controlOf } from './control-routes.ts';
import { imageBrokerHandlers } from './image-broker.ts';
import { networkBrokerHandlers } from './network-broker.ts';
import type { Relay } from './relay.ts';
import type { ToLeader } from './to-leader.ts';
import { requireSession } from './to-leader.ts';

export interface ClusterHandlersOptions extends Seams, Pick<Replica, 'store' | 'readBarrier'> {
  readonly toLeader: ToLeader;
  readonly relay: Relay;
  readonly answerControl: ControlAnswer;
}

export type GuardedCluster = ReturnType<typeof clusterHandlers>;

/** Returns all that a manager answers for other nodes, behind the gate. */
export function clusterHandlers(options: ClusterHandlersOptions) {
  const { store, toLeader, relay, answerControl, clock, random, log } = options;
  const authority = certificateAuthorityHandlers({
    store,
    nowMs: clock.nowMs,
    newId: () => newId(random),
    random,
    log,
  });
  const nodeIdOf = (sessionId: string, call: Call): string =>
    requireSession(toLeader, sessionId, call).nodeId;
  const forAgents = <Table extends MethodTable>(table: Table, local: Handlers<Table>) =>
    guard(table, relay.relayed(table, local));
  return {
    authority: guard(certificateAuthorityMethods, forwardSigningToLeader(authority, toLeader)),
    dispatcher: guard(dispatcherMethods, sessionHandlers(toLeader, relay)),
    logBroker: forAgents(logBrokerMethods, logBrokerHandlers(toLeader)),
    imageBroker: forAgents(imageBrokerMethods, imageBrokerHandlers(toLeader, options)),
    networkBroker: forAgents(networkBrokerMethods, networkBrokerHandlers(toLeader, options)),
    volumeBroker: forAgents(volumeBrokerMethods, volumeBrokerHandlers({ ...options, nodeIdOf })),
    tunnelAgents: forAgents(tunnelAgentMethods, tunnelAgentHandlers(toLeader)),
    tunnels: guard(tunnelMethods, tunnelHandlers(toLeader)),
    managers: guard(managersMethods, managersHandlers(toLeader)),
    control: guard(controlMethods, controlOf(answerControl)),
  };
}

function sessionHandlers(toLeader: ToLeader, relay: Relay): Handlers<typeof dispatcherMethods> {
  const local = dispatcherHandlers(toLeader);
  const relayed = relay.relayed(dispatcherMethods, local);
  return {
    ...relayed,
    leader: async (request, call) => ({ ...(await local.leader(request, call)), canRelay: relay.canRelay() }),
    // A node that takes this manager for the leader has to look again.
    session: (request, call) => (request.isRelayed === true ? relayed : local).session(request, call),
  };
}

function logBrokerHandlers(toLeader: ToLeader): Handlers<typeof logBrokerMethods> {
  return {
    async *listen(request, call) {
      const caller = requireSession(toLeader, request.sessionId, call);
      yield* toLeader.requireLeading().logBroker.listen(caller);
    },
    publish: async (requests, call) => {
      return toLeader.requireLeading().logBroker.publish(requests, callingNodeOf(call));
    },
    findRemoved: async ({ serviceIds }) => ({
      serviceIds: toLeader.requireLeading().logBroker.findRemoved(serviceIds),
    }),
  };
}

/** Returns the handlers for the agent side of tunnels, through which the leader sends requests to a node. */
function tunnelAgentHandlers(toLeader: ToLeader): Handlers<typeof tunnelAgentMethods> {
  return {
    async *listen(request, call) {
      const caller = requireSession(toLeader, request.sessionId, call);
      yield* toLeader.requireLeading().tunnels.listen(caller);
    },
    async *serve(answers, call) {
      yield* toLeader.requireLeading().tunnels.serve(answers, callingNodeOf(call));
    },
  };
}

/** Managers of release 0.3.0 and earlier name no caller in a tunnel, so the call counts as their own. */
async function* withCaller(frames: AsyncIterable<TunnelFrame>, manager: Caller): AsyncGenerator<TunnelFrame> {
  for await (const frame of frames) {
    const { target } = frame;
    yield target === undefined
      ? frame
      : { ...frame, target: { ...target, caller: target.caller ?? manager } };
  }
}

/** Returns the handlers for the caller side of tunnels, which managers use to forward user requests to a node. */
function tunnelHandlers(toLeader: ToLeader): Handlers<typeof tunnelMethods> {
  return {
    async *openTunnel(requests, call) {
      yield* toLeader.requireLeading().tunnels.open(withCaller(requests, call.caller), call.signal);
    },
  };
}

/** Returns the handlers of the certificate authority. Requests with a token or a key are forwarded to the leader. */
function forwardSigningToLeader(
  authority: Handlers<typeof certificateAuthorityMethods>,
  toLeader: ToLeader,
): Handlers<typeof certificateAuthorityMethods> {
  return {
    getRootCertificate: authority.getRootCertificate,
    checkMember: authority.checkMember,
    checkJoin: (request, call) =>
      toLeader.answer(
        call,
        () => authority.checkJoin(request, call),
        (calls, settings) => calls.checkJoin(request, settings),
        forwardHeaders,
      ),
    issueCertificate: (request, call) =>
      toLeader.answer(
        call,
        () => authority.issueCertificate(request, call),
        (calls, settings) => calls.issueCertificate(request, settings),
        forwardHeaders,
      ),
  };
}

function managersHandlers(toLeader: ToLeader): Handlers<typeof managersMethods> {
  return {
    join: (request, call) =>
      toLeader.answer(
        call,
        ({ managers }) => managers.join(call.caller.nodeId, request),
        (calls, settings) => calls.join(request, settings),
        forwardHeaders,
      ),
    leave: (request, call) =>
      toLeader.answer(
        call,
        async ({ managers }) => {
          // Workers may call this too: if a leaving manager retries, the store already lists it as a worker.
          await managers.leave(call.caller.nodeId);
          return {};
        },
        (calls, settings) => calls.leave(request, settings),
        forwardHeaders,
      ),
    announce: (request, call) =>
      toLeader.answer(
        call,
        async ({ managers }) => {
          await managers.announce(call.caller.nodeId, request);
          return {};
        },
        (calls, settings) => calls.announce(request, settings),
        forwardHeaders,
      ),
  };
}
