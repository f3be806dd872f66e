import type { SwarmAddress } from '../../../../lib/domain/objects.ts';
import { MINUTE_MS } from '../../../../lib/text/units.ts';
import { addressRow } from '../../../rules/addresses/address-status.ts';
import { addressesOf } from '../../../rules/addresses/candidates.ts';
import type { StoreView } from '../../../store/store.ts';
import type { Condition } from './service-problems.ts';

const FAILED_MOVE_MS = 10_000;
const SLOW_MOVE_MS = MINUTE_MS;
/** While the address stays where it is, a provider may fail for a while. */
const FAILED_STATUS_MS = 5 * MINUTE_MS;

function conditionOf(view: StoreView, address: SwarmAddress, nowMs: number): Condition | undefined {
  const { address: name, state, reason } = addressRow(view, address, nowMs);
  const { failure, movingSinceMs: sinceMs } = address;
  const about = {
    key: `address/${name}`,
    object: `address/${name}`,
    stack: '',
    cause: reason,
    help: 'skep address ls',
  };
  if (sinceMs !== undefined) {
    return {
      ...about,
      kind: 'address-not-served',
      severity: 'critical',
      summary: `address ${name} has not reached a node that can serve it`,
      sinceMs,
      dueAtMs: sinceMs + (state === 'failed' ? FAILED_MOVE_MS : SLOW_MOVE_MS),
    };
  }
  return (
    failure && {
      ...about,
      kind: 'address-at-risk',
      severity: 'warning',
      summary: `address ${name} could not move if its node failed`,
      sinceMs: failure.sinceMs,
      dueAtMs: failure.sinceMs + (failure.isOfMove ? FAILED_MOVE_MS : FAILED_STATUS_MS),
      help: 'if the token is the cause, replace it with skep address add; try an IP address with skep address move',
    }
  );
}

export function addressConditions(view: StoreView, nowMs: number): readonly Condition[] {
  return addressesOf(view).flatMap((address) => conditionOf(view, address, nowMs) ?? []);
}
