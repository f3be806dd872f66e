import type { StoreObject } from '../../lib/domain/objects.ts';
import { objectEvent } from '../../lib/events/object-event.ts';
import { createEventLog, type EventLog } from '../../platform/event-log.ts';
import type { Store } from '../store/store.ts';

/** Turns each change to this manager's store into an event. Returns the function that reads these events. */
export function followObjects(store: Pick<Store, 'view' | 'watch'>): EventLog['read'] {
  const log = createEventLog();
  // An event compares an object with its previous version, which the store has dropped when it reports the change.
  const previousVersions = new Map<string, StoreObject>();
  const { services, tasks, nodes, networks, secrets, configs, repositories } = store.view();
  for (const table of [services, tasks, nodes, networks, secrets, configs, repositories]) {
    for (const object of table.values()) previousVersions.set(object.id, object);
  }
  store.watch((changes, _index, decidedAtMs) => {
    const events = changes.flatMap((change) => {
      const id = change.kind === 'put' ? change.object.id : change.id;
      const before = previousVersions.get(id);
      const after = change.kind === 'put' ? change.object : undefined;
      if (after === undefined) previousVersions.delete(id);
      else previousVersions.set(id, after);
      return objectEvent(before, after, decidedAtMs) ?? [];
    });
    log.add(events);
  });
  return log.read;
}
