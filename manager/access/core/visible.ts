// The part of the state that a caller may see.

import { accessOf } from '../../../lib/access/accounts.ts';
import { type Holder, may, seesEverything } from '../../../lib/access/rights.ts';
import type {
  Cluster,
  Config,
  Deploy,
  Event,
  Network,
  Node,
  Secret,
  Service,
  Task,
} from '../../../lib/domain/objects.ts';
import { imageWithoutDigest } from '../../../lib/images/image-reference.ts';
import { claimedAddresses } from '../../../lib/ingress/ingress.ts';
import { imageTest } from '../../../lib/services/hidden-volumes.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import { mayNeedFile } from '../../rules/files/file-users.ts';
import { ownerOfImage, repositoryOfImage } from '../../rules/owners/image-owners.ts';
import { placeOfService } from '../../rules/owners/places.ts';
import { recordedOwner } from '../../rules/owners/records.ts';
import { firstOwnerOfVolume, hasVolume } from '../../rules/owners/volume-owners.ts';
import { createMountLookup } from '../../rules/volumes/volume-users.ts';
import { createServiceIndex, type Tables } from '../../store/core/indexes.ts';
import { createJournal } from '../../store/core/journal.ts';
import type { StoreView, WaitingTasks } from '../../store/store.ts';

function once<Value>(compute: () => Value): () => Value {
  let known: { readonly value: Value } | undefined;
  return () => {
    known ??= { value: compute() };
    return known.value;
  };
}

function filtered<Item>(
  all: ReadonlyMap<string, Item>,
  isVisible: (item: Item) => boolean,
): () => ReadonlyMap<string, Item> {
  return once(() => new Map([...all].filter(([, item]) => isVisible(item))));
}

export function seesService(view: StoreView, caller: Holder, service: Service): boolean {
  return may(caller, 'view', placeOfService(view, service));
}

/** The tasks of a removed service can be seen while their stack waits for them. */
export function seesTask(view: StoreView, caller: Holder, { serviceId }: Pick<Task, 'serviceId'>): boolean {
  const service = view.services.get(serviceId);
  if (service !== undefined) return seesService(view, caller, service);
  const stack = [...view.stacks.values()].find(({ leavingServices }) => leavingServices.includes(serviceId));
  return may(caller, 'view', { stack: stack?.name });
}

/** Reports whether the object belongs to a stack that the caller may see, or is shared with one. */
export function ownsOrShares(view: StoreView, caller: Holder, object: Network | Secret | Config): boolean {
  return (
    may(caller, 'view', { stack: stackOf(object) }) ||
    accessOf(view.cluster).shares.some(
      ({ kind, name, stack }) =>
        kind === object.kind && isSameName(name, object.spec.name) && may(caller, 'view', { stack }),
    )
  );
}

/** Returns a test for the volumes of the caller's stacks, and those that its services mount. */
export function createVolumeFilter(view: StoreView, caller: Holder): (name: string) => boolean {
  const servicesOf = createMountLookup(view);
  return (name) => {
    const owner = recordedOwner(view, 'volume', name) ?? firstOwnerOfVolume(view, name, servicesOf);
    if (may(caller, 'view', { stack: owner?.stack })) return true;
    return servicesOf(name).some(
      (service) =>
        seesService(view, caller, service) && (owner === undefined || hasVolume(view, service, name)),
    );
  };
}

/** The middlewares of the swarm contain hashes of passwords, and the values of headers. */
function withoutSecrets(cluster: Cluster): Cluster {
  const { id, version, createdAtMs, updatedAtMs, routerSubnet, lastRaftId, encryptionStage } = cluster;
  const { ingress, acme: _, keptSettings: _kept, ...spec } = cluster.spec;
  return {
    ...{ kind: 'cluster', id, version, createdAtMs, updatedAtMs, routerSubnet, lastRaftId },
    ...(encryptionStage === undefined ? {} : { encryptionStage }),
    spec: { ...spec, ...(ingress && { ingress: { ...ingress, middlewares: {} } }) },
    rootAuthority: { certificatePem: cluster.rootAuthority.certificatePem, keyPem: '' },
    joinTokens: { worker: '', manager: '' },
    unlockKey: '',
    storeAddress: '',
  };
}

