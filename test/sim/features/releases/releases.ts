import { isWanted, type Service } from '../../../../lib/domain/objects.ts';
import { replicasOf } from '../../../../lib/services/service-mode.ts';
import { isRunning } from '../../../../manager/orchestrator/slots.ts';
import { isUnderWay, phaseOf } from '../../../../manager/rules/versions/phase.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { FOLLOWED, NAMES, versionOf } from '../../cluster/versions.ts';
import type { Scene } from './commands.ts';
import { fingerprintOf } from './outside.ts';

const MINUTE_MS = 60_000;

/** Describes the first thing that the leader still has to do after the faults; undefined if nothing is left. */
export function findUnfinished(scene: Scene): string | undefined {
  const { machines, inputs } = scene.world;
  const view = machines.find(({ running }) => running?.leading !== undefined)?.running?.store.view();
  if (view === undefined) return 'there is no leader';
  const services = [...view.services.values()];
  for (const name of NAMES) {
    const service = services.find(({ spec }) => spec.name === name);
    const problem = service === undefined ? 'does not exist' : unfinishedService(view, service);
    if (problem !== undefined) return `${name} ${problem}`;
  }
  // A run that began early, while the clock was ahead, is not repeated.
  const { nextAtMs = Number.POSITIVE_INFINITY, items = [] } = services.find(({ runs }) => runs)?.runs ?? {};
  const isPlanned = nextAtMs <= inputs.clock.nowMs() + (1 + items.length) * MINUTE_MS;
  return isPlanned ? unfinishedRepository(scene, view) : 'the next run of the schedule is not planned';
}

function unfinishedService(view: StoreView, service: Service): string | undefined {
  const phase = phaseOf(service);
  const replicas = replicasOf(service.spec.mode);
  const waitsForUser =
    (phase.kind === 'releasing' &&
      phase.release.state === 'watching' &&
      phase.release.policy.promote === 'manual') ||
    (phase.kind === 'awaiting-trial' && replicas === 0 && service.spec.autoscale === undefined);
  if (isUnderWay(service) && !waitsForUser) return `is ${phase.kind}: ${service.updateStatus?.message}`;
  // After a user has continued a paused update, a version that crashes can be in all slots.
  if (phase.kind !== 'steady' || service.unproven === 'spec') return undefined;
  const wanted = view.tasksOfService(service.id).filter(isWanted);
  if (wanted.length !== replicas) return `has ${wanted.length} of ${replicas} tasks`;
  const other = wanted.find(({ spec }) => versionOf(spec) !== versionOf(service.spec.task));
  if (other !== undefined) return `still has version ${versionOf(other.spec)}`;
  const waiting = wanted.find((task) => !isRunning(task) && task.restarts === undefined);
  return waiting && `has a task that is ${waiting.status.state}`;
}

/** The state of the repository has to tell the truth about its newest commit. */
function unfinishedRepository({ outside, oracle }: Scene, view: StoreView): string | undefined {
  const [repository] = view.repositories.values();
  const service = [...view.services.values()].find(({ spec }) => spec.name === FOLLOWED);
  const version = outside.commits.at(-1) ?? 0;
  if (repository === undefined || service === undefined) return 'there is no repository';
  const { state, attempt, syncAnswers } = repository.status;
  if (attempt?.fingerprint !== fingerprintOf(outside) || syncAnswers < repository.syncRequests) {
    return 'the newest commit is not deployed';
  }
  const isSynced = versionOf(service.spec.task) === version && !oracle.hasFailed(version);
  if (state === 'synced' && !isSynced)
    return `rule 1: the repository is synced, but version ${version} does not run`;
  if (state === 'out-of-sync' && repository.spec.selfHeal) return 'the stack is not healed';
  if (state === 'failed') oracle.counts['failed commits'] += 1;
  return undefined;
}
