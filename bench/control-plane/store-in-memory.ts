import { guardWrite } from '../../manager/rules/check/check-write.ts';
import { createStore, type ReplicatedStore } from '../../manager/store/memory-store.ts';

/** Creates the store of a leader without a log on disk. */
export function createReplicaStore(): ReplicatedStore {
  let index = 0;
  const store: ReplicatedStore = createStore({
    guard: guardWrite,
    proposer: {
      propose: (entry) =>
        new Promise((resolve) => {
          setImmediate(() => {
            index += 1;
            store.apply(entry, index);
            resolve(index);
          });
        }),
      version: () => index,
      isLeader: () => true,
    },
    nowMs: Date.now,
    log: () => undefined,
  });
  return store;
}
