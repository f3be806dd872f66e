import { SkepError, toCancellation } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { messagesOf } from '../../platform/event-log.ts';
import { pause, systemClock, systemRandom } from '../../platform/system-clock.ts';
import type { BackUpVolumeRequest } from '../../proto/backup-messages.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import type {
  DeployStackRequest,
  PlanRequest,
  PlanResponse,
  ServiceResponse,
  UpdateNodeRequest,
  UpdateServiceRequest,
  WatchMessage,
} from '../../proto/messages.ts';
import { type Call, type CallSettings, DEFAULT_CALL_TIMEOUT_MS, type Handlers } from '../../proto/rpc.ts';
import { controlMethods } from '../../proto/services.ts';
import type { ControlApi } from '../api/control-api.ts';
import { requireSupportedBackup } from '../api/core/backup-rules.ts';
import { completeRequest, replacesSpec } from '../api/core/earlier-clients.ts';
import { updateNodeRule } from '../api/core/node-rules.ts';
import { findNetwork, findService } from '../api/core/references.ts';
import { withoutLogin } from '../api/core/registry-logins.ts';
import { authorWithCommit } from '../api/core/repository-deploy.ts';
import { rollBackServiceRule } from '../api/core/revision-rules.ts';
import { createServiceRule, updateServiceRule } from '../api/core/service-rules.ts';
import { requireSupportedNodeSettings, requireSupportedSettings } from '../api/core/supported-settings.ts';
import type { Outcome } from '../api/rule.ts';
import { backupOf } from '../backup/backup-decoder.ts';
import type { CallAuthorizer } from '../ca/authorize-call.ts';
import type { RootControl } from '../ca/rotate-root.ts';
import { CONTROLLERS } from '../control-loop.ts';
import type { Dispatcher } from '../dispatcher/dispatcher.ts';
import type { LogBroker } from '../logbroker/log-broker.ts';
import type { CertificateControl } from '../operations/certificates/certificate-control.ts';
import {
  answersForRequest,
  answersForStack,
  type ImageResolver,
  RESOLVE_TIMEOUT_MS,
} from '../operations/images/registry-answers.ts';
import type { RepositoryControl } from '../operations/repositories/repository-control.ts';
import type { VolumeCalls } from '../operations/volumes/volume-calls.ts';
import { explainTask, findTaskOfSlot } from '../plan/explain-task.ts';
import { forecastChange, taskMoves } from '../plan/forecast.ts';
import { isSoonUnused } from '../store/network-users.ts';
import type { Replica } from '../store/replica.ts';
import type { DecisionContext, Store, StoreView } from '../store/store.ts';
import { followObjects } from './object-events.ts';
import type { ToLeader } from './to-leader.ts';

type Control = Handlers<typeof controlMethods>;
type MethodName = keyof Control;

/** Handles a call to the named control method. Resolves with a single response or a stream. */
export type ControlAnswer = (name: MethodName, request: unknown, call: Call) => Promise<unknown>;

/** Methods that first wait until the managers know this node's images, because they may name one just built here. */
const METHODS_WITH_IMAGES: ReadonlySet<MethodName> = new Set<MethodName>([
  'createService',
  'updateService',
  'deployStack',
  'planChange',
  'planStack',
]);

/** Returns the control API for the local socket. `imagesReported` resolves when the managers know this node's images. */
export function controlOnSocket(
  localManager: () => { readonly answerControl: ControlAnswer },
  imagesReported: () => Promise<void>,
): Control {
  return handleEveryMethod(async (name, request, call) => {
    if (METHODS_WITH_IMAGES.has(name)) await imagesReported();
    return localManager().answerControl(name, request, call);
  });
}

export function controlOnClusterPort(answer: ControlAnswer, authorize: CallAuthorizer): Control {
  return handleEveryMethod(async (name, request, call) => {
    authorize.manager(call, name.charAt(0).toUpperCase() + name.slice(1));
    return answer(name, request, call);
  });
}

