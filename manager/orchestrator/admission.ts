import type { LimitedStack } from '../../lib/domain/objects.ts';
import { type Ledger, openLedger, releasedTasks, requestRoom } from '../rules/limits/ledger.ts';
import { limitedStackOf, limitedStacksOf, unadmittedTasks } from '../rules/limits/limited-stacks.ts';
import type { Decide } from '../store/store.ts';
import { createPass, isFull, put, toDecision } from './pass.ts';

/**
 * Admits the new tasks of stacks with limits, whatever has created them; the scheduler places no others. It ignores the
 * focus, because any service of a stack can make room.
 */
export const decideAdmission: Decide = (view, { nowMs }) => {
  if (limitedStacksOf(view).length === 0) return { changes: [] };
  const pass = createPass();
  const ledgers = new Map<LimitedStack, Ledger>();
  for (const serviceId of new Set([...view.pendingTasks.services(), ...view.newTasks.services()])) {
    const stack = limitedStackOf(view, view.services.get(serviceId));
    if (stack === undefined) continue;
    for (const task of unadmittedTasks(view, serviceId)) {
      const ledger = ledgers.get(stack) ?? openLedger(view, stack);
      if (!ledgers.has(stack)) for (const released of releasedTasks(ledger)) put(pass, released);
      ledgers.set(stack, ledger);
      const account = ledger.accounts.get(serviceId);
      if (account === undefined || isFull(pass)) break;
      const verdict = requestRoom(ledger, account, task);
      if ('admitted' in verdict) put(pass, verdict.admitted);
      // The status of a NEW task belongs to the allocator.
      else if (task.status.state === 'PENDING' && task.status.error !== verdict.reason) {
        const status = { ...task.status, message: verdict.reason, error: verdict.reason };
        put(pass, { ...task, status, statusAppliedAtMs: nowMs });
      }
    }
  }
  return toDecision(pass);
};
