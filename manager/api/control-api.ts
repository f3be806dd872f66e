import type { RegistryLogin } from '../../lib/domain/image.ts';
import type { Change, Node, Service, ServiceSpec } from '../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import type {
  DeployStackRequest,
  RemoveServiceRequest,
  RollBackServiceRequest,
  RollBackStackRequest,
  ServiceResponse,
  StackPlan,
  UpdateServiceRequest,
} from '../../proto/messages.ts';
import type { Handlers } from '../../proto/method.ts';
import type { controlMethods } from '../../proto/services.ts';
import { listDeploys, reportDeploy, rollBackStackRule } from '../rules/deploys/history.ts';
import { withDeploy, withRemoval } from '../rules/deploys/new-deploy.ts';
import { findStackFile } from '../rules/deploys/pasted-files.ts';
import { asAsked } from '../rules/deploys/shared-guards.ts';
import {
  createFileRule,
  filesOf,
  getFile,
  listFiles,
  removeFileRule,
  showFile,
  updateFileRule,
} from '../rules/files/file-rules.ts';
import { findNetwork, findNode, findService, findTask } from '../rules/find.ts';
import {
  loginsOf,
  refreshLoginsRule,
  replacedLoginWarnings,
  withoutLogin,
} from '../rules/images/registry-logins.ts';
import { limitStackRule, listStackLimits } from '../rules/limits/limit-rules.ts';
import { createNetworkRule, networkUse, removeNetworkRule } from '../rules/networks/network-rules.ts';
import type { Outcome, Rule, RuleContext, SteppedOutcome, Steps } from '../rules/rule.ts';
import { withWaitingReason } from '../rules/services/dependency-rules.ts';
import { runServiceRule, suspendServiceRule } from '../rules/services/run-rules.ts';
import {
  createServiceRule,
  type ImageAnswers,
  removeServiceRule,
  type ServiceExtras,
  updateServiceRule,
} from '../rules/services/service-rules.ts';
import { listServices } from '../rules/services/service-status.ts';
import { listTasks } from '../rules/services/task-list.ts';
import { listStacks } from '../rules/stacks/stack-list.ts';
import { deployStackSteps, removeStackRule } from '../rules/stacks/stack-rules.ts';
import type { StackAnswers } from '../rules/stacks/stack-services.ts';
import { showCluster, updateClusterRule } from '../rules/swarm/cluster-rules.ts';
import { listNodes, removeNodeRule, updateNodeRule } from '../rules/swarm/node-rules.ts';
import { abortServiceRule, promoteServiceRule } from '../rules/versions/release-rules.ts';
import { getRevision, listRevisions, rollBackServiceRule } from '../rules/versions/revision-rules.ts';
import { authorityWarnings } from '../rules/web/certificate-rules.ts';
import { releasePathRule, withBoundedClosures } from '../rules/web/closed-path-rules.ts';
import { changesAccess, lateNodeWarnings } from '../rules/web/route-warnings.ts';
import { ingressSpecWarnings } from '../rules/web/swarm-ingress-rules.ts';
import { requireAbility } from '../store/core/manager-formats.ts';
import { requireCluster, type Store, type StoreView } from '../store/store.ts';

export interface ControlApiDependencies {
  readonly store: Store;
  readonly nowMs: () => number;
  readonly newId: () => string;
  /** Returns a new join token with the hash of this root: `SWMTKN-1-<root hash>-<secret>`. */
  readonly newJoinToken: (rootCertificatePem: string) => string;
  /** Returns a new `SWMKEY-1-…`. */
  readonly newUnlockKey: () => string;
  readonly log: Log;
  /** See `Dispatcher.lateNodes`. */
  readonly lateNodes: () => Promise<readonly Node[]>;
  /** Runs the callback after the current turn of the event loop; default: `setImmediate`. */
  readonly defer?: (callback: () => void) => void;
  /** Set for a limited caller, whose login stays with its own services. Throws unless it may make the changes. */
  readonly checkPlan?: (view: StoreView, changes: readonly Change[]) => void;
}

/** Runs the rule on the newest state and waits until its changes are stored. */
export async function commit<T>(store: Store, rule: Rule<T>): Promise<T> {
  let outcome: Outcome<T> | undefined;
  await store.update((view) => {
    outcome = rule(view);
    return withBoundedClosures(view, outcome.changes);
  });
  if (outcome === undefined) throw new SkepError('INTERNAL', 'the store did not execute the request');
  return outcome.result;
}

