// How each method of the service Control answers a limited caller. A method that is not listed here is refused.

import {
  type Ability,
  denied,
  may,
  NEEDED_FOR,
  type Place,
  SWARM_OPERATOR,
  seesEverything,
} from '../../lib/access/rights.ts';
import type { RegistryLogin } from '../../lib/domain/image.ts';
import { hasCode, notFound, tryOr } from '../../lib/errors.ts';
import {
  formatReference,
  parseReference,
  parseReferenceOrNull,
  repositoryOf,
} from '../../lib/images/image-reference.ts';
import { fileIdOf } from '../../lib/services/file-versions.ts';
import { hasHiddenPasswords } from '../../lib/services/hidden-passwords.ts';
import { maskResponse, withPasswords } from '../../lib/services/masked-passwords.ts';
import { containerNamed, containerNamesOf } from '../../lib/services/sidecars.ts';
import { stackOf } from '../../lib/text/labels.ts';
import { isSameName } from '../../lib/text/same-name.ts';
import { hasPermission, refusalOf } from '../../proto/gate.ts';
import type {
  Caller,
  FileRequest,
  ObjectRequest,
  PlanResponse,
  ServiceRevision,
  UpdateServiceRequest,
} from '../../proto/messages.ts';
import type { Call, Handlers } from '../../proto/method.ts';
import { controlMethods } from '../../proto/services.ts';
import { requireDeployer } from '../access/core/check-changes.ts';
import { withDefaultStack } from '../access/core/default-stack.ts';
import { earlierProofs, isDisguised, needsProof } from '../access/core/images.ts';
import { requireLimitedRepository, shownRepository } from '../access/core/repositories.ts';
import { visiblePaths, visibleRoutes } from '../access/core/routes.ts';
import { createVolumeFilter, ownsOrShares, visibleEvents, visibleView } from '../access/core/visible.ts';
import { shownStack } from '../access/core/visible-stacks.ts';
import { withVisibleWarnings } from '../access/core/visible-warnings.ts';
import type { ImageResolver } from '../operations/images/registry-answers.ts';
import { findTaskOfSlot } from '../plan/explain-task.ts';
import { filesOf } from '../rules/files/file-rules.ts';
import { findCertificate, findFile, findNetwork, findService, findTask } from '../rules/find.ts';
import { placeOfService } from '../rules/owners/places.ts';
import { findClosedPaths } from '../rules/web/closed-path-rules.ts';
import { closedPathsOf } from '../rules/web/web-routes.ts';
import type { StoreView } from '../store/store.ts';
import { limitedVolumes } from './limited-volumes.ts';

type Control = Handlers<typeof controlMethods>;

export interface LimitedCall {
  readonly caller: Caller;
  readonly view: () => StoreView;
  /** The handlers on the part of the state that the caller may see. They cannot change it. */
  readonly visible: () => Control;
  /** The handlers on the whole state, whose changes are checked. */
  readonly checked: () => Control;
  /** Lets the checks of this call accept the images that their registry shows to the caller. */
  readonly proveImages: (requests: readonly WithImages[]) => Promise<void>;
  readonly claimImage: Control['claimImage'];
}

type WithImages = Pick<UpdateServiceRequest, 'spec' | 'registryLogin'>;

/**
 * Asks the registries, with the login of each request or its service, for the images whose use by others could lead to
 * a refusal. Returns those that they have, each with its digest. For a silent registry, its earlier answer counts.
 */
export async function askForProof(
  view: StoreView,
  caller: Caller,
  requests: readonly WithImages[],
  resolve: ImageResolver,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const asked = new Map<string, RegistryLogin | null>();
  for (const { spec, registryLogin } of requests) {
    const own = view.servicesBy
      .named(spec?.name ?? '')
      .find((one) => may(caller, 'deploy', placeOfService(view, one)));
    for (const name of containerNamesOf(spec?.task)) {
      const container = containerNamed(spec?.task, name);
      if (container !== undefined && needsProof(view, caller, container))
        asked.set(container.image, registryLogin ?? own?.registryLogin ?? null);
    }
  }
  const answers = await Promise.all([...asked].map(([image, login]) => resolve(image, login, signal)));
  return answers.flatMap((answer) => {
    if (answer.kind !== 'digest') {
      const [login, name] = [asked.get(answer.reference), parseReferenceOrNull(answer.reference)];
      if (!login || name === null || answer.isLoginRefused || answer.isAbsent) return [];
      return earlierProofs(view, caller, formatReference(name), login);
    }
    const reference = parseReference(answer.reference);
    const image = formatReference({ ...reference, digest: answer.digest });
    // Any registry can claim a digest. Only the platforms show that it has the manifest.
    if (answer.platforms === undefined && isDisguised(view, { image }, repositoryOf(reference))) return [];
    return [formatReference(reference), image];
  });
}

