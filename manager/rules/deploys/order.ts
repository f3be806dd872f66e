// The order within a deploy. All specifications are stored at once, and a version that has to wait gets a `turn`.

import type { Change, Service } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { changedContents } from '../../../lib/services/file-versions.ts';
import { canFallBack, takeBack } from '../../../lib/services/previous-version.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import type { StoreView } from '../../store/store.ts';
import { withoutTakenClaims } from '../versions/held-claims.ts';
import { revisionChanges } from '../versions/service-revisions.ts';
import { accessKeeperOf, withSitesInReason } from '../web/rollback-access.ts';

/** Returns the service with the reason for its wait, unless a release that is ending still has the status. */
export function withWaitingStatus(service: Service, awaited: readonly string[], nowMs: number): Service {
  if (isReleasing(service)) return service;
  const message = `update in progress: waiting for the new version of ${shortList(awaited)}`;
  return { ...service, updateStatus: { state: 'updating', startedAtMs: nowMs, message } };
}

export function withoutTurn(service: Service): Service {
  const { turn: _turn, ...begun } = service;
  if (isReleasing(service) || service.deployment?.phase === 'failed') return begun;
  const { updateStatus: _waiting, ...others } = begun;
  return others;
}

function reloadsFiles(before: Service, { spec }: Service): boolean {
  return jobOf(spec) === undefined && changedContents(before.spec.task, spec.task).length > 0;
}

interface Order {
  /** The state before the deploy. */
  readonly view: StoreView;
  readonly deployId: string;
  /** True for the deploy that creates the stack. */
  readonly isFirst: boolean;
  readonly nowMs: number;
  /** Reports whether a service that gets no new version has yet to reach the one that it has. */
  readonly isUnfinished: (service: Service) => boolean;
}

/** Returns those of the deployed services whose turn changes. Each of `deployed` comes after its dependencies. */
export function withTurns(
  { view, deployId, nowMs, isFirst, isUnfinished }: Order,
  deployed: readonly Service[],
): Service[] {
  /** What the dependents of a service wait for, by its name: itself, or what it would wait for. */
  const gates = new Map<string, () => readonly Service[]>();
  const changed = new Map<string, Service>();
  for (const service of deployed) {
    const { id, spec, specVersion, turn, deployment } = service;
    const before = view.services.get(id);
    const repeatsCommand = before?.deployment?.phase === 'failed' && deployment?.phase === 'before';
    const continuesUpdate = before?.updateStatus?.state === 'paused' && service.updateStatus === undefined;
    const begins =
      specVersion !== before?.specVersion || turn !== undefined || repeatsCommand || continuesUpdate;
    const dependencies = spec.dependsOn?.items ?? [];
    const awaited = [
      ...new Set(dependencies.flatMap((one) => gates.get(one.service.toLowerCase())?.() ?? [])),
    ];
    gates.set(spec.name.toLowerCase(), () => {
      if (begins) return [service];
      return isUnfinished(service) ? [service, ...awaited] : awaited;
    });
    // Among new services, no old task can meet a dependency, so their tasks may be prepared while they wait.
    const areAllNew =
      before === undefined && awaited.every((one) => !view.services.has(one.id) && !changed.has(one.id));
    const isDirect = awaited.every((one) => dependencies.some((item) => item.service === one.spec.name));
    const startsByItself =
      areAllNew && isDirect && (isFirst || dependencies.every(({ condition }) => condition !== 'completed'));
    const reloads = !begins && before !== undefined && reloadsFiles(before, service);
    if ((begins || reloads) && awaited.length > 0 && !startsByItself) {
      const waiting: Service = {
        ...service,
        // Only a version can be held back. Its tasks stay, because they differ in nothing that needs a restart.
        ...(reloads && { specVersion: specVersion + 1, unproven: 'spec' }),
        turn: { deployId, serviceIds: awaited.map((one) => one.id) },
      };
      const names = awaited.map((one) => one.spec.name);
      changed.set(id, withWaitingStatus(waiting, names, nowMs));
    } else if (turn !== undefined) changed.set(id, withoutTurn(service));
  }
  return [...changed.values()];
}

/** Returns the changes that give a service that has not begun its previous version; undefined if it has none. */
export function beforeItsTurn(
  view: StoreView,
  service: Service,
  reason: string,
  nowMs: number,
): readonly Change[] | undefined {
  const tasks = view.tasksOfService(service.id);
  const hasNeverRun =
    tasks.length > 0 &&
    tasks.every(({ desiredState, restarts }) => desiredState === 'READY' && !restarts?.count);
  if (!canFallBack(service) || hasNeverRun) return undefined;
  const restored = takeBack(service, `update rolled back: ${reason}`, nowMs, accessKeeperOf(view, service));
  const returning = withSitesInReason(view, withoutTakenClaims(view, service, restored));
  const next = jobOf(service.spec) !== undefined ? withoutTurn(returning) : returning;
  const revisions = revisionChanges(view, service, next, { nowMs, author: 'automatic rollback' }, 'untried');
  return [{ kind: 'put', object: next }, ...revisions];
}
