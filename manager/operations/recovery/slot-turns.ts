import { toCancellation } from '../../../lib/errors.ts';
import { until } from '../../../platform/until.ts';
import { absentSlots, MAX_RESTART_MS, pausedInstead } from '../../rules/volumes/other-slots.ts';
import { whyLost } from '../../rules/volumes/volume-places.ts';
import { servicesMounting } from '../../rules/volumes/volume-users.ts';
import type { Store, StoreView } from '../../store/store.ts';
import type { VolumePart } from './core/coverage.ts';
import { type StorageContext, step } from './storage-calls.ts';

interface TurnOptions extends Pick<StorageContext, 'clock' | 'signal'> {
  readonly store: Pick<Store, 'view'> & { readonly watch: (listener: () => void) => () => void };
  readonly warnings: string[];
}

/** The replica of such a volume cannot start until a user acts. One that is held may be getting its data back. */
function staysLost(view: StoreView, name: string): boolean {
  const volume = view.volumes.get(name);
  return volume !== undefined && volume.hold === undefined && whyLost(view, volume) !== undefined;
}

/**
 * Returns a function that runs the copy of a part, such that each service lacks at most one replica. If another replica
 * stays away, `copy` gets a part that only pauses.
 */
export function createSlotTurns(
  { store, clock, signal, warnings }: TurnOptions,
  parts: readonly VolumePart[],
) {
  const lastTurns = new Map<string, Promise<unknown>>();
  /** Each replica is only waited for in vain once. */
  const givenUp = new Set<string>();

  async function whenOthersRun(part: VolumePart, report: StorageContext['report']): Promise<VolumePart> {
    const absent = () =>
      absentSlots(
        store.view(),
        part.name,
        parts.map(({ name }) => name),
      );
    const isSettled = () => absent().every((name) => givenUp.has(name) || staysLost(store.view(), name));
    if (!isSettled()) report(step(`volume ${part.name}: waiting until the other replicas run`));
    await until(clock, isSettled, { watch: store.watch, timeoutMs: MAX_RESTART_MS, signal });
    if (signal.aborted) throw toCancellation(signal);
    const names = absent();
    if (names.length === 0) return part;
    for (const name of names) givenUp.add(name);
    warnings.push(`volume ${part.name}: ${pausedInstead(names)}`);
    return { ...part, during: 'pause' };
  }

  return <Result>(
    part: VolumePart,
    report: StorageContext['report'],
    copy: (part: VolumePart) => Promise<Result>,
  ): Promise<Result> => {
    if (part.during !== 'stop') return copy(part);
    const services = servicesMounting(store.view(), part.name);
    const turn = Promise.allSettled(services.map(({ id }) => lastTurns.get(id)))
      .then(() => whenOthersRun(part, report))
      .then(copy);
    for (const { id } of services) lastTurns.set(id, turn);
    return turn;
  };
}
