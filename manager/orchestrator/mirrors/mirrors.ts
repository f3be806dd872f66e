import type { Volume } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { copiesOf, hasFilesInMirror, lastReportOf } from '../../../lib/services/replicated-volumes.ts';
import {
  currentReport,
  isGone,
  isInDoubt,
  isMirrored,
  isReplicated,
  isSound,
  type MirroredVolume,
  volumesBeside,
  withPlan,
} from '../../rules/mirrors/mirror-state.ts';
import { replicationOf } from '../../rules/mirrors/replication-status.ts';
import { newVolume } from '../../rules/volumes/volume-places.ts';
import { createMountLookup, createTaskLookup } from '../../rules/volumes/volume-users.ts';
import type { Decide } from '../../store/store.ts';
import { createPass, put, remove, toDecision } from '../pass.ts';
import { type MirrorPass, type Refusals, refusalsOfNodes } from './mirror-pass.ts';
import { betterSecondary, firstPlan, withFreePort, withSecondary } from './pairs.ts';
import { decideTakeover, isPrimaryStalled, nextPhase } from './phases.ts';
import { decideMove, nextStage } from './stages.ts';

function withObservations(scope: MirrorPass, volume: Volume, group: readonly Volume[]): Volume {
  if (!isMirrored(volume)) return volume;
  const {
    view,
    context: { nowMs },
  } = scope;
  const {
    degradedSinceMs = nowMs,
    stalledSinceMs = nowMs,
    troubledSinceMs = nowMs,
    unservedSinceMs = nowMs,
    ...timeless
  } = volume.mirror;
  const { standbyRefusal: _, ...rest } = timeless;
  const standbyRefusal = refusalsOfNodes(scope, group).get(rest.plan.secondary?.nodeId ?? '');
  const state = replicationOf(view, volume)?.state;
  const mirror = {
    ...rest,
    ...(standbyRefusal !== undefined && { standbyRefusal }),
    ...(rest.plan.phase !== 'in-sync' && { degradedSinceMs }),
    ...(isPrimaryStalled(view, volume.mirror) && { stalledSinceMs }),
    ...(state !== 'protected' && state !== 'changing' && { troubledSinceMs }),
    ...(state === 'stalled' && { unservedSinceMs }),
  };
  return isSameData(mirror, volume.mirror) ? volume : { ...volume, mirror };
}

/** Each node has told the last plan that it followed, so no later one has had an effect. */
function confirmed({ view }: MirrorPass, volume: MirroredVolume): Volume | undefined {
  const { isUnconfirmed: _, ...mirror } = volume.mirror;
  const needsFiles = mirror.plan.phase !== 'new' && mirror.plan.stage !== 'removing';
  const hasTold = copiesOf(mirror.plan).every((copy) => {
    const report = lastReportOf(mirror, copy);
    return report !== undefined && (report.fileBytes > 0 || !needsFiles || copy !== mirror.plan.primary);
  });
  const { phase, primary, secondary = primary } = mirror.plan;
  const isBehind = phase === 'in-sync' && !isSound(lastReportOf(mirror, secondary));
  if (hasTold) return withPlan({ ...volume, mirror }, isBehind ? { phase: 'catching-up' } : {});
  // The files have never left their folder. Should the other node know better, it keeps its copy as a volume.
  const isUnused = !hasFilesInMirror(mirror.plan) && lastReportOf(mirror, primary) !== undefined;
  const { mirror: _mirror, ...plain } = volume;
  return isUnused && (isGone(view, secondary) || mirror.reports.length > 1) ? plain : undefined;
}

function nextOf(scope: MirrorPass, volume: MirroredVolume, group: readonly Volume[]): Volume | undefined {
  if (volume.mirror.isUnconfirmed === true) return confirmed(scope, volume);
  if (isInDoubt(volume.mirror)) return undefined;
  const staged = nextStage(scope, volume);
  if (staged !== undefined || volume.mirror.plan.stage === 'removing') return staged;
  const nodeId = betterSecondary(scope, volume, group);
  const replaced = nodeId === undefined ? undefined : withSecondary(scope, volume, nodeId);
  return replaced ?? withFreePort(scope, volume) ?? nextPhase(scope.view, volume, nodeId !== undefined);
}

function changedVolumes(scope: MirrorPass, group: readonly Volume[]): readonly Volume[] {
  const takenOver = decideTakeover(scope, group);
  if (takenOver !== undefined) return takenOver;
  const isConfirmed = group.every(({ mirror }) => mirror === undefined || !isInDoubt(mirror));
  const moved = isConfirmed ? decideMove(scope, group) : [];
  return moved.length > 0
    ? moved
    : group.filter(isMirrored).flatMap((volume) => nextOf(scope, volume, group) ?? []);
}

function isRemoved({ view }: MirrorPass, { mirror }: Volume): boolean {
  if (mirror?.plan.stage !== 'removing' || mirror.isUnconfirmed === true) return false;
  return copiesOf(mirror.plan).every(
    (copy) => isGone(view, copy) || currentReport(view, mirror, copy)?.fileBytes === 0,
  );
}

/** Returns the controller of replicated volumes, which makes all their plans. */
export function mirrorsBy(refusals: Refusals): Decide {
  return (view, context) => {
    const pass = createPass();
    const scope = { pass, view, context, refusals, tasksOf: createTaskLookup(view) };
    const servicesOf = createMountLookup(view);
    const seen = new Set<string>();
    // The next pass sees the port and the nodes of a new mirror.
    let planned: Volume | undefined;
    for (const first of view.volumes.values()) {
      if (!isReplicated(first) || seen.has(first.id)) continue;
      const group = volumesBeside(view, first, servicesOf);
      const changed = changedVolumes(scope, group);
      for (const volume of group.filter((one) => isReplicated(one) && !seen.has(one.id))) {
        const { id, spec } = volume;
        seen.add(id);
        if (!isMirrored(volume)) planned ??= firstPlan(scope, volume, group);
        const next = withObservations(
          scope,
          [planned, ...changed].find((one) => one?.id === id) ?? volume,
          group,
        );
        if (!isRemoved(scope, volume)) {
          if (next !== volume) put(pass, next);
        } else if (servicesOf(id).length > 0) put(pass, newVolume(context.nowMs, spec));
        else remove(pass, volume);
      }
    }
    return toDecision(pass);
  };
}
