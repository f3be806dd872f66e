import type { Cluster } from '../../lib/domain/objects.ts';
import { requireAbility } from '../store/core/manager-formats.ts';
import { requireCluster, type Store, type StoreView } from '../store/store.ts';

/** Stores a change of the accounts. Throws FAILED_PRECONDITION if a manager would not know them. */
export async function changeAccounts(
  store: Store,
  change: (cluster: Cluster, view: StoreView) => Cluster,
): Promise<Record<string, never>> {
  await store.update((view) => {
    const before = requireCluster(view);
    const cluster = change(before, view);
    if (cluster.access !== undefined && before.access === undefined)
      requireAbility(view, 'roles', 'users, tokens and grants');
    return [{ kind: 'put', object: cluster }];
  });
  return {};
}
