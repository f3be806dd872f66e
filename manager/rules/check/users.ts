// Who uses an object. Removals, prunes and the lists that explain them all ask here.

import {
  type Config,
  hasReached,
  isTerminal,
  isWanted,
  type Network,
  type Secret,
  type Service,
  type Task,
  type Volume,
} from '../../../lib/domain/objects.ts';
import { ingressOf } from '../../../lib/ingress/ingress.ts';
import { shortList } from '../../../lib/lists.ts';
import { fileIdOf } from '../../../lib/services/file-versions.ts';
import type { ReferenceKind } from '../../../lib/services/references.ts';
import { REFERENCES, specsInUse } from '../../../lib/services/references.ts';
import { isReleasing } from '../../../lib/services/release.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { StoreView } from '../../store/store.ts';
import { recoveryOf } from '../swarm/recovery.ts';
import { isUnderWay } from '../versions/phase.ts';
import { createMountLookup } from '../volumes/volume-users.ts';

export type Usable = Network | Secret | Config | Volume;

export type ObjectUser =
  /** `earlier-version`: only the previous specification of the service needs the object. */
  | { readonly kind: 'service' | 'earlier-version'; readonly name: string; readonly service: Service }
  | { readonly kind: 'task'; readonly name: string; readonly task: Task }
  | { readonly kind: 'container'; readonly name: string; readonly nodeName: string }
  | { readonly kind: 'swarm-backup' | 'repository' | 'volume-backup'; readonly name: string };

/** Returns the services whose tasks may need what has this key, oldest first. */
export function servicesUsing(
  { servicesBy }: Pick<StoreView, 'servicesBy'>,
  kind: ReferenceKind,
  key: string,
): readonly Extract<ObjectUser, { readonly service: Service }>[] {
  return servicesBy
    .referringTo(kind, key)
    .toSorted((left, right) => left.createdAtMs - right.createdAtMs)
    .flatMap((service) => {
      const spec = specsInUse(service).find((version) => REFERENCES[kind](version).includes(key));
      if (spec === undefined) return [];
      return { kind: spec === service.spec ? 'service' : 'earlier-version', name: spec.name, service };
    });
}

function isPublished({ spec }: Service): boolean {
  return (
    spec.endpoint.ports.some(({ publishMode }) => publishMode === 'ingress') || ingressOf(spec) !== undefined
  );
}

function* networkUsers(view: StoreView, { id, spec }: Network): Generator<ObjectUser, void> {
  const services = servicesUsing(view, 'network', id);
  yield* services;
  for (const service of spec.ingress ? view.services.values() : [])
    if (isPublished(service)) yield { kind: 'service', name: service.spec.name, service };
  for (const task of view.tasksOfNetwork(id))
    if (!isTerminal(task.status.state)) yield { kind: 'task', name: task.serviceName, task };
  // Until its update ends, a task restarts with its own version, and has no address in between.
  for (const service of services.length === 0 ? view.services.values() : []) {
    if (service.updateStatus?.state.endsWith('completed') !== false) continue;
    for (const task of view.tasksOfService(service.id).filter(isWanted)) {
      const isBetweenRuns = task.attachments.length === 0 || isTerminal(task.status.state);
      if (isBetweenRuns && task.spec.networks.some(({ target }) => target === id))
        yield { kind: 'task', name: task.serviceName, task };
    }
  }
  for (const { networkId, containerName: name, nodeId } of view.attachments.values()) {
    if (networkId === id)
      yield { kind: 'container', name, nodeName: view.nodes.get(nodeId)?.description?.hostname ?? nodeId };
  }
}

function* secretUsers(view: StoreView, { id, spec: { name } }: Secret): Generator<ObjectUser, void> {
  yield* servicesUsing(view, 'secret', fileIdOf(id));
  for (const { spec } of recoveryOf(view).backups)
    if (isSameName(spec.secret ?? '', name)) yield { kind: 'swarm-backup', name: spec.to };
  for (const { spec } of view.repositories.values())
    if (isSameName(spec.secret, name)) yield { kind: 'repository', name: spec.name };
  for (const { spec } of view.backups.values())
    if (isSameName(spec.secret, name)) yield { kind: 'volume-backup', name: spec.volume };
}

function volumeUsers(view: StoreView, { id }: Volume): readonly ObjectUser[] {
  const named = servicesUsing(view, 'volume', id);
  if (named.length > 0) return named;
  return createMountLookup(view)(id).map((service) => ({
    kind: 'service',
    name: service.spec.name,
    service,
  }));
}

/** For a secret or config, returns the users of all its versions. */
export function usersOfObject(view: StoreView, object: Usable): readonly ObjectUser[] {
  switch (object.kind) {
    case 'network':
      return [...networkUsers(view, object)];
    case 'secret':
      return [...secretUsers(view, object)];
    case 'config':
      return servicesUsing(view, 'config', fileIdOf(object.id));
    case 'volume':
      return object.isOfNode === true ? [] : volumeUsers(view, object);
  }
}

/** Reports whether all users of the network are tasks that are stopping, or versions that are being replaced. */
export function isSoonUnused(view: StoreView, network: Network): boolean {
  const users = network.spec.ingress ? [] : usersOfObject(view, network);
  const isLeaving = (user: ObjectUser): boolean => {
    if (user.kind === 'earlier-version') {
      const { service } = user;
      return (isUnderWay(service) || service.updateStatus?.state === 'completed') && !isReleasing(service);
    }
    if (user.kind !== 'task') return false;
    return !view.services.has(user.task.serviceId) || hasReached(user.task.desiredState, 'SHUTDOWN');
  };
  return users.length > 0 && users.every(isLeaving);
}

function describeUser(user: ObjectUser): string {
  switch (user.kind) {
    case 'service':
    case 'earlier-version':
    case 'task':
      return `service "${user.name}"`;
    case 'container':
      return `container "${user.name}" on node "${user.nodeName}"`;
    case 'swarm-backup':
      return 'the backups of the swarm';
    case 'repository':
      return `the repository of the stack ${user.name}`;
    case 'volume-backup':
      return `the backups of volume ${user.name}`;
  }
}

/** Returns the names of some users and the number of the others, for a message; empty when there are none. */
export function describeUsers(users: readonly ObjectUser[]): string {
  return shortList([...new Set(users.map(describeUser))]);
}
