import { join } from 'node:path';
import type { Symptom } from '../../lib/domain/objects.ts';
import { describeError } from '../../lib/errors.ts';
import { createListeners } from '../../lib/listeners.ts';
import { isSameData } from '../../lib/same-data.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { isSidecar } from '../../lib/services/sidecar-task.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { hasEndedCleanly, type StoredContainer } from '../standalone/core/container-record.ts';
import type { Worker } from '../swarm/worker/worker.ts';
import {
  type FailureCounter,
  SYMPTOM_PERIOD_MS,
  symptomsOf,
  type Watchlist,
  watchCounters,
} from './core/symptoms.ts';
import { readMemoryKills } from './read-tasks.ts';

export interface SymptomSources {
  readonly worker: Pick<Worker, 'containers' | 'sidecarCrashes'>;
  readonly localContainers: () => readonly StoredContainer[];
  readonly readRequests: () => Promise<readonly FailureCounter[]>;
  readonly cgroupParent: string;
  readonly clock: Clock;
  readonly log: Log;
}

async function readCounters(sources: SymptomSources): Promise<readonly FailureCounter[]> {
  const { worker, localContainers, readRequests, cgroupParent } = sources;
  const local = localContainers()
    .filter(({ goal }) => goal === 'running')
    .map((stored) => ({
      id: stored.id,
      serviceId: '',
      container: stored.spec.name,
      failures: stored.restartCount,
      isExcused: hasEndedCleanly(stored),
    }));
  const sidecars = worker.sidecarCrashes().map(({ task, crashes }) => ({
    id: task.id,
    serviceId: task.serviceId,
    container: task.sidecar,
    failures: crashes,
  }));
  const tasks = worker
    .containers()
    .flatMap(({ task, container }) =>
      container.exit === null
        ? { id: task.id, serviceId: task.serviceId, container: isSidecar(task) ? task.sidecar : '' }
        : [],
    );
  const running = [...tasks, ...local];
  const kills = await readMemoryKills(running.map(({ id }) => join(cgroupParent, id)));
  return [
    ...(await readRequests()),
    ...[...sidecars, ...local].map((one): FailureCounter => ({ ...one, kind: 'restarts', successes: 0 })),
    ...running.map(
      ({ id, serviceId, container }, index): FailureCounter => ({
        kind: 'memory-kills',
        id,
        serviceId,
        container,
        failures: kills[index] ?? 0,
        successes: 0,
      }),
    ),
  ];
}

/** Watches what keeps failing on this node, for its description. */
export function followSymptoms(sources: SymptomSources) {
  const { clock, log } = sources;
  const listeners = createListeners<[]>();
  let list: Watchlist | undefined;
  let current: readonly Symptom[] = [];
  async function look(): Promise<void> {
    try {
      list = watchCounters(list, await readCounters(sources), clock.nowMs());
    } catch (thrown) {
      return log('warn', 'Cannot count the failures on this node.', { error: describeError(thrown) });
    }
    const next = symptomsOf(list);
    if (isSameData(next, current)) return;
    current = next;
    listeners.call();
  }
  void look();
  return {
    current: () => current,
    onChange: listeners.add,
    close: runPeriodically(clock, SYMPTOM_PERIOD_MS, look),
  };
}
