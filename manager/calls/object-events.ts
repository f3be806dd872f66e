import type { StoreObject } from '../../lib/domain/objects.ts';
import { objectEvent } from '../../lib/events/object-event.ts';
import { stackOf } from '../../lib/text/labels.ts';
import { createEventLog, type EventLog } from '../../platform/event-log.ts';
import { placeOfService } from '../rules/owners/places.ts';
import type { Store, StoreView } from '../store/store.ts';

function stackOfObject(view: StoreView, object: StoreObject): string | undefined {
  const { kind } = object;
  if (kind === 'network' || kind === 'secret' || kind === 'config') return stackOf(object);
  const subject = kind === 'task' ? view.services.get(object.serviceId) : object;
  return subject?.kind === 'service' ? placeOfService(view, subject).stack : undefined;
}

/** Turns each change to this manager's store into an event. Returns the function that reads these events. */
export function followObjects(store: Pick<Store, 'view' | 'watch'>): EventLog['read'] {
  const log = createEventLog();
  // An event compares an object with its previous version, which the store has dropped when it reports the change.
  const previousVersions = new Map<string, StoreObject>();
  // A task outlasts its service, which has the label.
  const stacks = new Map<string, string | undefined>();
  const remember = (object: StoreObject): void => {
    previousVersions.set(object.id, object);
    const known = object.kind === 'task' ? stacks.get(object.id) : undefined;
    stacks.set(object.id, known ?? stackOfObject(store.view(), object));
  };
  const { services, tasks, nodes, networks, secrets, configs, repositories } = store.view();
  for (const table of [services, tasks, nodes, networks, secrets, configs, repositories]) {
    for (const object of table.values()) remember(object);
  }
  store.watch((changes, _index, decidedAtMs) => {
    const events = changes.flatMap((change) => {
      const id = change.kind === 'put' ? change.object.id : change.id;
      const before = previousVersions.get(id);
      const after = change.kind === 'put' ? change.object : undefined;
      if (after !== undefined) remember(after);
      const stack = stacks.get(id);
      if (after === undefined) for (const known of [previousVersions, stacks]) known.delete(id);
      const event = objectEvent(before, after, decidedAtMs);
      return event === undefined || stack === undefined ? (event ?? []) : { ...event, stack };
    });
    log.add(events);
  });
  return log.read;
}