function handleEveryMethod(answer: ControlAnswer): Control {
  const handlers = Object.entries(controlMethods).map(([key, { kind }]) => {
    const name = key as MethodName;
    if (kind !== 'serverStream') return [name, (request: unknown, call: Call) => answer(name, request, call)];
    return [
      name,
      async function* stream(request: unknown, call: Call) {
        yield* (await answer(name, request, call)) as AsyncIterable<unknown>;
      },
    ];
  });
  return Object.fromEntries(handlers) as Control;
}

/** Methods that any manager serves from its local copy of the store, after a read barrier. */
const READ_METHODS: ReadonlySet<MethodName> = new Set<MethodName>([
  'getService',
  'planChange',
  'planRollBack',
  'listRevisions',
  'getRevision',
  'listServices',
  'listTasks',
  'getTask',
  'explainTask',
  'listNodes',
  'getNode',
  'listNetworks',
  'getNetwork',
  'networkUse',
  'listFiles',
  'getFile',
  'planStack',
  'listStacks',
  'getCluster',
  'getUnlockKey',
  'getRootRotation',
  'listContexts',
  'listCertificates',
  'getCertificate',
  'listDashboardUsers',
  'listRepositories',
  'saveBackup',
  'watch',
  'events',
]);

/** How long the removal of a network waits for tasks of removed services, which end within their grace periods. */
const TASKS_END_TIMEOUT_MS = 60_000;

/** Extra time for methods in which the leader may first wait for a registry, or for tasks that are stopping. */
const EXTRA_TIMEOUT_MS: Readonly<Partial<Record<MethodName, number>>> = {
  createService: RESOLVE_TIMEOUT_MS,
  updateService: RESOLVE_TIMEOUT_MS,
  deployStack: RESOLVE_TIMEOUT_MS,
  removeNetwork: TASKS_END_TIMEOUT_MS,
};

/** Throws for a request with fields that a leader of an earlier version would ignore. */
function requireKnownRequest(view: StoreView, name: MethodName, request: unknown): void {
  if (name === 'createService' || name === 'updateService') {
    const { spec } = request as UpdateServiceRequest;
    if (spec !== undefined) requireSupportedSettings(view, spec);
  } else if (name === 'updateNode') {
    const { spec } = request as UpdateNodeRequest;
    if (spec !== undefined) requireSupportedNodeSettings(view, spec);
  } else if (name === 'backUpVolume') {
    requireSupportedBackup(view, request as BackUpVolumeRequest);
  } else if (name === 'deployStack') {
    for (const spec of (request as DeployStackRequest).backups?.items ?? [])
      requireSupportedBackup(view, { spec });
  }
}

type AnyHandler = (request: unknown, call: Call) => unknown;
type AnyCaller = (request: unknown, settings: CallSettings) => unknown;

/**
 * Completes the requests of earlier clients. The first manager that gets a call does this, because only it sees the
 * client, and because the leader may have an earlier version.
 */
function forAllClients(
  answer: ControlAnswer,
  replica: Pick<Replica, 'readBarrier' | 'store'>,
): ControlAnswer {
  return async (name, sent, call) => {
    if (!replacesSpec(name)) return answer(name, sent, call);
    const { callerFormat: format = LOG_FORMAT } = call;
    if (format !== null && format >= LOG_FORMAT) return answer(name, sent, call);
    await replica.readBarrier();
    const caller = { format, isForwarded: call.peerCertificate !== null };
    const { request, warnings } = completeRequest(replica.store.view(), name, sent, caller);
    const response = (await answer(name, request, call)) as { readonly warnings?: readonly string[] };
    if (response.warnings === undefined) return response;
    return { ...response, warnings: [...warnings, ...response.warnings] };
  };
}

/** Returns the control API of a manager: reads are served locally, and all other calls run on the leader. */
export function answerAtManager(
  handlers: Control,
  replica: Pick<Replica, 'readBarrier' | 'store'>,
  toLeader: Pick<ToLeader, 'answer'>,
): ControlAnswer {
  const answer: ControlAnswer = async (name, request, call) => {
    const handle = handlers[name] as AnyHandler;
    if (READ_METHODS.has(name)) {
      await replica.readBarrier();
      return handle(request, call);
    }
    const extraTimeoutMs = EXTRA_TIMEOUT_MS[name];
    const timeout =
      extraTimeoutMs === undefined ? {} : { timeoutMs: DEFAULT_CALL_TIMEOUT_MS + extraTimeoutMs };
    return toLeader.answer(
      call,
      async () => handle(request, call),
      async (calls, settings) => {
        requireKnownRequest(replica.store.view(), name, request);
        return (calls[name] as AnyCaller)(request, { ...settings, ...timeout });
      },
    );
  };
  return forAllClients(answer, replica);
}

