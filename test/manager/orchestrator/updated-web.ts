import type { Service } from '../../../lib/domain/objects.ts';
import { type ModelStore, modelStore, settle } from './model-store.ts';
import { changed, node, type ServiceOptions, service, task } from './objects.ts';

/** Returns a store with three running replicas of web:1 after the first pass of an update to web:2. */
export function updatedWeb(
  startMs: number,
  options: ServiceOptions,
  fields: Partial<Service> = {},
): ModelStore {
  const full: ServiceOptions = { mode: { kind: 'replicated', replicas: 3 }, ...options };
  const before = service(full);
  const tasks = [1, 2, 3].map((slot) => task(`old${slot}`, before, { slot, nodeId: `n${slot}` }));
  const after: Service = { ...changed(before, { ...full, image: 'web:2' }), ...fields };
  const store = modelStore([after, node('n1'), node('n2'), node('n3'), ...tasks], startMs);
  settle(store);
  return store;
}
