// The snapshots of restic, and how those of a whole swarm are arranged and tagged (docs/operate/swarm-backups.md).

import { failedPrecondition, invalidArgument, notFound, SkepError } from '../errors.ts';

/** The tag of Skep's backups of volumes. Other snapshots in the same storage are ignored. */
export const BACKUP_TAG = 'skep';

/** The tag of the backups of volumes that a rehearsal has made. */
export const REHEARSAL_TAG = 'rehearsal';

/** The tag of the backups that somebody other than an admin has started. */
export const EXTRA_TAG = 'extra';

export interface Snapshot {
  readonly id: string;
  readonly createdAtMs: number;
  readonly tags: readonly string[];
}

/** Reads the answer of `restic snapshots --json`. */
export function readSnapshots(answer: unknown): readonly Snapshot[] {
  if (!Array.isArray(answer)) return [];
  return answer.flatMap(({ id, time, tags }: Partial<Record<'id' | 'time' | 'tags', unknown>>) => {
    if (typeof id !== 'string' || typeof time !== 'string') return [];
    const texts = Array.isArray(tags) ? tags.filter((tag) => typeof tag === 'string') : [];
    return [{ id, createdAtMs: Date.parse(time), tags: texts }];
  });
}

export function tagValues({ tags }: Snapshot, name: string): readonly string[] {
  return tags.filter((tag) => tag.startsWith(`${name}=`)).map((tag) => tag.slice(name.length + 1));
}

export function tagValue(snapshot: Snapshot, name: string): string | undefined {
  return tagValues(snapshot, name)[0];
}

/** Returns the runs after which a volume went back to older data. No rule of retention removes their backups. */
export function keptRunIds(snapshots: readonly Snapshot[]): ReadonlySet<string> {
  const named = new Set(snapshots.flatMap((snapshot) => tagValues(snapshot, 'keeps')));
  return new Set(snapshots.flatMap((snapshot) => tagValues(snapshot, 'run')).filter((id) => named.has(id)));
}

/** No volume has a name that begins with `_`, so backups of single volumes can share the storage. */
export const STATE_PATH = '_swarm/state';
export const IMAGES_PATH = '_swarm/images';
/** All that backups of the swarm write to a storage. */
export const SWARM_PATHS = [STATE_PATH, IMAGES_PATH, '_swarm/volumes', '_swarm/nodes'];

/** Returns the repository of a volume; with `nodeId`, of one that each node has for itself. */
export function volumePath(name: string, nodeId?: string): string {
  return nodeId === undefined ? `_swarm/volumes/${name}` : `_swarm/nodes/${nodeId}/${name}`;
}

/** Splits `STORAGE/_swarm/volumes` and `STORAGE/_swarm/nodes/ID`. Returns undefined for other addresses. */
export function splitVolumesAddress(
  to: string,
): { readonly to: string; readonly nodeId?: string } | undefined {
  const [, base, nodeId] = /^(.*)\/_swarm\/(?:volumes|nodes\/([^/]+))$/.exec(to) ?? [];
  return base === undefined
    ? undefined
    : { to: /(^|:)$/.test(base) ? `${base}/` : base, ...(nodeId && { nodeId }) };
}

/** Throws if other backups would be written among the parts of those of a swarm. */
export function requireOutsideSwarmBackups(to: string): void {
  if (!/\/_swarm(\/(volumes|nodes|images|state)(\/.*)?)?$/.test(to)) return;
  throw invalidArgument(`${to} is inside the backups of a swarm`, {
    help: 'use the folder above _swarm, or another one',
  });
}

const SWARM_TAG = 'skep-swarm';
const INCOMPLETE_TAG = 'incomplete';

/** What the tags of a snapshot of the state say about its backup. */
export interface SwarmFacts {
  readonly clusterId: string;
  /** The snapshots of the volumes have it too. */
  readonly runId: string;
  readonly serviceCount: number;
  readonly volumeCount: number;
  readonly imageKeys: readonly string[];
  readonly totalBytes: number;
  readonly isComplete: boolean;
  /** How many the volumes of a service show. Version 0.4.0 did not record it. */
  readonly moments: 'one' | 'several' | 'unknown';
}

