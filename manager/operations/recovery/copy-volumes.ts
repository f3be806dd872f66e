// Copies the volumes for a backup of the swarm.

import { describeError, failedPrecondition, hasCode, toCancellation } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { WHY_OUTSIDE } from '../../../lib/services/hidden-volumes.ts';
import { HOUR_MS } from '../../../lib/text/units.ts';
import { until } from '../../../platform/until.ts';
import type { CopyOrder, NodeProgress, RecoveryProgress, Storage } from '../../../proto/backup-messages.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { nodeVolumeOf } from '../../rules/volumes/node-volumes.ts';
import { storageCheck } from '../../rules/volumes/verification.ts';
import { requireNodeOfVolume, runOfBackup } from '../../rules/volumes/volume-holds.ts';
import type { StoreView } from '../../store/store.ts';
import { askNode, callNode, resultOf, withRetries } from '../call-node.ts';
import { makeFirstPass, makeLastPass, saveVolume } from '../volumes/backups.ts';
import type { Holds } from '../volumes/holds.ts';
import { type Attempt, orMissing, prepare } from './backup-attempt.ts';
import type { MissingPart, SavedVolume } from './core/contents.ts';
import { ownSettingsOf, type VolumePart } from './core/coverage.ts';
import type { MomentPlan } from './core/moments.ts';
import { requireAbleNode } from './core/swarm-backup-rules.ts';
import { copyAtOneMoment, type Member } from './one-moment.ts';
import { createSlotTurns } from './slot-turns.ts';
import { forEachByNode, step, untilNodeIsBack } from './storage-calls.ts';

/** How long a volume may be busy with its own backup, a restore or the end of a move. */
const MAX_BUSY_MS = 6 * HOUR_MS;
const MAX_TRIES_OF_GROUP = 4;

interface PlacedOrder {
  readonly nodeId: string;
  readonly order: CopyOrder;
}

type Copy = NodeProgress & Partial<Pick<SavedVolume, 'momentId' | 'during'>>;

interface Copies {
  readonly made: Map<VolumePart, Copy>;
  /** The parts that have missed a common moment. They are copied on their own, so that no data is left out for it. */
  readonly late: VolumePart[];
}

function isBusy(view: StoreView, name: string): boolean {
  const volume = view.volumes.get(name);
  return (
    volume?.hold !== undefined || volume?.move?.phase === 'switching' || runOfBackup(view, name) !== undefined
  );
}

function orderFor({ store, id, run, clusterId }: Attempt, part: VolumePart, access: Storage): CopyOrder {
  const { name, during, isBound } = part;
  const view = store.view();
  const { identity, lineage } =
    (isBound ? view.volumes.get(name) : nodeVolumeOf(view, name, part.nodeId)) ?? {};
  const { before = '', beforeService, beforeTimeoutMs } = (isBound && ownSettingsOf(view, name)) || {};
  return {
    ...{ id, volume: name, during, before, into: '', tags: [`cluster=${clusterId}`] },
    storage: { ...access, ...(identity && { identity }), ...(lineage && { lineage }) },
    ...(identity && { identity }),
    ...(beforeService && { beforeService }),
    ...(beforeTimeoutMs && { beforeTimeoutMs }),
    allowsEmpty: run.allowsEmpty === true,
  };
}

