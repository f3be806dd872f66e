// Who may see the page, and as which caller.

import { type AccountKey, usersOf } from '../../lib/access/accounts.ts';
import { isLimited } from '../../lib/access/rights.ts';
import { SkepError, tryOr } from '../../lib/errors.ts';
import { callerOfAccount, requireCurrentRights } from '../../manager/access/core/callers.ts';
import type { StoreView } from '../../manager/store/store.ts';
import { hasPermission } from '../../proto/gate.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Visitor } from './core/sessions.ts';

interface Manager {
  readonly nodeId: string;
  readonly store: { view(): StoreView };
}

/** Throws UNAUTHENTICATED unless the page has something to show to the caller. */
function requirePageRights(caller: Caller): void {
  if (hasPermission(caller, 'view')) return;
  throw new SkepError('UNAUTHENTICATED', 'The dashboard needs a role, and you have none.', {
    help: 'An admin can add one with skep grant add.',
  });
}

/** Returns the visitor for an account that has proved who it is. Throws if it may not see the page. */
export function visitorOfAccount(manager: Manager | undefined, account: AccountKey, nowMs: number): Visitor {
  if (manager === undefined) throw new SkepError('UNAVAILABLE', 'This node is not a manager.');
  const view = manager.store.view();
  // The session of a person who has signed on is a token.
  const proof = account.kind === 'user' ? 'password' : 'sign-on';
  const caller: Caller = { ...callerOfAccount(view, account, manager.nodeId, nowMs), proof };
  requirePageRights(caller);
  requireCurrentRights(view, caller, nowMs);
  return { user: caller.name, role: isLimited(caller) ? 'viewer' : 'operator', passwordHash: '', caller };
}

/** Returns the visitor with its current rights; undefined if it was removed, lost the page or has another password. */
export function refreshVisitor(
  manager: Manager | undefined,
  { caller, passwordHash }: Visitor,
  nowMs: number,
): Visitor | undefined {
  const account = caller?.account;
  if (account === undefined) return undefined;
  const user = usersOf(manager?.store.view().cluster).find(({ name }) => name === account.name);
  if (account.kind === 'user' && user?.passwordHash !== passwordHash) return undefined;
  return tryOr(() => ({ ...visitorOfAccount(manager, account, nowMs), passwordHash }), undefined);
}

/** Returns the visitor of a link; undefined when the account that created the link has lost a right. */
export function refreshLink(
  manager: Manager | undefined,
  visitor: Visitor,
  nowMs: number,
): Visitor | undefined {
  const { creator } = visitor;
  if (creator?.account === undefined) return visitor;
  if (manager === undefined) return undefined;
  return tryOr(() => {
    requireCurrentRights(manager.store.view(), creator, nowMs);
    return visitor;
  }, undefined);
}
