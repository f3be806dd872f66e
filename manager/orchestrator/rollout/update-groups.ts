// Services with the same `updateGroup` replace their running tasks one service at a time. Unlike a dependency, a group
// never keeps a task from starting, so members that need each other form a cluster after any outage.

import { DEFAULT_UPDATE_DEADLINE_MS } from '../../../lib/defaults.ts';
import { isWanted, type Service } from '../../../lib/domain/objects.ts';
import { isFullyAvailable } from '../../../lib/services/disruption-budget.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { phaseOf } from '../../rules/versions/phase.ts';
import type { StoreView } from '../../store/store.ts';
import { type ServicePass, wakeAt } from '../pass.ts';
import { activePolicy, isPaused } from './update-progress.ts';

/** Why a service must not replace a running task now. */
export interface GroupObstacle {
  readonly kind: 'wait' | 'failure';
  readonly reason: string;
}

/** The update that takes a service out of its group still waits for its turn. */
export function groupOf({ spec, previousSpec }: Service): string | undefined {
  return spec.updateGroup ?? previousSpec?.updateGroup;
}

function isDue(service: Service): boolean {
  return ['updating', 'rolling-back'].includes(phaseOf(service).kind);
}

function membersOf(view: StoreView, service: Service): readonly Service[] {
  return [...view.services.values()]
    .filter((one) => groupOf(one) === groupOf(service) && stackOf(one) === stackOf(service))
    .filter(
      (one) =>
        one.spec.updateGroup !== undefined ||
        isDue(one) ||
        hasFailedSince(service.updateStatus?.startedAtMs ?? 0, one),
    )
    .sort((left, right) => (left.spec.name < right.spec.name ? -1 : 1));
}

/** Returns the member whose turn it is: one that has begun, or else the first by name. */
function currentMember(view: StoreView, members: readonly Service[]): Service | undefined {
  const due = members.filter(isDue);
  const hasBegun = ({ id, specVersion }: Service) =>
    view.tasksOfService(id).some((task) => task.specVersion === specVersion && isWanted(task));
  return due.find(hasBegun) ?? due[0];
}

function hasFailedSince(sinceMs: number, member: Service): boolean {
  if (isPaused(member)) return member.updatedAtMs > sinceMs;
  // Only an automatic rollback has a reason.
  return member.updateStatus?.reason !== undefined && member.updateStatus.startedAtMs > sinceMs;
}

export function groupObstacle({ pass, view, context, service }: ServicePass): GroupObstacle | undefined {
  if (groupOf(service) === undefined || service.updateStatus === undefined) return undefined;
  const { startedAtMs, state } = service.updateStatus;
  const members = membersOf(view, service);
  const others = members.filter(({ id }) => id !== service.id);
  const named = ({ spec }: Service) => `${spec.name}, in the same update group`;
  const failed =
    state === 'updating' ? others.find((other) => hasFailedSince(startedAtMs, other)) : undefined;
  if (failed !== undefined) return { kind: 'failure', reason: `the update of ${named(failed)}, has failed` };
  const current = currentMember(view, members) ?? service;
  if (current.id !== service.id)
    return { kind: 'wait', reason: `waiting for the update of ${named(current)}` };
  const missing = others.find((other) => !isFullyAvailable(other, view.tasksOfService(other.id), view.nodes));
  if (missing === undefined) return undefined;
  const reason = `${named(missing)}, is not ready`;
  const { deadlineMs = DEFAULT_UPDATE_DEADLINE_MS } = activePolicy(service);
  if (deadlineMs === 0) return { kind: 'wait', reason };
  const turnAtMs = Math.max(
    startedAtMs,
    ...others.map(({ updateStatus }) => updateStatus?.completedAtMs ?? 0),
  );
  if (context.nowMs >= turnAtMs + deadlineMs)
    return { kind: 'failure', reason: `${reason}; repair it, or scale it to 0` };
  wakeAt(pass, turnAtMs + deadlineMs);
  return { kind: 'wait', reason };
}