/** Leaves the images and volumes of these services, and the images that the caller has built for the next ones. */
function nodeFor(
  node: Node,
  services: readonly Service[],
  isOwnImage: (name: string) => boolean,
  seesVolume: (name: string) => boolean,
): Node {
  if (node.description === undefined) return node;
  const {
    volumeDetails: _,
    symptoms: _symptoms,
    listeningPorts: _listeningPorts,
    unreached: _unreached,
    keptState: _keptState,
    webProblems,
    fullDisk,
    ...rest
  } = node.description;
  const description = {
    ...rest,
    ...(fullDisk && { fullDisk: { percent: fullDisk.percent, sinceMs: fullDisk.sinceMs } }),
  };
  const containers = services.flatMap(({ spec }) => containersOf(spec.task));
  const tests = containers.map(imageTest);
  const images = description.images.filter(
    (image) =>
      tests.some((isUsed) => isUsed(image)) ||
      image.localReferences.some(isOwnImage) ||
      containers.some((used) => image.references.includes(imageWithoutDigest(used.image))),
  );
  const volumes = (description.volumes ?? []).filter(seesVolume);
  const items = webProblems?.items.filter(({ serviceId }) => services.some(({ id }) => id === serviceId));
  return {
    ...node,
    description: { ...description, images, volumes, ...(items && { webProblems: { items } }) },
  };
}

function seesDeploy(view: StoreView, caller: Holder, { stack, scope, parts }: Deploy): boolean {
  if (stack !== '' && may(caller, 'view', { stack })) return true;
  const service = scope === 'service' ? view.services.get(parts[0]?.id ?? '') : undefined;
  return service !== undefined && seesService(view, caller, service);
}

/** Returns the tables of a caller who may see some stacks or services. Each one is made when it is first read. */
function visibleTables(view: StoreView, caller: Holder) {
  const services = filtered(view.services, (service) => seesService(view, caller, service));
  const list = once(() => [...services().values()]);
  const isOwnImage = (name: string) =>
    may(caller, 'deploy', { stack: ownerOfImage(view, repositoryOfImage(name) ?? '')?.stack });
  const seesVolume = createVolumeFilter(view, caller);
  const seesFile = (file: Secret | Config) =>
    ownsOrShares(view, caller, file) || list().some((one) => mayNeedFile(one, file));
  const hosts = once(
    () =>
      new Set(list().flatMap(({ spec }) => claimedAddresses(spec).map((address) => address.split('/')[0]))),
  );
  const serviceIds = once(() =>
    [...view.servicesWithTasks()].filter((serviceId) => seesTask(view, caller, { serviceId })),
  );
  return {
    services,
    servicesBy: once(() => createServiceIndex(services())),
    tasks: once(
      () =>
        new Map(
          serviceIds().flatMap((id) => view.tasksOfService(id).map((task) => [task.id, task] as const)),
        ),
    ),
    nodes: once(
      () => new Map([...view.nodes].map(([id, node]) => [id, nodeFor(node, list(), isOwnImage, seesVolume)])),
    ),
    networks: filtered(
      view.networks,
      (network) =>
        network.spec.ingress ||
        ownsOrShares(view, caller, network) ||
        list().some(({ spec }) => spec.task.networks.some(({ target }) => target === network.id)),
    ),
    secrets: filtered(view.secrets, seesFile),
    configs: filtered(view.configs, seesFile),
    revisions: filtered(view.revisions, ({ serviceId }) => services().has(serviceId)),
    stacks: filtered(view.stacks, ({ name }) => may(caller, 'view', { stack: name })),
    volumes: filtered(view.volumes, ({ spec }) => seesVolume(spec.name)),
    certificates: filtered(view.certificates, ({ names }) => names.every((name) => hosts().has(name))),
    repositories: filtered(view.repositories, ({ spec }) => may(caller, 'view', { stack: spec.name })),
    deploys: filtered(view.deploys, (deploy) => seesDeploy(view, caller, deploy)),
    backups: filtered(view.backups, () => false),
    owners: filtered(view.owners, ({ stack }) => may(caller, 'view', { stack })),
    attachments: filtered(view.attachments, () => false),
    alerts: filtered(view.alerts, () => false),
  } satisfies Record<keyof Tables | 'servicesBy', unknown>;
}