/**
 * Finds an object among those that the caller may see. Throws PERMISSION_DENIED, without the name of its stack, for one
 * that only others may see.
 */
export function findVisible<Found>(
  view: StoreView,
  caller: Caller,
  { noun, reference }: { readonly noun: string; readonly reference: string },
  find: (view: StoreView, reference: string) => Found,
): Found {
  try {
    return find(visibleView(view, caller), reference);
  } catch (thrown) {
    if (!hasCode(thrown, 'NOT_FOUND') || tryOr(() => find(view, reference), undefined) === undefined)
      throw thrown;
    throw denied(caller, `see the ${noun} "${reference}"`, 'the role viewer for its stack');
  }
}

export function requireAbility(caller: Caller, ability: Ability, place: Place, asked: string): void {
  if (may(caller, ability, place)) return;
  throw denied(
    caller,
    asked,
    `${NEEDED_FOR[ability]} for ${place.stack === undefined ? 'the whole swarm' : 'its stack'}`,
  );
}

/** Each function returns the request with the ID of its object, so that the handler cannot find another one. */
function createFinders({ caller, view }: LimitedCall) {
  const serviceOf = (reference: string) =>
    findVisible(view(), caller, { noun: 'service', reference }, findService);
  return {
    seenService: <Request extends ObjectRequest>(request: Request): Request => ({
      ...request,
      reference: serviceOf(request.reference).id,
    }),
    ownService: <Request extends ObjectRequest>(request: Request): Request => {
      const service = serviceOf(request.reference);
      requireDeployer(caller, placeOfService(view(), service), `change the service "${service.spec.name}"`);
      return { ...request, reference: service.id };
    },
    task: ({ reference }: ObjectRequest, find = findTask) => ({
      reference: findVisible(view(), caller, { noun: 'task', reference }, find).id,
    }),
    network: ({ reference }: ObjectRequest) =>
      findVisible(view(), caller, { noun: 'network', reference }, findNetwork),
    file: ({ kind, reference }: FileRequest) =>
      findVisible(view(), caller, { noun: kind, reference }, (of) =>
        findFile(filesOf(of, kind), kind, reference),
      ),
  };
}

type Finders = ReturnType<typeof createFinders>;

