import assert from 'node:assert/strict';
import path from 'node:path';
import { before, describe, it } from 'node:test';
import { type ClusterLockOptions, followClusterLock } from '../../../daemon/identity/cluster-lock.ts';
import type { NodeIdentity } from '../../../daemon/identity/node-identity.ts';
import { type NodeSecrets, newNodeSecrets, openNodeSecrets } from '../../../daemon/identity/node-secrets.ts';
import { formatUnlockKey } from '../../../lib/cluster/unlock-key.ts';
import type { Change, Cluster } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { applyTransaction, createState, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { withFolder } from '../../harness/folder.ts';
import { createLogRecord, createManualClock } from '../../manager/dispatcher/cluster-fixture.ts';
import { sampleObject, sampleTask } from '../../manager/store/store-samples.ts';
import { sampleIdentity } from './identity-samples.ts';

const ONE = new Uint8Array(32).fill(1);
const OTHER = new Uint8Array(32).fill(2);
const RETRY_MS = 5_000;

/** Returns a store that only the test changes. */
function createTestStore() {
  const state = createState();
  const listeners = new Set<Parameters<ClusterLockOptions['replica']['store']['watch']>[0]>();
  const apply = (...changes: readonly Change[]): void => {
    const happened = applyTransaction(state, { changes, proposedAtMs: 1 }, state.index + 1);
    for (const listener of listeners) listener(happened, state.index, 1);
  };
  const setUnlockKey = (key: Uint8Array | null): void => {
    const object = sampleObject('cluster', 'c1', '') as Cluster;
    apply({ kind: 'put', object: { ...object, unlockKey: key === null ? '' : formatUnlockKey(key) } });
  };
  const store: ClusterLockOptions['replica']['store'] = {
    view: () => viewOfState(state),
    update: () => Promise.reject(new Error('a follower of the lock changes nothing')),
    watch: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
  return { store, apply, setUnlockKey, watchers: () => listeners.size };
}

/** Waits until the last change of the unlock key is on the disk. */
function untilFollowed(secrets: NodeSecrets, { store }: ReturnType<typeof createTestStore>): Promise<void> {
  return until('the lock matches the cluster', async () => {
    // Runs after all pending writes.
    await secrets.follow({ unlockKey: null, version: 0 });
    const present = secrets.keys()?.current();
    const isDone = present?.dataKeys.length === 1 && !secrets.mustRenew();
    return isDone && present.unlockKeyVersion === store.view().cluster?.version;
  });
}

async function until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (let count = 0; !(await isSo()); count++) {
    assert.ok(count < 10_000, `did not happen: ${what}`);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('a manager that follows the lock of its cluster', () => {
  let identity: NodeIdentity;
  let renewed: NodeIdentity;
  before(async () => {
    identity = await sampleIdentity();
    renewed = await sampleIdentity();
  });

  /** Runs `body` with an unlocked manager of an unlocked cluster. */
  function withFollower(
    change: Partial<ClusterLockOptions>,
    body: (given: {
      readonly secrets: NodeSecrets;
      readonly test: ReturnType<typeof createTestStore>;
      readonly time: ReturnType<typeof createManualClock>;
      readonly opens: (unlockKey: Uint8Array | null) => Promise<boolean>;
      readonly rotatedTo: Uint8Array[];
      readonly close: () => void;
    }) => Promise<void>,
  ): Promise<void> {
    return withFolder(async (dataRoot) => {
      const place = { dataRoot, keyFile: path.join(dataRoot, 'manager', 'log.key') };
      const secrets = newNodeSecrets(place);
      await secrets.save(identity);
      await secrets.addKeys(null);
      const test = createTestStore();
      const time = createManualClock();
      const rotatedTo: Uint8Array[] = [];
      test.setUnlockKey(null);
      const follower = followClusterLock({
        secrets,
        replica: { store: test.store, readBarrier: () => Promise.resolve() },
        member: {
          rotateDataKey: async (key) => {
            rotatedTo.push(key);
          },
        },
        renew: () => secrets.save(renewed),
        clock: time.clock,
        log: createLogRecord().log,
        ...change,
      });
      /** Returns whether this key opens the secrets. Must not be called during a write. */
      const opens = async (unlockKey: Uint8Array | null) => {
        const found = await openNodeSecrets(place, true, unlockKey).catch((thrown: unknown) => {
          if (thrown instanceof SkepError && thrown.code === 'PERMISSION_DENIED') return undefined;
          throw thrown;
        });
        return found?.kind === 'open';
      };
      try {
        await body({ secrets, test, time, opens, rotatedTo, close: follower.close });
      } finally {
        follower.close();
        assert.equal(test.watchers(), 0);
      }
    });
  }

  it('locks and unlocks with its cluster, and renews its TLS key and data keys when it locks', () =>
    withFollower({}, async ({ secrets, test, opens, rotatedTo }) => {
      const [oldKey] = secrets.keys()?.current().dataKeys ?? [];
      test.setUnlockKey(ONE);
      await untilFollowed(secrets, test);
      assert.deepEqual([await opens(null), await opens(OTHER), await opens(ONE)], [false, false, true]);
      assert.deepEqual(rotatedTo, secrets.keys()?.current().dataKeys);
      assert.notDeepEqual(rotatedTo, [oldKey]);
      test.setUnlockKey(OTHER);
      await untilFollowed(secrets, test);
      assert.equal(await opens(OTHER), true);
      test.setUnlockKey(null);
      await untilFollowed(secrets, test);
      assert.equal(await opens(null), true);
      assert.equal(rotatedTo.length, 1, 'another unlock key alone needs no new data key');
    }));

  it('drops the old data key immediately if it has no data', () =>
    withFollower({ member: null }, async ({ secrets, test }) => {
      test.setUnlockKey(ONE);
      await untilFollowed(secrets, test);
      assert.equal(secrets.keys()?.current().dataKeys.length, 1);
    }));

  it('ignores other changes', () =>
    withFollower({}, async ({ secrets, test }) => {
      await until('it has caught up', () => secrets.keys() !== null);
      const before = secrets.keys()?.current();
      test.apply({ kind: 'put', object: sampleTask('t1', 's1', '') });
      test.setUnlockKey(null);
      await new Promise((resolve) => setTimeout(resolve, 20));
      assert.deepEqual(secrets.keys()?.current(), before);
    }));

  it('waits until it has read the current state', () => {
    let arrive: () => void = () => undefined;
    const test = createTestStore();
    const readBarrier = () =>
      new Promise<void>((resolve) => {
        arrive = resolve;
      });
    return withFollower({ replica: { store: test.store, readBarrier } }, async ({ secrets, opens }) => {
      test.setUnlockKey(ONE);
      await new Promise((resolve) => setTimeout(resolve, 20));
      assert.equal(secrets.keys()?.isLocked(), false, 'the key may be outdated');
      test.setUnlockKey(OTHER);
      arrive();
      await untilFollowed(secrets, test);
      assert.equal(await opens(OTHER), true);
    });
  });

  it('repeats failed steps, and follows the lock in the meantime', () => {
    let failures = 3;
    const member = {
      rotateDataKey: () => {
        failures--;
        return failures >= 0 ? Promise.reject(new Error('disk full')) : Promise.resolve();
      },
    };
    return withFollower({ member }, async ({ secrets, test, time, opens }) => {
      test.setUnlockKey(ONE);
      await until('it is locked', () => secrets.keys()?.isLocked() === true);
      test.setUnlockKey(OTHER);
      await until('it is locked under the other key', () => {
        return secrets.keys()?.current().unlockKeyVersion === test.store.view().cluster?.version;
      });
      assert.equal(secrets.keys()?.current().dataKeys.length, 2);
      await until('the old data key is gone', async () => {
        await time.advance(RETRY_MS);
        return secrets.keys()?.current().dataKeys.length === 1;
      });
      await untilFollowed(secrets, test);
      assert.equal(await opens(OTHER), true);
      assert.ok(failures < 0);
    });
  });
});
