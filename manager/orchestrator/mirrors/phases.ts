// Which copy of a replicated volume may acknowledge writes (docs/decisions/0066-replicated-volumes.md). Times only decide
// when a failover begins, and never whether it is safe.

import { downSinceMs } from '../../../lib/cluster/nodes.ts';
import type { Mirror, MirrorPlan, Volume } from '../../../lib/domain/objects.ts';
import {
  copiesOf,
  hasFilesInMirror,
  hasPeer,
  lastReportOf,
} from '../../../lib/services/replicated-volumes.ts';
import {
  currentReport,
  isGone,
  isHanging,
  isInDoubt,
  isMirrored,
  isSound,
  type MirroredVolume,
  withPlan,
  withStage,
} from '../../rules/mirrors/mirror-state.ts';
import type { StoreView } from '../../store/store.ts';
import { hasLasted, type MirrorPass } from './mirror-pass.ts';

/** A primary that has rebooted meets its peer within this time. */
const STALLED_MS = 15_000;
/** The extra time for a node that is down while its kernel still replicates: its daemon may only be restarting. */
const RESTART_MS = 20_000;

function isTakingOver({ survivorId, secondary }: MirrorPlan): boolean {
  return survivorId !== undefined && survivorId === secondary?.id;
}

/** Reports whether the secondary could take over, as far as its last report shows. */
function hasStandby(view: StoreView, mirror: Mirror): boolean {
  const { phase, stage, secondary } = mirror.plan;
  const isReady = view.nodes.get(secondary?.nodeId ?? '')?.status.state === 'ready';
  const isInUse = hasFilesInMirror(mirror.plan) && stage !== 'removing' && !isInDoubt(mirror);
  return isReady && isInUse && phase === 'in-sync' && isSound(lastReportOf(mirror, secondary));
}

export function isPrimaryStalled(view: StoreView, mirror: Mirror): boolean {
  const { primary, secondary, generation } = mirror.plan;
  const report = lastReportOf(mirror, primary);
  // Its node may be connected, and yet unable to store a plan or to run a command.
  const isDeaf = report?.generation !== generation && !hasPeer(lastReportOf(mirror, secondary)?.device);
  const isBetterThere = mirror.standbyRefusal === undefined && !isHanging(view, mirror, secondary);
  const isStuck = isHanging(view, mirror, primary) && isBetterThere;
  return hasStandby(view, mirror) && (!isSound(report) || isDeaf || isStuck);
}

function needsTakeover(scope: MirrorPass, { mirror }: MirroredVolume): boolean {
  const { plan, stalledSinceMs } = mirror;
  const node = scope.view.nodes.get(plan.primary.nodeId);
  if (node === undefined) return true;
  if (node.status.state !== 'down')
    return stalledSinceMs !== undefined && hasLasted(scope, stalledSinceMs, STALLED_MS);
  if (!hasPeer(lastReportOf(mirror, plan.secondary)?.device)) return true;
  return mirror.standbyRefusal === undefined && hasLasted(scope, downSinceMs(node), RESTART_MS);
}

/** A sound copy that has disconnected has every write that the two have acknowledged together. */
function hasParted(view: StoreView, mirror: Mirror): boolean {
  const survivor = copiesOf(mirror.plan).find(({ id }) => id === mirror.plan.survivorId);
  const report = currentReport(view, mirror, survivor);
  return isSound(report) && report?.device?.connection === 'standalone';
}

/** Returns the volume with its secondary as the primary. */
export function swapped(
  { context }: MirrorPass,
  volume: MirroredVolume,
  phase: MirrorPlan['phase'],
): MirroredVolume {
  const { primary, secondary = primary } = volume.mirror.plan;
  return withPlan(withStage(volume, 'active', context), { phase, primary: secondary, secondary: primary });
}

