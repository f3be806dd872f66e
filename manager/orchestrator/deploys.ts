// The only place that decides how a deploy ends (docs/decisions/0055-stored-deploys.md).

import { nodeName } from '../../lib/cluster/nodes.ts';
import { MAX_CLOCK_SKEW_MS } from '../../lib/defaults.ts';
import type { Deploy, DeployPart, Node } from '../../lib/domain/objects.ts';
import { taskPlace } from '../../lib/identifiers.ts';
import { shortList } from '../../lib/lists.ts';
import { isHeldBack } from '../../lib/services/deploy-commands.ts';
import { awaitedParts, hasEnded, isRemoval, ownParts } from '../../lib/services/deploys.ts';
import { formatDuration, MINUTE_MS } from '../../lib/text/units.ts';
import { automaticRollback, laterDeploys } from '../rules/deploys/automatic-rollback.ts';
import { returnHandovers } from '../rules/deploys/handovers.ts';
import { surplusOf } from '../rules/deploys/history.ts';
import {
  hasLastChanges,
  hasRemovalsLeft,
  lastRemovals,
  roomForTasks,
} from '../rules/deploys/last-removals.ts';
import { historyAround } from '../rules/deploys/new-deploy.ts';
import { guardedUpdatesOf } from '../rules/deploys/separate-updates.ts';
import { lastLabelChanges } from '../rules/deploys/shared-guards.ts';
import {
  createStandings,
  isAmended,
  isTakenBack,
  progressOfPart,
  type Standings,
  startedAtMsOf,
  succeedingSites,
  successionAtMs,
} from '../rules/deploys/standing.ts';
import { whyStopped } from '../rules/deploys/stopped-routes.ts';
import { inheritanceEndings } from '../rules/deploys/successors.ts';
import { replicationOf } from '../rules/mirrors/replication-status.ts';
import { earlierRunLimitMs, earlierRunOf } from '../rules/versions/earlier-run.ts';
import { STABLE_MS } from '../rules/versions/stable-tasks.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide, Focus, StoreView } from '../store/store.ts';
import { addChanges, createPass, isFull, put, remove, toDecision, waitsUntil, wakeAt } from './pass.ts';
import { judgeNewSite } from './rollout/failing-requests.ts';
import { followWatch } from './rollout/interruptions.ts';
import { beginTurns, type DeployPass } from './rollout/turns.ts';

/** The limit for a deploy in which nothing is at work, as when a task finds no node. */
const MAX_IDLE_MS = 60 * MINUTE_MS;
/** Docker's client may prune all services of a stack before it creates their successors. */
const EMPTY_STACK_MS = 5 * MINUTE_MS;
const USUAL_APPLY_MS = 5_000;
const MAX_APPLY_MS = MINUTE_MS;
const MIN_POLL_MS = 20;
const POLL_MS = 1_000;
const MAX_NAMED_FAILURES = 10;
const MAX_REASON_LENGTH = 2_000;
const OVERTAKEN = {
  state: 'replaced',
  message: 'another deploy began before this one had made its last changes',
} as const;

function deploysIn(view: StoreView, focus: Focus | undefined): Iterable<Deploy> {
  if (focus?.isWide !== false) return view.deploys.values();
  return new Set([...focus.services].flatMap((id) => view.deploys.get(id) ?? view.deploysBy.ofService(id)));
}

