import { describeError } from '../lib/errors.ts';
import type { Clock, Log } from '../lib/seams.ts';
import type { LoadWindows } from '../lib/services/load-windows.ts';
import { createDelayedRun } from '../lib/time/timing.ts';
import { type Agenda, createAgenda } from './agenda.ts';
import { decideAllocation } from './allocator/allocation.ts';
import { decideAddresses } from './orchestrator/addresses.ts';
import { decideAdmission } from './orchestrator/admission.ts';
import { decideAutoscale } from './orchestrator/autoscale.ts';
import { decideCertificates } from './orchestrator/certificates.ts';
import { decideConstraints } from './orchestrator/constraint-enforcer.ts';
import { decideDeploys } from './orchestrator/deploys.ts';
import { decideDomains, decideOwnProxies, decideWebNames } from './orchestrator/domains.ts';
import { decideEncryption } from './orchestrator/encryption.ts';
import { decideFutureTimes } from './orchestrator/future-times.ts';
import { decideGlobal } from './orchestrator/global.ts';
import { decideJobResults } from './orchestrator/job-results.ts';
import { decideJobs } from './orchestrator/jobs.ts';
import { mirrorsBy } from './orchestrator/mirrors/mirrors.ts';
import { decideOwners } from './orchestrator/owners.ts';
import { decideOrphans, decideReaper, decideRevisions } from './orchestrator/reaper.ts';
import { rebalanceBy } from './orchestrator/rebalance.ts';
import { decideReplicated } from './orchestrator/replicated.ts';
import { decideRestart } from './orchestrator/restart.ts';
import { decideDeployCommands } from './orchestrator/rollout/deploy-commands.ts';
import { decideFiles } from './orchestrator/rollout/file-versions.ts';
import { decideReleases } from './orchestrator/rollout/releases.ts';
import { decideMissedTurns } from './orchestrator/rollout/turns.ts';
import { decideUpdate } from './orchestrator/rollout/update.ts';
import { decideSchedules } from './orchestrator/schedules.ts';
import { decideStacks } from './orchestrator/stacks.ts';
import { decideStandIns } from './orchestrator/stand-ins.ts';
import { decideBackups } from './orchestrator/volume-backups.ts';
import { decideDoubts, decideHolds, decideTaskVolumes, decideVolumes } from './orchestrator/volumes.ts';
import { withCheckedChanges } from './rules/check/refused-decisions.ts';
import { refusalsWithoutVolumes } from './scheduler/explanation.ts';
import { planRebalance } from './scheduler/rebalance-plan.ts';
import { decideScheduling } from './scheduler/scheduling.ts';
import { plainView } from './store/core/plain-view.ts';
import type { AppliedStates, Decide, Store } from './store/store.ts';

/** Changes within this time are handled together. */
const COALESCE_MS = 2;
/** Due times within this interval are handled together. */
const MIN_PAUSE_MS = 10;
/** The pause after a failed pass, to prevent a busy loop. */
const RETRY_MS = 1_000;
const AUDIT_PERIOD_MS = 5 * 60_000;

export const MISSED_DECISION_MESSAGE = 'A controller missed a decision.';

export interface Controller {
  readonly name: string;
  readonly decide: Decide;
}

/** The leader's controllers in the order of orchestrator/README.md: later ones see the decisions of earlier ones. */
export const CONTROLLERS: readonly Controller[] = [
  { name: 'future-times', decide: decideFutureTimes },
  { name: 'addresses', decide: decideAddresses },
  { name: 'orphans', decide: decideOrphans },
  { name: 'doubts', decide: decideDoubts },
  { name: 'volumes', decide: decideVolumes },
  { name: 'mirrors', decide: mirrorsBy(refusalsWithoutVolumes) },
  { name: 'holds', decide: decideHolds },
  { name: 'backups', decide: decideBackups },
  { name: 'constraints', decide: decideConstraints },
  { name: 'files', decide: decideFiles },
  { name: 'job-results', decide: decideJobResults },
  { name: 'schedules', decide: decideSchedules },
  { name: 'deploy-commands', decide: decideDeployCommands },
  { name: 'releases', decide: decideReleases },
  { name: 'update', decide: decideUpdate },
  { name: 'domains', decide: decideDomains },
  { name: 'autoscale', decide: decideAutoscale },
  { name: 'rebalance', decide: rebalanceBy(planRebalance) },
  { name: 'stand-ins', decide: decideStandIns },
  { name: 'restart', decide: decideRestart },
  { name: 'replicated', decide: decideReplicated },
  { name: 'global', decide: decideGlobal },
  { name: 'jobs', decide: decideJobs },
  { name: 'admission', decide: decideAdmission },
  { name: 'reaper', decide: decideReaper },
  { name: 'revisions', decide: decideRevisions },
  { name: 'stacks', decide: decideStacks },
  { name: 'certificates', decide: decideCertificates },
  { name: 'encryption', decide: decideEncryption },
  { name: 'own-proxies', decide: decideOwnProxies },
  { name: 'web-names', decide: decideWebNames },
  { name: 'task-volumes', decide: decideTaskVolumes },
  { name: 'owners', decide: decideOwners },
  { name: 'allocation', decide: decideAllocation },
  { name: 'scheduling', decide: decideScheduling },
  { name: 'deploys', decide: decideDeploys },
  { name: 'missed-turns', decide: decideMissedTurns },
].map(({ name, decide }) => ({ name, decide: withCheckedChanges(decide) }));

