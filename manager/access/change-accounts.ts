import type { Cluster } from '../../lib/domain/objects.ts';
import { FOURTH_FORMAT } from '../../proto/log-format.ts';
import { requireFormat } from '../store/core/manager-formats.ts';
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
      requireFormat(view, 'users, tokens and grants', FOURTH_FORMAT);
    return [{ kind: 'put', object: cluster }];
  });
  return {};
}
