import { parseUnlockKey } from '../../lib/cluster/unlock-key.ts';
import type { Cluster } from '../../lib/domain/objects.ts';
import { describeError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import {
  type ClusterLock,
  finishDataKeyRotation,
  type KeyedMember,
} from '../../manager/raft/keys/manager-keys.ts';
import type { Replica } from '../../manager/store/replica.ts';
import { mayAffect } from '../../manager/store/store.ts';
import type { NodeSecrets } from './node-secrets.ts';

const RETRY_MS = 5_000;

/** Stands in for the Raft member when etcd stores the state: there is then no local data to encrypt again. */
const NO_DATA: KeyedMember = { rotateDataKey: () => Promise.resolve() };

export interface ClusterLockOptions {
  readonly secrets: NodeSecrets;
  readonly replica: Pick<Replica, 'store' | 'readBarrier'>;
  /** The member whose data is encrypted; null when etcd stores the state. */
  readonly member: KeyedMember | null;
  /** Requests a certificate for a new key and saves it; see `Renewal`. */
  readonly renew: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Applies the cluster's autolock setting to this manager. Waits for the store to catch up first, because replaying the
 * Raft log may yield outdated unlock keys. The key file and the identity change immediately; the data is re-encrypted
 * in the background.
 */
export function followClusterLock(options: ClusterLockOptions) {
  const { secrets, replica, member, clock, log } = options;
  let hasCaughtUp = false;

  const fileUpdate = createRetryingJob(
    clock,
    async () => {
      if (!hasCaughtUp) await replica.readBarrier();
      hasCaughtUp = true;
      const { cluster } = replica.store.view();
      if (cluster === undefined) return;
      const wasLocked = secrets.keys()?.isLocked();
      await secrets.follow(lockOf(cluster));
      const isLocked = secrets.keys()?.isLocked() === true;
      if (isLocked !== wasLocked) log('info', 'The lock of this manager was changed.', { isLocked });
      dataUpdate.wake();
      if (secrets.mustRenew()) await options.renew();
    },
    logFailure('Cannot update the lock of this manager; retrying.'),
  );

  const dataUpdate = createRetryingJob(
    clock,
    async () => {
      const keys = secrets.keys();
      if (keys !== null) await finishDataKeyRotation(keys, member ?? NO_DATA);
    },
    logFailure('Cannot encrypt the data of this manager with the new key; retrying.'),
  );

  function logFailure(message: string): (thrown: unknown) => void {
    return (thrown) => log('warn', message, { reason: describeError(thrown) });
  }

  const unwatch = replica.store.watch((changes) => {
    if (mayAffect(changes, 'cluster')) fileUpdate.wake();
  });
  fileUpdate.wake();
  return {
    close: () => {
      unwatch();
      fileUpdate.close();
      dataUpdate.close();
    },
  };
}

/** Throws INVALID_ARGUMENT for an invalid unlock key. */
export function lockOf({ unlockKey, version }: Cluster): ClusterLock {
  return { unlockKey: unlockKey === '' ? null : parseUnlockKey(unlockKey), version };
}

/** A job that runs after each call to `wake`, never concurrently, and is retried after a failure. */
function createRetryingJob(clock: Clock, work: () => Promise<void>, onFailure: (thrown: unknown) => void) {
  let isDue = false;
  let isRunning = false;
  let isClosed = false;
  let cancel: () => void = () => undefined;

  const run = async (): Promise<void> => {
    isRunning = true;
    while (isDue && !isClosed) {
      isDue = false;
      try {
        await work();
      } catch (thrown) {
        if (isClosed) break;
        onFailure(thrown);
        cancel();
        cancel = clock.schedule(RETRY_MS, wake);
      }
    }
    isRunning = false;
  };
  const wake = (): void => {
    isDue = true;
    if (!isRunning && !isClosed) void run();
  };
  return {
    wake,
    close: () => {
      isClosed = true;
      cancel();
    },
  };
}