function limitedReads({ caller, view, visible, checked }: LimitedCall, find: Finders) {
  const seen = () => visibleView(view(), caller);
  return {
    getService: (request, call) => visible().getService(find.seenService(request), call),
    listServices: (request, call) => visible().listServices(request, call),
    listTasks: (request, call) => {
      for (const reference of request.serviceReferences) find.seenService({ reference });
      return visible().listTasks(request, call);
    },
    getTask: (request, call) => visible().getTask(find.task(request), call),
    // Why a task waits depends on the tasks of others.
    explainTask: (request, call) => checked().explainTask(find.task(request, findTaskOfSlot), call),
    checkSwarm: (request, call) => {
      requireAbility(caller, 'view', { stack: undefined }, 'check the swarm');
      return checked().checkSwarm(request, call);
    },
    listAddresses: (request, call) => {
      requireAbility(caller, 'view', { stack: undefined }, 'list the addresses of the swarm');
      return checked().listAddresses(request, call);
    },
    listNodes: (request, call) => visible().listNodes(request, call),
    getNode: (request, call) => visible().getNode(request, call),
    listNetworks: (request, call) => visible().listNetworks(request, call),
    getNetwork: (request, call) => visible().getNetwork({ reference: find.network(request).id }, call),
    networkUse: (request, call) => visible().networkUse({ reference: find.network(request).id }, call),
    listFiles: (request, call) => visible().listFiles(request, call),
    getFile: (request, call) => {
      const file = find.file(request);
      const isShared =
        hasPermission(caller, 'deploy') &&
        !may(caller, 'view', { stack: stackOf(file) }) &&
        ownsOrShares(view(), caller, file);
      if (file.kind === 'config' && !isShared)
        requireAbility(
          caller,
          'deploy',
          { stack: stackOf(file) },
          `read the content of the config "${file.spec.name}"`,
        );
      return visible().getFile(request, call);
    },
    listStacks: async (request, call) => {
      const { stacks } = await visible().listStacks(request, call);
      return { stacks: stacks.map((stack) => shownStack(view(), caller, stack)) };
    },
    listStackLimits: async ({ stack }, call) => {
      if (stack !== '') requireAbility(caller, 'view', { stack }, `see the limits of ${stack}`);
      const { stacks } = await checked().listStackLimits({ stack }, call);
      return { stacks: stacks.filter((one) => may(caller, 'view', { stack: one.stack })) };
    },
    getCluster: async (request, call) => {
      const { labelOwner: _, ...own } = await visible().getCluster(request, call);
      // The proxy of another stack also decides about the caller's sites.
      const { labelOwner: owner, closedPaths } = await checked().getCluster(request, call);
      const items = visiblePaths(view(), caller, closedPaths?.items ?? []);
      const routes = request.withRoutes === true && { routes: visibleRoutes(view(), seen()) };
      const cluster = { ...own, ...routes, ...(items.length > 0 && { closedPaths: { items } }) };
      if (owner === undefined) return cluster;
      return { ...cluster, labelOwner: seesEverything(caller) ? owner : { ...owner, name: '' } };
    },
    getRootRotation: (request, call) => checked().getRootRotation(request, call),
    listClusterVolumes: async (request, call) => {
      const { volumes } = await checked().listClusterVolumes(request, call);
      if (seesEverything(caller)) return { volumes };
      const { services } = seen();
      const specs = [...services.values()].map(({ spec }) => spec);
      const isSeen = (name: string) =>
        specs.some((spec) => name === spec.name || name.startsWith(`${spec.name}.`));
      const seesVolume = createVolumeFilter(view(), caller);
      const own = volumes.filter(({ name }) => seesVolume(name));
      return {
        volumes: own.map((one) => ({
          ...one,
          users: one.users.filter(isSeen),
          services: (one.services ?? []).filter(isSeen),
          moveWarnings: [],
        })),
      };
    },
    getCertificate: async ({ reference }, call) => {
      const { id } = findVisible(view(), caller, { noun: 'certificate', reference }, findCertificate);
      const found = await checked().getCertificate({ reference: id }, call);
      return {
        ...found,
        services: found.services.filter((name) => seen().servicesBy.named(name).length > 0),
      };
    },
    listCertificates: async (request, call) => {
      const { certificates } = await checked().listCertificates(request, call);
      const { certificates: own, servicesBy } = seen();
      const isSeen = (name: string) => servicesBy.named(name).length > 0;
      return {
        certificates: certificates
          .filter(({ id }) => own.has(id))
          .map((one) => ({ ...one, services: one.services.filter(isSeen) })),
      };
    },
  } satisfies Partial<Control>;
}

/** These handlers need the whole state, and apply the rights of the caller themselves. */
function selfLimited({ checked }: LimitedCall) {
  return {
    listShares: (request, call) => checked().listShares(request, call),
    listPastAlerts: (request, call) => checked().listPastAlerts(request, call),
    listProblems: (request, call) => checked().listProblems(request, call),
    addSilence: (request, call) => checked().addSilence(request, call),
    listSilences: (request, call) => checked().listSilences(request, call),
    removeSilence: (request, call) => checked().removeSilence(request, call),
    rotateToken: (request, call) => checked().rotateToken(request, call),
    updateUser: (request, call) => checked().updateUser(request, call),
    whoAmI: (request, call) => checked().whoAmI(request, call),
  } satisfies Partial<Control>;
}

function limitedRevisions({ caller, view, visible }: LimitedCall, find: Finders) {
  /** The output of a build can contain its arguments, which are no part of the service. */
  const shown = ({ reference }: ObjectRequest, revision: ServiceRevision): ServiceRevision => {
    const { build } = revision;
    const mayRead = may(caller, 'deploy', placeOfService(view(), findService(view(), reference)));
    return build === undefined || mayRead ? revision : { ...revision, build: { ...build, log: '' } };
  };
  return {
    listDeploys: (request, call) => {
      const { of, reference } = request;
      if (of === 'stack')
        requireAbility(caller, 'view', { stack: reference }, `see the deploys of ${reference}`);
      return visible().listDeploys(of === 'stack' ? request : find.seenService(request), call);
    },
    getDeploy: (request, call) => visible().getDeploy(request, call),
    listRevisions: async (request, call) => {
      const seen = find.seenService(request);
      const { revisions } = await visible().listRevisions(seen, call);
      return { revisions: revisions.map((revision) => shown(seen, revision)) };
    },
    getRevision: async (request, call) => {
      const seen = find.seenService(request);
      return shown(seen, await visible().getRevision(seen, call));
    },
  } satisfies Partial<Control>;
}

