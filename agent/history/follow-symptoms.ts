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
import { rankTasks } from './rank-tasks.ts';
import { findMemoryGroups, readMemoryKills } from './read-tasks.ts';

export interface SymptomSources {
  readonly worker: Pick<Worker, 'containers' | 'sidecarCrashes'>;
  readonly localContainers: () => readonly StoredContainer[];
  readonly readRequests: () => Promise<readonly FailureCounter[]>;
  readonly cgroupParent: string;
  readonly clock: Clock;
  readonly log: Log;
}

async function readCounters(sources: SymptomSources): Promise<readonly FailureCounter[]> {
  const { worker, localContainers, readRequests } = sources;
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
  return [
    ...(await readRequests()),
    ...[...sidecars, ...local].map((one): FailureCounter => ({ ...one, kind: 'restarts', successes: 0 })),
    ...(await visitMemoryGroups(sources, local)),
  ];
}

/** Counts the kills, and uses the same round to keep their order right. */
async function visitMemoryGroups(
  { worker, cgroupParent, localContainers }: SymptomSources,
  local: readonly Pick<FailureCounter, 'id' | 'serviceId' | 'container'>[],
): Promise<readonly FailureCounter[]> {
  const running = worker.containers().filter(({ container }) => container.exit === null);
  const groups = running.length + local.length === 0 ? undefined : await findMemoryGroups(cgroupParent);
  if (groups === undefined) return [];
  const single = localContainers().filter(({ goal }) => goal === 'running');
  await rankTasks(groups, [...running.map(({ task }) => task), ...single]);
  const tasks = running.map(({ task }) => ({
    id: task.id,
    serviceId: task.serviceId,
    container: isSidecar(task) ? task.sidecar : '',
  }));
  const counters: FailureCounter[] = [];
  for (const { id, serviceId, container } of [...tasks, ...local])
    counters.push({
      kind: 'memory-kills',
      id,
      serviceId,
      container,
      successes: 0,
      ...(await readMemoryKills(groups, id)),
    });
  return counters;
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