/** Calls `work` once the storage, the volume and its node are ready, and again if the connection is lost. */
async function withOrder<Result>(
  attempt: Attempt,
  part: VolumePart,
  work: (placed: PlacedOrder) => Promise<Result>,
): Promise<Result> {
  const { store, clock, signal, report, verification, watchedPaths } = attempt;
  const { name, isBound } = part;
  const volumeId = nodeVolumeOf(store.view(), name, part.nodeId)?.id ?? name;
  report(step(`preparing volume ${name}`));
  const access = await prepare(attempt, part.path, name);
  if (isBusy(store.view(), volumeId)) report(step(`waiting for another copy of volume ${name}`));
  const limits = { watch: store.watch, timeoutMs: MAX_BUSY_MS, signal };
  if (!(await until(clock, () => !isBusy(store.view(), volumeId), limits))) {
    throw failedPrecondition(`another copy of it has not ended within ${MAX_BUSY_MS / HOUR_MS} hours`);
  }
  return withRetries(attempt, async () => {
    // A bound volume may have moved since the state was taken.
    await untilNodeIsBack(attempt, (isBound && store.view().volumes.get(name)?.nodeId) || part.nodeId);
    const nodeId = isBound ? requireNodeOfVolume(store.view(), name).id : part.nodeId;
    requireAbleNode(store.view(), nodeId, part.nodeName);
    const node = store.view().nodes.get(nodeId);
    const check = storageCheck(verification, { isWatched: watchedPaths.has(part.path), node });
    return work({ nodeId, order: { ...orderFor(attempt, part, access), ...check } });
  });
}

function savingOf(attempt: Attempt, name: string) {
  const onProgress = ({ doing, copiedBytes, totalBytes }: RecoveryProgress) =>
    attempt.report({ doing: `volume ${name}: ${doing}`, copiedBytes, totalBytes });
  // Several volumes may be held at a time, and each hold ends by its ID.
  const stopServices: Holds['stopServices'] = (stopping) =>
    attempt.stopServices({ ...stopping, id: `${stopping.id}-${name}` });
  return { ...attempt, onProgress, stopServices };
}

function asMissing({ name, nodeName }: VolumePart): Omit<MissingPart, 'reason'> {
  return { what: `volume ${name} on ${nodeName}`, volume: name };
}

/** Returns the results of the parts that succeed, and notes the others as missing. */
async function forEachPart<Result>(
  attempt: Attempt,
  parts: readonly VolumePart[],
  work: (attempt: Attempt, part: VolumePart) => Promise<Result>,
): Promise<Map<VolumePart, Result>> {
  const results = new Map<VolumePart, Result>();
  await forEachByNode(attempt, parts, (part, { report }) =>
    orMissing(attempt, asMissing(part), async () => {
      results.set(part, await work({ ...attempt, report }, part));
    }),
  );
  return results;
}

function memberOf(
  { tunnels }: Attempt,
  momentId: string,
  { nodeId, order }: PlacedOrder,
): Member<NodeProgress> {
  const { makeBackup, allowCopyStep } = volumeCopiesMethods;
  return {
    nodeId,
    async copy(signal, onAwaiting) {
      let hasWaited = false;
      const messages = callNode({ tunnels, nodeId, signal }, makeBackup, { ...order, momentId });
      const result = await resultOf(messages, ({ awaitedStep }) => {
        hasWaited = awaitedStep === 'resume';
        if (awaitedStep !== undefined) onAwaiting(awaitedStep);
      });
      if (hasWaited) return result;
      throw failedPrecondition('its node now runs an earlier version of Skep', { help: 'back up again' });
    },
    allow: (next, signal) =>
      askNode({ tunnels, nodeId, signal }, allowCopyStep, { momentId, volume: order.volume, step: next }),
  };
}

function makeFirstPasses(
  attempt: Attempt,
  parts: readonly VolumePart[],
): Promise<Map<VolumePart, PlacedOrder>> {
  return forEachPart(attempt, parts, (own, part) =>
    withOrder(own, part, async (placed) => {
      await makeFirstPass(savingOf(own, part.name), placed.nodeId, placed.order);
      return placed;
    }),
  );
}

