import { isLimited } from '../../lib/access/rights.ts';
import type { Call } from '../../proto/method.ts';
import { requireCurrentRights } from '../access/core/callers.ts';
import { requireAllowedChanges } from '../access/core/check-changes.ts';
import { withUnprovenImages } from '../rules/owners/image-proofs.ts';
import { noticingStore } from '../store/noticing-store.ts';
import type { Store } from '../store/store.ts';

/**
 * Returns the store through which one call makes its changes. Each transaction is checked against the state that it
 * changes. See {@link requireAllowedChanges} for `provenImages`, and {@link withUnprovenImages} for `shown`.
 */
export function storeOfCall(
  store: Store,
  { caller, trail }: Call,
  provenImages: ReadonlySet<string> = new Set(),
  shown: ReadonlySet<string> = new Set(),
): Store {
  const checked: Store = {
    view: () => store.view(),
    watch: (listener) => store.watch(listener),
    update: (decide) =>
      store.update((view) => {
        requireCurrentRights(view, caller, Date.now());
        const changes = decide(view);
        if (!isLimited(caller)) return changes;
        requireAllowedChanges(view, caller, changes, provenImages);
        return withUnprovenImages(view, changes, shown);
      }),
  };
  return trail === undefined ? checked : noticingStore(checked, trail.changed);
}
