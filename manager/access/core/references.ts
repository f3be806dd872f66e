// Whose volumes, secrets, networks and ports a service of a limited caller may name.

import { denied, type Holder, SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import type {
  Config,
  Network,
  PortConfig,
  Secret,
  Service,
  Share,
  TaskSpec,
} from '../../../lib/domain/objects.ts';
import type { SkepError } from '../../../lib/errors.ts';
import { hasListener } from '../../../lib/network/listening-ports.ts';
import { affinitiesOf, nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { fileIdOf, filesOfSpec } from '../../../lib/services/file-versions.ts';
import { containersOf, mountsOf } from '../../../lib/services/sidecars.ts';
import { slotsMounting, slotsOf, taskVolumesAt } from '../../../lib/services/task-volumes.ts';
import { mayMount, mayName, namedMounts, type VolumeMount } from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { swarmPortLookup } from '../../rules/networks/swarm-ports.ts';
import { isSameStack, isShared, placeOfService, stackOfName } from '../../rules/owners/places.ts';
import { recordedOwner } from '../../rules/owners/records.ts';
import { isAdminsCopy, ownerOfVolume, volumeExists, writesVolume } from '../../rules/owners/volume-owners.ts';
import { holdersOf, isOnStorage } from '../../rules/volumes/volume-places.ts';
import type { StoreView } from '../../store/store.ts';

/** A service that a limited caller wants to store. */
export interface Candidate {
  /** The state before the change. */
  readonly view: StoreView;
  readonly caller: Holder;
  readonly service: Service;
  readonly before: Service | undefined;
  /** Absent if the caller has a right only for this service, which may then keep what it has, and add nothing. */
  readonly stack: string | undefined;
  readonly stacks: ReadonlySet<string>;
  /** Finds a network, secret or config, also one that the same transaction creates. */
  readonly find: (id: string) => Network | Secret | Config | undefined;
  /** The images, with their digests, that a registry has just shown to the caller. */
  readonly provenImages: ReadonlySet<string>;
}

/** The ports at which daemons serve Docker's API, the dashboard and metrics, unless they are told otherwise. */
const PORTS_OF_DAEMONS: readonly number[] = [2376, 8443, 8947, 9323];
const FIRST_UNPRIVILEGED_PORT = 1024;

export function needsShare(
  { caller, service, stack }: Candidate,
  kind: Share['kind'],
  name: string,
  why: string,
): SkepError {
  const asked = `give service "${service.spec.name}" the ${kind} ${name}`;
  if (stack === undefined) {
    const help = 'a right for a single service only lets it keep what it has';
    return denied(caller, asked, 'the role deployer for a stack that may use it', help);
  }
  return denied(
    caller,
    `${asked}, ${why}`,
    'a share',
    `an admin can run: skep share add ${kind} ${name} --stack ${stack}`,
  );
}

/** Reports whether the caller's right for the candidate also covers the other service. */
export function isOwn({ view, service, stack }: Candidate, other: Service): boolean {
  const isItself = other.id === service.id || other.deployment?.ownerId === service.id;
  return isItself || isSameStack(stack, placeOfService(view, other).stack);
}

/** Reports whether a caller with a right for the service alone keeps something that the service has. */
function isKept({ stack, before }: Candidate, has: (task: TaskSpec) => boolean): boolean {
  return stack === undefined && before !== undefined && has(before.spec.task);
}

const OF_OTHERS = 'which does not belong to its stack';

function whyNotOwnName({ stack, stacks }: Candidate, name: string): string | undefined {
  if (isSameStack(stack, stackOfName(stacks, name)) && name.startsWith(`${stack}_`)) return undefined;
  return stack === undefined ? OF_OTHERS : `whose name is not one of its stack, such as ${stack}_data`;
}

function volumesOfSlots({ nodes }: StoreView, service: Service) {
  const places = [...nodes.values()].map(({ id, description }) => ({
    nodeId: id,
    hostname: description?.hostname ?? '',
  }));
  return slotsOf(service).flatMap((slot) => places.flatMap((place) => taskVolumesAt(slot, place)));
}

/**
 * Returns the names of a template from which the stack already has volumes, and which a later stack with a longer name
 * must not stop. Undefined for other templates, and for those whose names cannot be foreseen.
 */
function namesOfOwnTemplate(
  { view, stack, service, before }: Candidate,
  { source }: VolumeMount,
): ReadonlySet<string> | undefined {
  if (/\{\{(?!\s*\.(Service\.Name|Task\.Slot|Node\.(ID|Hostname))\s*\}\})/.test(source)) return undefined;
  const names = volumesOfSlots(view, service).flatMap(({ name, mount }) =>
    mount.source === source ? name : [],
  );
  const isUnchanged =
    before !== undefined && namedMounts(before.spec.task).some((had) => had.source === source);
  const isOwned =
    (isUnchanged && source.startsWith(`${stack}_`)) ||
    names.some((name) => isSameStack(stack, recordedOwner(view, 'volume', name)?.stack));
  return isOwned ? new Set(names) : undefined;
}

function whyNotOwnTemplate(candidate: Candidate, mount: VolumeMount): string | undefined {
  const { view, stack, stacks, service } = candidate;
  const [literal = ''] = mount.source
    .replace(/\{\{\s*\.Service\.Name\s*\}\}/g, service.spec.name)
    .split('{{');
  const names = namesOfOwnTemplate(candidate, mount);
  const isOwned = names !== undefined && literal.startsWith(`${stack}_`);
  const why = isOwned ? undefined : whyNotOwnName(candidate, literal);
  if (why !== undefined) return why;
  if (
    !isOwned &&
    [...stacks].some((other) => `${other}_`.startsWith(literal.toLowerCase()) && !isSameStack(other, stack))
  )
    return 'whose template can name a volume of another stack';
  const existing = new Set([...view.nodes.values()].flatMap(({ description }) => description?.volumes ?? []));
  const isNamed = (name: string) =>
    mayName(service.spec, mount, name) &&
    (!isOwned || names.has(name) || slotsMounting(service, name).length > 0);
  const other = [...existing].find((one) => isNamed(one) && whyNotOwnFolder(candidate, one) !== undefined);
  return other === undefined ? undefined : `whose template can name the volume ${other}`;
}

function whyNotOwnFolder(candidate: Candidate, name: string): string | undefined {
  const { view, stack } = candidate;
  const owner = ownerOfVolume(view, name);
  if (owner === undefined || !isSameStack(owner.stack, stack)) {
    const why =
      whyNotOwnName(candidate, name) ?? (owner === undefined ? whyNotFree(candidate, name) : OF_OTHERS);
    if (why !== undefined) return why;
  }
  return holdersOf(view, name).some((node) => isOnStorage(node, name))
    ? 'which has options of a driver'
    : undefined;
}

/** A volume without an owner is new, was made by hand, or was left under an earlier release. */
function whyNotFree(candidate: Candidate, name: string): string | undefined {
  const { view } = candidate;
  const users = [...view.services.values()].filter(({ spec }) => mayMount(spec, name));
  if (users.length > 0) return users.some((user) => isOwn(candidate, user)) ? undefined : OF_OTHERS;
  // shop_eu_data may have been left by the stack shop or by the stack shop_eu.
  const isAmbiguous = name.indexOf('_') !== name.lastIndexOf('_');
  return isAmbiguous && volumeExists(view, name)
    ? 'which exists and may be that of an earlier stack'
    : undefined;
}

function requireOwnVolumes(candidate: Candidate): void {
  const { view, service, stack } = candidate;
  const namesOf = (task: TaskSpec) =>
    mountsOf(task).flatMap((mount) => (mount.kind === 'volume' ? mount.source : []));
  for (const mount of namedMounts(service.spec.task)) {
    const name = mount.source;
    if (isShared(view, stack, 'volume', name)) continue;
    // A template can get another value from the labels.
    if (!/\{\{[^}]*Labels/.test(name) && isKept(candidate, (task) => namesOf(task).includes(name))) continue;
    const why = name.includes('{{') ? whyNotOwnTemplate(candidate, mount) : whyNotOwnFolder(candidate, name);
    if (why !== undefined) throw needsShare(candidate, 'volume', name, why);
  }
}

/** Further replicas give a template further names, which may have become those of another stack. */
export function requireOwnVolumesOfReplicas(candidate: Candidate, before: Service): void {
  const { view, service } = candidate;
  if (!namedMounts(service.spec.task).some(({ source }) => source.includes('{{'))) return;
  requireUnchangedCopies(candidate);
  const stack = stackOf(service);
  const namesOf = (one: Service) => new Set(volumesOfSlots(view, one).map(({ name }) => name));
  const had = namesOf(before);
  for (const name of namesOf(service)) {
    if (had.has(name) || !volumeExists(view, name)) continue;
    const owner = ownerOfVolume(view, name)?.stack;
    if (owner !== undefined && !isSameStack(owner, stack) && !isShared(view, stack, 'volume', name))
      throw needsShare(candidate, 'volume', name, OF_OTHERS);
  }
}

/** An admin's snapshot has to outlast the mistakes of a deployer. */
function requireUnchangedCopies(candidate: Candidate): void {
  const { view, service, before } = candidate;
  const stack = stackOf(service);
  for (const owner of view.owners.values()) {
    const { name, copyOf } = owner;
    if (!isAdminsCopy(owner) || !isSameStack(owner.stack, stack) || !writesVolume(view, service, name))
      continue;
    if (isShared(view, stack, 'volume', name) || (before && writesVolume(view, before, name))) continue;
    throw needsShare(candidate, 'volume', name, `an admin's copy of ${copyOf}, other than read-only`);
  }
}

function requireOwnObjects(candidate: Candidate): void {
  const { view, service, stack, find } = candidate;
  const objectsOf = (task: TaskSpec) => [
    ...task.networks.map(({ target }) => ({ kind: 'network' as const, id: target, name: target })),
    ...(['secret', 'config'] as const).flatMap((kind) =>
      containersOf(task).flatMap((container) =>
        filesOfSpec(container, kind).map(({ id = '', name }) => ({ kind, id, name })),
      ),
    ),
  ];
  for (const { kind, id, name: written } of objectsOf(service.spec.task)) {
    const object = find(id);
    const name = object?.spec.name ?? written;
    if (object !== undefined && (isSameStack(stack, stackOf(object)) || isShared(view, stack, kind, name)))
      continue;
    if (isKept(candidate, (task) => objectsOf(task).some((had) => fileIdOf(had.id) === fileIdOf(id))))
      continue;
    throw needsShare(candidate, kind, name, OF_OTHERS);
  }
}

/** The name of a service wins over an alias while it has an address, and a VIP is always there. */
function keepsName(service: Service): boolean {
  return stackOf(service) === undefined && service.spec.endpoint.mode === 'vip';
}

/** In a shared network, an alias could draw the requests for the full name of another stack's service. */
function requireOwnAliases(candidate: Candidate): void {
  const { view, caller, service, stack, stacks, find } = candidate;
  for (const { target, aliases } of service.spec.task.networks) {
    const network = find(target);
    if (network !== undefined && isSameStack(stack, stackOf(network))) continue;
    const had = candidate.before?.spec.task.networks.find((one) => one.target === target)?.aliases ?? [];
    const alias = aliases.find((name) => {
      // A later stack or service with this name does not block updates.
      if (had.includes(name)) return false;
      const plain = name.replace(/^tasks\./i, '');
      const owner = stackOfName(stacks, plain);
      const isReserved = owner !== undefined && !isSameStack(owner, stackOf(service));
      return (
        isReserved ||
        view.servicesBy.named(plain).some((other) => !isOwn(candidate, other) && !keepsName(other))
      );
    });
    if (alias === undefined) continue;
    const asked = `give service "${service.spec.name}" the alias ${alias}, which is a name of another service`;
    throw denied(
      caller,
      asked,
      SWARM_OPERATOR,
      'choose another alias; in a stack file, the key of a service is one too',
    );
  }
}

function requireOrdinaryPorts(candidate: Candidate): void {
  const { view, service, before, stack } = candidate;
  const keyOf = ({ publishedPort, protocol }: PortConfig) => `${publishedPort}/${protocol}`;
  const had = new Set(before?.spec.endpoint.ports.map(keyOf));
  const swarmPortOf = swarmPortLookup(view);
  const dashboards = [...view.nodes.values()].map(({ description }) =>
    Number(description?.dashboardAddress?.split(':').at(-1)),
  );
  for (const published of service.spec.endpoint.ports) {
    const port = published.publishedPort;
    const isOrdinary =
      swarmPortOf(published) === undefined &&
      port >= FIRST_UNPRIVILEGED_PORT &&
      !PORTS_OF_DAEMONS.includes(port) &&
      !dashboards.includes(port);
    if (port === 0 || had.has(keyOf(published)) || isShared(view, stack, 'port', String(port))) continue;
    if (!isOrdinary) throw needsShare(candidate, 'port', String(port), 'which programs of the nodes may use');
    if (hasListener(view.nodes.values(), published))
      throw needsShare(candidate, 'port', String(port), 'on which a program of a node listens');
  }
}

function requireOwnNeighbours(candidate: Candidate): void {
  const { view, caller, service } = candidate;
  const { name, dependsOn, task } = service.spec;
  const { near, apart } = affinitiesOf(task.placement);
  const rules = [...near, ...apart];
  const named = [
    ...(dependsOn?.items ?? []).flatMap((dependency) => view.servicesBy.named(dependency.service)),
    ...(rules.length === 0
      ? []
      : [...view.services.values()].filter(({ spec }) => rules.some(({ matches }) => matches(spec)))),
  ];
  const isUnchanged =
    isSameData(candidate.before?.spec.dependsOn, dependsOn) &&
    isSameData(candidate.before?.spec.task.placement, task.placement);
  if (isUnchanged) return;
  if (named.some((other) => !isOwn(candidate, other)))
    throw denied(caller, `tie service "${name}" to a service of another stack`, SWARM_OPERATOR);
  const constraints = parseConstraints(task.placement.constraints);
  const nodes = [...view.nodes.values()];
  const fitting = nodes.filter((node) => nodeMatches(constraints, node));
  // Without workers there is no choice.
  const hasWorkers = nodes.some(({ spec }) => spec.role === 'worker');
  if (hasWorkers && fitting.length > 0 && fitting.every(({ spec }) => spec.role === 'manager'))
    throw denied(caller, `place service "${name}" on managers only`, SWARM_OPERATOR, 'remove the constraint');
}

/** Throws PERMISSION_DENIED. */
export function requireOwnReferences(candidate: Candidate): void {
  requireOwnVolumes(candidate);
  requireUnchangedCopies(candidate);
  requireOwnObjects(candidate);
  requireOwnAliases(candidate);
  requireOrdinaryPorts(candidate);
  requireOwnNeighbours(candidate);
}