/** If one copy has to be repeated, all are, because the moment has passed. */
async function copyTogether(
  attempt: Attempt,
  parts: readonly VolumePart[],
  copies: Copies,
  tries = 1,
): Promise<void> {
  const prepared = await makeFirstPasses(attempt, parts);
  attempt.report(step(`copying ${shortList([...new Set(parts.map(({ name }) => name))])} at one moment`));
  const momentId = attempt.newId();
  const outcomes = await copyAtOneMoment(
    attempt,
    [...prepared.values()].map((placed) => memberOf(attempt, momentId, placed)),
  );
  if (attempt.signal.aborted) throw toCancellation(attempt.signal);
  const made = new Map<VolumePart, Copy>();
  const interrupted: VolumePart[] = [];
  for (const [index, part] of [...prepared.keys()].entries()) {
    const outcome = outcomes[index];
    if (outcome?.status === 'fulfilled') made.set(part, { ...outcome.value, momentId });
    else if (tries < MAX_TRIES_OF_GROUP && hasCode(outcome?.reason, 'UNAVAILABLE')) interrupted.push(part);
    else {
      copies.late.push(part);
      attempt.warnings.push(`volume ${part.name} was copied on its own: ${describeError(outcome?.reason)}`);
    }
  }
  if (interrupted.length > 0)
    return copyTogether(attempt, [...made.keys(), ...interrupted], copies, tries + 1);
  for (const [part, copy] of made) copies.made.set(part, copy);
}

/** Copies a volume, and its companions when its tasks are stopped for the first time. */
async function copySingle(
  attempt: Attempt,
  part: VolumePart,
  companions: readonly VolumePart[],
  { made, late }: Copies,
): Promise<Copy> {
  const waiting = await makeFirstPasses(attempt, companions);
  const saving = savingOf(attempt, part.name);
  let moment: Pick<Copy, 'momentId'> = {};
  const stopServices: Holds['stopServices'] = async (stopping) => {
    const resume = await saving.stopServices(stopping);
    moment = waiting.size === 0 ? {} : { momentId: attempt.newId() };
    for (const [other, { nodeId, order }] of waiting) {
      await makeLastPass(savingOf(attempt, other.name), nodeId, order).then(
        (copy) => made.set(other, { ...copy, ...moment }),
        () => late.push(other),
      );
    }
    waiting.clear();
    return resume;
  };
  const copy = await withOrder(attempt, part, ({ nodeId, order }) =>
    saveVolume({ ...saving, stopServices }, nodeId, order),
  ).finally(() => late.push(...waiting.keys()));
  return { ...copy, ...moment, during: part.during };
}

export async function copyVolumes(
  attempt: Attempt,
  parts: readonly VolumePart[],
  { groups, singles, companions, warnings }: MomentPlan,
): Promise<readonly SavedVolume[]> {
  attempt.warnings.push(...warnings);
  const copies: Copies = { made: new Map(), late: [] };
  // Nothing else is copied meanwhile, because it may have to run a command in the same containers, or stop them.
  for (const group of groups) await copyTogether(attempt, group, copies);
  const inTurn = createSlotTurns(attempt, parts);
  const copyInTurn = (own: Attempt, part: VolumePart) =>
    inTurn(part, own.report, async (allowed) => {
      copies.made.set(part, await copySingle(own, allowed, companions.get(part) ?? [], copies));
    });
  await forEachPart(attempt, singles, copyInTurn);
  // These pauses may be long, so the other replicas serve meanwhile.
  for (const part of copies.late) await forEachPart(attempt, [part], copyInTurn);
  return parts.flatMap((part) => {
    const copy = copies.made.get(part);
    if (copy === undefined) return [];
    const { backupId: snapshotId, labels = {}, totalBytes, lineage, stamp, warning, source, momentId } = copy;
    if (stamp !== undefined) attempt.stamps.push(stamp);
    if (warning !== undefined) attempt.warnings.push(`volume ${part.name}: ${warning}`);
    if (copy.outsidePath !== undefined)
      attempt.missing.push({
        what: `the files in ${copy.outsidePath} below volume ${part.name}`,
        reason: WHY_OUTSIDE,
        isOutside: true,
      });
    if (copy.isLeftOut === true) {
      const { name, nodeId, isBound } = part;
      const reason = `the backup storage keeps its data in it, and would be copied into itself; move other data out of it, and use --exclude ${name}`;
      attempt.missing.push({ ...asMissing(part), reason, storage: { nodeId, isBound } });
      return [];
    }
    return {
      ...{ ...part, during: copy.during ?? part.during, snapshotId, labels, totalBytes },
      ...(lineage && { lineage }),
      ...(source && { source }),
      ...(momentId && { momentId }),
    };
  });
}
