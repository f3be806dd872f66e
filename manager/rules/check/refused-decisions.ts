// Nobody waits for the answer to a controller, so its refusal is written on the service.

import type { Change, Service, StoreObject } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { findObject } from '../../store/core/indexes.ts';
import type { Decide, StoreView } from '../../store/store.ts';
import { checkWrite } from './check-write.ts';

/**
 * Returns the service with a paused update in place of the `refused` one. Its empty slots then get the previous
 * version, and a release loses its traffic.
 */
export function pausedInsteadOf(service: Service, refused: Service, refusal: string, nowMs: number): Service {
  const { updateStatus, release } = service;
  const wasRollingBack =
    updateStatus?.state === 'rollback_started' || updateStatus?.state === 'rollback_paused';
  const isRollback = !wasRollingBack && refused.updateStatus?.state === 'rollback_started';
  const what = isRollback ? 'it cannot be rolled back' : 'the managers cannot change it';
  const message = `${wasRollingBack ? 'rollback' : 'update'} paused: ${what}: ${refusal}`;
  const startedAtMs = updateStatus?.startedAtMs ?? nowMs;
  const paused: Service = {
    ...service,
    updateStatus: {
      state: wasRollingBack ? 'rollback_paused' : 'paused',
      startedAtMs,
      message,
      reason: message,
    },
  };
  if (release === undefined || !isReleasing(service)) return paused;
  if (release.state === 'finishing' || release.state === 'withdrawing') return paused;
  const failure = refused.release?.failure ?? { cause: 'aborted' };
  return { ...paused, release: { ...release, state: 'withdrawing', sinceMs: nowMs, share: 0, failure } };
}

function concerns(view: StoreView, change: Change, { kind, id }: Pick<StoreObject, 'kind' | 'id'>): boolean {
  const object = change.kind === 'put' ? change.object : findObject(view, change.objectKind, change.id);
  if (object?.kind === 'task' || object?.kind === 'revision')
    return kind === 'service' && object.serviceId === id;
  return object?.kind === kind && object.id === id;
}

/** Returns the changes of a controller that pass the check. A service whose change does not is paused. */
export function withoutRefused(
  view: StoreView,
  decided: readonly Change[],
  nowMs: number,
): readonly Change[] {
  // Each round takes out one object, since the others may have collided with it, or relied on its change.
  for (let changes = decided; ;) {
    const [refusal] = checkWrite(view, changes, { writer: 'leader' });
    if (refusal?.class !== 'invalid') return changes;
    const { object, message } = refusal;
    changes = changes.filter((change) => !concerns(view, change, object));
    const stored = view.services.get(object.id);
    if (object.kind !== 'service' || stored === undefined) continue;
    const paused = pausedInsteadOf(stored, object, message, nowMs);
    if (!isSameData(paused, stored)) changes = [...changes, { kind: 'put', object: paused }];
  }
}

export function withCheckedChanges(decide: Decide): Decide {
  return (view, context, focus) => {
    const decision = decide(view, context, focus);
    if (decision.changes.length === 0) return decision;
    return { ...decision, changes: withoutRefused(view, decision.changes, context.nowMs) };
  };
}
