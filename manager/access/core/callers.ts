import { type AccountKey, accessOf, rightsOfAccount } from '../../../lib/access/accounts.ts';
import { describeHolder, includesRights, isLimited, swarmRoleOf } from '../../../lib/access/rights.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { Caller } from '../../../proto/messages.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';

type View = Pick<StoreView, 'cluster' | 'nodes'>;

/** The rights travel in a header of each forwarded call. */
export const MAX_RIGHTS = 100;

/**
 * Returns the caller for an account that has proved who it is. A token that acts for a person has that person's name.
 * Throws UNAUTHENTICATED if the account has ended.
 */
export function callerOfAccount(view: View, account: AccountKey, nodeId: string, nowMs: number): Caller {
  const { cluster } = view;
  const items = rightsOfAccount(cluster, account, nowMs);
  if (items === undefined)
    throw new SkepError(
      'UNAUTHENTICATED',
      `the ${account.kind} "${account.name}" was removed or has expired`,
    );
  const { tokens, grants } = accessOf(cluster);
  const owner =
    account.kind === 'token' ? tokens.find(({ name }) => name === account.name)?.owner : undefined;
  const { kind, name } = owner ?? account;
  if (items.length > MAX_RIGHTS) {
    throw new SkepError('RESOURCE_EXHAUSTED', `${name} has more than ${MAX_RIGHTS} grants`, {
      help: 'an admin can replace them with a role for the whole swarm',
    });
  }
  const role = swarmRoleOf(items);
  const groups = account.groups.filter((group) =>
    grants.some(({ grantee }) => grantee.kind === 'group' && grantee.name === group),
  );
  return {
    kind: kind === 'sign-on' ? 'user' : kind,
    name,
    nodeId,
    ...(role === undefined ? {} : { role }),
    rights: { items },
    account: { ...account, groups },
  };
}

/**
 * Throws UNAUTHENTICATED if the caller has lost a right since it was identified, and FAILED_PRECONDITION while a manager
 * would ignore its limits.
 */
export function requireCurrentRights(view: View, caller: Caller, nowMs: number): void {
  const { account, rights } = caller;
  if (rights === undefined) return;
  // Earlier releases know the viewers of the dashboard, and limit them in the same way.
  const isEarlierViewer = view.cluster?.access === undefined && account?.kind === 'user';
  if (isLimited(caller) && !isEarlierViewer) requireAbility(view, 'roles', 'limited users');
  if (account === undefined) return;
  const current = rightsOfAccount(view.cluster, account, nowMs);
  if (current !== undefined && includesRights(current, rights.items)) return;
  const reason = current === undefined ? 'was removed, or its access has expired' : 'has lost a grant';
  throw new SkepError('UNAUTHENTICATED', `${describeHolder(caller)} ${reason}`, {
    help: current === undefined ? 'ask an admin for new access' : 'try again with the remaining rights',
  });
}
