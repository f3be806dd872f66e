import type { Inputs } from '../cluster/inputs.ts';
import { KEPT_BACKUPS } from '../cluster/mounts.ts';
import type { Content } from '../node/folders.ts';
import type { Counts } from './volume-cases.ts';
import type { Oracle } from './volume-oracle.ts';

/** What was true when a snapshot was made. */
interface Origin {
  /** Whether it has all rows that were acknowledged when its backup began. */
  readonly isComplete: boolean;
  /** The folders in which its data began. */
  readonly roots: ReadonlySet<Content>;
}

export type BackupOracle = ReturnType<typeof createBackupOracle>;

/** Checks the fourth rule of docs/run/volumes.md, without the tags and lineages that Skep gives its backups. */
export function createBackupOracle({ fail }: Inputs, oracle: Oracle, counts: Counts) {
  const origins = new Map<string, Origin>();
  const atStart = new Map<string, (content: Content) => boolean>();
  const good = new Set<string>();
  const restoredRoots = new Map<Content, ReadonlySet<Content>>();
  /** The roots of the content that was last backed up under each name. */
  const earlierRoots = new Map<string, readonly Content[]>();
  const rootsOf = (content: Content): ReadonlySet<Content> =>
    content.copyOf === undefined
      ? (restoredRoots.get(content) ?? new Set([content]))
      : rootsOf(content.copyOf);
  const isSameVolume = (id: string, otherId: string): boolean =>
    [...(origins.get(id)?.roots ?? [])].some((root) => origins.get(otherId)?.roots.has(root));
  const noteListed = (volume: string, id: string): void => {
    if (origins.get(id)?.isComplete === true) return;
    fail(
      new Error(`rule 4: backup ${id} of volume ${volume} is listed as good, but lacks acknowledged rows`),
    );
  };
  return {
    /** Called when a backup begins. If the user replaces the data meanwhile, it may hold either of the two. */
    noteBegun: (volume: string) => void atStart.set(volume, oracle.expectationOf(volume)),
    /** Called when restic reads a folder. */
    noteRead(volume: string, id: string, content: Content): void {
      const roots = rootsOf(content);
      const expectations = [atStart.get(volume), oracle.expectationOf(volume)];
      origins.set(id, { isComplete: expectations.some((isMet) => isMet?.(content)), roots });
      earlierRoots.set(volume, [...roots]);
    },
    /** A restored volume continues both the volume of the backup and the one that it replaces. */
    noteRestored(volume: string, id: string, content: Content): void {
      restoredRoots.set(
        content,
        new Set([...(origins.get(id)?.roots ?? []), ...(earlierRoots.get(volume) ?? [])]),
      );
      oracle.noteRestored(volume, content);
    },
    /** Called when the user is shown a backup of the storage. */
    noteListed,
    /** Called when the managers report that a backup has succeeded. */
    noteGood(volume: string, id: string): void {
      good.add(id);
      noteListed(volume, id);
    },
    /** The user never removes a backup, so a good one may only give way to newer ones of the same volume. */
    noteForgotten(volume: string, ids: readonly string[], left: readonly { readonly id: string }[]): void {
      for (const id of ids.filter((candidate) => good.has(candidate))) {
        counts['expired backups']++;
        const same = left.filter((other) => isSameVolume(id, other.id)).length;
        if (left.some((other) => good.has(other.id) && !isSameVolume(id, other.id)))
          counts['backups kept of an earlier volume']++;
        if (same >= KEPT_BACKUPS) continue;
        fail(
          new Error(`rule 4: backup ${id} of ${volume} is removed, and ${same} of the same volume are left`),
        );
      }
    },
  };
}
