// How far each service of a deploy has come. manager/orchestrator/deploys.ts makes the result from this.

import {
  type Deploy,
  type DeployPart,
  isWanted,
  type Service,
  type Task,
} from '../../../lib/domain/objects.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { movingRoutes } from '../../../lib/ingress/domain-moves.ts';
import { claimedAddresses, ingressOf } from '../../../lib/ingress/ingress.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { awaitsCompletion } from '../../../lib/services/dependencies.ts';
import { awaitedParts, hasEnded } from '../../../lib/services/deploys.ts';
import { ENDS_AT_ONCE, endedByItself, endsAtOnce, hasFailed } from '../../../lib/services/restart-rule.ts';
import { taskReason } from '../../../lib/services/task-reason.ts';
import type { ServiceProgress } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { earlierRunOf } from '../versions/earlier-run.ts';
import { isUnderWay, phaseOf } from '../versions/phase.ts';
import { progressOfServices } from '../versions/service-progress.ts';
import { revisionsOf } from '../versions/service-revisions.ts';
import { isRunning, STABLE_MS, stableAtMsOf } from '../versions/stable-tasks.ts';

/** The crashes in a row after which a new service no longer keeps a removed one away. */
const MAX_SUCCESSOR_CRASHES = 4;

export type Standing =
  /** `stableAtMs` may be in the future. */
  | { readonly kind: 'running'; readonly stableAtMs: number }
  /** An update or a program is at work, with limits of its own. */
  | { readonly kind: 'working' }
  /** Tasks wait for a node, start, or start again. */
  | { readonly kind: 'starting' }
  | { readonly kind: 'awaiting-promotion' }
  /** The version has failed, which is reported when its rollback has ended. */
  | { readonly kind: 'returning' }
  | { readonly kind: 'failed' | 'replaced' | 'refused'; readonly message: string; readonly help: string };

/** Returns when the deploy was created, or the time of its last change if the clock was ahead then. */
export function startedAtMsOf({ createdAtMs, updatedAtMs }: Deploy): number {
  return Math.min(createdAtMs, updatedAtMs || createdAtMs);
}

/** Returns the start of the rollback from before the deploy, which `decideFutureTimes` may have set back since. */
function earlierRollbackAtMsOf(
  service: Service | undefined,
  { earlierRollbackAtMs, specVersion }: DeployPart,
): number | undefined {
  if (earlierRollbackAtMs === undefined || service?.specVersion !== specVersion) return earlierRollbackAtMs;
  return Math.min(earlierRollbackAtMs, service?.updateStatus?.startedAtMs ?? earlierRollbackAtMs);
}

/** Reports whether a changed service only runs where it gets neither the change nor requests. */
function isOutOfReach(view: StoreView, { id, change }: DeployPart): boolean {
  const running = change === 'unchanged' ? [] : view.tasksOfService(id).filter(isRunning);
  return (
    running.length > 0 && running.every(({ nodeId }) => view.nodes.get(nodeId)?.status.state !== 'ready')
  );
}

export function progressOfPart(
  view: StoreView,
  deploy: Deploy,
  part: DeployPart,
): ServiceProgress | undefined {
  const { id: serviceId, revision, specVersion } = part;
  const startedAtMs = earlierRollbackAtMsOf(view.services.get(serviceId), part);
  const hasOtherVersion = view.services.get(serviceId)?.specVersion !== specVersion;
  const [progress] = progressOfServices(view, [
    {
      serviceId,
      operation:
        deploy.action === 'rollback' || (startedAtMs !== undefined && hasOtherVersion)
          ? 'rollback'
          : 'update',
      ...(startedAtMs !== undefined && {
        earlierStatus: { state: 'rollback_completed', startedAtMs, message: '' },
      }),
      ...(hasOtherVersion && revision !== undefined && { revision, isWholeSpec: deploy.scope === 'stack' }),
    },
  ]);
  if (progress?.outcome !== 'settled') return progress;
  if (!isOutOfReach(view, part)) return { ...progress, note: part.doubt ?? progress.note };
  return { ...progress, outcome: 'waiting', note: 'its tasks are on nodes that cannot be reached' };
}

/** Reports whether a rollback has begun since the deploy. */
export function isTakenBack(service: Service, part: DeployPart): boolean {
  const { updateStatus } = service;
  return (
    updateStatus?.state.startsWith('rollback') === true &&
    updateStatus.startedAtMs !== earlierRollbackAtMsOf(service, part)
  );
}

