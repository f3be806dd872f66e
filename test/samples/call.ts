import type { Right } from '../../lib/domain/objects.ts';
import { createCall } from '../../proto/gate.ts';
import type { Caller, MethodRule } from '../../proto/messages.ts';
import type { Arrival, Call } from '../../proto/method.ts';

export const ADMINISTRATOR: Caller = { kind: 'administrator', name: '', nodeId: 'm1' };

/** The rule of methods that tests make up. */
export const SAMPLE_RULE: MethodRule = {
  permission: 'administer',
  target: 'node',
  changesState: false,
  place: 'here',
};

export function nodeCaller(nodeId: string, role: 'worker' | 'manager' = 'worker'): Caller {
  return { kind: 'node', name: nodeId, role, nodeId };
}

export function callBy(caller: Caller, arrival: Partial<Arrival> = {}): Call {
  const { signal } = new AbortController();
  return createCall(caller, {
    peerCertificate: null,
    peerAddress: 'unix',
    signal,
    header: () => undefined,
    ...arrival,
  });
}

/** A request through the local socket of a node, which is not cancelled. */
export const LOCAL_CALL = callBy(ADMINISTRATOR);

/** Returns a caller with these rights, and without an account that could lose them. */
export function tokenCaller(...items: readonly Right[]): Caller {
  return { kind: 'token', name: 'ci', nodeId: 'm1', rights: { items } };
}
