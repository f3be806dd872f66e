import { IMAGES_PATH, STATE_PATH } from '../../../../lib/backups/snapshots.ts';
import type { SwarmBackup } from '../../../../lib/domain/objects.ts';
import {
  CONTENTS_FILE,
  type Contents,
  decodeContents,
} from '../../../../manager/operations/recovery/core/contents.ts';
import { KEPT_BACKUPS, mountedIn, ON_STORAGE, TRACKED } from '../../cluster/mounts.ts';
import type { RepositoryWatcher, SavedRows, World } from '../../cluster/world.ts';
import { type Content, createContent } from '../../node/folders.ts';
import type { Counts } from './counts.ts';

/*
 * Checks the first two rules of backups of the swarm (test/sim/README.md). Like a user with restic, the oracle reads the
 * list of parts in each backup. It never sees the tags by which Skep decides what to keep.
 */

const COVERED = TRACKED.filter((volume) => volume !== ON_STORAGE);

/** A backup that the managers list as running. */
interface Run {
  readonly id: string;
  /** Tests whether a folder has the rows that were acknowledged when it began, by the name of the volume. */
  readonly expectations: ReadonlyMap<string, (content: Content) => boolean>;
  /** The volumes that have had rows and a service ever since. */
  readonly needed: Set<string>;
  readonly leaderCount: number;
}

export interface SwarmOracle extends RepositoryWatcher {
  /** The backups that the managers have reported as good, oldest first. */
  readonly good: readonly string[];
  isRunning(): boolean;
  /** Called before the user removes a backup. */
  noteUnwanted(id: string): void;
}

type Storage = Pick<World, 'repositories'>;

export function findSnapshot({ repositories }: Storage, path: string, id: string): SavedRows | undefined {
  return repositories.get(path)?.find((snapshot) => snapshot.id.startsWith(id));
}

export function contentsOf({ files }: SavedRows): Contents {
  return decodeContents(Buffer.concat(files?.get(CONTENTS_FILE) ?? []));
}

/** Describes the first part that a backup in the storage names, and the storage lacks. */
function findMissingPart(storage: Storage): string | undefined {
  for (const backup of storage.repositories.get(STATE_PATH) ?? []) {
    const { volumes, images, missing } = contentsOf(backup);
    const parts = [...volumes, ...images.map((image) => ({ ...image, path: IMAGES_PATH }))];
    const lost = parts.find(({ path, snapshotId }) => findSnapshot(storage, path, snapshotId) === undefined);
    if (lost !== undefined && missing.length === 0)
      return `backup ${backup.id} lacks its part in ${lost.path}`;
  }
  return undefined;
}

export function createSwarmOracle(world: World, counts: Counts): SwarmOracle {
  const { inputs, oracle } = world;
  const fail = (rule: number, problem: string) => inputs.fail(new Error(`rule ${rule}: ${problem}`));
  /** The snapshots of volumes that have all acknowledged rows. */
  const whole = new Set<string>();
  const good: string[] = [];
  const unwanted = new Set<string>();
  let run: Run | undefined;
  let lastIndex = 0;

  const checkParts = (): void => {
    const problem = findMissingPart(world);
    if (problem !== undefined) fail(2, problem);
  };
  const noteEnd = ({ needed, leaderCount }: Run, { last }: SwarmBackup): void => {
    if (last === undefined || last.problem !== undefined) return void counts['failed backups of the swarm']++;
    counts['good backups of the swarm']++;
    if (inputs.consensusCheck.leaderCount() > leaderCount) counts['good backups of two leaders']++;
    const backup = findSnapshot(world, STATE_PATH, last.backupId);
    if (backup === undefined) {
      if (!unwanted.has(last.backupId)) fail(1, `the storage lacks the good backup ${last.backupId}`);
      return;
    }
    good.push(backup.id);
    for (const volume of needed) {
      const parts = contentsOf(backup).volumes.filter(({ name }) => name === volume);
      const bound = parts.filter(({ isBound }) => isBound);
      if (!(bound.length > 0 ? bound : parts).some(({ snapshotId }) => whole.has(snapshotId)))
        fail(1, `backup ${backup.id} is good, but lacks acknowledged rows of volume ${volume}`);
    }
  };
  inputs.watchers.push((view, _changes, index) => {
    if (index <= lastIndex) return;
    lastIndex = index;
    const [backup] = view.cluster?.recovery?.backups ?? [];
    if (run !== undefined && backup !== undefined && backup.run?.id !== run.id) {
      noteEnd(run, backup);
      run = undefined;
    }
    if (backup?.run === undefined) return;
    run ??= {
      id: backup.run.id,
      expectations: new Map(COVERED.map((volume) => [volume, oracle.expectationOf(volume)])),
      needed: new Set(COVERED.filter((volume) => backup.spec.volumes[volume] !== 'exclude')),
      leaderCount: inputs.consensusCheck.leaderCount(),
    };
    for (const volume of run.needed)
      if (!mountedIn(view).includes(volume) || oracle.expectationOf(volume)(createContent()))
        run.needed.delete(volume);
  });
  return {
    good,
    isRunning: () => run !== undefined,
    noteUnwanted: (id) => void unwanted.add(id),
    noteRead(path, id, content) {
      const volume = path.split('/').at(-1) ?? '';
      if ([run?.expectations.get(volume), oracle.expectationOf(volume)].some((isMet) => isMet?.(content)))
        whole.add(id);
    },
    noteRestored: () => undefined,
    noteSavedFiles: checkParts,
    noteForgotten(path, ids, left) {
      checkParts();
      if (path !== STATE_PATH) return void counts['removed parts']++;
      const completeCount = left.filter((backup) => contentsOf(backup).missing.length === 0).length;
      for (const id of ids.filter((one) => good.includes(one) && !unwanted.has(one))) {
        counts['expired backups of the swarm']++;
        if (completeCount + unwanted.size < KEPT_BACKUPS)
          fail(2, `the good backup ${id} is removed, and ${completeCount} complete ones are left`);
      }
    },
  };
}
