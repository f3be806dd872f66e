import { isLimited } from '../../lib/access/rights.ts';
import type { Change } from '../../lib/domain/objects.ts';
import { SkepError, toCancellation } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { formatReference, parseReference } from '../../lib/images/image-reference.ts';
import { messagesOf } from '../../platform/event-log.ts';
import { pause, systemClock, systemRandom } from '../../platform/system-clock.ts';
import { handlersOf, hasPermission } from '../../proto/gate.ts';
import type {
  ClaimImageRequest,
  PlanRequest,
  PlanResponse,
  ServiceResponse,
  WatchMessage,
} from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/rpc.ts';
import { controlMethods } from '../../proto/services.ts';
import type { AccountControl } from '../access/account-control.ts';
import { claimImageRule, refusalOfPulledName } from '../access/core/built-images.ts';
import { requireCurrentRights } from '../access/core/callers.ts';
import { requireAllowedChanges } from '../access/core/check-changes.ts';
import { visibleView } from '../access/core/visible.ts';
import type { ApiCalls, ControlApi, ControlApiDependencies } from '../api/control-api.ts';
import { backupOf } from '../backup/backup-decoder.ts';
import type { RootControl } from '../ca/rotate-root.ts';
import { CONTROLLERS } from '../control-loop.ts';
import type { Dispatcher } from '../dispatcher/dispatcher.ts';
import type { LogBroker } from '../logbroker/log-broker.ts';
import type { AddressControl } from '../operations/addresses/address-control.ts';
import type { AlertControl } from '../operations/alerts/alert-control.ts';
import type { CertificateControl } from '../operations/certificates/certificate-control.ts';
import {
  answersForRequest,
  answersForStack,
  type ImageResolver,
} from '../operations/images/registry-answers.ts';
import type { RepositoryControl } from '../operations/repositories/repository-control.ts';
import type { VolumeCalls } from '../operations/volumes/volume-calls.ts';
import { explainTask, findTaskOfSlot } from '../plan/explain-task.ts';
import { forecastChange, taskMoves } from '../plan/forecast.ts';
import { checkSwarm } from '../plan/swarm-check.ts';
import { isSoonUnused } from '../rules/check/users.ts';
import { findNetwork, findService } from '../rules/find.ts';
import { withoutLogin } from '../rules/images/registry-logins.ts';
import { ownerOfImage, repositoryOfImage } from '../rules/owners/image-owners.ts';
import type { Outcome } from '../rules/rule.ts';
import { createServiceRule, removeServiceRule, updateServiceRule } from '../rules/services/service-rules.ts';
import { updateNodeRule } from '../rules/swarm/node-rules.ts';
import { authorOf } from '../rules/versions/authors.ts';
import { rollBackServiceRule } from '../rules/versions/revision-rules.ts';
import type { DecisionContext, Store, StoreView } from '../store/store.ts';
import { storeOfCall } from './call-store.ts';
import { checkPromotion } from './check-promotion.ts';
import { answerLimited, askForProof, type LimitedCall } from './limited-control.ts';
import { limitedVolumes } from './limited-volumes.ts';
import { followObjects } from './object-events.ts';

type Control = Handlers<typeof controlMethods>;
export interface ControlHandlersOptions {
  readonly api: ControlApi;
  readonly root: RootControl;
  readonly accounts: AccountControl;
  readonly volumes: VolumeCalls;
  readonly certificates: CertificateControl;
  readonly repositories: RepositoryControl;
  readonly alerts: AlertControl;
  readonly addresses: AddressControl;
  readonly store: Store;
  /** Throws NOT_LEADER. */
  readonly logBroker: () => LogBroker;
  /** Throws NOT_LEADER. */
  readonly dispatcher: () => Pick<Dispatcher, 'serviceConnections'>;
  readonly resolve: ImageResolver;
}

interface HandlerParts
  extends Omit<ControlHandlersOptions, 'api'>,
    Pick<ControlApiDependencies, 'checkPlan'> {
  readonly api: ApiCalls;
  readonly readEvents: ReturnType<typeof followObjects>;
}

