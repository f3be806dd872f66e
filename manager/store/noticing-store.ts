import type { Change } from '../../lib/domain/objects.ts';
import type { ObjectChange } from '../../proto/method.ts';
import { findObject } from './core/indexes.ts';
import type { Store, StoreView } from './store.ts';

/** Leaves out tasks, revisions, deploys and attachments, which follow from other changes and are many. */
function withEarlierObjects(view: StoreView, changes: readonly Change[]): readonly ObjectChange[] {
  const found: ObjectChange[] = [];
  for (const change of changes) {
    const after = change.kind === 'put' ? change.object : undefined;
    const kind = change.kind === 'put' ? change.object.kind : change.objectKind;
    if (['task', 'revision', 'deploy', 'attachment', 'owner'].includes(kind)) continue;
    found.push({
      before: findObject(view, kind, change.kind === 'put' ? change.object.id : change.id),
      after,
    });
  }
  return found;
}

/** Returns a store that reports what its own transactions have changed, once they are committed. */
export function noticingStore(store: Store, changed: (changes: readonly ObjectChange[]) => void): Store {
  return {
    view: () => store.view(),
    watch: (listener) => store.watch(listener),
    async update(decide) {
      let noticed: readonly ObjectChange[] = [];
      const index = await store.update((view) => {
        const changes = decide(view);
        noticed = withEarlierObjects(view, changes);
        return changes;
      });
      if (noticed.length > 0) changed(noticed);
      return index;
    },
  };
}
