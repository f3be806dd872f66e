import { type BackendItem, PRESENCES } from '../../../../lib/domain/assignment.ts';

export function isReady({ ready }: BackendItem): boolean {
  return ready;
}

export function mayRun({ presence }: BackendItem): boolean {
  return presence !== 'waiting' && presence !== 'abandoned';
}

function rankOf({ presence = 'started' }: BackendItem): number {
  return PRESENCES.indexOf(presence);
}

/**
 * Returns which of the containers with the same name it stands for: the ready ones. If there are none and the name
 * belongs to one slot, it stands for the task that runs there, because members need each other to become ready.
 */
export function holdersAmong(named: readonly BackendItem[]): readonly BackendItem[] {
  const ready = named.filter(isReady);
  if (ready.length > 0) return ready;
  const [first] = [...named].sort((left, right) => rankOf(left) - rankOf(right));
  if (first?.hostnameSlot === undefined) return [];
  const isShared = named.some(
    ({ serviceId, hostnameSlot, presence }) =>
      presence !== 'abandoned' && (serviceId !== first.serviceId || hostnameSlot !== first.hostnameSlot),
  );
  return isShared ? [] : [first];
}
