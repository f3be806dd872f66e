// Ends the wait of a service for others of its deploy: it begins, or it returns to the version that it still runs.

import {
  type Change,
  type Deploy,
  type DeployPart,
  isWanted,
  type Service,
} from '../../../lib/domain/objects.ts';
import { awaitedParts, hasEnded } from '../../../lib/services/deploys.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { isJob } from '../../../lib/services/service-mode.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { checkWrite } from '../../rules/check/check-write.ts';
import { beforeItsTurn, withoutTurn, withWaitingStatus } from '../../rules/deploys/order.ts';
import type { Standings } from '../../rules/deploys/standing.ts';
import { serviceRemoval } from '../../rules/services/service-rules.ts';
import type { Decide, DecisionContext, StoreView } from '../../store/store.ts';
import { addChanges, createPass, isFull, type Pass, put, toDecision, waitsUntil } from '../pass.ts';

export interface DeployPass {
  readonly pass: Pass;
  readonly view: StoreView;
  readonly context: DecisionContext;
  readonly deploy: Deploy;
  readonly standingOf: Standings;
}

/** A program that runs once may be what makes its dependency healthy, so `started` is enough if it asks for no more. */
function setsUp(view: StoreView, { spec }: Service, { id, name }: DeployPart): boolean {
  if (!isJob(spec.mode) && spec.task.restart.condition !== 'none') return false;
  const dependency = spec.dependsOn?.items.find(({ service }) => isSameName(service, name));
  const specVersion = view.services.get(id)?.specVersion;
  return (
    dependency?.condition === 'started' &&
    view
      .tasksOfService(id)
      .some((task) => task.specVersion === specVersion && isWanted(task) && task.status.health === 'starting')
  );
}

/** Lets the services begin whose dependencies have their new versions. Reports whether it changed something. */
export function beginTurns(scope: DeployPass): boolean {
  const { pass, view, context, deploy, standingOf } = scope;
  const parts = new Map(awaitedParts(deploy).map((part) => [part.id, part]));
  const { length } = pass.budget.changes;
  for (const id of parts.keys()) {
    const service = view.services.get(id);
    if (service?.turn?.deployId !== deploy.id || isFull(pass)) continue;
    const isAwaited = (part: DeployPart): boolean => {
      const standing = standingOf(part);
      return standing.kind === 'running'
        ? waitsUntil(scope, standing.stableAtMs)
        : !setsUp(view, service, part);
    };
    const awaited = service.turn.serviceIds.flatMap((other) => parts.get(other) ?? []).filter(isAwaited);
    if (awaited.length === 0) put(pass, withoutTurn(service));
    else if (service.updateStatus === undefined && !isReleasing(service))
      put(
        pass,
        withWaitingStatus(
          service,
          awaited.map(({ name }) => name),
          context.nowMs,
        ),
      );
  }
  return pass.budget.changes.length > length;
}

function stopChanges(view: StoreView, service: Service, nowMs: number): readonly Change[] {
  const { id, turn, updateStatus } = service;
  const deploy = view.deploys.get(turn?.deployId ?? '');
  if (turn === undefined || (deploy !== undefined && !hasEnded(deploy))) return [];
  const reason = `its deploy ended before its turn${deploy ? `: ${deploy.message}` : ''}`;
  if (turn.isStopped !== true) {
    const isNew = deploy?.parts.some((part) => part.id === id && part.change === 'created') === true;
    const changes = isNew ? [serviceRemoval(service)] : beforeItsTurn(view, service, reason, nowMs);
    if (changes !== undefined && checkWrite(view, changes, { writer: 'leader' }).length === 0) return changes;
  } else if (updateStatus?.state === 'paused') return [];
  if (isReleasing(service)) return [];
  const message = `update paused: ${reason}; deploy the stack again`;
  const object: Service = {
    ...service,
    turn: { ...turn, isStopped: true },
    updateStatus: { state: 'paused', startedAtMs: nowMs, message },
  };
  return [{ kind: 'put', object }];
}

/** Takes back the services whose deploy has ended before their turn. One that cannot return is paused. */
export const decideMissedTurns: Decide = (view, { nowMs }, focus) => {
  const pass = createPass();
  for (const id of focus?.isWide === false ? focus.services : view.services.keys()) {
    const service = view.services.get(id);
    if (service?.turn === undefined) continue;
    // What one may take back depends on the others, such as their ports and middlewares.
    if (pass.budget.changes.length > 0) pass.unfinished.push(id);
    else addChanges(pass, stopChanges(view, service, nowMs));
  }
  return toDecision(pass);
};