function limitedStreams({ caller, view, visible, checked }: LimitedCall, find: Finders) {
  return {
    watch: (request, call) => visible().watch(request, call),
    serviceConnections: (request, call) => checked().serviceConnections(find.seenService(request), call),
    logs: ({ selector, options }, call) => {
      const serviceIds = selector.serviceIds.map((reference) => find.seenService({ reference }).reference);
      const taskIds = selector.taskIds.map((reference) => find.task({ reference }).reference);
      return checked().logs({ selector: { serviceIds, taskIds }, options }, call);
    },
    async *events(request, call) {
      for await (const { events } of checked().events(request, call))
        yield { events: visibleEvents(view(), caller, events) };
    },
  } satisfies Partial<Control>;
}

function limitedServiceChanges({ caller, view, checked, proveImages }: LimitedCall, find: Finders) {
  const withOwnMoves = (plan: PlanResponse): PlanResponse => {
    const { servicesBy } = visibleView(view(), caller);
    const isSeen = (name: string) => name === plan.service?.spec.name || servicesBy.named(name).length > 0;
    return { ...plan, moves: plan.moves.filter(({ serviceName }) => isSeen(serviceName)) };
  };
  const unmasked = (own: UpdateServiceRequest): UpdateServiceRequest => {
    const { spec, reference } = own;
    const isMasked =
      spec !== undefined && containerNamed(spec.task) !== undefined && hasHiddenPasswords(spec);
    return isMasked ? { ...own, spec: withPasswords(spec, view().services.get(reference)?.spec) } : own;
  };
  return {
    createService: async (request, call) => {
      await proveImages([request]);
      return checked().createService(withDefaultStack(view(), caller, request), call);
    },
    updateService: async (request, call) => {
      const own = find.ownService(request);
      await proveImages([own]);
      return checked().updateService(unmasked(own), call);
    },
    removeService: (request, call) => checked().removeService(find.ownService(request), call),
    releasePath: (request, call) => {
      findClosedPaths(visiblePaths(view(), caller, closedPathsOf(view())), request.reference);
      return checked().releasePath(request, call);
    },
    rebalanceService: (request, call) => checked().rebalanceService(find.ownService(request), call),
    runService: (request, call) => checked().runService(find.ownService(request), call),
    suspendService: (request, call) => checked().suspendService(find.ownService(request), call),
    promoteService: (request, call) => checked().promoteService(find.ownService(request), call),
    abortService: (request, call) => checked().abortService(find.ownService(request), call),
    rollBackService: (request, call) => checked().rollBackService(find.ownService(request), call),
    planRollBack: async (request, call) =>
      withOwnMoves(await checked().planRollBack(find.seenService(request), call)),
    planChange: async ({ createService, updateService, updateNode, removeService }, call) => {
      if (updateNode !== undefined) throw denied(caller, 'plan a change of a node', SWARM_OPERATOR);
      const request = {
        ...(createService && { createService: withDefaultStack(view(), caller, createService) }),
        ...(updateService && { updateService: unmasked(find.ownService(updateService)) }),
        ...(removeService && { removeService: find.ownService(removeService) }),
      };
      await proveImages([createService ?? updateService ?? {}]);
      return withOwnMoves(await checked().planChange(request, call));
    },
  } satisfies Partial<Control>;
}