/** Reports whether the version of a part has only run with the changes of a later deploy. */
export function isAmended(view: StoreView, deploy: Deploy, part: DeployPart): boolean {
  const service = view.services.get(part.id);
  if (service === undefined || service.specVersion === part.specVersion || part.revision === undefined)
    return false;
  const nextNumber = part.revision + 1;
  const next = revisionsOf(view, service).find(({ number }) => number === nextNumber);
  return next?.formerOutcome !== 'ran' && view.deploysBy.ofService(service.id).at(-1)?.id !== deploy.id;
}

/** Answers without sorting the tasks into slots, because the leader asks after each report of a task. */
function obviousStanding(service: Service, part: DeployPart, tasks: readonly Task[]): Standing | undefined {
  if (service.specVersion !== part.specVersion) return undefined;
  const { kind } = phaseOf(service);
  if (kind === 'updating' || kind === 'preparing') return { kind: 'working' };
  const { spec, updateStatus } = service;
  if (updateStatus !== undefined || spec.mode.kind !== 'replicated' || jobOf(spec) !== undefined)
    return undefined;
  const isPlain = tasks.every((task) => isWanted(task) && task.standsInFor === undefined && !hasFailed(task));
  const isStarting = ({ status }: Task) => status.state !== 'RUNNING' && status.state !== 'COMPLETE';
  return isPlain && tasks.some(isStarting) ? { kind: 'starting' } : undefined;
}

/** Recognizes the usual service of a large stack, for the same reason. */
function isPlainlyRunning(service: Service, part: DeployPart, tasks: readonly Task[]): boolean {
  const { spec, specVersion, unproven, deployment, turn, release, updateStatus } = service;
  if ((unproven ?? deployment ?? turn ?? release) !== undefined || specVersion !== part.specVersion)
    return false;
  if (updateStatus !== undefined && updateStatus.state !== 'completed') return false;
  const { condition, maxAttempts } = spec.task.restart;
  if (
    spec.mode.kind !== 'replicated' ||
    condition !== 'any' ||
    maxAttempts > 0 ||
    movingRoutes(spec).length > 0
  )
    return false;
  const wanted = tasks.filter(isWanted);
  return (
    wanted.every((task) => task.specVersion === specVersion && isRunning(task)) &&
    new Set(wanted.map(({ slot }) => slot)).size === spec.mode.replicas
  );
}

function isWatched({ unproven, spec }: Service): boolean {
  const { failureAction, maxFailureRatio } = spec.update;
  return unproven === 'spec' && failureAction !== 'continue' && maxFailureRatio === 0;
}

/** Finds the crash of a version that has never run for its monitor time, and that no update watches. */
function crashSince(sinceMs: number, service: Service, tasks: readonly Task[]): Task | undefined {
  const mayEnd = jobOf(service.spec) !== undefined || service.spec.task.restart.condition !== 'any';
  if (mayEnd || !isWatched(service) || isUnderWay(service)) return undefined;
  const fromMs = Math.max(sinceMs, service.updateStatus?.completedAtMs ?? 0);
  return tasks.findLast(
    ({ specVersion, status, statusAppliedAtMs, runningSinceMs }) =>
      specVersion === service.specVersion &&
      status.state === 'FAILED' &&
      status.lostWithNode !== true &&
      runningSinceMs !== undefined &&
      statusAppliedAtMs > fromMs,
  );
}

/** Other new services get more time, because they may crash until their database has started. */
function crashOfSuccessor(
  { action, parts }: Deploy,
  part: DeployPart,
  tasks: readonly Task[],
): Task | undefined {
  if (action !== 'deploy' || part.change !== 'created') return undefined;
  const last = tasks.findLast(endedByItself);
  const hasQuit = last !== undefined && endsAtOnce(last, STABLE_MS);
  const isLooping = tasks
    .filter((task) => isWanted(task) && !isRunning(task))
    .some(
      ({ restarts }) => ((hasQuit ? restarts?.count : restarts?.quickFailures) ?? 0) >= MAX_SUCCESSOR_CRASHES,
    );
  return isLooping && parts.some(({ kind, change }) => kind === 'service' && change === 'removed')
    ? tasks.findLast((task) => hasFailed(task) || endsAtOnce(task, STABLE_MS))
    : undefined;
}

/** A cache, because each part of a deploy asks. */
const removingParts = new WeakMap<readonly DeployPart[], boolean>();

/** A new service may be the next version of one that the deploy removes, and no update monitors it. */
function maySucceedAnother({ action, parts, followsRemoval }: Deploy, part: DeployPart): boolean {
  const isRemoval = ({ kind, change }: DeployPart) =>
    kind === 'service' && (change === 'pruned' || change === 'removed');
  if (action !== 'deploy' || (part.specVersion !== 1 && part.change !== 'created')) return false;
  const removes = removingParts.get(parts) ?? parts.some(isRemoval);
  removingParts.set(parts, removes);
  return removes || (followsRemoval === true && part.change === 'created');
}