/** Returns the view of a limited caller. Like `view`, it is valid until the next change. */
export function visibleView(view: StoreView, caller: Holder): StoreView {
  const cluster = view.cluster && withoutSecrets(view.cluster);
  if (seesEverything(caller)) return { ...view, cluster };
  const sees = (serviceId: string) => seesTask(view, caller, { serviceId });
  const ofVisible = (tasks: readonly Task[]) => tasks.filter(({ serviceId }) => sees(serviceId));
  const waiting = ({ services, of }: WaitingTasks): WaitingTasks => ({
    services: () => [...services()].filter(sees),
    of: (id) => (sees(id) ? of(id) : []),
  });
  const lookups: Omit<StoreView, keyof Tables | 'servicesBy'> = {
    index: view.index,
    cluster,
    tasksOfService: (id) => (sees(id) ? view.tasksOfService(id) : []),
    tasksOfNode: (id) => ofVisible(view.tasksOfNode(id)),
    tasksOfNetwork: (id) => ofVisible(view.tasksOfNetwork(id)),
    nodesWithTasks: () => view.nodesWithTasks(),
    servicesWithTasks: () => [...view.servicesWithTasks()].filter(sees),
    newTasks: waiting(view.newTasks),
    pendingTasks: waiting(view.pendingTasks),
    useOfNode: (id) => view.useOfNode(id),
    revisionsOfService: (id) => (sees(id) ? view.revisionsOfService(id) : []),
    servicesWithRevisions: () => [...view.servicesWithRevisions()].filter(sees),
    deploysBy: {
      ofStack: (name) => view.deploysBy.ofStack(name).filter((deploy) => seesDeploy(view, caller, deploy)),
      ofService: (id) => view.deploysBy.ofService(id).filter((deploy) => seesDeploy(view, caller, deploy)),
    },
    // Results that are cached by the journal must not mix with those of the whole state.
    journal: createJournal(),
  };
  const getters = Object.entries(visibleTables(view, caller)).map(([name, get]) => [
    name,
    { get, enumerable: true },
  ]);
  return Object.defineProperties(lookups, Object.fromEntries(getters)) as StoreView;
}

/** The ID of a repository is the path of its webhook. */
function withoutWebhook(event: Event): Event {
  return event.type === 'repository' ? { ...event, id: event.attributes.name ?? '' } : event;
}

/** Returns the events that the caller may see. Those of a removed object count for the stack that it had. */
export function visibleEvents(view: StoreView, caller: Holder, all: readonly Event[]): readonly Event[] {
  const events = all.map(withoutWebhook).map((event) => withoutOutput(caller, event));
  if (seesEverything(caller)) return events;
  const visible = visibleView(view, caller);
  return events.filter(({ type, id, attributes, scope, stack }) => {
    const seesIn = (
      table: 'services' | 'networks' | 'secrets' | 'configs',
      objectId = '',
      service?: string,
    ) => (view[table].has(objectId) ? visible[table].has(objectId) : may(caller, 'view', { stack, service }));
    if (type === 'node') return true;
    if (type === 'repository') return may(caller, 'view', { stack: id });
    if (type === 'task') return seesIn('services', attributes['service.id'], attributes['service.name']);
    // The labels of a container can claim any service, so only the store counts.
    if (type === 'container') return visible.tasks.has(id);
    if (scope !== 'swarm' || type === 'image' || type === 'volume') return false;
    return seesIn(`${type}s`, id, type === 'service' ? attributes.name : undefined);
  });
}

/** The message of a repository can have the output of a build, which is only for those who may deploy. */
function withoutOutput(caller: Holder, event: Event): Event {
  if (event.type !== 'repository' || may(caller, 'deploy', { stack: event.id })) return event;
  const kept = Object.entries(event.attributes).filter(([name]) => !name.startsWith('message'));
  return { ...event, attributes: Object.fromEntries(kept) };
}