/** Lets the services of deploys begin in their order, ends deploys, and deletes those that are no longer kept. */
export const decideDeploys: Decide = (view, context, focus) => {
  const pass = createPass();
  const mayWrite = managersHave(view, 'deploys');
  const tidied = new Set<Deploy | undefined>();
  let hasOtherChanges = false;
  for (const deploy of deploysIn(view, focus)) {
    pass.currentId = deploy.id;
    const history = historyAround(view, deploy);
    const withdrawn = mayWrite ? withdrawnAfterSuccess(view, deploy, history) : [];
    if (withdrawn.length === 0 && hasEnded(deploy) && tidied.has(history[0])) continue;
    // Two deploys can concern the same service, so a pass ends with the first change of one.
    if (hasOtherChanges || isFull(pass)) pass.unfinished.push(deploy.id);
    else if (withdrawn.length > 0) {
      failFor({ pass, view, context, deploy, standingOf: createStandings(view, deploy) }, withdrawn);
      hasOtherChanges = true;
    } else if (hasEnded(deploy)) {
      tidied.add(history[0]);
      const last = history.at(-1) ?? deploy;
      const isKept =
        hasOwner(view, history) ||
        (isRemoval(last) && waitsUntil({ pass, context }, last.createdAtMs + EMPTY_STACK_MS));
      for (const old of isKept ? surplusOf(history) : history.filter(hasEnded)) remove(pass, old);
    } else if (mayWrite && deploy.updatedAtMs > context.nowMs + MAX_CLOCK_SKEW_MS) {
      // A clock was ahead. Any write corrects the time from which the deploy counts.
      put(pass, { ...deploy, updatedAtMs: context.nowMs });
    } else if (mayWrite) {
      const { length } = pass.budget.changes;
      advance({ pass, view, context, deploy, standingOf: standingsWithRoutes(view, deploy, context.nowMs) });
      hasOtherChanges = pass.budget.changes
        .slice(length)
        .some((change) => change.kind === 'remove' || change.object.id !== deploy.id);
    }
  }
  return toDecision(pass);
};

/** A deploy succeeds at the switch of a blue-green update, but the new version is judged only after that. */
function withdrawnAfterSuccess(
  view: StoreView,
  deploy: Deploy,
  history: readonly Deploy[],
): readonly DeployPart[] {
  if (deploy.state !== 'succeeded') return [];
  if (deploy.number < (history.findLast(({ scope }) => scope === 'stack')?.number ?? 0)) return [];
  return deploy.parts.filter((part) => {
    const release = part.change === 'updated' ? view.services.get(part.id)?.release : undefined;
    return (
      release?.state === 'withdrawn' &&
      release.failure?.cause !== 'replaced' &&
      release.newVersion === part.specVersion &&
      view.deploysBy.ofService(part.id).at(-1)?.id === deploy.id &&
      createStandings(view, deploy)(part).kind === 'failed'
    );
  });
}

/** Routes are judged when their service runs, because Docker's client may send a middleware with its next call. */
function standingsWithRoutes(view: StoreView, deploy: Deploy, nowMs: number): Standings {
  const standingOf = createStandings(view, deploy);
  const reasons = new Map(
    deploy.parts.flatMap((part) => (part.stoppedRoutes ? [[part.id, whyStopped(view, part)]] : [])),
  );
  return (part) => {
    const [standing, message] = [standingOf(part), reasons.get(part.id)];
    if (message === undefined || standing.kind !== 'running') return standing;
    const stableAtMs = Math.max(standing.stableAtMs, startedAtMsOf(deploy) + STABLE_MS);
    return nowMs < stableAtMs
      ? { kind: 'running', stableAtMs }
      : { kind: 'failed', message, help: 'skep ingress ls shows all routes' };
  };
}

function hasOwner({ services, stacks }: StoreView, history: readonly Deploy[]): boolean {
  if (history.some(({ parts }) => parts.some(({ id }) => services.has(id)))) return true;
  return [...stacks.values()].some(({ name, removing }) => name === history[0]?.stack && !removing);
}

function isStackRemoved({ view, deploy }: DeployPass): boolean {
  return [...view.stacks.values()].some(({ name, removing }) => name === deploy.stack && removing);
}

/** A later deploy of the whole stack says what is to be there, so this one no longer removes anything. */
function isOvertaken(scope: DeployPass): boolean {
  return isStackRemoved(scope) || laterDeploys(scope.view, scope.deploy).length > 0;
}

