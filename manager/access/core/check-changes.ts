// The check of a limited caller's transaction. It sees the finished objects, so it does not matter which entrance,
// method, flag or label has made them.

import { isLimitedRepository } from '../../../lib/access/repositories.ts';
import {
  allows,
  denied,
  describePlace,
  type Holder,
  may,
  type Place,
  rightsOf,
  SWARM_OPERATOR,
} from '../../../lib/access/rights.ts';
import type {
  Change,
  Config,
  Deploy,
  Network,
  Secret,
  Service,
  ServiceSpec,
  StoreObject,
} from '../../../lib/domain/objects.ts';
import { isWanted } from '../../../lib/domain/objects.ts';
import { isWebService } from '../../../lib/ingress/ingress.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { mayMount } from '../../../lib/services/volume-mounts.ts';
import { STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { hasLastChanges, plannedRemovals } from '../../rules/deploys/last-removals.ts';
import { asAsked } from '../../rules/deploys/shared-guards.ts';
import { mayNeedFile, newestNamed } from '../../rules/files/file-users.ts';
import { isSameStack, knownStacks, placeOfService, stackOfName } from '../../rules/owners/places.ts';
import { decideAbout } from '../../rules/rule.ts';
import {
  serviceWayToHost,
  specialSettingOf,
  specialSettingOfNetwork,
  wayToHost,
} from '../../rules/services/ordinary-fields.ts';
import { findObject } from '../../store/core/indexes.ts';
import type { StoreView } from '../../store/store.ts';
import { requireOwnImages } from './images.ts';
import { type Candidate, requireOwnReferences, requireOwnVolumesOfReplicas } from './references.ts';
import { requireLimitedRepository, requireOwnRepository } from './repositories.ts';
import { changesOnlyPaths, requireOwnReleases, requireOwnRoutes, requireSameLabelUse } from './routes.ts';

interface Check extends Pick<Candidate, 'view' | 'caller' | 'stacks' | 'find' | 'provenImages'> {
  /** The services that the transaction stores, by ID. */
  readonly services: ReadonlyMap<string, Service>;
}

type Named = Service | Network | Secret | Config;

/** Throws PERMISSION_DENIED unless the caller is a deployer there. `asked` continues "may not". */
export function requireDeployer(caller: Holder, place: Place, asked: string): void {
  if (may(caller, 'deploy', place)) return;
  const { stack, service } = place;
  throw denied(
    caller,
    asked,
    `the role deployer for ${describePlace(stack === undefined ? { service } : { stack })}`,
  );
}

/** A deployer of the whole swarm is one of each stack. What has no stack belongs to the operators. */
function requireStack({ caller }: Check, { kind, spec }: Named, verb: string): string {
  const stack = stackOf({ spec });
  const asked = `${verb} the ${kind} "${spec.name}"`;
  if (stack === undefined) {
    const help = verb === 'create' ? `deploy it in a stack, or add --label ${STACK_LABEL}=STACK` : undefined;
    throw denied(caller, `${asked} outside of a stack`, SWARM_OPERATOR, help);
  }
  requireDeployer(caller, { stack }, asked);
  return stack;
}

function requireReservedName(
  { caller, stacks }: Check,
  { kind, spec }: Named,
  stack: string | undefined,
): void {
  const owner = stackOfName(stacks, spec.name);
  if (stack === undefined ? owner === undefined : isSameStack(owner, stack)) return;
  const asked = `create the ${kind} "${spec.name}"${stack === undefined ? '' : ` in stack ${stack}`}`;
  if (owner !== undefined)
    throw denied(caller, asked, `stack ${owner}, for which the name is reserved`, 'choose another name');
  throw denied(caller, asked, SWARM_OPERATOR, `begin its name with ${stack}_`);
}

function requireSameLabel({ caller }: Check, before: Named, after: Named): void {
  if (stackOf(before) === stackOf(after)) return;
  throw denied(
    caller,
    `change the label ${STACK_LABEL} of the ${before.kind} "${before.spec.name}"`,
    SWARM_OPERATOR,
  );
}

function requireOwnObject(check: Check, before: Named | undefined, object: Named): void {
  const stack = requireStack(check, before ?? object, before === undefined ? 'create' : 'change');
  if (before === undefined) requireReservedName(check, object, stack);
  else requireSameLabel(check, before, object);
}

/** Scaling and restarting let nobody run other code, so they are also allowed for services with special settings. */
function isSameProgram(before: ServiceSpec, after: ServiceSpec): boolean {
  const task = { ...after.task, forceUpdate: before.task.forceUpdate };
  return isSameData(before, { ...after, mode: before.mode, task });
}

/** Returns the service for the checks of what it names; undefined if it names nothing new. */
function checkService(check: Check, service: Service): Candidate | undefined {
  const { view, caller } = check;
  const { spec } = service;
  const before = view.services.get(service.id);
  const label = stackOf(service);
  const stack = label !== undefined && may(caller, 'deploy', { stack: label }) ? label : undefined;
  const candidate = { ...check, service, before, stack };
  if (before === undefined) {
    const isGranted =
      label === undefined &&
      rightsOf(caller).some((right) => allows(right, 'deploy') && isSameName(right.service ?? '', spec.name));
    requireReservedName(check, service, isGranted ? undefined : requireStack(check, service, 'create'));
  } else {
    requireDeployer(caller, placeOfService(view, before), `change the service "${spec.name}"`);
    requireSameLabel(check, before, service);
    requireOwnVolumesOfReplicas(candidate, before);
    if (isSameProgram(before.spec, spec)) return undefined;
  }
  // Part of a change, such as the content of a secret, stays when an earlier version returns.
  const special =
    wayToHost(view, spec.task) ?? specialSettingOf(spec) ?? (before && serviceWayToHost(view, before));
  if (special !== undefined)
    throw denied(
      caller,
      `${before === undefined ? 'create' : 'change'} the service "${spec.name}" with ${special}`,
      SWARM_OPERATOR,
    );
  requireOwnReferences(candidate);
  requireOwnImages(candidate);
  return candidate;
}

/** Whoever writes a file of a privileged program, or of one that the nodes run themselves, can act in its place. */
function requireOrdinaryUsers({ view, caller }: Check, file: Secret | Config): void {
  const asked = `change the ${file.kind} "${file.spec.name}"`;
  for (const service of view.services.values()) {
    const special = mayNeedFile(service, file) ? serviceWayToHost(view, service) : undefined;
    if (special !== undefined)
      throw denied(caller, `${asked}, which a service with ${special} uses`, SWARM_OPERATOR);
  }
  const isNamed = ({ spec }: { readonly spec: { readonly secret?: string } }) =>
    isSameName(spec.secret ?? '', file.spec.name);
  const unlimited = [...view.repositories.values()].filter(({ spec }) => !isLimitedRepository(spec));
  if (file.kind === 'secret' && [...view.backups.values(), ...unlimited].some(isNamed))
    throw denied(caller, `${asked}, which a backup or a repository uses`, SWARM_OPERATOR);
}

function checkNetwork(check: Check, network: Network): void {
  const before = check.view.networks.get(network.id);
  requireOwnObject(check, before, network);
  const special = before === undefined ? specialSettingOfNetwork(network.spec) : undefined;
  if (special === undefined) return;
  throw denied(check.caller, `create the network "${network.spec.name}" with ${special}`, SWARM_OPERATOR);
}

/** The leader acts for a deploy without its caller, so what it will do has to be allowed now. */
function checkDeploy({ view, caller }: Check, { stack, scope, parts, rollbackOnFailure }: Deploy): void {
  if (scope === 'stack') requireDeployer(caller, { stack }, `change the stack ${stack}`);
  for (const { id, name, change, takers } of parts) {
    const service = view.services.get(id);
    if (service === undefined) continue;
    requireDeployer(caller, placeOfService(view, service), `change the service "${name}"`);
    // It would return with whatever the caller has put into its secrets meanwhile.
    const special =
      (rollbackOnFailure || takers?.hasTurn) && (change === 'removed' || change === 'pruned')
        ? serviceWayToHost(view, service)
        : undefined;
    if (special !== undefined)
      throw denied(
        caller,
        `have a rollback create the service "${name}" with ${special}`,
        SWARM_OPERATOR,
        `remove it first: skep service rm ${name}`,
      );
  }
}

/** Checks a new or changed object other than a service. */
function checkStored(check: Check, object: StoreObject): void {
  const { view, caller, services } = check;
  switch (object.kind) {
    case 'network':
      checkNetwork(check, object);
      return;
    case 'secret':
    case 'config':
      requireOwnObject(check, newestNamed(view[`${object.kind}s`], object.spec.name), object);
      requireOrdinaryUsers(check, object);
      return;
    case 'repository':
      requireDeployer(caller, { stack: object.spec.name }, `change the repository of ${object.spec.name}`);
      requireOwnRepository(view, caller, object);
      return;
    case 'stack':
      requireDeployer(caller, { stack: object.name }, `change the stack ${object.name}`);
      return;
    case 'deploy':
      checkDeploy(check, object);
      return;
    case 'revision':
      if (mayDeployService(check, object.serviceId)) return;
      break;
    case 'task':
      // A rollback stops tasks and records ended ones. Its service is checked by itself.
      if (services.has(object.serviceId) && !isWanted(object)) return;
      break;
    case 'volume': {
      if (!isSameData(object.spec.replicas, view.volumes.get(object.id)?.spec.replicas)) {
        const help = 'leave x-replicas out, or as an admin has set it; the volume keeps its copies';
        throw denied(
          caller,
          `change the copies of ${object.id}, which take room on two nodes`,
          SWARM_OPERATOR,
          help,
        );
      }
      // The record that comes with the first mount, which was checked with its service.
      const isMounted = [...services.values()].some(({ spec }) => mayMount(spec, object.id));
      if (isMounted && !view.volumes.has(object.id)) return;
      break;
    }
    case 'cluster':
      if (!changesOnlyPaths(view, object)) break;
      requireOwnReleases(view, caller, object, services.size > 0);
      return;
    case 'backup':
      throw denied(
        caller,
        `set up a backup of ${object.spec.volume}, which nodes write as root`,
        SWARM_OPERATOR,
        'leave x-backup out; the backups that an admin has set up go on',
      );
    default:
  }
  throw denied(caller, `change a ${object.kind}`, SWARM_OPERATOR);
}

function checkRemoved(check: Check, object: StoreObject): void {
  const { view, caller } = check;
  switch (object.kind) {
    case 'service':
      requireDeployer(caller, placeOfService(view, object), `remove the service "${object.spec.name}"`);
      return;
    case 'network':
    case 'secret':
    case 'config':
      requireStack(check, object, 'remove');
      if (object.kind !== 'network') requireOrdinaryUsers(check, object);
      return;
    case 'repository':
      requireDeployer(caller, { stack: object.spec.name }, `remove the repository of ${object.spec.name}`);
      requireLimitedRepository(caller, object.spec, 'remove');
      return;
    case 'revision':
      if (mayDeployService(check, object.serviceId)) return;
      break;
    default:
  }
  throw denied(caller, `remove a ${object.kind}`, SWARM_OPERATOR);
}

/** True too for a service that is not stored yet, which is checked by itself. */
function mayDeployService({ view, caller }: Check, serviceId: string): boolean {
  const service = view.services.get(serviceId);
  return service === undefined || may(caller, 'deploy', placeOfService(view, service));
}

/**
 * Throws PERMISSION_DENIED unless a limited caller may make all the changes. `provenImages` are the images, with
 * their digests, that a registry has just shown to this caller.
 */
export function requireAllowedChanges(
  view: StoreView,
  caller: Holder,
  changes: readonly Change[],
  provenImages: ReadonlySet<string> = new Set(),
): void {
  const objects = changes.flatMap((change) => (change.kind === 'put' ? [change.object] : []));
  const added = new Map(objects.map((object) => [object.id, object]));
  const services = new Map(
    objects.flatMap((object) => (object.kind === 'service' ? [[object.id, object] as const] : [])),
  );
  const stacks = new Set(knownStacks(view));
  for (const object of objects) {
    const stack = 'spec' in object && 'labels' in object.spec ? stackOf({ spec: object.spec }) : undefined;
    if (stack !== undefined && may(caller, 'deploy', { stack })) stacks.add(stack.toLowerCase());
  }
  const find = (id: string) => {
    const object = view.networks.get(id) ?? view.secrets.get(id) ?? view.configs.get(id) ?? added.get(id);
    return object?.kind === 'network' || object?.kind === 'secret' || object?.kind === 'config'
      ? object
      : undefined;
  };
  const check: Check = { view, caller, stacks, find, provenImages, services };
  const candidates = [...services.values()].flatMap(
    (service) => decideAbout(service.spec.name, () => checkService(check, service)) ?? [],
  );
  for (const change of changes) {
    if (change.kind === 'remove') {
      const object = findObject(view, change.objectKind, change.id);
      if (object !== undefined) checkRemoved(check, object);
    } else if (change.object.kind !== 'service') checkStored(check, change.object);
  }
  const isOnWeb = (service: Service | undefined) => service !== undefined && isWebService(service.spec);
  const touchesWeb = changes.some((change) => {
    const id = change.kind === 'put' ? change.object.id : change.id;
    return isOnWeb(view.services.get(id)) || isOnWeb(services.get(id));
  });
  const mayChange = (id: string) => mayDeployService(check, id);
  requireSameLabelUse({ view, caller, mayChange }, changes);
  if (touchesWeb) requireOwnRoutes({ view, caller, mayChange }, changes, candidates);
  const deploy = objects.find((object) => object.kind === 'deploy');
  if (deploy === undefined || !hasLastChanges(deploy)) return;
  const others = asAsked(changes).filter((change) => change.kind === 'remove' || change.object !== deploy);
  requireAllowedChanges(view, caller, [...others, ...plannedRemovals(view, deploy)], provenImages);
}
