// A replicated volume has its files in a mirror: two copies that DRBD keeps equal. Tasks run beside the primary one.

import type {
  Mirror,
  MirrorCopy,
  MirrorDevice,
  MirrorPlan,
  MirrorReport,
  ReplicationStatus,
  VolumeReplicas,
} from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';
import { formatMemory, parseByteCount } from '../text/units.ts';

const MEBIBYTE = 1024 ** 2;
export const COPIES = 2;
const MIN_SIZE_BYTES = 64 * MEBIBYTE;
/** Below the largest file of ext4. */
const MAX_SIZE_BYTES = 15 * 1024 ** 4;

/** Each mirror of a swarm has one of these ports. */
export const FIRST_MIRROR_PORT = 27700;
export const MAX_MIRRORS = 200;
export const LAST_MIRROR_PORT = FIRST_MIRROR_PORT + MAX_MIRRORS - 1;

/** Returns the settings with a size in whole mebibytes. Throws INVALID_ARGUMENT. */
export function validReplicas(name: string, { copies, sizeBytes }: VolumeReplicas): VolumeReplicas {
  if (copies !== COPIES) {
    throw invalidArgument(`volume ${name} cannot have ${copies} copies`, {
      help: 'a replicated volume has 2 copies, and an ordinary one has 1',
    });
  }
  if (!(sizeBytes >= MIN_SIZE_BYTES && sizeBytes <= MAX_SIZE_BYTES)) {
    throw invalidArgument(`the replicated volume ${name} needs a size between 64m and 15t`, {
      help: 'give it one such as 20g; it can grow later',
    });
  }
  return { copies, sizeBytes: Math.ceil(sizeBytes / MEBIBYTE) * MEBIBYTE };
}

/** Reads what a user has typed. Without a size, the result has 0. Throws INVALID_ARGUMENT. */
export function parseReplicas(copies = String(COPIES), size?: string): VolumeReplicas {
  if (!/^[12]$/.test(copies))
    throw invalidArgument(`invalid number of copies "${copies}"`, {
      help: 'use 2, or 1 for an ordinary volume',
    });
  const sizeBytes = size === undefined ? 0 : parseByteCount(size) || undefined;
  if (sizeBytes === undefined)
    throw invalidArgument(`invalid size "${size}"`, { help: 'use one such as 20g' });
  return { copies: Number(copies), sizeBytes };
}

/** Until then, the files are in an ordinary folder. */
export function hasFilesInMirror({ stage }: MirrorPlan): boolean {
  return stage !== 'formatting' && stage !== 'filling' && stage !== 'entering';
}

export function hasPeer(device: MirrorDevice | undefined): boolean {
  return device?.connection === 'connected' || device?.connection === 'syncing';
}

export function copiesOf({ primary, secondary }: MirrorPlan): readonly MirrorCopy[] {
  return secondary === undefined ? [primary] : [primary, secondary];
}

/** Includes the parked copy that a new secondary replaces. */
export function keptCopyIds(plan: MirrorPlan): readonly string[] {
  return [...copiesOf(plan), plan.former].flatMap((copy) => copy?.id ?? []);
}

/** IDs become the names of files and of rules, on nodes other than the one that may have sent the plan. */
export function isValidPlan(plan: MirrorPlan): boolean {
  const { id, stageId, former, port } = plan;
  const ids = [
    id,
    stageId,
    ...[...copiesOf(plan), ...(former ? [former] : [])].map((copy) => copy?.id ?? ''),
  ];
  return (
    ids.every((one) => /^[a-z0-9]{1,32}$/.test(one)) && port >= FIRST_MIRROR_PORT && port <= LAST_MIRROR_PORT
  );
}

export function lastReportOf({ reports }: Mirror, copy: MirrorCopy | undefined): MirrorReport | undefined {
  return reports.find(({ copyId }) => copyId === copy?.id);
}

/** Returns a line such as `protected, on h1 and h2, 12% of 20 GiB`. */
export function replicationLine({
  state,
  reason,
  nodeNames,
  sizeBytes,
  usedPercent,
}: ReplicationStatus): string {
  const size = `${usedPercent === undefined ? '' : `${usedPercent}% of `}${formatMemory(sizeBytes)}`;
  const parts = [state, ...(nodeNames.length > 0 ? [`on ${nodeNames.join(' and ')}`] : []), size];
  return `${parts.join(', ')}${reason && `: ${reason}`}`;
}
