import type { Snapshot } from '../../../lib/backups/snapshots.ts';
import type { Volume } from '../../../lib/domain/objects.ts';
import type { Listeners } from '../../../lib/listeners.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { BackupOracle } from '../checks/backup-oracle.ts';
import type { Counts } from '../checks/volume-cases.ts';
import type { Oracle } from '../checks/volume-oracle.ts';
import type { Content } from '../node/folders.ts';
import type { Container, NodeMachine } from '../node/machine.ts';
import type { Cluster } from './cluster.ts';

/** A snapshot in the storage of backups. */
export interface SavedRows extends Snapshot {
  readonly rows: ReadonlySet<number>;
  /** The files of a snapshot that is not of a volume, by their names. */
  readonly files?: ReadonlyMap<string, readonly Uint8Array[]>;
}

/** Is told what restic does with the repository `name`. */
export interface RepositoryWatcher {
  noteRead(name: string, id: string, content: Content): void;
  noteRestored(name: string, id: string, content: Content): void;
  noteForgotten(name: string, ids: readonly string[], left: readonly SavedRows[]): void;
  noteSavedFiles?(snapshot: SavedRows): void;
}

/** A cluster whose nodes have volumes. */
export interface VolumeWorld extends Cluster {
  /** Includes machines that are lost. */
  readonly nodes: NodeMachine[];
  /** Other storage, by the option `device`. */
  readonly devices: Map<string, Content>;
  /** The storage of backups, which every node reaches: the snapshots of each volume, or of each path. */
  readonly repositories: Map<string, SavedRows[]>;
  readonly oracle: Oracle;
  readonly backupOracle: BackupOracle;
  /** For the repositories of backups of the swarm; absent = the scenario makes none. */
  swarmOracle?: RepositoryWatcher;
  readonly counts: Counts;
  /** The newest state that any manager has applied. */
  view: StoreView | undefined;
  /** Called for each volume that the managers store. */
  readonly volumeChanges: Listeners<[Volume]>;
  /** Called before a container starts. */
  readonly containerStarts: Listeners<[NodeMachine, Container]>;
  lastRow: number;
}
