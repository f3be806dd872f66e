import type { StoreObject } from '../../lib/domain/objects.ts';
import { SkepError, toCancellation } from '../../lib/errors.ts';
import { objectEvent } from '../../lib/events/object-event.ts';
import { newId } from '../../lib/identifiers.ts';
import type { ControlApi } from '../../manager/api/control-api.ts';
import { updateNodeRule } from '../../manager/api/core/node-rules.ts';
import { findNetwork, findService } from '../../manager/api/core/references.ts';
import { withoutLogin } from '../../manager/api/core/registry-logins.ts';
import { rollBackServiceRule } from '../../manager/api/core/revision-rules.ts';
import { createServiceRule, updateServiceRule } from '../../manager/api/core/service-rules.ts';
import type { Rule } from '../../manager/api/rule.ts';
import { backupOf } from '../../manager/backup/backup-decoder.ts';
import type { RootControl } from '../../manager/ca/rotate-root.ts';
import { CONTROLLERS } from '../../manager/controllers.ts';
import type { Dispatcher } from '../../manager/dispatcher/dispatcher.ts';
import type { LogBroker } from '../../manager/logbroker/log-broker.ts';
import { explainTask, findTaskOfSlot } from '../../manager/plan/explain-task.ts';
import { forecastChange, taskMoves } from '../../manager/plan/forecast.ts';
import { isSoonUnused } from '../../manager/store/network-users.ts';
import type { DecisionContext, Store } from '../../manager/store/store.ts';
import { pause, systemClock, systemRandom } from '../../platform/system-clock.ts';
import type {
  PlanRequest,
  PlanResponse,
  RollBackServiceRequest,
  ServiceResponse,
  WatchMessage,
} from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/rpc.ts';
import type { controlMethods } from '../../proto/services.ts';
import type { CertificateControl } from '../certificates/certificate-control.ts';
import { createEventLog, type EventLog, messagesOf } from '../events/event-log.ts';
import { answerForRequest, answersForStack, type ImageResolver } from '../images/registry-answers.ts';
import type { RepositoryControl } from '../repositories/repository-control.ts';
import type { BackupControl } from '../volumes/backup-control.ts';
import type { VolumeControl } from '../volumes/volume-control.ts';

export interface ControlHandlersOptions {
  readonly api: ControlApi;
  readonly root: RootControl;
  readonly volumes: VolumeControl & BackupControl;
  readonly certificates: CertificateControl;
  readonly repositories: RepositoryControl;
  readonly store: Store;
  /** Throws NOT_LEADER. */
  readonly logBroker: () => LogBroker;
  /** Throws NOT_LEADER. */
  readonly dispatcher: () => Pick<Dispatcher, 'serviceConnections'>;
  readonly resolve: ImageResolver;
  readonly authorOf: (call: Call) => string;
}

/** How long the removal of a network waits for tasks of removed services, which end within their grace periods. */
export const TASKS_END_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 100;

async function untilUnused(store: Store, networkId: string, signal: AbortSignal): Promise<void> {
  const deadlineMs = Date.now() + TASKS_END_TIMEOUT_MS;
  while (!signal.aborted && Date.now() < deadlineMs) {
    const view = store.view();
    const network = view.networks.get(networkId);
    if (network === undefined || !isSoonUnused(view, network)) return;
    await pause(systemClock, POLL_INTERVAL_MS, signal);
  }
}

export function controlHandlers({
  api,
  root,
  volumes,
  certificates,
  repositories,
  store,
  logBroker,
  dispatcher,
  resolve,
  authorOf,
}: ControlHandlersOptions): Handlers<typeof controlMethods> {
  const readEvents = followObjects(store);
  return {
    ...api,
    ...root,
    ...volumes,
    ...certificates,
    ...repositories,
    createService: async (request, call) => {
      const answer = await answerForRequest(store, resolve, request, call.signal);
      const { registryLogin, writtenForm } = request;
      return api.createService(request.spec, { registryLogin, writtenForm, answer, author: authorOf(call) });
    },
    updateService: async (request, call) => {
      const answer = await answerForRequest(store, resolve, request, call.signal);
      return api.updateService(request, answer, authorOf(call));
    },
    abortService: ({ reference }, call) => api.abortService(reference, authorOf(call)),
    rollBackService: (request, call) => api.rollBackService(request, authorOf(call)),
    planRollBack: (request, { signal }) => planRollBack(store, request, signal),
    planChange: (request, { signal }) => planChange({ store, resolve }, request, signal),
    explainTask: async ({ reference }) => {
      const view = store.view();
      return explainTask(view, findTaskOfSlot(view, reference), Date.now());
    },
    removeNetwork: async (request, { signal }) => {
      const { id } = findNetwork(store.view(), request.reference);
      await untilUnused(store, id, signal);
      // In the meantime, the managers may have removed it as part of a stack.
      return store.view().networks.has(id) ? api.removeNetwork(request) : {};
    },
    deployStack: async (request, call) => {
      const answers = await answersForStack(store, resolve, request, call.signal);
      return api.deployStack(request, answers, authorOf(call));
    },
    planStack: async (request, { signal }) =>
      api.planStack(request, await answersForStack(store, resolve, request, signal)),
    async *saveBackup() {
      for (const data of backupOf(store.view(), Date.now())) yield { data };
    },
    watch({ serviceReferences }, call) {
      const ids = serviceReferences.map((reference) => findService(store.view(), reference).id);
      return watch(store, new Set(ids), call);
    },
    logs: (request, call) => logBroker().logs(request, call.signal),
    serviceConnections({ reference }, { signal }) {
      return dispatcher().serviceConnections(findService(store.view(), reference).id, signal);
    },
    events: (request, { signal }) => messagesOf(readEvents, request, signal),
  };
}

