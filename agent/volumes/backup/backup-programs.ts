import type { Writable } from 'node:stream';
import type { RepositoryFile } from '../../../lib/backups/repository-files.ts';
import type { Snapshot } from '../../../lib/backups/snapshots.ts';
import type { Storage } from '../../../proto/backup-messages.ts';

/** The regular files of a backup. */
export interface BackupSize {
  readonly fileCount: number;
  readonly totalBytes: number;
}

export interface Saving {
  /** The `mountpoint` of a volume. */
  readonly folder: string;
  /** A copy of `folder` that is read in its place. */
  readonly copy?: string | undefined;
  /** The paths to leave out, relative to `folder`. */
  readonly excluded?: readonly string[];
  /** The result of `placesIn`. The repositories in them are left out too. */
  readonly storageFolders?: readonly string[];
  readonly tags: readonly string[];
  /** True to read also the files that look unchanged. */
  readonly readsAll: boolean;
  /** True if the snapshot is of use although some files could not be read. */
  readonly mayMissFiles: boolean;
  readonly onProgress: (copiedBytes: number, totalBytes: number) => void;
}

export interface Saved extends BackupSize {
  readonly id: string;
  readonly missesFiles: boolean;
  /** Folders on other file systems, which are saved without their content. */
  readonly skippedFolders?: readonly string[];
}

/** The next bytes of a file. */
export interface FilePiece {
  readonly name: string;
  readonly data: Uint8Array;
}

/** Whether a folder receives what is written to a storage: under restic's names, or in a form of the server's own. */
export type StorageRole = 'none' | 'named' | 'opaque';

export interface StorageSearch {
  readonly folder: string;
  /** Relative to `folder`. */
  readonly excluded: readonly string[];
  readonly path: string;
}

export interface StorageProbe extends StorageSearch {
  /** The result of `placesIn`. */
  readonly places: readonly string[];
  readonly tags: readonly string[];
}

/** A repository in a storage. The signal of `withRepository` cancels all calls but `forget`. */
export interface Repository {
  /** Reports whether the storage has a repository. Throws if it does not answer, or the key is wrong. */
  exists(): Promise<boolean>;
  /** Returns the folders below a folder, relative to it, that have this repository or a mirror of it at `path`. */
  placesIn(search: StorageSearch): Promise<readonly string[]>;
  /** Saves a small snapshot, and looks whether it has arrived in a folder. */
  probe(probe: StorageProbe): Promise<StorageRole>;
  create(): Promise<void>;
  /** Throws DATA_LOSS if a file of the repository is missing, or its lists are damaged. Only `readsData` finds other damage. */
  check(readsData?: boolean): Promise<void>;
  /** Lets another key open the repository too, or instead of the present one. */
  addKey(key: string, how?: 'too' | 'instead'): Promise<void>;
  /** With `ofVolume`, only those that were made of a volume with this name. */
  snapshots(ofVolume?: string): Promise<readonly Snapshot[]>;
  sizeOf(id: string): Promise<BackupSize>;
  save(saving: Saving): Promise<Saved>;
  /** Saves a folder `data` with these files, without writing them to the disk of the node. */
  saveFiles(pieces: AsyncIterable<FilePiece>, tags: readonly string[]): Promise<Saved>;
  /** Returns the content of a file that `saveFiles` has saved. */
  readFile(id: string, name: string): Promise<readonly Uint8Array[]>;
  /** Returns restic's type of a path in a backup, such as `file` or `dir`. `/` is the top of the volume. */
  typeOf(id: string, path: string): Promise<string | undefined>;
  /** Writes a file, or a tar archive of a folder, and leaves the output open. */
  dump(id: string, path: string, output: Writable): Promise<void>;
  /** Creates the folder `data` in `temporary`. Throws RESOURCE_EXHAUSTED rather than fill the disk. */
  restore(id: string, temporary: string, verify: boolean): Promise<void>;
  forget(ids: readonly string[]): Promise<void>;
  /** Frees the space of forgotten snapshots. */
  prune(): Promise<void>;
}

/** A command in a container. If neither function is called, the next start of the daemon kills it. */
export interface WatchedCommand {
  /** Kills the command with the processes that it has started. */
  kill(): Promise<void>;
  forget(): Promise<void>;
}

/** Everything that backups, snapshots and restores do with files and processes. */
export interface BackupPrograms {
  withRepository<Result>(
    storage: Storage,
    signal: AbortSignal,
    work: (repository: Repository) => Promise<Result>,
  ): Promise<Result>;
  /** Returns the names of the volumes that have a repository in the storage. */
  volumesIn(storage: Storage, signal: AbortSignal): Promise<readonly string[]>;
  /** These two are described in platform/restic/key-files.ts. */
  readKeyFiles(storage: Storage, signal: AbortSignal): Promise<readonly RepositoryFile[]>;
  writeKeyFiles(storage: Storage, signal: AbortSignal): Promise<void>;
  /** Follows links. */
  contains(folder: string, path: string): Promise<boolean>;
  /** Returns those of the paths that lead below a folder, relative to it. */
  pathsBelow(realFolder: string, paths: readonly string[]): Promise<readonly string[]>;
  hasRoomForCopy(
    folder: string,
    temporary: string,
    signal: AbortSignal,
    excluded: readonly string[],
  ): Promise<boolean>;
  usedBytesOf(folder: string, signal: AbortSignal): Promise<number>;
  /** Reports whether both folders are on one file system, which has no room for so many bytes. */
  lacksRoom(folder: string, temporary: string, bytes: number): Promise<boolean>;
  syncVolume(folder: string): Promise<void>;
  /** Reports whether there is a regular file in the folder or below it. */
  hasFiles(folder: string, signal: AbortSignal): Promise<boolean>;
  /** Makes the next `save` read the files that changed since `sinceMs`. */
  markChangedSince(folder: string, sinceMs: number): Promise<void>;
  /** Copies a folder with all attributes to `temporary`/data. */
  copyFolder(
    folder: string,
    temporary: string,
    signal: AbortSignal,
    excluded?: readonly string[],
  ): Promise<void>;
  /** Counts everything but folders in `temporary`/data. */
  countFiles(temporary: string, signal: AbortSignal): Promise<number>;
  /** Records whether a copy has paused a container, so that it can be resumed after a crash of the daemon. */
  recordPause(containerId: string, isPaused: boolean): Promise<void>;
  watchCommand(pid: number): Promise<WatchedCommand>;
}
