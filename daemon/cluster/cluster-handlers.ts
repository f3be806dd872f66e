import { type AuthenticatedPeer, forwardHeaders } from '../../manager/ca/authenticate.ts';
import type { CallAuthorizer } from '../../manager/ca/authorize-call.ts';
import type { Call, Handlers } from '../../proto/rpc.ts';
import type {
  certificateAuthorityMethods,
  dispatcherMethods,
  logBrokerMethods,
  managersMethods,
} from '../../proto/services.ts';
import type { tunnelAgentMethods, tunnelMethods } from '../../proto/tunnel-services.ts';
import type { ToLeader } from '../control/to-leader.ts';

function callerOf(peer: AuthenticatedPeer, call: Call) {
  return { nodeId: peer.nodeId, address: call.peerAddress, signal: call.signal };
}

/** Returns the calling node, which must have a session with this leader. `method` names the call in error messages. */
export function requireSession(
  toLeader: ToLeader,
  authorize: CallAuthorizer,
  sessionId: string,
  call: Call,
  method = 'Listen',
) {
  const peer = authorize.node(call, method);
  toLeader.requireLeading().dispatcher.requireSession(peer.nodeId, sessionId);
  return callerOf(peer, call);
}

/**
 * Returns the dispatcher's handlers. Any node may call them for itself. Only the leader serves them, except `leader`.
 */
export function dispatcherHandlers(
  toLeader: ToLeader,
  authorize: CallAuthorizer,
): Handlers<typeof dispatcherMethods> {
  const caller = (call: Call, method: string) => callerOf(authorize.node(call, method), call);
  const dispatcher = () => toLeader.requireLeading().dispatcher;
  return {
    leader: async (_request, call) => {
      authorize.node(call, 'Leader');
      const isSelf = toLeader.isLeading();
      return { isSelf, address: isSelf ? '' : toLeader.leaderAddress() };
    },
    async *session(request, call) {
      yield* dispatcher().session(request, caller(call, 'Session'));
    },
    heartbeat: async (request, call) => dispatcher().heartbeat(request, authorize.node(call, 'Heartbeat')),
    describe: async (request, call) => dispatcher().describe(request, authorize.node(call, 'Describe')),
    confirm: async (request, call) => dispatcher().confirm(request, authorize.node(call, 'Confirm')),
    updateTaskStatus: async (request, call) =>
      dispatcher().updateTaskStatus(request, authorize.node(call, 'UpdateTaskStatus')),
    async *assignments(request, call) {
      yield* dispatcher().assignments(request, caller(call, 'Assignments'));
    },
  };
}

export function logBrokerHandlers(
  toLeader: ToLeader,
  authorize: CallAuthorizer,
): Handlers<typeof logBrokerMethods> {
  return {
    async *listen(request, call) {
      const caller = requireSession(toLeader, authorize, request.sessionId, call);
      yield* toLeader.requireLeading().logBroker.listen(caller);
    },
    publish: async (requests, call) => {
      const peer = authorize.node(call, 'Publish');
      return toLeader.requireLeading().logBroker.publish(requests, callerOf(peer, call));
    },
  };
}

/** Returns the handlers for the agent side of tunnels, through which the leader sends requests to a node. */
export function tunnelAgentHandlers(
  toLeader: ToLeader,
  authorize: CallAuthorizer,
): Handlers<typeof tunnelAgentMethods> {
  return {
    async *listen(request, call) {
      const caller = requireSession(toLeader, authorize, request.sessionId, call);
      yield* toLeader.requireLeading().tunnels.listen(caller);
    },
    async *serve(answers, call) {
      const peer = authorize.node(call, 'Serve');
      yield* toLeader.requireLeading().tunnels.serve(answers, callerOf(peer, call));
    },
  };
}

/** Returns the handlers for the caller side of tunnels, which managers use to forward user requests to a node. */
export function tunnelHandlers(
  toLeader: ToLeader,
  authorize: CallAuthorizer,
): Handlers<typeof tunnelMethods> {
  return {
    async *openTunnel(requests, call) {
      authorize.manager(call, 'OpenTunnel');
      yield* toLeader.requireLeading().tunnels.open(requests, call.signal);
    },
  };
}

/** Returns the handlers of the certificate authority. Signing requests are forwarded to the leader. */
export function certificateAuthorityCalls(
  authority: Handlers<typeof certificateAuthorityMethods>,
  toLeader: ToLeader,
): Handlers<typeof certificateAuthorityMethods> {
  return {
    getRootCertificate: authority.getRootCertificate,
    issueCertificate: (request, call) =>
      toLeader.answer(
        call,
        () => authority.issueCertificate(request, call),
        (calls, settings) => calls.issueCertificate(request, settings),
        forwardHeaders,
      ),
  };
}

export function managersCalls(
  toLeader: ToLeader,
  authorize: CallAuthorizer,
): Handlers<typeof managersMethods> {
  return {
    join: (request, call) =>
      toLeader.answer(
        call,
        ({ managers }) => managers.join(authorize.manager(call, 'Join').nodeId, request),
        (calls, settings) => calls.join(request, settings),
        forwardHeaders,
      ),
    leave: (request, call) =>
      toLeader.answer(
        call,
        async ({ managers }) => {
          // Workers may call this too: if a leaving manager retries, the store already lists it as a worker.
          await managers.leave(authorize.node(call, 'Leave').nodeId);
          return {};
        },
        (calls, settings) => calls.leave(request, settings),
        forwardHeaders,
      ),
    announce: (request, call) =>
      toLeader.answer(
        call,
        async ({ managers }) => {
          await managers.announce(authorize.manager(call, 'Announce').nodeId, request);
          return {};
        },
        (calls, settings) => calls.announce(request, settings),
        forwardHeaders,
      ),
  };
}