/** Makes a change. If it affects who can open a site or a port, waits for the nodes, and warns about late ones. */
async function commitEverywhere<T extends { readonly warnings: readonly string[] }>(
  { store, lateNodes }: ControlApiDependencies,
  change: (store: Store) => Promise<T>,
): Promise<T> {
  let mustWait = false;
  const update: Store['update'] = (decide) =>
    store.update((view) => {
      const changes = decide(view);
      mustWait ||= changesAccess(view, changes);
      return changes;
    });
  const result = await change({ ...store, update });
  if (!mustWait) return result;
  return { ...result, warnings: [...result.warnings, ...lateNodeWarnings(await lateNodes())] };
}

/** Passes the logins of these services on to others with the same images. `before` is absent if none was sent. */
async function shareLogins(
  store: Store,
  serviceIds: readonly string[],
  before: ReadonlyMap<string, RegistryLogin> | undefined,
): Promise<readonly string[]> {
  if (before === undefined) return [];
  for (const id of serviceIds) while ((await commit(store, (view) => refreshLoginsRule(view, id))) > 0);
  return replacedLoginWarnings(store.view(), before);
}

/** Creates the handlers of calls that start or move tasks of a service, without changing its specification. */
function taskCalls(
  { store, log }: ControlApiDependencies,
  context: () => RuleContext,
  asStored: (service: Service) => Service,
) {
  const change = async (message: string, rule: Rule<Service>): Promise<Service> => {
    const service = await commit(store, rule);
    log('info', message, { serviceId: service.id, name: service.spec.name });
    return asStored(service);
  };
  return {
    rebalanceService: ({ reference }) =>
      change('Rebalancing a service.', (view) => rebalanceServiceRule(view, context(), reference)),
    promoteService: (request) =>
      change('Promoted a service.', (view) => promoteServiceRule(view, context(), request)),
    runService: ({ reference }) =>
      change('Started a run of a service.', (view) => runServiceRule(view, context(), reference)),
    suspendService: ({ reference, suspended }) =>
      change(suspended ? 'Suspended a schedule.' : 'Resumed a schedule.', (view) =>
        suspendServiceRule(view, context(), reference, suspended),
      ),
  } satisfies Partial<Handlers<typeof controlMethods>>;
}