/** Reports whether a service has failed that no later deploy watches, as when they are from other files. */
function leavesFailure(scope: DeployPass, { state, parts }: Deploy): boolean {
  const later = laterDeploys(scope.view, scope.deploy);
  if (state !== 'failed' || isStackRemoved(scope) || later.some((one) => awaitedParts(one).length === 0))
    return false;
  const watched = new Set(later.flatMap(ownParts).map(({ id }) => id));
  return awaitedParts({ parts }).some(
    ({ id, result }) => result !== 'new' && result !== 'replaced' && !watched.has(id),
  );
}

function advance(scope: DeployPass): void {
  const { pass, view, deploy, standingOf } = scope;
  const parts = awaitedParts(deploy);
  const those = (...kinds: readonly string[]) =>
    parts.filter((part) => kinds.includes(standingOf(part).kind));
  const failed = those('failed', 'replaced');
  if (failed.length > 0) {
    failFor(scope, failed);
    return;
  }
  const isReturning = those('returning').length > 0;
  if (!isReturning && beginTurns(scope)) return;
  const busy = those('working', 'starting', 'returning').filter(
    ({ id }) => view.services.get(id)?.turn?.deployId !== deploy.id,
  );
  const stableAtMs = parts.reduce((atMs, part) => {
    const standing = standingOf(part);
    return standing.kind === 'running' ? Math.max(atMs, standing.stableAtMs) : atMs;
  }, startedAtMsOf(deploy) + STABLE_MS);
  // After a clock was ahead, each write moves the start, so the two states would take turns.
  const isResting = deploy.state === 'awaiting-promotion' && those('awaiting-promotion').length > 0;
  const isUnstable = !isResting && waitsUntil(scope, stableAtMs);
  if (busy.length > 0 || isUnstable) {
    if (followSites(scope)) return;
    const { isInLastWait, ...others } = deploy;
    if (deploy.state !== 'running' || isInLastWait) put(pass, { ...others, state: 'running' });
    else if (!endsBehindEarlierRun(scope, busy) && !endsLate(scope, busy) && !isOvertaken(scope))
      addChanges(pass, roomForTasks(view, deploy));
  } else if (those('refused').length > 0) failFor(scope, those('refused'));
  else if (those('awaiting-promotion').length > 0) {
    const { timeoutMs: _, ...unlimited } = deploy;
    if (deploy.state === 'running') put(pass, { ...unlimited, state: 'awaiting-promotion' });
  } else if (those('working').length > 0) endsLate(scope, those('working'));
  else if (haveSitesPassed(scope) && haveGuardedUpdatesPassed(scope) && haveVolumesPassed(scope))
    finish(scope, stableAtMs);
}

/** The visitors of a renamed site may be lost before its watch begins. Returns true if it has changed a service. */
function followSites(scope: DeployPass): boolean {
  const { pass, view, context, deploy } = scope;
  const sites = context.loads === undefined ? [] : succeedingSites(view, deploy);
  if (sites.length > 0) wakeAt(pass, context.nowMs + POLL_MS);
  return sites.some((service) => followWatch({ ...scope, service }));
}

/** Fails the deploy if a renamed site fails its requests. Returns false also while one is watched. */
function haveSitesPassed(scope: DeployPass): boolean {
  const { pass, deploy } = scope;
  const doubts = new Map<string, string | undefined>();
  let isOver = true;
  for (const service of succeedingSites(scope.view, deploy)) {
    const { isWatching, doubt, failure } = judgeNewSite(
      { ...scope, service },
      successionAtMs(scope.view, service, deploy),
    );
    if (failure !== undefined) {
      const failed = { kind: 'failed', message: failure, help: '' } as const;
      const standingOf = (part: DeployPart) => (part.id === service.id ? failed : scope.standingOf(part));
      failFor(
        { ...scope, standingOf },
        scope.deploy.parts.filter(({ id }) => id === service.id),
      );
      return false;
    }
    if (isWatching) followWatch({ ...scope, service });
    doubts.set(service.id, doubt);
    isOver &&= !isWatching;
  }
  if (deploy.parts.some(({ id, doubt }) => doubt !== doubts.get(id))) {
    put(pass, { ...deploy, parts: deploy.parts.map((part) => withDoubt(part, doubts.get(part.id))) });
    return false;
  }
  const doubtful = deploy.parts.filter(({ doubt }) => doubt !== undefined);
  return (doubtful.length === 0 || !endsLate(scope, doubtful)) && isOver;
}

