// What the managers know about the copies of a replicated volume, and how they tell it to users.

import { newLineage } from '../../../lib/backups/retention.ts';
import { stageOfSwarm } from '../../../lib/cluster/encryption-progress.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type {
  Mirror,
  MirrorCopy,
  MirrorPlan,
  MirrorReport,
  Node,
  Volume,
} from '../../../lib/domain/objects.ts';
import { innerAddress, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import { isPublicAddress } from '../../../lib/network/public-address.ts';
import {
  copiesOf,
  hasFilesInMirror,
  hasPeer,
  keptCopyIds,
  lastReportOf,
} from '../../../lib/services/replicated-volumes.ts';
import { slotsMounting } from '../../../lib/services/task-volumes.ts';
import type { StoreView } from '../../store/store.ts';
import type { RuleContext } from '../rule.ts';
import { absenceOn, identityOn, oneNodeVolumes } from '../volumes/volume-places.ts';
import { createMountLookup } from '../volumes/volume-users.ts';

export type MirroredVolume = Volume & { readonly mirror: Mirror };

type Nodes = Pick<StoreView, 'nodes'>;

export function isMirrored(volume: Volume): volume is MirroredVolume {
  return volume.mirror !== undefined;
}

/** Reports whether the volume has copies, or is to get them. */
export function isReplicated({ spec, mirror }: Volume): boolean {
  return spec.replicas !== undefined || mirror !== undefined;
}

/** Returns the volumes that have to be on the same node as this one, because tasks mount them together. */
export function volumesBeside(
  view: StoreView,
  first: Volume,
  servicesOf = createMountLookup(view),
): readonly Volume[] {
  const found = new Map([[first.id, first]]);
  for (const id of found.keys()) {
    const slots = servicesOf(id).flatMap((service) => slotsMounting(service, id));
    for (const volume of slots.flatMap((slot) => oneNodeVolumes(view, slot)))
      if (!found.has(volume.id)) found.set(volume.id, volume);
  }
  return [...found.values()].sort((left, right) => (left.id < right.id ? -1 : 1));
}

/** Returns what a copy has reported under the present plan; undefined while its node is away. */
export function currentReport(
  { nodes }: Nodes,
  mirror: Mirror,
  copy: MirrorCopy | undefined,
): MirrorReport | undefined {
  const report = lastReportOf(mirror, copy);
  const isReady = nodes.get(copy?.nodeId ?? '')?.status.state === 'ready';
  return isReady && report?.generation === mirror.plan.generation ? report : undefined;
}

/** Reports whether the kernel vouches for the copy. A cut-off copy also passes, so the plan has to agree. */
export function isSound(report: MirrorReport | undefined): boolean {
  return report?.isTrusted === true && report.device?.disk === 'up-to-date';
}

/** Reports whether nodes may have followed plans that the managers have forgotten, so that nothing may be decided. */
export function isInDoubt({ isUnconfirmed, reports, plan }: Mirror): boolean {
  return isUnconfirmed === true || reports.some(({ generation }) => generation > plan.generation);
}

export function isReverted({ revertedIds = [] }: Mirror, copy: MirrorCopy | undefined): boolean {
  return revertedIds.includes(copy?.id ?? '');
}

/** DRBD waits for its own disk without end. The copies may have another disk than the data root. */
export function isHanging({ nodes }: Nodes, mirror: Mirror, copy: MirrorCopy | undefined): boolean {
  const fault = nodes.get(copy?.nodeId ?? '')?.description?.diskFault;
  return fault?.kind === 'hanging' || lastReportOf(mirror, copy)?.isHanging === true;
}

export function isGone({ nodes }: Nodes, { nodeId }: MirrorCopy): boolean {
  return (nodes.get(nodeId)?.status.state ?? 'down') === 'down';
}

/** Earlier ones are exported. */
const MAX_DISCARDED_COPIES = 20;

/** Lets the nodes delete the copies of the present plan that are not in `keptIds`. */
export function withDiscarded(volume: MirroredVolume, keptIds: readonly string[]): MirroredVolume {
  const {
    discardedCopies = [],
    mirror: { plan },
  } = volume;
  const added = keptCopyIds(plan).flatMap((id) =>
    keptIds.includes(id) ? [] : { id, generation: plan.generation },
  );
  if (added.length === 0) return volume;
  return { ...volume, discardedCopies: [...discardedCopies, ...added].slice(-MAX_DISCARDED_COPIES) };
}

/** For a volume that goes on with other data, which may lack the writes of any earlier copy. */
export function withoutDiscarded<Kind extends Volume>(volume: Kind): Omit<Kind, 'discardedCopies'> {
  const { discardedCopies: _, ...rest } = volume;
  return rest;
}

/** Returns the volume with the next plan. An order to disconnect ends unless `change` repeats it. */
export function withPlan(volume: MirroredVolume, change: Partial<MirrorPlan>): MirroredVolume {
  const { survivorId: _, former, ...before } = volume.mirror.plan;
  const isKept = former !== undefined && change.phase !== 'in-sync' && change.isAdopted !== true;
  const plan = { ...before, ...(isKept && { former }), generation: before.generation + 1, ...change };
  const reports = copiesOf(plan).flatMap((copy) => lastReportOf(volume.mirror, copy) ?? []);
  const mirrored = {
    ...withDiscarded(volume, keptCopyIds(plan)),
    mirror: { ...volume.mirror, plan, reports },
  };
  if (!hasFilesInMirror(plan)) return mirrored;
  const lineage = volume.lineage ?? newLineage(plan.id, volume.updatedAtMs);
  return { ...mirrored, nodeId: plan.primary.nodeId, identity: plan.id, lineage };
}

export function withStage(
  volume: MirroredVolume,
  stage: MirrorPlan['stage'],
  { nowMs, newId }: RuleContext,
): MirroredVolume {
  return withPlan(
    { ...volume, mirror: { ...volume.mirror, stageSinceMs: nowMs } },
    { stage, stageId: newId() },
  );
}

/** Returns the address at which the node replicates; undefined if that would be in plain text on the internet. */
export function mirrorAddressOf(
  { cluster }: Pick<StoreView, 'cluster'>,
  node: Node | undefined,
): string | undefined {
  if (node === undefined) return undefined;
  if (sendsEncrypted(stageOfSwarm(cluster)))
    return node.routerAddress ? innerAddress(node.routerAddress) : undefined;
  const address = node.description?.dataPathAddress || node.status.address;
  return address === '' || isPublicAddress(address) ? undefined : address;
}

/** Returns why the node cannot have copies; undefined if it can. */
export function mirrorObstacle(view: Pick<StoreView, 'cluster'>, node: Node): string | undefined {
  const support = node.description?.mirrorSupport;
  if (support === undefined) return 'it has an earlier version of Skep, or has just started';
  if (support.obstacle !== undefined || mirrorAddressOf(view, node) !== undefined) return support.obstacle;
  return 'its address is public, so the swarm has to encrypt: skep swarm update --encrypt';
}

/** A copy needs the name of its volume on the node, and takes it from no other data. */
export function nameObstacle(volumes: readonly Volume[], node: Node): string | undefined {
  const taken = volumes.find(({ id, nodeId, mirror }) => {
    const isOwn = nodeId === node.id || (mirror !== undefined && identityOn(node, id) === mirror.plan.id);
    return !isOwn && node.description?.volumes?.includes(id) === true && absenceOn(node, id) === undefined;
  });
  return (
    taken &&
    `it has another volume ${taken.id}; remove that with skep volume rm ${taken.id} --node ${nodeName(node)}`
  );
}

export function hostOf({ nodes }: Nodes, { nodeId }: MirrorCopy): string {
  const node = nodes.get(nodeId);
  return node === undefined ? 'a removed node' : nodeName(node);
}

/** Returns what is wrong with one copy, whatever its peer does. */
export function faultOf(
  view: Pick<StoreView, 'nodes' | 'cluster'>,
  mirror: Mirror,
  copy: MirrorCopy,
): string | undefined {
  const node = view.nodes.get(copy.nodeId);
  if (node === undefined) return 'the node of a copy was removed';
  if (node.status.state !== 'ready') return `${nodeName(node)} is ${node.status.state}`;
  if (isReverted(mirror, copy)) return `${nodeName(node)} has returned with an older disk`;
  if (isHanging(view, mirror, copy)) return `the disk of ${nodeName(node)} hangs`;
  const { problem, fileBytes, device } = lastReportOf(mirror, copy) ?? {};
  const obstacle = hasPeer(device) ? undefined : mirrorObstacle(view, node);
  const isMissing = fileBytes === 0 && mirror.plan.phase !== 'new';
  const fault = obstacle ?? problem ?? (isMissing ? 'it does not have the files of its copy' : undefined);
  return fault && `${nodeName(node)}: ${fault}`;
}

/** Reports whether tasks can use the files in the mirror now. */
export function isServed({ nodes }: Nodes, { id, mirror }: MirroredVolume): boolean {
  const { plan } = mirror;
  const node = nodes.get(plan.primary.nodeId);
  const { device } = lastReportOf(mirror, plan.primary) ?? {};
  const isMounted = node?.status.state === 'ready' && identityOn(node, id) === plan.id;
  return isMounted && device?.role === 'primary' && !device.isFrozen;
}

function whyStalled(view: StoreView, volume: MirroredVolume): string {
  const { id, mirror } = volume;
  const { primary, secondary, former, phase } = mirror.plan;
  const choose = (copy: MirrorCopy) =>
    `to go on with the copy on ${hostOf(view, copy)}, which may lack the last writes: skep volume adopt ${id} --node ${hostOf(view, copy)}`;
  const fault = faultOf(view, mirror, primary);
  const [own, other] = [primary, secondary].map((copy) => lastReportOf(mirror, copy));
  const isKnown = !isInDoubt(mirror);
  if (fault === undefined) {
    if (secondary === undefined || (isKnown && (phase === 'alone' || isSound(own) || hasPeer(own?.device))))
      return `its copy on ${hostOf(view, primary)} is being opened`;
    const cause = faultOf(view, mirror, secondary) ?? `they have no connection on port ${mirror.plan.port}`;
    return `its copies have to meet to tell which is current, but ${cause}; ${choose(primary)}`;
  }
  const lastResort = isReverted(mirror, primary) ? primary : former;
  if (lastResort !== undefined && view.nodes.has(lastResort.nodeId) && !isSound(other))
    return `${fault}, and no copy is known to be current; ${choose(lastResort)}`;
  if (secondary === undefined) return `${fault}, and there is no other copy`;
  const otherFault = faultOf(view, mirror, secondary);
  if (otherFault !== undefined) return `${fault}, and ${otherFault}`;
  if (other?.device?.disk === 'inconsistent') return `${fault}, and the other copy has not caught up`;
  if (phase !== 'in-sync' || !isKnown || !isSound(other))
    return `${fault}, and the other copy is not known to be current; ${choose(secondary)}`;
  return `${fault}; ${whyBound(view, volume) ?? `the copy on ${hostOf(view, secondary)} takes over`}`;
}

/** Returns why the tasks could not follow this volume to its secondary, because of their other volumes. */
export function whyBound(view: StoreView, volume: MirroredVolume): string | undefined {
  const { secondary } = volume.mirror.plan;
  const other = volumesBeside(view, volume).find(({ mirror: { plan } = {} }) => {
    const isReady = plan?.phase === 'in-sync' && hasFilesInMirror(plan);
    return !isReady || !copiesOf(plan).some(({ nodeId }) => nodeId === secondary?.nodeId);
  });
  if (other === undefined) return undefined;
  return `its tasks also need volume ${other.id}, which ${isReplicated(other) ? 'has no current copy on that node' : 'is not replicated'}`;
}

/** Returns why no task may have the volume during the present stage. */
export function mirrorStopReason({ id, mirror }: Volume): string | undefined {
  switch (mirror?.plan.stage) {
    case 'entering':
      return `volume ${id} is becoming a replicated volume`;
    case 'leaving':
      return `volume ${id} is becoming an ordinary volume`;
    case 'switching':
      return `volume ${id} is switching to its other copy`;
    case 'removing':
      return `volume ${id} is being removed`;
    default:
      return undefined;
  }
}

/** Returns why a task cannot start on a replicated volume yet. One with an ordinary folder uses that meanwhile. */
export function mirrorWait(view: StoreView, volume: Volume): string | undefined {
  const { id, nodeId, mirrorFailure } = volume;
  if (!isReplicated(volume)) return undefined;
  const stopReason = mirrorStopReason(volume);
  if (stopReason !== undefined) return stopReason;
  if (isMirrored(volume) && hasFilesInMirror(volume.mirror.plan))
    return isServed(view, volume) ? undefined : `waiting for volume ${id}: ${whyStalled(view, volume)}`;
  if (nodeId !== '') return undefined;
  return `waiting for the copies of volume ${id}${mirrorFailure ? `: ${mirrorFailure.message}` : ''}`;
}