function limitedStackChanges({ caller, view, checked, proveImages }: LimitedCall, find: Finders) {
  const ownStack = (name: string) => requireDeployer(caller, { stack: name }, `change the stack ${name}`);
  const ownFile = <Request extends FileRequest>(request: Request): Request => {
    const file = find.file(request);
    requireAbility(caller, 'deploy', { stack: stackOf(file) }, `change the ${file.kind} "${file.spec.name}"`);
    return { ...request, reference: fileIdOf(file.id) };
  };
  return {
    createNetwork: (request, call) =>
      checked().createNetwork(withDefaultStack(view(), caller, request), call),
    removeNetwork: (request, call) => {
      const network = find.network(request);
      requireAbility(
        caller,
        'deploy',
        { stack: stackOf(network) },
        `remove the network "${network.spec.name}"`,
      );
      return checked().removeNetwork({ reference: network.id }, call);
    },
    createFile: (request, call) => checked().createFile(withDefaultStack(view(), caller, request), call),
    updateFile: (request, call) => checked().updateFile(ownFile(request), call),
    removeFile: (request, call) => checked().removeFile(ownFile(request), call),
    deployStack: async (request, call) => {
      ownStack(request.name);
      await proveImages(request.services);
      return checked().deployStack(request, call);
    },
    planStack: async (request, call) => {
      ownStack(request.name);
      await proveImages(request.services);
      return checked().planStack(request, call);
    },
    getStackFile: (request, call) => {
      requireDeployer(caller, { stack: request.name }, `read the file of the stack ${request.name}`);
      return checked().getStackFile(request, call);
    },
    rollBackStack: (request, call) => {
      ownStack(request.name);
      return checked().rollBackStack(request, call);
    },
    planStackRollback: (request, call) => {
      ownStack(request.name);
      return checked().planStackRollback(request, call);
    },
    removeStack: (request, call) => {
      ownStack(request.reference);
      return checked().removeStack(request, call);
    },
  } satisfies Partial<Control>;
}

function limitedRepositories({ caller, view, checked }: LimitedCall) {
  const ownStack = (name: string) =>
    requireDeployer(caller, { stack: name }, `change the repository of ${name}`);
  /** Takes no part of an ID, with which the path of a webhook could be guessed. */
  const find = (reference: string) =>
    [...view().repositories.values()].find(
      ({ id, spec }) =>
        may(caller, 'deploy', { stack: spec.name }) && (id === reference || isSameName(spec.name, reference)),
    );
  const own = <Request extends ObjectRequest>(request: Request): Request => {
    const { reference } = request;
    const found = find(reference);
    if (found !== undefined) return { ...request, reference: found.id };
    ownStack(reference);
    throw notFound(`No such repository: ${reference}`, { help: 'skep gitops ls lists the repositories' });
  };
  return {
    followRepository: async (spec, call) => {
      ownStack(spec.name);
      const before = find(spec.name);
      if (before !== undefined) requireLimitedRepository(caller, before.spec, 'change');
      return checked().followRepository({ ...spec, role: spec.role ?? 'deployer' }, call);
    },
    listRepositories: async (request, call) => {
      const { repositories } = await checked().listRepositories(request, call);
      const seen = repositories.filter(({ spec }) => may(caller, 'deploy', { stack: spec.name }));
      return { repositories: seen.map(shownRepository) };
    },
    removeRepository: async (request, call) => checked().removeRepository(own(request), call),
    suspendRepository: async (request, call) =>
      shownRepository(await checked().suspendRepository(own(request), call)),
    syncRepository: async (request, call) =>
      shownRepository(await checked().syncRepository(own(request), call)),
  } satisfies Partial<Control>;
}

export function limitedControl(limited: LimitedCall): Partial<Control> {
  const find = createFinders(limited);
  return {
    ...limitedReads(limited, find),
    ...selfLimited(limited),
    ...limitedRevisions(limited, find),
    ...limitedStreams(limited, find),
    ...limitedServiceChanges(limited, find),
    ...limitedStackChanges(limited, find),
    ...limitedRepositories(limited),
    ...limitedVolumes(limited),
    claimImage: limited.claimImage,
  };
}

type AnyHandler = (request: unknown, call: Call) => unknown;

export async function masked<Response>(caller: Caller, answer: Response): Promise<Awaited<Response>> {
  return maskResponse(await answer, !hasPermission(caller, 'deploy')) as Awaited<Response>;
}

export function answerLimited(
  limited: LimitedCall,
  name: keyof Control,
  request: unknown,
  call: Call,
): unknown {
  const method = controlMethods[name];
  const handler = limitedControl(limited)[name] as AnyHandler | undefined;
  if (handler === undefined) throw refusalOf(call.caller, method, SWARM_OPERATOR);
  const answer = handler(request, call);
  if (method.kind !== 'unary') return answer;
  return masked(call.caller, answer).then((one) => withVisibleWarnings(limited.view(), call.caller, one));
}