export interface ControlHandlersOptions {
  readonly api: ControlApi;
  readonly root: RootControl;
  readonly volumes: VolumeCalls;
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

const POLL_INTERVAL_MS = 100;

/** If the only users of the network are tasks that are about to end, waits a limited time for them to end. */
async function untilUnused(store: Store, networkId: string, signal: AbortSignal): Promise<void> {
  const deadlineMs = Date.now() + TASKS_END_TIMEOUT_MS;
  while (!signal.aborted && Date.now() < deadlineMs) {
    const view = store.view();
    const network = view.networks.get(networkId);
    if (network === undefined || !isSoonUnused(view, network)) return;
    await pause(systemClock, POLL_INTERVAL_MS, signal);
  }
}

/** Returns the handlers that `answerAtManager` runs: those of `api`, and those that need other parts of the manager. */
export function controlHandlers(options: ControlHandlersOptions): Control {
  const { api, store, logBroker, dispatcher, resolve, authorOf } = options;
  const readEvents = followObjects(store);
  const authorOfDeploy = ({ commit }: { readonly commit?: string }, call: Call) =>
    authorWithCommit(authorOf(call), commit);
  return {
    ...api,
    ...options.root,
    ...options.volumes,
    ...options.certificates,
    ...options.repositories,
    createService: async (request, call) => {
      const answers = await answersForRequest(store, resolve, request, call.signal);
      const { registryLogin, writtenForm } = request;
      return api.createService(request.spec, {
        registryLogin,
        writtenForm,
        ...answers,
        author: authorOfDeploy(request, call),
      });
    },
    updateService: async (request, call) => {
      const answers = await answersForRequest(store, resolve, request, call.signal);
      return api.updateService(request, answers, authorOfDeploy(request, call));
    },
    abortService: ({ reference }, call) => api.abortService(reference, authorOf(call)),
    rollBackService: (request, call) => api.rollBackService(request, authorOf(call)),
    planRollBack: (request, { signal }) =>
      planRule(
        store,
        (view, context) => rollBackServiceRule(view, context, { ...request, version: 0 }),
        signal,
      ),
    planChange: async (request, { signal }) =>
      planRule(store, await ruleOf(store, resolve, request, signal), signal),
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
      return api.deployStack(request, answers, authorOfDeploy(request, call));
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

/** The minimum time between two messages of `watch`. */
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
    await pause(systemClock, WATCH_PAUSE_MS);
  }
}

type PlannedRule = (view: StoreView, context: DecisionContext) => Outcome<ServiceResponse | undefined>;

/** Simulates the change in steps, so that the manager can do other work in between. */
async function planRule(store: Store, rule: PlannedRule, signal: AbortSignal): Promise<PlanResponse> {
  const context = { nowMs: Date.now(), newId: () => newId(systemRandom) };
  const steps = forecastChange(store.view(), (view) => rule(view, context), CONTROLLERS, context);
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
  store: Store,
  resolve: ImageResolver,
  { createService, updateService, updateNode }: PlanRequest,
  signal: AbortSignal,
): Promise<PlannedRule> {
  if (createService?.spec !== undefined) {
    const { spec } = createService;
    const answers = await answersForRequest(store, resolve, createService, signal);
    return (view, context) => createServiceRule(view, context, spec, answers);
  }
  if (updateService !== undefined) {
    const answers = await answersForRequest(store, resolve, updateService, signal);
    return (view, context) => updateServiceRule(view, context, { ...updateService, version: 0 }, answers);
  }
  if (updateNode !== undefined) {
    return (view, context) => ({
      changes: updateNodeRule(view, { ...updateNode, version: 0 }, context.nowMs).changes,
      result: undefined,
    });
  }
  throw new SkepError('INVALID_ARGUMENT', 'the request has no change to plan');
}
