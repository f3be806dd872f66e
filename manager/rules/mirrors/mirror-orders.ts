// The exchange between a node and the leader about its copies. It stores what a node tells before the node gets its
// next order; orchestrator/mirrors decides all else.

import type { Change, MirrorCopy, MirrorPlan, MirrorReport } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  COPIES,
  copiesOf,
  hasFilesInMirror,
  hasPeer,
  isValidPlan,
  keptCopyIds,
  lastReportOf,
} from '../../../lib/services/replicated-volumes.ts';
import type { HeldCopy, MirrorDetails, MirrorOrder } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { isOutOfReach } from '../volumes/volume-data-rules.ts';
import { serviceUsingVolume } from '../volumes/volume-holds.ts';
import { whyLost } from '../volumes/volume-places.ts';
import {
  currentReport,
  isGone,
  isInDoubt,
  isMirrored,
  isReverted,
  isSound,
  type MirroredVolume,
  mirrorAddressOf,
  whyBound,
  withoutDiscarded,
  withPlan,
} from './mirror-state.ts';

function copyOn(plan: MirrorPlan, nodeId: string): MirrorCopy | undefined {
  return copiesOf(plan).find((copy) => copy.nodeId === nodeId);
}

/** Takes over a plan that the managers have forgotten. Its nodes may know a still later one. */
function withLaterPlan(volume: MirroredVolume, held: readonly HeldCopy[]): MirroredVolume | undefined {
  const { mirror } = volume;
  const { plan } = held.find((copy) => copy.plan.generation > mirror.plan.generation) ?? {};
  if (plan === undefined || mirror.isUnconfirmed !== true || !isValidPlan(plan)) return undefined;
  const unconfirmed = {
    ...withoutDiscarded(volume),
    mirror: { ...mirror, plan, reports: [], isUnconfirmed: true },
  };
  return withPlan(unconfirmed, { generation: plan.generation, volume: volume.id });
}

/** Finds the copy of a removed node on the same machine, which has joined again. */
function withRejoined(
  view: StoreView,
  volume: MirroredVolume,
  nodeId: string,
  held: readonly HeldCopy[],
): MirroredVolume | undefined {
  const { plan } = volume.mirror;
  const isRejoined = !view.nodes.has(plan.primary.nodeId) && held.some(({ id }) => id === plan.primary.id);
  if (!isRejoined || copyOn(plan, nodeId) !== undefined) return undefined;
  return withPlan(volume, { primary: { ...plan.primary, nodeId } });
}

function withReport(
  volume: MirroredVolume,
  nodeId: string,
  held: readonly HeldCopy[],
): MirroredVolume | undefined {
  const { mirror } = volume;
  const copy = copyOn(mirror.plan, nodeId);
  if (copy === undefined) return undefined;
  const before = lastReportOf(mirror, copy);
  const missing = {
    copyId: copy.id,
    generation: mirror.plan.generation,
    fileBytes: 0,
    isTrusted: false,
    isStageDone: false,
    ageMinutes: before?.ageMinutes ?? 0,
  };
  const { report } = held.find(({ id }) => id === copy.id) ?? { report: missing };
  if (report?.copyId !== copy.id || isSameData(report, before)) return undefined;
  const reports = [...mirror.reports.filter(({ copyId }) => copyId !== copy.id), report];
  const commonBytes = reports.length < COPIES ? 0 : Math.min(...reports.map(({ fileBytes }) => fileBytes));
  const sizeBytes = Math.max(mirror.sizeBytes ?? 0, commonBytes);
  const isOlder = before !== undefined && hasGoneBack(before, report);
  const reverted = isOlder && { revertedIds: [...(mirror.revertedIds ?? []), copy.id] };
  const next = { ...volume, mirror: { ...mirror, reports, sizeBytes, ...reverted } };
  // A secondary that has been away only counts again when the primary has seen it equal, under a later plan.
  const hasChanged = copy === mirror.plan.secondary && (isOlder || isSound(before) !== isSound(report));
  const isConnecting = ['in-sync', 'catching-up'].includes(mirror.plan.phase) && !isInDoubt(next.mirror);
  return hasChanged && isConnecting ? withPlan(next, { phase: 'catching-up' }) : next;
}

/** DRBD would only send such a copy the changes since it was lost. The call of a running node may be a minute late. */
function hasGoneBack(
  before: MirrorReport,
  { ageMinutes, generation, device, fileBytes }: MirrorReport,
): boolean {
  if (fileBytes === 0) return false;
  if (device !== undefined) return ageMinutes < before.ageMinutes - 1;
  return ageMinutes < before.ageMinutes || (before.isTrusted && generation < before.generation);
}

export function reportCopiesRule(
  view: StoreView,
  nodeId: string,
  copies: readonly HeldCopy[],
): readonly Change[] {
  return [...view.volumes.values()].filter(isMirrored).flatMap((volume) => {
    const held = copies.filter(({ plan }) => plan.id === volume.mirror.plan.id);
    const object =
      withLaterPlan(volume, held) ??
      withRejoined(view, volume, nodeId, held) ??
      withReport(volume, nodeId, held);
    return object === undefined ? [] : { kind: 'put', object };
  });
}

