import type { BackendItem } from '../../../../lib/domain/assignment.ts';

/** Shorter faults cause no write to the store. */
export const REPORT_ROUNDS = 20;

/**
 * Returns the state in which the bad tasks are not ready, unless their version has no others. Versions count separately,
 * so that a fault neither publishes a release nor hides its failures.
 */
export function avoiding<State extends { readonly backends: readonly BackendItem[] }>(
  state: State,
  isBad: (task: BackendItem) => boolean,
): State {
  if (!state.backends.some(isBad)) return state;
  const versionOf = ({ serviceId, isNew = false }: BackendItem) => `${serviceId}/${isNew}`;
  const served = new Set(
    state.backends.filter((task) => task.ready && task.serviceId !== '' && !isBad(task)).map(versionOf),
  );
  const backends = state.backends.map((task) =>
    task.ready && isBad(task) && served.has(versionOf(task)) ? { ...task, ready: false } : task,
  );
  return { ...state, backends };
}