export interface SwarmSnapshot extends SwarmFacts, Omit<Snapshot, 'tags'> {
  readonly imageCount: number;
}

/** Returns the part of an image's ID that is in tags. */
export function imageKeyOf(imageId: string): string {
  return imageId.replace(/^sha256:/, '').slice(0, 32);
}

export function swarmTagsOf(facts: SwarmFacts): readonly string[] {
  const { clusterId, runId, serviceCount, volumeCount, imageKeys, totalBytes, isComplete } = facts;
  return [
    ...[SWARM_TAG, `cluster=${clusterId}`, `run=${runId}`, `moments=${facts.moments}`],
    ...[`services=${serviceCount}`, `volumes=${volumeCount}`, `bytes=${totalBytes}`],
    ...imageKeys.map((key) => `image=${key}`),
    ...(isComplete ? [] : [INCOMPLETE_TAG]),
  ];
}

/** Returns the backups among the snapshots of the state, newest first. */
export function swarmBackupsAmong(snapshots: readonly Snapshot[]): readonly SwarmSnapshot[] {
  return snapshots
    .filter(({ tags }) => tags.includes(SWARM_TAG))
    .map((snapshot): SwarmSnapshot => {
      const count = (name: string): number => Number(tagValue(snapshot, name)) || 0;
      const imageKeys = tagValues(snapshot, 'image');
      return {
        id: snapshot.id,
        createdAtMs: snapshot.createdAtMs,
        clusterId: tagValue(snapshot, 'cluster') ?? '',
        runId: tagValue(snapshot, 'run') ?? '',
        serviceCount: count('services'),
        volumeCount: count('volumes'),
        imageKeys,
        imageCount: imageKeys.length,
        totalBytes: count('bytes'),
        isComplete: !snapshot.tags.includes(INCOMPLETE_TAG),
        moments:
          (['one', 'several'] as const).find((word) => word === tagValue(snapshot, 'moments')) ?? 'unknown',
      };
    })
    .sort((left, right) => right.createdAtMs - left.createdAtMs);
}

/**
 * Returns the backup whose ID begins with `reference`, or the newest complete one if that is empty. A restore that has
 * `failed` keeps its backup, unless a newer one was there when it began.
 */
export function findSwarmBackup(
  backups: readonly SwarmSnapshot[],
  reference: string,
  failed?: { readonly backupId: string; readonly startedAtMs: number },
): SwarmSnapshot {
  if (reference === '' && failed !== undefined) {
    const newest = backups.find(
      ({ id, isComplete, createdAtMs }) =>
        id === failed.backupId || (isComplete && createdAtMs < failed.startedAtMs),
    );
    if (newest?.id === failed.backupId) return newest;
  }
  const help = 'skep swarm backup ls lists the backups';
  const found = backups.filter(({ id, isComplete }) => (reference ? id.startsWith(reference) : isComplete));
  const [backup] = found;
  if (backup !== undefined && (reference === '' || found.length === 1)) return backup;
  if (backup !== undefined) throw notFound(`several backup IDs begin with ${reference}`, { help });
  if (reference !== '') throw notFound(`there is no backup ${reference}`, { help });
  throw failedPrecondition('the storage has no complete backup of a swarm', {
    help: `${help}; name an incomplete one by its ID`,
  });
}

export function noSwarmBackupError(storage: string): SkepError {
  return notFound(`${storage} has no backup of a swarm`, {
    help: 'use the address that skep swarm backup --to had; a folder must be mounted on the managers',
  });
}

export function wrongKeyError(storage: string): SkepError {
  return new SkepError('PERMISSION_DENIED', `the key cannot decrypt the backups in ${storage}`, {
    help: 'use the key that skep volume backup key showed in the swarm that made them: < key.txt',
  });
}