function networkCalls({ store, log }: ControlApiDependencies, context: () => RuleContext) {
  return {
    createNetwork: async ({ spec }) => {
      const network = await commit(store, (view) => createNetworkRule(view, context(), spec));
      log('info', 'Created a network.', { networkId: network.id, name: network.spec.name });
      return store.view().networks.get(network.id) ?? network;
    },
    listNetworks: async () => ({
      networks: [...store.view().networks.values()].sort((left, right) =>
        left.spec.name < right.spec.name ? -1 : 1,
      ),
    }),
    getNetwork: async ({ reference }) => findNetwork(store.view(), reference),
    networkUse: async ({ reference }) => networkUse(store.view(), findNetwork(store.view(), reference)),
    removeNetwork: async ({ reference }) => {
      const network = await commit(store, (view) => removeNetworkRule(view, reference));
      log('info', 'Removed a network.', { networkId: network.id, name: network.spec.name });
      return {};
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}

function fileCalls({ store, log }: ControlApiDependencies, context: () => RuleContext) {
  return {
    createFile: async (request) => {
      const { kind } = request;
      const file = await commit(store, (view) => createFileRule(view, context(), request));
      log('info', `Created a ${kind}.`, { id: file.id, name: file.spec.name });
      const stored = filesOf(store.view(), kind).get(file.id);
      return stored === undefined ? file : showFile(stored);
    },
    updateFile: async (request) => {
      const response = await commit(store, (view) => updateFileRule(view, context(), request));
      const { id, spec, number = 1 } = response.file;
      if (response.isNewContent) log('info', `Updated a ${request.kind}.`, { id, name: spec.name, number });
      return response;
    },
    listFiles: async ({ kind }) => ({ files: listFiles(store.view(), kind) }),
    getFile: async (request) => getFile(store.view(), request),
    removeFile: async (request) => {
      const { id, spec } = await commit(store, (view) => removeFileRule(view, request));
      log('info', `Removed a ${request.kind}.`, { id, name: spec.name });
      return {};
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}

/**
 * Creates the handlers of the control API. Requests refer to objects by ID, unique ID prefix or name. A refused call
 * rejects with a SkepError and stores nothing. Responses never contain secrets or registry logins.
 */
export function createControlApi(dependencies: ControlApiDependencies) {
  return {
    ...apiCalls(dependencies),
    /** Returns the same handlers for one call. */
    over: (ofCall: Pick<ControlApiDependencies, 'store' | 'checkPlan'>) =>
      apiCalls({ ...dependencies, ...ofCall }),
  };
}

export type ApiCalls = ReturnType<typeof apiCalls>;

const ROLLBACK = { action: 'rollback' } as const;

/** Creates the calls that store a deploy, or plan one. */
function deployCalls(
  dependencies: ControlApiDependencies,
  context: (author?: string, source?: DeploySource) => RuleContext,
  asStored: (service: Service) => Service,
) {
  const { store, log, checkPlan, defer = setImmediate } = dependencies;
  const deploying =
    (
      asked: Parameters<typeof withDeploy>[3],
      author: string | undefined,
      source: DeploySource | undefined,
      rule: (view: StoreView, context: RuleContext) => Outcome<ServiceResponse>,
    ): Rule<ServiceResponse> =>
    (view) => {
      const by = context(author, source);
      return withDeploy(view, by, rule(view, by), asked);
    };
  const changeService = async (message: string, rule: Rule<ServiceResponse>, login?: RegistryLogin) => {
    const logins = login && checkPlan === undefined ? loginsOf(store.view()) : undefined;
    const response = await commitEverywhere(dependencies, (watched) => commit(watched, rule));
    const { id: serviceId, spec, specVersion } = response.service;
    log('info', message, { serviceId, name: spec.name, specVersion });
    const service = asStored(response.service);
    const shared = await shareLogins(store, [serviceId], logins);
    return { ...response, service, warnings: [...response.warnings, ...shared] };
  };

  return {
    createService: async (
      spec: ServiceSpec,
      extras?: ServiceExtras,
      source?: DeploySource & Pick<UpdateServiceRequest, 'stackCalls' | 'runId'>,
    ) => {
      const rule = deploying(
        { action: 'deploy', stackCalls: source?.stackCalls, runId: source?.runId },
        extras?.author,
        source,
        (view, by) => createServiceRule(view, by, spec, extras),
      );
      return changeService('Created a service.', rule, extras?.registryLogin);
    },
    /** `answers` are the results of looking up the images. For `author`, see RuleContext. */
    updateService: async (request: UpdateServiceRequest, answers?: ImageAnswers, author?: string) => {
      const { rollback, rollbackOnFailure, stackCalls, runId } = request;
      const asked = rollback
        ? ROLLBACK
        : ({ action: 'deploy', rollbackOnFailure, stackCalls, runId } as const);
      const rule = deploying(asked, author, request, (view, by) =>
        updateServiceRule(view, by, request, answers),
      );
      return changeService(
        rollback ? 'Rolled back a service.' : 'Updated a service.',
        rule,
        request.registryLogin,
      );
    },
    removeService: async ({ reference, runId }: RemoveServiceRequest, author = '') => {
      const { service, warnings } = await commitEverywhere(dependencies, (watched) =>
        commit(watched, (view) =>
          withRemoval(view, context(author), removeServiceRule(view, reference), runId),
        ),
      );
      log('info', 'Removed a service.', { serviceId: service.id, name: service.spec.name });
      // Docker's API has no place for these.
      for (const warning of warnings) log('warn', 'The removal of a service changed a site.', { warning });
      return warnings.length === 0 ? {} : { warnings };
    },
    abortService: (reference: string, author: string) =>
      changeService(
        'Aborted an update.',
        deploying(ROLLBACK, author, {}, (view, by) => abortServiceRule(view, by, reference)),
      ),
    rollBackService: (request: RollBackServiceRequest, author: string) =>
      changeService(
        'Rolled back a service.',
        deploying(ROLLBACK, author, {}, (view, by) => rollBackServiceRule(view, by, request)),
      ),
    rollBackStack: async (request: RollBackStackRequest, author: string) => {
      const response = await commitEverywhere(dependencies, (watched) =>
        commit(watched, (view) => rollBackStackRule(view, context(author), request)),
      );
      log('info', 'Rolled back a stack.', { name: request.name, to: response.to });
      return response;
    },
    /** `answers` are the results of looking up the stack's images in their registries. */
    deployStack: async (request: DeployStackRequest, answers: StackAnswers, author: string) => {
      const rule = (view: StoreView) => deployStackSteps(view, context(author, request), request, answers);
      const withLogins = request.services.filter(({ registryLogin }) => registryLogin !== undefined);
      const logins = withLogins.length === 0 || checkPlan !== undefined ? undefined : loginsOf(store.view());
      const response = await commitEverywhere(dependencies, (watched) => commitInSteps(watched, rule, defer));
      const changedParts = response.parts.filter(
        ({ outcome }) => outcome !== 'unchanged' && outcome !== 'left',
      );
      log('info', 'Deployed a stack.', { name: request.name, changed: changedParts.length });
      const names = new Set(withLogins.map(({ spec }) => spec.name));
      const ids = response.parts.flatMap(({ kind, id, name }) =>
        kind === 'service' && names.has(name) ? id : [],
      );
      return { ...response, warnings: [...response.warnings, ...(await shareLogins(store, ids, logins))] };
    },
    planStack: async (request: DeployStackRequest, answers: StackAnswers): Promise<StackPlan> => {
      const steps = deployStackSteps(store.view(), context(), request, answers);
      const { changes, result } = await finishSteps(steps, defer);
      checkPlan?.(store.view(), changes);
      const services = asAsked(changes).flatMap((change) =>
        change.kind === 'put' && change.object.kind === 'service' ? [change.object.spec] : [],
      );
      const { deployId: _unstored, ...plan } = result;
      return { ...plan, services };
    },
  };
}

function apiCalls(dependencies: ControlApiDependencies) {
  const { store, nowMs, newId, newJoinToken, newUnlockKey, log, checkPlan } = dependencies;
  const context = (author = '', { commit, build, services }: DeploySource = {}): RuleContext => ({
    ...{ nowMs: nowMs(), newId, author, commit },
    isLimited: checkPlan !== undefined,
    buildOf: (name) => build ?? services?.find(({ spec }) => spec.name === name)?.build,
  });
  const asStored = (service: Service) => withoutLogin(store.view().services.get(service.id) ?? service);

  const calls = {
    ...taskCalls(dependencies, context, asStored),
    ...networkCalls(dependencies, context),
    ...fileCalls(dependencies, context),
    getService: async ({ reference }) => withoutLogin(findService(store.view(), reference)),
    listServices: async () => listServices(store.view()),
    listRevisions: async ({ reference }) => ({ revisions: listRevisions(store.view(), reference) }),
    getRevision: async ({ reference, number }) => getRevision(store.view(), reference, number),
    listTasks: async (filter) => listTasks(store.view(), filter),
    getTask: async ({ reference }) => withWaitingReason(store.view())(findTask(store.view(), reference)),
    listNodes: async () => ({ nodes: listNodes(store.view()) }),
    getNode: async ({ reference }) => findNode(store.view(), reference),
    updateNode: async (request) => {
      const node = await commit(store, (view) => updateNodeRule(view, request, nowMs()));
      const { role, availability } = node.spec;
      log('info', 'Updated a node.', { nodeId: node.id, role, availability });
      return store.view().nodes.get(node.id) ?? node;
    },
    removeNode: async ({ reference, force }) => {
      const { node, lostVolumes, lostCopies } = await commit(store, (view) =>
        removeNodeRule(view, reference, force, nowMs()),
      );
      log('info', 'Removed a node.', { nodeId: node.id, force });
      const lost = [...lostVolumes, ...lostCopies];
      if (lost.length === 0) return {};
      log('warn', 'Volumes were lost with a node.', { nodeId: node.id, volumes: lost.join(', ') });
      return { lostVolumes, lostCopies };
    },
    listStacks: async ({ withEmpty = false } = {}) => ({ stacks: listStacks(store.view(), withEmpty) }),
    listDeploys: async (request) => ({ deploys: listDeploys(store.view(), request) }),
    getStackFile: async (request) => findStackFile(store.view(), request),
    getDeploy: async ({ reference }) => reportDeploy(store.view(), reference),
    planStackRollback: async (request) => {
      const { changes, result } = rollBackStackRule(store.view(), context(), request);
      checkPlan?.(store.view(), changes);
      const { deployId: _unstored, ...plan } = result;
      return plan;
    },
    removeStack: async ({ reference: name }) => {
      const response = await commitEverywhere(dependencies, (watched) =>
        commit(watched, (view) => removeStackRule(view, context(), name)),
      );
      log('info', 'Removing a stack.', { name });
      return response;
    },
    limitStack: (request) => commit(store, (view) => limitStackRule(view, request)),
    listStackLimits: async ({ stack }) => ({ stacks: listStackLimits(store.view(), stack) }),
    releasePath: async ({ reference: address }) => {
      await commit(store, (view) => releasePathRule(view, address));
      log('info', 'Released a closed path.', { address });
      return {};
    },
    getCluster: async () => showCluster(store.view()),
    updateCluster: async (request) => {
      const rule = (view: StoreView) => {
        const { changes, result } = updateClusterRule(view, { newJoinToken, newUnlockKey, newId }, request);
        const warnings = [
          ...ingressSpecWarnings(view, result.spec),
          ...authorityWarnings(view, result.spec, nowMs()),
        ];
        return { changes, result: { cluster: result, warnings } };
      };
      const { cluster, warnings } = await commitEverywhere(dependencies, (watched) => commit(watched, rule));
      const { rotateWorkerToken, rotateManagerToken, rotateUnlockKey } = request;
      log('info', 'Updated the cluster.', { rotateWorkerToken, rotateManagerToken, rotateUnlockKey });
      return {
        ...showCluster(store.view(), store.view().cluster ?? cluster),
        ...(warnings.length === 0 ? {} : { warnings }),
      };
    },
    getUnlockKey: async () => ({ unlockKey: requireCluster(store.view()).unlockKey }),
  } satisfies Partial<Handlers<typeof controlMethods>>;

  return {
    ...calls,
    ...deployCalls(dependencies, context, asStored),
  };
}

export type ControlApi = ReturnType<typeof createControlApi>;

/** Starts to rebalance a service. Throws FAILED_PRECONDITION if it cannot be rebalanced. */
export function rebalanceServiceRule(
  view: StoreView,
  { nowMs }: RuleContext,
  reference: string,
): Outcome<Service> {
  const service = findService(view, reference);
  const subject = `service "${service.spec.name}"`;
  const { mode, task } = service.spec;
  if (task.placement.strategy === 'binpack') {
    throw failedPrecondition(`${subject} uses binpack and cannot be rebalanced`, {
      help: 'change it to --placement-strategy spread first',
    });
  }
  if (mode.kind !== 'replicated') {
    throw failedPrecondition(`${subject}: only a replicated service can be rebalanced`, {
      help:
        mode.kind === 'global' ? 'a global service has a task on each node' : 'the tasks of a job run once',
    });
  }
  const state = service.updateStatus?.state;
  if (state === 'paused' || state === 'rollback_paused') {
    throw failedPrecondition(`${subject} cannot be rebalanced: its update is paused`, {
      help: 'update it again, or roll it back first',
    });
  }
  requireAbility(view, 'rebalancing', 'rebalancing');
  if (service.rebalancing?.state === 'moving') return { changes: [], result: service };
  const rebalancing = { state: 'moving', startedAtMs: nowMs, taskIds: [], moved: 0, message: '' } as const;
  const next: Service = { ...service, rebalancing };
  return { changes: [{ kind: 'put', object: next }], result: next };
}

/** What a request says about the origin of its images. */
type DeploySource = Pick<UpdateServiceRequest, 'commit' | 'build'> &
  Partial<Pick<DeployStackRequest, 'services'>>;

/** The number of steps per event loop turn. A step, such as one service of a stack, takes up to a millisecond. */
const STEPS_PER_TURN = 20;
/** The last try runs all steps in a single turn, so that a state that keeps changing cannot starve the request. */
const MAX_TRIES = 3;

/** Like {@link commit}, but allows other work between the steps. Starts again if the state has changed. */
async function commitInSteps<T>(
  store: Store,
  rule: (view: StoreView) => Steps<SteppedOutcome<T>>,
  defer: (callback: () => void) => void,
): Promise<T> {
  for (let tries = 1; ; tries++) {
    const stepCount = tries < MAX_TRIES ? STEPS_PER_TURN : Number.POSITIVE_INFINITY;
    const started = await commit(store, (view) => {
      const steps = rule(view);
      const outcome = takeSteps(steps, stepCount);
      return { changes: outcome?.changes ?? [], result: { steps, outcome } };
    });
    if (started.outcome !== undefined) return started.outcome.result;
    const outcome = await finishSteps(started.steps, defer);
    const isStored = await commit(store, (view) => {
      const isCurrent = outcome.isCurrent(view);
      return { changes: isCurrent ? outcome.changes : [], result: isCurrent };
    });
    if (isStored) return outcome.result;
  }
}

/** Runs all steps, a few in each turn of the event loop. */
async function finishSteps<T>(steps: Steps<T>, defer: (callback: () => void) => void): Promise<T> {
  for (;;) {
    await new Promise<void>((resolve) => defer(resolve));
    const outcome = takeSteps(steps, STEPS_PER_TURN);
    if (outcome !== undefined) return outcome;
  }
}

/** Runs up to `stepCount` steps. Returns the result, or undefined if more steps remain. */
function takeSteps<T>(steps: Steps<T>, stepCount: number): T | undefined {
  for (let taken = 0; taken < stepCount; taken++) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
  return undefined;
}