type AnyHandler = (request: unknown, call: Call) => unknown;

const POLL_INTERVAL_MS = 100;

/** If the only users of the network are tasks that are about to end, waits a limited time for them to end. */
async function untilUnused(store: Store, networkId: string, signal: AbortSignal): Promise<void> {
  const deadlineMs = Date.now() + (controlMethods.removeNetwork.rule.waitMs ?? 0);
  while (!signal.aborted && Date.now() < deadlineMs) {
    const view = store.view();
    const network = view.networks.get(networkId);
    if (network === undefined || !isSoonUnused(view, network)) return;
    await pause(systemClock, POLL_INTERVAL_MS, signal);
  }
}

/** Returns the handlers that `answerAtManager` runs: those of `api`, and those that need other parts of the manager. */
export function controlHandlers(options: ControlHandlersOptions): Control {
  const { store } = options;
  const parts = { ...options, readEvents: followObjects(store) };
  const plain = handlersOver(parts);
  return handlersOf(controlMethods, ({ rule }, name) => (request, call) => {
    const { caller } = call;
    requireCurrentRights(store.view(), caller, Date.now());
    // A webhook has no role. The gate lets it ask for a check of a repository, and for nothing else.
    if (caller.kind === 'webhook' && rule.permission === 'trigger')
      return (plain[name] as AnyHandler)(request, call);
    if (isLimited(caller)) return answerLimited(limitedCall(parts, call), name, request, call);
    const bounded = hasPermission(caller, 'administer')
      ? undefined
      : limitedVolumes(limitedCall(parts, call))[name];
    if (bounded !== undefined) return (bounded as AnyHandler)(request, call);
    if (!rule.changesState) return (plain[name] as AnyHandler)(request, call);
    const ofCall = storeOfCall(store, call);
    const handlers = handlersOver({ ...parts, store: ofCall, api: options.api.over({ store: ofCall }) });
    return (handlers[name] as AnyHandler)(request, call);
  });
}

function limitedCall(parts: HandlerParts & ControlHandlersOptions, call: Call): LimitedCall {
  const { store, api } = parts;
  const { caller, signal } = call;
  const provenImages = new Set<string>();
  const shown = new Set<string>();
  const resolve: ImageResolver = async (...question) => {
    const answer = await parts.resolve(...question);
    if (answer.kind === 'digest') shown.add(repositoryOfImage(answer.reference) ?? '');
    return answer;
  };
  const checkPlan = (view: StoreView, changes: readonly Change[]) =>
    requireAllowedChanges(view, caller, changes, provenImages);
  const over = (ofCall: Store) =>
    handlersOver({
      ...parts,
      resolve,
      store: ofCall,
      api: api.over({ store: ofCall, checkPlan }),
      checkPlan,
    });
  return {
    caller,
    view: () => store.view(),
    visible: () =>
      over({
        view: () => visibleView(store.view(), caller),
        watch: (listener) => store.watch(listener),
        update: async () => assertNoChange(),
      }),
    checked: () => over(storeOfCall(store, call, provenImages, shown)),
    claimImage: (request) => claimImage(parts, request, call).then(() => ({})),
    proveImages: async (requests) => {
      for (const image of await askForProof(store.view(), caller, requests, resolve, signal)) {
        provenImages.add(image);
        shown.add(repositoryOfImage(image) ?? '');
      }
    },
  };
}

/** Builds and single containers prefer the images of their node, so a new name must be none that they could pull. */
async function claimImage(
  { store, resolve }: HandlerParts,
  request: ClaimImageRequest,
  { caller, signal }: Call,
): Promise<void> {
  const { reference } = request;
  let isFree = false;
  const rule = (view: StoreView) => claimImageRule(view, caller, request, Date.now(), isFree);
  const repository = repositoryOfImage(reference) ?? '';
  const owner = ownerOfImage(store.view(), repository);
  if (rule(store.view()).length > 0 && owner?.maker !== 'deployer') {
    const names = new Set([reference, repository].map((name) => formatReference(parseReference(name))));
    const answers = await Promise.all([...names].map((name) => resolve(name, null, signal)));
    if (owner === undefined && answers.some(({ kind }) => kind === 'digest'))
      throw refusalOfPulledName(caller, reference);
    isFree = answers.every((answer) => answer.kind === 'failed' && answer.isAbsent);
  }
  await store.update(rule);
}