function withDoubt({ doubt: _, ...part }: DeployPart, doubt?: string): DeployPart {
  return doubt === undefined ? part : { ...part, doubt };
}

/** Like {@link haveSitesPassed}, for the services behind a middleware that the update of one service weakens. */
function haveGuardedUpdatesPassed(scope: DeployPass): boolean {
  const { pass, view, context, deploy } = scope;
  const [part] = deploy.parts;
  if (deploy.scope !== 'service' || part?.lastLabels === undefined) return true;
  const { isOpen, failed, unsent } = guardedUpdatesOf(view, deploy, context.nowMs);
  if (view.deploysBy.ofService(part.id).at(-1)?.id !== deploy.id) end(scope, OVERTAKEN);
  else if (isOpen) {
    if (!endsLate(scope, [])) wakeAt(pass, context.nowMs + POLL_MS);
  } else if (failed.length > 0) {
    const message = `its middlewares guard service ${shortList(failed)}, whose new version does not serve`;
    end(scope, {
      state: 'failed',
      message,
      help: 'repair or roll back that service, then repeat this update',
    });
  } else if (unsent.length > 0) {
    end(scope, {
      state: 'failed',
      message: `its middlewares guard service ${shortList(unsent)}, which the client has not sent in time`,
      help: 'deploy again with that service in the file, or use skep stack deploy',
    });
  } else return true;
  return false;
}

/** Like {@link haveSitesPassed}, for the volumes that are to get other copies or another size. */
function haveVolumesPassed(scope: DeployPass): boolean {
  const { view, deploy } = scope;
  for (const volume of (deploy.replicatedVolumes ?? []).flatMap((name) => view.volumes.get(name) ?? [])) {
    const { state, reason } = replicationOf(view, volume) ?? {};
    if (state === 'failed') {
      const help = `correct that, then run skep volume replicate ${volume.id}${volume.spec.replicas ? '' : ' --copies 1'}`;
      end(scope, { state, message: `volume ${volume.id} is not as x-replicas says: ${reason}`, help });
    } else if (state === 'changing') endsLate(scope, []);
    else continue;
    return false;
  }
  return true;
}

/** Fails the deploy if it has waited too long for a migration of an earlier one, which must not stop halfway. */
function endsBehindEarlierRun(scope: DeployPass, busy: readonly DeployPart[]): boolean {
  const { view, deploy } = scope;
  for (const service of busy.flatMap(({ id }) => view.services.get(id) ?? [])) {
    const [[task], limitMs] = [earlierRunOf(view, service), earlierRunLimitMs(service)];
    if (task === undefined || limitMs === 0 || waitsUntil(scope, startedAtMsOf(deploy) + limitMs)) continue;
    end(scope, {
      state: 'failed',
      message: `task ${taskPlace(task)} of an earlier version still runs after ${formatDuration(limitMs)}`,
      help: `try again when it has ended; skep kill ${taskPlace(task)} stops it halfway`,
    });
    return true;
  }
  return false;
}

/** Fails the deploy if its time is over. */
function endsLate(scope: DeployPass, busy: readonly DeployPart[]): boolean {
  const { view, deploy, standingOf } = scope;
  const { timeoutMs } = deploy;
  const startedAtMs = startedAtMsOf(deploy);
  if (timeoutMs === undefined && busy.some((part) => standingOf(part).kind !== 'starting')) return false;
  const lastStepAtMs = Math.max(
    startedAtMs,
    ...awaitedParts(deploy).map(({ id }) => view.services.get(id)?.updatedAtMs ?? 0),
  );
  if (waitsUntil(scope, timeoutMs === undefined ? lastStepAtMs + MAX_IDLE_MS : startedAtMs + timeoutMs))
    return false;
  // After a long job, the last second of a deploy is no idleness.
  if (timeoutMs === undefined && busy.length === 0) return false;
  const reasons = busy.slice(0, MAX_NAMED_FAILURES).map((part) => {
    const { note = '', slots = [] } = progressOfPart(view, deploy, part) ?? {};
    const reason = note || slots.find((slot) => !slot.done && slot.reason !== '')?.reason;
    return reason ? `${part.name} (${reason.slice(0, MAX_REASON_LENGTH)})` : part.name;
  });
  const message = `timeout after ${formatDuration(timeoutMs ?? MAX_IDLE_MS)}, waiting for ${reasons.join(', ') || 'stable tasks'}`;
  end(scope, { state: 'failed', message });
  return true;
}