/** Returns those of the volumes that are not on the node yet; undefined unless it can take all of them. */
export function followersTo(
  view: StoreView,
  group: readonly Volume[],
  nodeId: string | undefined,
): readonly MirroredVolume[] | undefined {
  const others = group.filter((volume) => volume.nodeId !== nodeId && volume.nodeId !== '');
  const able = others
    .filter(isMirrored)
    .filter(({ mirror }) => hasStandby(view, mirror) && mirror.plan.secondary?.nodeId === nodeId);
  return able.length === others.length ? able : undefined;
}

/** Lets all volumes of the same tasks fail over, or none. Returns the changed ones; undefined without a failover. */
export function decideTakeover(scope: MirrorPass, group: readonly Volume[]): readonly Volume[] | undefined {
  const { view } = scope;
  const first = group
    .filter(isMirrored)
    .find((volume) => hasStandby(view, volume.mirror) && needsTakeover(scope, volume));
  const followers = first && followersTo(view, group, first.mirror.plan.secondary?.nodeId);
  if (followers === undefined) return undefined;
  const unasked = followers.filter(({ mirror }) => !isTakingOver(mirror.plan));
  if (unasked.length > 0)
    return unasked.map((volume) => withPlan(volume, { survivorId: volume.mirror.plan.secondary?.id ?? '' }));
  if (!followers.every(({ mirror }) => hasParted(view, mirror))) return [];
  return followers.map((volume) => swapped(scope, volume, 'alone'));
}

function changeWhileAlone(view: StoreView, mirror: Mirror): Partial<MirrorPlan> | undefined {
  const [own, other] = copiesOf(mirror.plan).map((copy) => currentReport(view, mirror, copy));
  // Only as a writing primary has DRBD noted that this copy is the newer one.
  const isWriting = isSound(own) && own?.device?.role === 'primary' && !own.device.isFrozen;
  const { role, disk, connection } = other?.device ?? {};
  const isWaiting = role === 'secondary' && disk !== 'diskless' && connection === 'standalone';
  return isWriting && isWaiting ? { phase: 'catching-up' } : undefined;
}

function changeWhileConnecting(
  view: StoreView,
  mirror: Mirror,
  isReplacing: boolean,
): Partial<MirrorPlan> | undefined {
  const { phase, primary, secondary } = mirror.plan;
  const own = currentReport(view, mirror, primary);
  if (own?.device === undefined || secondary === undefined) return undefined;
  const { connection, role, disk, peerDisk } = own.device;
  // Without a disk, only a primary refuses a peer with other data.
  const isEqual =
    connection === 'connected' &&
    peerDisk === 'up-to-date' &&
    (disk === 'diskless' ? role === 'primary' : isSound(own));
  if (isEqual && phase !== 'in-sync' && isSound(lastReportOf(mirror, secondary)))
    return { phase: 'in-sync', isAdopted: false };
  if (phase === 'new' || !isSound(own)) return undefined;
  if (isReplacing || peerDisk === 'diskless') return { survivorId: primary.id };
  if (hasPeer(own.device)) return phase === 'in-sync' && !isEqual ? { phase: 'catching-up' } : undefined;
  const isExpected =
    phase === 'catching-up' &&
    !isGone(view, secondary) &&
    lastReportOf(mirror, secondary)?.device !== undefined;
  return isExpected && role === 'primary' && !own.device.isFrozen ? undefined : { survivorId: primary.id };
}

/** Returns the volume in its next phase, with the same primary. `isReplacing`: the secondary has to make way. */
export function nextPhase(
  view: StoreView,
  volume: MirroredVolume,
  isReplacing: boolean,
): MirroredVolume | undefined {
  const { mirror } = volume;
  const { phase, primary, survivorId } = mirror.plan;
  if (survivorId !== undefined) {
    const isPossible = survivorId === primary.id && isSound(lastReportOf(mirror, primary));
    if (!isPossible) return withPlan(volume, {});
    return hasParted(view, mirror) ? withPlan(volume, { phase: 'alone' }) : undefined;
  }
  const change =
    phase === 'alone' ? changeWhileAlone(view, mirror) : changeWhileConnecting(view, mirror, isReplacing);
  return change && withPlan(volume, change);
}
