import type { BackendItem } from '../../../../lib/domain/assignment.ts';

/** Shorter faults cause no write to the store. */
export const REPORT_ROUNDS = 20;
/** If more tasks of a service are silent, they are probably busy, and the rest could not take their load. */
export const MAX_SILENT_SHARE = 0.5;

/**
 * Returns the state in which the bad tasks are not ready, unless they are all of their version, or more than
 * `maxShare` of it. Versions count separately, so that a fault neither publishes a release nor hides its failures.
 */
export function avoiding<State extends { readonly backends: readonly BackendItem[] }>(
  state: State,
  isBad: (task: BackendItem) => boolean,
  maxShare = 1,
): State {
  if (!state.backends.some(isBad)) return state;
  const versionOf = ({ serviceId, isNew = false }: BackendItem) => `${serviceId}/${isNew}`;
  const ready = state.backends.filter((task) => task.ready && task.serviceId !== '');
  const avoided = new Set(
    [...Map.groupBy(ready, versionOf).values()].flatMap((tasks) => {
      const bad = tasks.filter(isBad);
      return bad.length < tasks.length && bad.length <= maxShare * tasks.length ? bad : [];
    }),
  );
  const backends = state.backends.map((task) => (avoided.has(task) ? { ...task, ready: false } : task));
  return { ...state, backends };
}