function failFor(scope: DeployPass, parts: readonly DeployPart[]): void {
  const failures = parts.slice(0, MAX_NAMED_FAILURES).flatMap((part) => {
    const standing = scope.standingOf(part);
    if (!('message' in standing)) return [];
    const subject = scope.deploy.scope === 'stack' ? `service ${part.name}: ` : '';
    return { ...standing, message: subject + standing.message.slice(0, MAX_REASON_LENGTH) };
  });
  end(scope, {
    state: failures.every(({ kind }) => kind === 'replaced') ? 'replaced' : 'failed',
    message: failures.map(({ message }) => message).join('; '),
    help:
      scope.deploy.scope === 'service' && !scope.deploy.rollbackOnFailure ? (failures[0]?.help ?? '') : '',
  });
}

/** A task whose node has just returned gets no requests until the other nodes know that. */
function nodesOfChanges(view: StoreView, deploy: Deploy): readonly Node[] {
  const changed = awaitedParts(deploy).filter(({ change }) => change !== 'unchanged');
  const ids = new Set(changed.flatMap(({ id }) => view.tasksOfService(id).map(({ nodeId }) => nodeId)));
  return [...ids].flatMap((id) => view.nodes.get(id) ?? []);
}

/** Returns the index of the log from which on the nodes have all that the deploy changed. */
function lastIndexOf(view: StoreView, deploy: Deploy): number {
  if (deploy.isInLastWait) return deploy.version;
  let index = Math.max(deploy.version, ...nodesOfChanges(view, deploy).map(({ version }) => version));
  for (const { id, change } of awaitedParts(deploy)) {
    if (change === 'unchanged') continue;
    index = Math.max(index, view.services.get(id)?.version ?? 0);
    for (const { version } of view.tasksOfService(id)) index = Math.max(index, version);
  }
  return index;
}

/** All services run. What remains is that the nodes serve them, then the removals, and that the nodes have those. */
function finish(scope: DeployPass, stableAtMs: number): void {
  const { pass, view, context, deploy } = scope;
  const {
    behind = [],
    absent = [],
    refusals = [],
    unserved = [],
  } = context.applied?.at(lastIndexOf(view, deploy)) ?? {};
  const nameOf = (id: string) => {
    const node = view.nodes.get(id);
    return node === undefined ? id : nodeName(node);
  };
  const names = new Map(awaitedParts(deploy).map(({ id, name }) => [id, name]));
  const describe = (all: typeof refusals) =>
    all
      .filter(({ serviceId }) => names.has(serviceId))
      .slice(0, MAX_NAMED_FAILURES)
      .map(
        ({ nodeId, serviceId, reason }) =>
          `service ${names.get(serviceId)} on node ${nameOf(nodeId)}: ${reason}`,
      );
  if (behind.length > 0) {
    const waitedMs = context.nowMs - Math.max(stableAtMs, deploy.updatedAtMs);
    if (waitedMs < (deploy.isInLastWait ? MAX_APPLY_MS : USUAL_APPLY_MS))
      wakeAt(pass, context.nowMs + Math.max(MIN_POLL_MS, waitedMs / 10));
    // What they lack may be a write of this moment. Their time counts from now, for a state that no longer moves.
    else if (!deploy.isInLastWait) put(pass, { ...deploy, isInLastWait: true });
    else {
      const message = `node ${shortList(behind.map(nameOf))} has not applied it after ${formatDuration(MAX_APPLY_MS)}`;
      end(scope, { state: 'failed', message, help: 'skep system check on that node, and its log, show why' });
    }
  } else if (describe(refusals).length > 0)
    end(scope, { state: 'failed', message: describe(refusals).join('; ') });
  else if (hasLastChanges(deploy) || inheritanceEndings(view, deploy).length > 0) makeLastChanges(scope);
  else {
    const away = `not reachable, so they may lack this deploy until they return: node ${shortList(absent.map(nameOf))}`;
    const warnings = [...deploy.warnings, ...describe(unserved), ...(absent.length === 0 ? [] : [away])];
    end(scope, { state: 'succeeded', warnings });
  }
}

