// What a node does next with its copy of a replicated volume. A frozen device blocks all work on its files, so the steps
// of the device and those of the files run beside each other.

import type { MirrorDevice, MirrorPlan } from '../../../../lib/domain/objects.ts';
import { hasFilesInMirror, hasPeer } from '../../../../lib/services/replicated-volumes.ts';
import type { MirrorDetails, MirrorLink, MirrorOrder } from '../../../../proto/messages.ts';

export interface CopySight {
  /** Undefined while the copy is not attached. */
  readonly device: MirrorDevice | undefined;
  readonly isTrusted: boolean;
  /** The `linkText` of the last connection. */
  readonly link: string | undefined;
  readonly isMounted: boolean;
}

export interface CopyFacts extends CopySight {
  /** 0 = the node has no files of the copy. */
  readonly fileBytes: number;
  /** The node's volume with this name leads into the copy. */
  readonly isLinked: boolean;
  /** It leads into a mounted copy of the same mirror, which the managers cannot tell from this one. */
  readonly isLinkedElsewhere: boolean;
  /** The copy was not closed in order, and may lack blocks of which DRBD knows nothing. */
  readonly isUnverified: boolean;
  readonly isInUse: boolean;
  readonly isStageDone: boolean;
  readonly grownBytes: number;
  readonly isMeasured: boolean;
}

export type DeviceStep =
  | 'create'
  | 'attach'
  | 'connect'
  | 'disconnect'
  | 'declare-empty'
  | 'trust'
  | 'promote'
  | 'promote-alone'
  | 'thaw'
  | 'evict'
  | 'delete'
  | 'export';

export type FilesStep =
  'enlarge' | 'format' | 'mount' | 'copy-in' | 'link' | 'grow' | 'measure' | 'verify' | 'demote' | 'copy-out';

/** Returns both ends of a connection as drbdsetup takes them. */
export function linkText({ address, peerAddress, port }: MirrorLink): string {
  return [address, peerAddress]
    .map((host) => (host.includes(':') ? `ipv6:[${host}]:${port}` : `ipv4:${host}:${port}`))
    .join(' ');
}

/** DRBD also calls a disk up to date that has only met a peer without one. */
function hasMetPeer(device: MirrorDevice): boolean {
  const isSource = device.connection === 'syncing' && device.peerDisk === 'inconsistent';
  // A primary without a disk only accepts a peer with the data that it has shown to its programs.
  const isRead = device.peerRole === 'primary' && device.peerDisk === 'diskless';
  return (
    hasPeer(device) &&
    device.disk === 'up-to-date' &&
    (device.peerDisk === 'up-to-date' || isSource || isRead)
  );
}

function awaitsVerify(
  plan: MirrorPlan,
  copyId: string,
  { isUnverified, isTrusted, device }: CopyFacts,
): boolean {
  return isUnverified && !isTrusted && plan.primary.id !== copyId && device?.peerDisk === 'up-to-date';
}

function stepAlone(plan: MirrorPlan, device: MirrorDevice, isTrusted: boolean): DeviceStep | undefined {
  if (device.role === 'primary') {
    if (device.isFrozen) return 'thaw';
    return isTrusted ? undefined : 'trust';
  }
  const isWhole = ['up-to-date', 'consistent'].includes(device.disk);
  return isWhole || (plan.isAdopted && device.disk === 'outdated') ? 'promote-alone' : undefined;
}

function stepOfPrimary({ phase, stage }: MirrorPlan, device: MirrorDevice): DeviceStep | undefined {
  const { connection, disk, peerDisk, role, peerRole } = device;
  if (phase === 'new') {
    const areEmpty = connection === 'connected' && disk === 'inconsistent' && peerDisk === 'inconsistent';
    return areEmpty ? 'declare-empty' : undefined;
  }
  if (stage === 'switching' || role === 'primary' || peerRole === 'primary') return undefined;
  return hasMetPeer(device) && (peerDisk === 'up-to-date' || phase === 'catching-up') ? 'promote' : undefined;
}

/** At any other time, an empty copy would stand in for one with data. */
export function mayCreate({ phase, primary }: MirrorPlan, copyId: string): boolean {
  return phase === 'new' || (phase === 'alone' && primary.id !== copyId);
}

/** A primary works with the disk of its peer. A secondary lets its primary leave first, which would otherwise freeze. */
function staysWithoutDisk({ role, peerRole, peerDisk }: MirrorDevice): boolean {
  return peerDisk === 'up-to-date' && (role === 'primary' || peerRole === 'primary');
}