/** DRBD takes a primary that has crashed for the newer copy, also if it is an image. A peer that has stayed is certain. */
function yieldsToPeer(view: StoreView, volume: MirroredVolume): boolean {
  const { mirror } = volume;
  const { phase, primary, secondary = primary } = mirror.plan;
  const { isTrusted, device } = lastReportOf(mirror, primary) ?? {};
  if (phase !== 'in-sync' || !hasFilesInMirror(mirror.plan) || isTrusted === true || hasPeer(device))
    return false;
  // The kernel of a node that is down may still have its copy, and would let it be overwritten.
  return isSound(lastReportOf(mirror, secondary)) && whyBound(view, volume) === undefined;
}

function detailsOf(view: StoreView, volume: MirroredVolume, copy: MirrorCopy, secret: string): MirrorDetails {
  const { id, spec, mirror, identity, hold } = volume;
  const { plan } = mirror;
  const peer = copiesOf(plan).find((other) => other !== copy);
  const [address, peerAddress] = [copy, peer].map((one) =>
    mirrorAddressOf(view, view.nodes.get(one?.nodeId ?? '')),
  );
  const sizes = [copy, peer].map((one) => lastReportOf(mirror, one)?.fileBytes ?? 0);
  const { sizeBytes = 0 } = mirror;
  // A copy that is made again begins with the present size, so that a growth without room does not prevent it.
  const isMadeAgain = sizeBytes > 0 && sizes[0] === 0;
  const mayConnect = copy !== plan.primary || !yieldsToPeer(view, volume);
  return {
    labels: spec.labels,
    sizeBytes: isMadeAgain ? sizeBytes : Math.max(spec.replicas?.sizeBytes ?? 0, sizeBytes),
    commonBytes: Math.min(...sizes),
    ...(mayConnect && address && peerAddress && { link: { address, peerAddress, port: plan.port, secret } }),
    ...(identity !== undefined && !hasFilesInMirror(plan) && { sourceIdentity: identity }),
    hasTasks: plan.stage === 'active' || serviceUsingVolume(view, id) !== undefined,
    isHeld: hold !== undefined,
  };
}

function actionOfMember(
  view: StoreView,
  { mirror }: MirroredVolume,
  copy: MirrorCopy,
): MirrorOrder['action'] {
  const { stage, primary } = mirror.plan;
  if (isInDoubt(mirror)) return 'wait';
  if (stage !== 'removing') return isReverted(mirror, copy) ? 'park' : 'follow';
  // The primary refuses if a container uses the volume, which then keeps both copies.
  const isDue =
    copy === primary || isGone(view, primary) || currentReport(view, mirror, primary)?.fileBytes === 0;
  return isDue ? 'discard' : 'wait';
}

/** A node deletes a copy only if the managers know that its files are elsewhere. */
function actionOfLeftover(view: StoreView, { id, plan: known }: HeldCopy): MirrorOrder['action'] {
  const volume = view.volumes.get(known.volume);
  const mirror = volume?.mirror?.plan.id === known.id ? volume.mirror : undefined;
  const isRemoved = mirror?.plan.stage === 'removing';
  if (mirror === undefined) {
    if (['formatting', 'filling'].includes(known.stage)) return 'discard';
  } else {
    if (isInDoubt(mirror) || known.generation > mirror.plan.generation) return 'wait';
    if (keptCopyIds(mirror.plan).includes(id)) return isRemoved ? 'discard' : 'park';
  }
  if (!volume?.discardedCopies?.some((copy) => copy.id === id && copy.generation >= known.generation))
    return 'export';
  if (isRemoved || !isOutOfReach(view, volume)) return 'discard';
  return whyLost(view, volume) === undefined ? 'park' : 'export';
}

export function hasCopies({ volumes }: Pick<StoreView, 'volumes'>, nodeId: string): boolean {
  return [...volumes.values()].some(({ mirror }) => mirror !== undefined && copyOn(mirror.plan, nodeId));
}

export function ordersFor(
  view: StoreView,
  nodeId: string,
  held: readonly HeldCopy[],
  secretOf: (mirrorId: string) => string,
): readonly MirrorOrder[] {
  const ofMembers = [...view.volumes.values()].filter(isMirrored).flatMap((volume): MirrorOrder[] => {
    const { plan } = volume.mirror;
    const copy = copyOn(plan, nodeId);
    if (copy === undefined) return [];
    const action = actionOfMember(view, volume, copy);
    const details = action === 'follow' && { details: detailsOf(view, volume, copy, secretOf(plan.id)) };
    return [{ copyId: copy.id, action, plan, ...details }];
  });
  const leftovers = held.filter(({ id }) => !ofMembers.some(({ copyId }) => copyId === id));
  return [
    ...ofMembers,
    ...leftovers.map((copy) => {
      const { nodeId: owner, mirror } = view.volumes.get(copy.plan.volume) ?? {};
      const keepsName = !owner && mirror === undefined;
      return { copyId: copy.id, action: actionOfLeftover(view, copy), plan: copy.plan, keepsName };
    }),
  ];
}
