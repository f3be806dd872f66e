import type { Call, Handlers } from '../../proto/rpc.ts';
import type { certificateAuthorityMethods, logBrokerMethods, managersMethods } from '../../proto/services.ts';
import type { tunnelAgentMethods, tunnelMethods } from '../../proto/tunnel-services.ts';
import { forwardHeaders } from '../ca/authenticate.ts';
import type { CallAuthorizer } from '../ca/authorize-call.ts';
import { callerOf } from '../dispatcher/open-sessions.ts';
import type { ToLeader } from './to-leader.ts';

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
export function forwardSigningToLeader(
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

export function managersHandlers(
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
