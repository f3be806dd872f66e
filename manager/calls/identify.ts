import { SkepError } from '../../lib/errors.ts';
import { messageCodec } from '../../proto/codec.ts';
import type { Identify } from '../../proto/gate.ts';
import { skep } from '../../proto/generated/skep.js';
import type { Caller } from '../../proto/messages.ts';
import { type Call, methodName } from '../../proto/method.ts';
import { TRAIL_HEADER } from '../../proto/recorder.ts';
import type { CallAuthorizer } from '../ca/authorize-call.ts';

const CALLER_HEADER = 'skep-caller';
const callerCodec = messageCodec(skep.v1.Caller);

/** Returns the headers with which a manager tells the leader for whom it calls. */
export function callerHeaders({ caller, trail }: Pick<Call, 'caller' | 'trail'>): Record<string, string> {
  return {
    [CALLER_HEADER]: Buffer.from(callerCodec.encode(caller)).toString('base64'),
    ...(trail && { [TRAIL_HEADER]: trail.header }),
  };
}

function decodeCaller(header: string, managerId: string): Caller {
  try {
    return callerCodec.decode(Buffer.from(header, 'base64'));
  } catch (cause) {
    throw new SkepError(
      'UNAUTHENTICATED',
      `manager ${managerId} forwarded a call with an unreadable caller`,
      { cause },
    );
  }
}

/**
 * Identifies callers at the cluster port by their certificates. Only a manager may name another caller. Those of
 * release 0.3.0 and earlier name none, so what they forward counts as their own call.
 */
export function identifyOnClusterPort(authorize: CallAuthorizer): Identify {
  return (arrival, method) => {
    const { permission } = method.rule;
    if (permission === 'anyone') return { kind: 'stranger', name: '', nodeId: '' };
    const isForNodes = permission === 'node';
    const { nodeId, role } = (isForNodes ? authorize.node : authorize.manager)(arrival, methodName(method));
    const named = isForNodes || permission === 'manager' ? undefined : arrival.header(CALLER_HEADER);
    return named === undefined ? { kind: 'node', name: nodeId, role, nodeId } : decodeCaller(named, nodeId);
  };
}