const WATCH_PAUSE_MS = 20;

/** Resolves at the next store change that affects one of the services, or when the signal aborts. */
function nextChange(store: Store, serviceIds: ReadonlySet<string>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const unwatch = store.watch((changes) => {
      const isAffected = changes.some((change) => {
        if (change.kind === 'remove') return serviceIds.size === 0 || serviceIds.has(change.id);
        const { object } = change;
        const serviceId = object.kind === 'task' ? object.serviceId : object.id;
        return serviceIds.size === 0 || serviceIds.has(serviceId);
      });
      if (isAffected) finish();
    });
    function finish(): void {
      unwatch();
      signal.removeEventListener('abort', finish);
      resolve();
    }
    signal.addEventListener('abort', finish);
  });
}

async function* watch(
  store: Store,
  serviceIds: ReadonlySet<string>,
  call: Call,
): AsyncGenerator<WatchMessage> {
  while (!call.signal.aborted) {
    // Listen before the message is sent, so that no change is missed.
    const changed = nextChange(store, serviceIds, call.signal);
    yield { index: store.view().index };
    await changed;
    await new Promise((resolve) => setTimeout(resolve, WATCH_PAUSE_MS));
  }
}

interface PlanDependencies {
  readonly store: Store;
  readonly resolve: ImageResolver;
}

function currentContext(): DecisionContext {
  return { nowMs: Date.now(), newId: () => newId(systemRandom) };
}

async function planChange(
  dependencies: PlanDependencies,
  request: PlanRequest,
  signal: AbortSignal,
): Promise<PlanResponse> {
  const context = currentContext();
  return planRule(dependencies.store, await ruleOf(dependencies, request, context, signal), context, signal);
}

function planRollBack(
  store: Store,
  request: RollBackServiceRequest,
  signal: AbortSignal,
): Promise<PlanResponse> {
  const context = currentContext();
  const rule: Rule<ServiceResponse> = (view) =>
    rollBackServiceRule(view, context, { ...request, version: 0 });
  return planRule(store, rule, context, signal);
}

/** Simulates the change in steps, so that the manager can do other work in between. */
async function planRule(
  store: Store,
  rule: Rule<ServiceResponse | undefined>,
  context: DecisionContext,
  signal: AbortSignal,
): Promise<PlanResponse> {
  const steps = forecastChange(store.view(), rule, CONTROLLERS, context);
  for (;;) {
    const step = steps.next();
    if (step.done === true) {
      const { result, before, after, isCutShort } = step.value;
      const service = result === undefined ? {} : { service: withoutLogin(result.service) };
      const moves = taskMoves(before, after);
      return { ...service, warnings: result?.warnings ?? [], moves, cutShort: isCutShort };
    }
    await new Promise((resolve) => setImmediate(resolve));
    if (signal.aborted) throw toCancellation(signal);
  }
}

/** Returns the rule that the real change would use. Skips the version check, so a plan never fails with a conflict. */
async function ruleOf(
  { store, resolve }: PlanDependencies,
  { createService, updateService, updateNode }: PlanRequest,
  context: DecisionContext,
  signal: AbortSignal,
): Promise<Rule<ServiceResponse | undefined>> {
  if (createService?.spec !== undefined) {
    const { spec } = createService;
    const answer = await answerForRequest(store, resolve, createService, signal);
    return (view) => createServiceRule(view, context, spec, { answer });
  }
  if (updateService !== undefined) {
    const answer = await answerForRequest(store, resolve, updateService, signal);
    return (view) => updateServiceRule(view, context, { ...updateService, version: 0 }, { answer });
  }
  if (updateNode !== undefined) {
    return (view) => ({
      changes: updateNodeRule(view, { ...updateNode, version: 0 }, context.nowMs).changes,
      result: undefined,
    });
  }
  throw new SkepError('INVALID_ARGUMENT', 'the request has no change to plan');
}

/** Returns the events of the cluster's objects, from the changes that this manager applies. */
export function followObjects(store: Pick<Store, 'view' | 'watch'>): EventLog['read'] {
  const log = createEventLog();
  // The last seen version of each object, because the store no longer has it when a change is reported.
  const previousVersions = new Map<string, StoreObject>();
  const { services, tasks, nodes, networks, secrets, configs, repositories } = store.view();
  for (const table of [services, tasks, nodes, networks, secrets, configs, repositories]) {
    for (const object of table.values()) previousVersions.set(object.id, object);
  }
  store.watch((changes, _index, decidedAtMs) => {
    const events = changes.flatMap((change) => {
      const id = change.kind === 'put' ? change.object.id : change.id;
      const before = previousVersions.get(id);
      const after = change.kind === 'put' ? change.object : undefined;
      if (after === undefined) previousVersions.delete(id);
      else previousVersions.set(id, after);
      return objectEvent(before, after, decidedAtMs) ?? [];
    });
    log.add(events);
  });
  return log.read;
}
