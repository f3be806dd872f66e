// Copies the volumes for a backup of the swarm.

import { describeError, failedPrecondition, hasCode, toCancellation } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { HOUR_MS } from '../../../lib/text/units.ts';
import { until } from '../../../platform/until.ts';
import type { CopyOrder, NodeProgress, RecoveryProgress, Storage } from '../../../proto/backup-messages.ts';
import { volumeCopiesMethods } from '../../../proto/services.ts';
import { nodeVolumeOf } from '../../rules/volumes/node-volumes.ts';
import { storageCheck } from '../../rules/volumes/verification.ts';
import { requireNodeOfVolume, runOfBackup } from '../../rules/volumes/volume-holds.ts';
import type { StoreView } from '../../store/store.ts';
import { askNode, callNode, resultOf, withRetries } from '../call-node.ts';
import { makeFirstPass, saveVolume } from '../volumes/backups.ts';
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

type Copies = Map<VolumePart, NodeProgress>;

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

/** If one copy has to be repeated, all are, because the moment has passed. */
async function copyTogether(attempt: Attempt, parts: readonly VolumePart[], tries = 1): Promise<Copies> {
  const prepared = await forEachPart(attempt, parts, (own, part) =>
    withOrder(own, part, async (placed) => {
      await makeFirstPass(savingOf(own, part.name), placed.nodeId, placed.order);
      return placed;
    }),
  );
  attempt.report(step(`copying ${shortList([...new Set(parts.map(({ name }) => name))])} at one moment`));
  const momentId = attempt.newId();
  const outcomes = await copyAtOneMoment(
    attempt,
    [...prepared.values()].map((placed) => memberOf(attempt, momentId, placed)),
  );
  if (attempt.signal.aborted) throw toCancellation(attempt.signal);
  const copies: Copies = new Map();
  const interrupted: VolumePart[] = [];
  for (const [index, part] of [...prepared.keys()].entries()) {
    const outcome = outcomes[index];
    if (outcome?.status === 'fulfilled') copies.set(part, outcome.value);
    else if (tries < MAX_TRIES_OF_GROUP && hasCode(outcome?.reason, 'UNAVAILABLE')) interrupted.push(part);
    else attempt.missing.push({ ...asMissing(part), reason: describeError(outcome?.reason) });
  }
  return interrupted.length === 0
    ? copies
    : copyTogether(attempt, [...copies.keys(), ...interrupted], tries + 1);
}

export async function copyVolumes(
  attempt: Attempt,
  parts: readonly VolumePart[],
  { groups, singles, warnings }: MomentPlan,
): Promise<readonly SavedVolume[]> {
  attempt.warnings.push(...warnings);
  const together: [VolumePart, NodeProgress][] = [];
  // Nothing else is copied meanwhile, because it may have to run a command in the same containers, or stop them.
  for (const group of groups) together.push(...(await copyTogether(attempt, group)));
  const inTurn = createSlotTurns(attempt, parts);
  const alone = await forEachPart(attempt, singles, (own, part) =>
    inTurn(part, own.report, (allowed) =>
      withOrder(own, allowed, async ({ nodeId, order }) => ({
        ...(await saveVolume(savingOf(own, part.name), nodeId, order)),
        during: allowed.during,
      })),
    ),
  );
  const copies: Copies = new Map([...together, ...alone]);
  return parts.flatMap((part) => {
    const copy = copies.get(part);
    if (copy === undefined) return [];
    const { backupId: snapshotId, labels = {}, totalBytes, lineage, stamp, warning, source } = copy;
    if (stamp !== undefined) attempt.stamps.push(stamp);
    if (warning !== undefined) attempt.warnings.push(`volume ${part.name}: ${warning}`);
    const { during } = alone.get(part) ?? part;
    return {
      ...part,
      during,
      snapshotId,
      labels,
      totalBytes,
      ...(lineage && { lineage }),
      ...(source && { source }),
    };
  });
}