function assertNoChange(): never {
  throw new SkepError('INTERNAL', 'a read tried to change the state');
}

function handlersOver(options: HandlerParts): Control {
  const { api, store, logBroker, dispatcher, resolve, readEvents, checkPlan } = options;
  const by = ({ caller }: Call, commit?: string): string => authorOf(store.view(), caller, commit);
  return {
    ...api,
    ...options.root,
    ...options.accounts,
    getCluster: async ({ withoutTokens }, { caller }) => {
      const cluster = await api.getCluster();
      return hasPermission(caller, 'administer') && withoutTokens !== true
        ? cluster
        : { ...cluster, joinTokens: { worker: '', manager: '' } };
    },
    claimImage: async () => ({}),
    ...options.volumes,
    ...options.certificates,
    ...options.repositories.over(store),
    ...options.alerts,
    ...options.addresses,
    createService: async (request, call) => {
      const answers = await answersForRequest(store, resolve, request, call.signal);
      const { registryLogin, writtenForm } = request;
      return api.createService(
        request.spec,
        {
          registryLogin,
          writtenForm,
          ...answers,
          author: by(call, request.commit),
        },
        request,
      );
    },
    updateService: async (request, call) => {
      const answers = await answersForRequest(store, resolve, request, call.signal);
      return api.updateService(request, answers, by(call, request.commit));
    },
    updateNode: async (request) => {
      await checkPromotion(store.view(), request);
      return api.updateNode(request);
    },
    removeService: (request, call) => api.removeService(request, by(call)),
    abortService: ({ reference }, call) => api.abortService(reference, by(call)),
    rollBackService: (request, call) => api.rollBackService(request, by(call)),
    planRollBack: (request, { signal }) =>
      planRule(
        store,
        (view, context) => rollBackServiceRule(view, context, { ...request, version: 0 }),
        signal,
      ),
    planChange: async (request, { signal }) =>
      request.removeService === undefined
        ? planRule(store, withCheck(await ruleOf(store, resolve, request, signal), checkPlan), signal)
        : planRemoval(store.view(), request.removeService.reference),
    explainTask: async ({ reference }) => {
      const view = store.view();
      return explainTask(view, findTaskOfSlot(view, reference), Date.now());
    },
    checkSwarm: (_request, { signal }) => checkInSteps(store, signal),
    removeNetwork: async (request, { signal }) => {
      const { id } = findNetwork(store.view(), request.reference);
      await untilUnused(store, id, signal);
      // In the meantime, the managers may have removed it as part of a stack.
      return store.view().networks.has(id) ? api.removeNetwork(request) : {};
    },
    deployStack: async (request, call) => {
      const answers = await answersForStack(store, resolve, request, call.signal);
      return api.deployStack(request, answers, by(call, request.commit));
    },
    rollBackStack: (request, call) => api.rollBackStack(request, by(call)),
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
        if (object.kind === 'deploy' && object.parts.some(({ id }) => serviceIds.has(id))) return true;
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

function withCheck(rule: PlannedRule, check: HandlerParts['checkPlan']): PlannedRule {
  return (view, context) => {
    const outcome = rule(view, context);
    check?.(view, outcome.changes);
    return outcome;
  };
}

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
    await letOthersWork(signal);
  }
}

async function* checkInSteps(store: Store, signal: AbortSignal) {
  const context = { nowMs: Date.now(), newId: () => newId(systemRandom) };
  for (const message of checkSwarm(store.view(), CONTROLLERS, context)) {
    if (message !== undefined) yield message;
    await letOthersWork(signal);
  }
}

async function letOthersWork(signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
  if (signal.aborted) throw toCancellation(signal);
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

function planRemoval(view: StoreView, reference: string): PlanResponse {
  return {
    warnings: removeServiceRule(view, reference).result.warnings,
    moves: [],
    cutShort: false,
  };
}