export interface ControlLoopDependencies {
  readonly store: Store;
  /** In order of execution; each controller sees the decisions of the earlier ones. */
  readonly controllers: readonly Controller[];
  readonly clock: Clock;
  readonly newId: () => string;
  readonly loads?: LoadWindows;
  readonly visitedNodes?: (serviceId: string) => readonly string[];
  readonly applied?: AppliedStates;
  readonly leadingSinceMs?: number;
  readonly log: Log;
  /** The interval at which every controller checks everything. */
  readonly auditPeriodMs?: number;
}

export interface ControlLoop {
  close(): void;
}

interface ScheduledController {
  readonly controller: Controller;
  readonly agenda: Agenda;
}

/**
 * Runs the leader's controllers after each change of the store, and at the times that they request. A controller only
 * checks the objects that the changes affect. That set is derived from the store, so an interrupted pass can simply be
 * repeated. Every few minutes, each controller also audits all objects, a slice at a time. If the audit finds something
 * to change, an earlier pass missed it because of a bug: the change is made, and a warning is logged.
 */
export function startControlLoop(dependencies: ControlLoopDependencies): ControlLoop {
  const { store, clock, log, auditPeriodMs = AUDIT_PERIOD_MS } = dependencies;
  const scheduled = dependencies.controllers.map((controller) => ({ controller, agenda: createAgenda() }));
  let closed = false;
  let running = false;
  let changed = false;
  let auditAtMs = clock.nowMs() + auditPeriodMs;
  let lastRunAtMs = clock.nowMs();
  const nextRun = createDelayedRun(clock, run);

  function nextWakeMs(): number {
    const due = scheduled.map(({ agenda }) => agenda.dueAtMs() ?? Number.POSITIVE_INFINITY);
    return Math.min(auditAtMs, ...due);
  }

  async function run(): Promise<void> {
    if (running || closed) return;
    running = true;
    changed = false;
    // After the clock was set back, the times that the controllers requested may be far away.
    if (clock.nowMs() < lastRunAtMs) {
      auditAtMs = clock.nowMs() + auditPeriodMs;
      for (const { agenda } of scheduled) agenda.reset();
    }
    lastRunAtMs = clock.nowMs();
    if (clock.nowMs() >= auditAtMs) {
      auditAtMs = clock.nowMs() + auditPeriodMs;
      for (const { agenda } of scheduled) agenda.audit();
    }
    const outcome = await Promise.allSettled(scheduled.map((entry) => runPass(dependencies, entry)));
    running = false;
    const failed = outcome.some((result) => result.status === 'rejected');
    if (failed) nextRun.in(RETRY_MS);
    else if (changed) nextRun.in(COALESCE_MS);
    else if (scheduled.some(({ agenda }) => agenda.hasMore())) nextRun.in(0);
    else nextRun.in(Math.max(MIN_PAUSE_MS, Math.min(auditPeriodMs, nextWakeMs() - clock.nowMs())));
  }

  const unwatch = store.watch(() => {
    if (changed) return;
    changed = true;
    if (!running) nextRun.in(COALESCE_MS);
  });
  log('debug', 'The control loop is running.', { controllers: dependencies.controllers.length });
  nextRun.in(0);
  return {
    close() {
      closed = true;
      unwatch();
      nextRun.close();
    },
  };
}

/** Runs one controller. Passes in the same turn of the event loop share a log entry and see each other's changes. */
async function runPass(
  { store, clock, newId, loads, visitedNodes, applied, leadingSinceMs = 0, log }: ControlLoopDependencies,
  { controller, agenda }: ScheduledController,
): Promise<void> {
  try {
    await store.update((view) => {
      const nowMs = clock.nowMs();
      const focus = agenda.next(view, nowMs);
      if (focus === undefined) return [];
      const source = agenda.isAuditing() ? plainView(view) : view;
      // Nodes confirm and report their load without a change of the store, so an audit may be the first to see that.
      let hasAskedNodes = false;
      const fromNodes = <Answer>(answer: Answer): Answer => {
        hasAskedNodes = true;
        return answer;
      };
      const context = {
        nowMs,
        newId,
        leadingSinceMs,
        ...(loads && { loads: { get: (id: string) => fromNodes(loads.get(id)) } }),
        ...(visitedNodes && { visitedNodes: (id: string) => fromNodes(visitedNodes(id)) }),
        ...(applied && { applied: { at: (index: number) => fromNodes(applied.at(index)) } }),
      };
      const decision = controller.decide(source, context, focus);
      agenda.recordDecision(decision, nowMs);
      if (agenda.isAuditing() && !hasAskedNodes && decision.changes.length > 0) {
        log('warn', MISSED_DECISION_MESSAGE, {
          controller: controller.name,
          changes: decision.changes.length,
        });
      }
      return decision.changes;
    });
  } catch (thrown) {
    agenda.reset();
    log('error', 'A control pass failed; retrying.', {
      controller: controller.name,
      error: describeError(thrown),
    });
    throw thrown;
  }
}
