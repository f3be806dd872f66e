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

/** Returns the calling node, which must have a session here. `method` is for messages. */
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

/** Returns the dispatcher's calls, which every node may make for itself. All except `leader` need the leader. */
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
    heartbeat: async (request, call) => dispatcher().heartbeat(request, caller(call, 'Heartbeat')),
    describe: async (request, call) => dispatcher().describe(request, caller(call, 'Describe')),
    confirm: async (request, call) => dispatcher().confirm(request, caller(call, 'Confirm')),
    updateTaskStatus: async (request, call) =>
      dispatcher().updateTaskStatus(request, caller(call, 'UpdateTaskStatus')),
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

/** Returns the calls for the nodes' ends of tunnels, for nodes with a session. */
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

/** Returns the calls for the callers' ends of tunnels, for managers that forward users' requests. */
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

/** The leader signs, whichever manager was asked. */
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
          // A manager that leaves is a worker in the store by the time of its second request.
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