function stepOfPlan({ copyId, plan, details }: MirrorOrder, facts: CopyFacts): DeviceStep | undefined {
  const { device, isTrusted } = facts;
  const isPrimary = plan.primary.id === copyId;
  if (facts.fileBytes === 0) return mayCreate(plan, copyId) ? 'create' : undefined;
  if (device === undefined) return 'attach';
  if (device.role === 'primary' && !isPrimary) return 'evict';
  if (device.disk === 'diskless') return staysWithoutDisk(device) ? undefined : 'evict';
  const link = plan.phase === 'alone' || plan.survivorId === copyId ? undefined : details?.link;
  if (device.connection !== 'standalone' && (link === undefined || linkText(link) !== facts.link))
    return 'disconnect';
  if (plan.phase === 'alone') return isPrimary ? stepAlone(plan, device, isTrusted) : undefined;
  // The order to go on alone may have been withdrawn for a moment, and a thaw is safe where a connection is not.
  const awaitsThaw = device.isFrozen && device.disk === 'up-to-date' && isTrusted;
  if (device.connection === 'standalone') return awaitsThaw ? undefined : link && 'connect';
  if (!isTrusted && hasMetPeer(device) && !awaitsVerify(plan, copyId, facts)) return 'trust';
  return isPrimary ? stepOfPrimary(plan, device) : undefined;
}

/** A swarm whose state was restored may not know a mirror that is in use. Nothing that still works is ended. */
function stepOfUnknown({ device, isInUse }: CopyFacts): DeviceStep | undefined {
  if (device === undefined) return 'attach';
  if (device.isFrozen || (device.disk === 'diskless' && !staysWithoutDisk(device))) return 'evict';
  if (isInUse || device.role === 'primary' || device.peerRole === 'primary') return undefined;
  return device.disk === 'inconsistent' ? 'delete' : 'export';
}

/** These wait for the link. Otherwise, the managers would start tasks, and those would get the other copy. */
const STEPS_INTO_USE: readonly (DeviceStep | undefined)[] = ['create', 'promote', 'promote-alone'];

export function nextDeviceStep(order: MirrorOrder, facts: CopyFacts): DeviceStep | undefined {
  if (order.action === 'follow') {
    const step = stepOfPlan(order, facts);
    return facts.isLinkedElsewhere && STEPS_INTO_USE.includes(step) ? undefined : step;
  }
  if (order.action === 'wait') return undefined;
  if (facts.fileBytes === 0) return 'delete';
  if (order.action === 'export') return stepOfUnknown(facts);
  if (order.action === 'discard' && facts.device?.isFrozen !== true) return 'delete';
  return facts.device && 'evict';
}

function stepOfMounted(
  { stage }: MirrorPlan,
  details: MirrorDetails,
  facts: CopyFacts,
): FilesStep | undefined {
  if (!facts.isStageDone) {
    if (stage === 'filling' || (stage === 'entering' && !details.hasTasks)) return 'copy-in';
    if (stage === 'emptying' || (stage === 'leaving' && !details.hasTasks)) return 'copy-out';
  }
  if (stage !== 'active') return undefined;
  if (!facts.isMeasured) return 'measure';
  return facts.device?.connection === 'connected' && facts.grownBytes < details.commonBytes
    ? 'grow'
    : undefined;
}

function stepOfOwner(plan: MirrorPlan, details: MirrorDetails, facts: CopyFacts): FilesStep | undefined {
  if (plan.stage === 'formatting') return facts.isStageDone ? undefined : 'format';
  if (plan.stage === 'switching') return details.hasTasks ? undefined : 'demote';
  return facts.isMounted ? stepOfMounted(plan, details, facts) : 'mount';
}

/** Returns the steps that are due, the most urgent first. One that keeps failing must not hold up the others. */
export function dueFilesSteps(
  { copyId, action, plan, details }: MirrorOrder,
  facts: CopyFacts,
): readonly FilesStep[] {
  const isWritable = facts.device?.role === 'primary' && !facts.device.isFrozen;
  if (action === 'export') return isWritable && !facts.isInUse ? ['demote'] : [];
  if (details === undefined) return [];
  const needsLink = hasFilesInMirror(plan) && plan.stage !== 'leaving' && !facts.isLinked && !details.isHeld;
  if (facts.fileBytes === 0) return needsLink && facts.isLinkedElsewhere ? ['link'] : [];
  const steps: readonly (FilesStep | undefined)[] = [
    needsLink ? 'link' : undefined,
    isWritable && plan.primary.id === copyId ? stepOfOwner(plan, details, facts) : undefined,
    facts.fileBytes < details.sizeBytes ? 'enlarge' : undefined,
    facts.device?.connection === 'connected' &&
    facts.device.disk === 'up-to-date' &&
    awaitsVerify(plan, copyId, facts)
      ? 'verify'
      : undefined,
  ];
  return steps.filter((step) => step !== undefined);
}
