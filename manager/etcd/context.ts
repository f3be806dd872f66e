import type { Clock, Log } from '../../lib/seams.ts';
import type { KeyLayout } from './core/records.ts';
import type { EtcdClient } from './etcd-client.ts';
import type { Journal } from './journal.ts';

/**
 * The dependencies that all parts of the etcd replica share. etcd contains the log of the cluster, and each manager
 * applies the log to a copy in memory. `core/records.ts` describes the keys in etcd.
 */
export interface EtcdContext {
  readonly client: EtcdClient;
  readonly keys: KeyLayout;
  readonly journal: Journal;
  readonly clock: Clock;
  /** A monotonic clock in milliseconds, for leases and timeouts. */
  readonly monotonicMs: () => number;
  readonly log: Log;
  /** Aborted when the replica closes. */
  readonly signal: AbortSignal;
}
