import type { Snapshot } from '../../../lib/backups/snapshots.ts';
import type { Volume } from '../../../lib/domain/objects.ts';
import type { Listeners } from '../../../lib/listeners.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { BackupOracle } from './backup-oracle.ts';
import type { Counts } from './counts.ts';
import type { Content } from './folders.ts';
import type { NodeMachine } from './machine.ts';
import type { Oracle } from './oracle.ts';

/** A snapshot in the storage of backups. */
export interface SavedRows extends Snapshot {
  readonly rows: ReadonlySet<number>;
}

/** A cluster whose nodes have volumes. */
export interface VolumeWorld extends Cluster {
  /** Includes machines that are lost. */
  readonly nodes: NodeMachine[];
  /** Other storage, by the option `device`. */
  readonly devices: Map<string, Content>;
  /** The storage of backups, which every node reaches: the snapshots of each volume. */
  readonly repositories: Map<string, SavedRows[]>;
  readonly oracle: Oracle;
  readonly backupOracle: BackupOracle;
  readonly counts: Counts;
  /** The newest state that any manager has applied. */
  view: StoreView | undefined;
  /** Called for each volume that the managers store. */
  readonly volumeChanges: Listeners<[Volume]>;
  lastRow: number;
}