function makeLastChanges(scope: DeployPass): void {
  const { pass, view, context, deploy } = scope;
  if (isOvertaken(scope)) end(scope, OVERTAKEN);
  else if (hasRemovalsLeft(deploy)) addChanges(pass, lastRemovals(view, deploy));
  else if (hasLastChanges(deploy)) addChanges(pass, lastLabelChanges(view, deploy, context.nowMs));
  else addChanges(pass, [...inheritanceEndings(view, deploy), { kind: 'put', object: deploy }]);
}

function resultOf({ view, standingOf }: DeployPass, part: DeployPart): NonNullable<DeployPart['result']> {
  const service = view.services.get(part.id);
  const { kind } = standingOf(part);
  if (service === undefined || kind === 'replaced') return 'replaced';
  if (kind === 'running') return 'new';
  if (kind === 'refused' || service.turn !== undefined || isTakenBack(service, part)) return 'old';
  if (kind !== 'failed') return 'changing';
  return isHeldBack(service) && part.change !== 'created' ? 'old' : 'failed';
}

function end(scope: DeployPass, result: Pick<Deploy, 'state'> & Partial<Deploy>): void {
  const { pass, view, context, deploy } = scope;
  const awaited = new Set(awaitedParts(deploy));
  const isCause = (part: DeployPart) =>
    ['failed', 'refused', 'returning'].includes(scope.standingOf(part).kind);
  const parts = deploy.parts.map((part): DeployPart => {
    if (result.state === 'succeeded' && isAmended(view, deploy, part)) return { ...part, result: 'replaced' };
    if (awaited.has(part))
      return { ...part, result: resultOf(scope, part), ...(isCause(part) && { isCause: true }) };
    return result.state !== 'succeeded' && view.services.has(part.id) ? { ...part, result: 'old' } : part;
  });
  const unmade = parts.flatMap(({ name, lastLabels }) =>
    lastLabels ? `the middlewares of ${name} let nobody new in, because the deploy has not succeeded` : [],
  );
  const inherited = parts.flatMap(({ id, name }) =>
    view.services.get(id)?.inheritedSites && !deploy.rollbackOnFailure && deploy.action === 'deploy'
      ? `${name} keeps the protection that its sites had at another service, until a deploy of it succeeds`
      : [],
  );
  const ended = {
    ...deploy,
    warnings: [...deploy.warnings, ...unmade, ...inherited],
    ...result,
    parts: parts.map((part) => withDoubt(part)),
    endedAtMs: context.nowMs,
  };
  // Users may have built on a success, so a failure after it takes back only the last change, and only on request.
  const stays =
    hasEnded(deploy) && (!deploy.rollbackOnFailure || historyAround(view, deploy).at(-1)?.id !== deploy.id);
  const isTakenOver = () => isOvertaken(scope) && !(deploy.rollbackOnFailure && leavesFailure(scope, ended));
  if (ended.state === 'succeeded' || stays || isTakenOver()) put(pass, ended);
  // A rollback may fill a log entry by itself.
  else if (pass.budget.changes.length > 0) pass.unfinished.push(deploy.id);
  else {
    const rollback = (deploy.rollbackOnFailure ? automaticRollback : returnHandovers)(view, context, ended);
    put(pass, rollback.result);
    addChanges(pass, rollback.changes);
  }
}