/** Returns from when on a service may take the domains of one that its deploy removes. */
export function successionAtMs(
  view: StoreView,
  service: Service,
  deploy = view.deploysBy.ofService(service.id).findLast(({ scope }) => scope === 'stack'),
): number {
  const part = deploy?.parts.find(({ id }) => id === service.id);
  return deploy && part && maySucceedAnother(deploy, part)
    ? Math.max(startedAtMsOf(deploy), stableAtMsOf(service, view.tasksOfService(service.id), true))
    : 0;
}

/** Returns the new sites that may have the domains of a removed service. They get requests only from then on. */
export function succeedingSites({ services }: StoreView, deploy: Deploy): readonly Service[] {
  const { action, parts } = deploy;
  if (hasEnded(deploy) || action !== 'deploy') return [];
  const removes = parts.some(({ kind, change }) => kind === 'service' && change === 'removed');
  if (!removes && deploy.followsRemoval !== true) return [];
  return parts
    .flatMap(({ id, change }) => (change === 'created' ? (services.get(id) ?? []) : []))
    .filter(({ spec }) => ingressOf(spec) !== undefined && spec.update.failureAction !== 'continue');
}

/** Returns the pruned services that still run, and whose domains the site gets. */
export function predecessorsOf({ servicesBy }: StoreView, site: Service): readonly Service[] {
  return claimedAddresses(site.spec)
    .flatMap((address) => servicesBy.onDomain(address))
    .filter(({ id, prunedUntilMs }) => prunedUntilMs !== undefined && id !== site.id);
}

function standingOf(view: StoreView, deploy: Deploy, part: DeployPart): Standing {
  if (part.refusal !== undefined) return { kind: 'refused', message: part.refusal, help: '' };
  const service = view.services.get(part.id);
  const removed = {
    kind: 'replaced',
    message: 'it was removed while waiting for its tasks',
    help: '',
  } as const;
  if (service === undefined) return removed;
  const tasks = view.tasksOfService(service.id);
  if (isPlainlyRunning(service, part, tasks) && !isOutOfReach(view, part))
    return { kind: 'running', stableAtMs: stableAtMsOf(service, tasks, maySucceedAnother(deploy, part)) };
  const obvious = obviousStanding(service, part, tasks);
  if (obvious !== undefined) return obvious;
  const progress = progressOfPart(view, deploy, part);
  if (progress === undefined) return removed;
  const { outcome, message, help } = progress;
  if (outcome === 'failed')
    return { kind: progress.isReplaced === true ? 'replaced' : 'failed', message, help };
  if (
    outcome === 'waiting' &&
    isTakenBack(service, part) &&
    deploy.action === 'deploy' &&
    jobOf(service.spec) === undefined
  )
    return { kind: 'returning' };
  const crashed = crashSince(startedAtMsOf(deploy), service, tasks) ?? crashOfSuccessor(deploy, part, tasks);
  if (crashed !== undefined)
    return {
      kind: 'failed',
      message: `task ${taskName(crashed)} failed: ${endsAtOnce(crashed) ? ENDS_AT_ONCE : taskReason(crashed)}`,
      help: '',
    };
  const { spec, release, deployment } = service;
  const isOneTime = jobOf(spec) !== undefined;
  if (outcome === 'waiting') {
    const isAtWork =
      isUnderWay(service) ||
      deployment?.phase === 'after' ||
      (isOneTime && tasks.some(isRunning)) ||
      earlierRunOf(view, service).length > 0;
    return { kind: isAtWork ? 'working' : 'starting' };
  }
  if (release?.state === 'watching' && release.policy.promote === 'manual')
    return { kind: 'awaiting-promotion' };
  if (service.turn !== undefined) return { kind: 'working' };
  const mayComplete = !isOneTime && spec.task.restart.condition !== 'any' && tasks.some(isRunning);
  if (
    mayComplete &&
    awaitedParts(deploy).some(({ id }) => awaitsCompletion(view.services.get(id)?.spec, spec.name))
  )
    return { kind: 'working' };
  return { kind: 'running', stableAtMs: stableAtMsOf(service, tasks, maySucceedAnother(deploy, part)) };
}

export type Standings = (part: DeployPart) => Standing;

/** Returns a function that examines each service once. It is valid until the next change. */
export function createStandings(view: StoreView, deploy: Deploy): Standings {
  const known = new Map<string, Standing>();
  return (part) => {
    const standing = known.get(part.id) ?? standingOf(view, deploy, part);
    known.set(part.id, standing);
    return standing;
  };
}

export function isStable(standing: Standing, nowMs: number): boolean {
  return standing.kind === 'running' && standing.stableAtMs <= nowMs;
}
