// The services and tasks that mount a volume, by its name or through a template.

import {
  isTerminal,
  isWanted,
  type Service,
  type ServiceSpec,
  type Task,
  type Volume,
} from '../../../lib/domain/objects.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { addValue, type Multimap } from '../../../lib/lists.ts';
import { nodeMatches, parseConstraints } from '../../../lib/placement/placement.ts';
import { maxReplicasOf } from '../../../lib/services/autoscale.ts';
import { REFERENCES, specsInUse } from '../../../lib/services/references.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import {
  isFolder,
  type Mounter,
  namingOf,
  slotMounts,
  slotsMounting,
  type TaskVolume,
  taskVolumes,
  taskVolumesAt,
} from '../../../lib/services/task-volumes.ts';
import {
  hasVolumeTemplates,
  isCopyName,
  mayMount,
  mayWrite,
  namedMounts,
} from '../../../lib/services/volume-mounts.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import type { StoreView } from '../../store/store.ts';

type Services = Pick<StoreView, 'services'>;

/** Reports whether a task of this version may mount the volume. A name after a node only has to fit the template. */
function isMounting(service: Pick<Service, 'id' | 'spec'>, name: string): boolean {
  if (slotsMounting(service, name).length > 0) return true;
  const { spec } = service;
  const dependsOnNode = namedMounts(spec.task)
    .map(({ source }) => namingOf(source))
    .some((naming) => naming === 'node' || (naming === 'slot' && isPerNode(spec.mode)));
  return dependsOnNode && mayMount(spec, name) && !isCopyName(name);
}

/** Returns the services whose current version mounts the volume. */
export function servicesMounting({ services }: Services, name: string): readonly Service[] {
  return [...services.values()].filter((service) => isMounting(service, name));
}

/** Returns the services that would write to the volume after a rollback, also of an update that has completed. */
export function previousWriters({ services }: Services, name: string): readonly Service[] {
  return [...services.values()].filter(
    ({ id, previousSpec: spec }) =>
      spec !== undefined && mayWrite(spec, name) && isMounting({ id, spec }, name),
  );
}

/** Reports whether all replicas of a service could run on whichever node the writer gets. */
function canFollow({ nodes }: StoreView, spec: ServiceSpec, writer: ServiceSpec): boolean {
  const { constraints, maxReplicasPerNode } = spec.task.placement;
  const hasHostPort = spec.endpoint.ports.some(
    ({ publishMode, publishedPort }) => publishMode === 'host' && publishedPort !== 0,
  );
  const limit = hasHostPort ? 1 : maxReplicasPerNode;
  if (limit > 0 && maxReplicasOf(spec) > limit) return false;
  const own = parseConstraints(constraints);
  const ofWriter = parseConstraints(writer.task.placement.constraints);
  return [...nodes.values()].every((node) => !nodeMatches(ofWriter, node) || nodeMatches(own, node));
}

/** Reports whether a service reads the folder of any node, and can still run if the data of the writer exists once. */
export function yieldsToWriter(
  view: StoreView,
  { spec, hasSeparateVolumes }: Service,
  writer: ServiceSpec,
  name: string,
): boolean {
  if (hasSeparateVolumes !== true || mayWrite(spec, name) || !mayWrite(writer, name)) return false;
  return isPerNode(spec.mode) || canFollow(view, spec, writer);
}

/** Returns a function that finds the services whose tasks may mount a volume, also with a version that may return. */
export function createMountLookup({ services }: Services): (name: string) => readonly Service[] {
  let lookup: ReturnType<typeof indexMounts> | undefined;
  return (name) => {
    lookup ??= indexMounts(services);
    return lookup(name);
  };
}

function indexMounts(services: Services['services']): (name: string) => readonly Service[] {
  const all = [...services.values()].flatMap((service) =>
    specsInUse(service).map((spec) => ({ service, id: service.id, spec })),
  );
  const mounts = all.flatMap(({ service, spec }) =>
    REFERENCES.volume(spec).map((source) => ({ source, service })),
  );
  const bySource = Map.groupBy(mounts, ({ source }) => source);
  const withTemplates = all.filter(({ spec }) => hasVolumeTemplates(spec.task));
  return (name) => {
    const matching = withTemplates.filter(
      (version) => (mayMount(version.spec, name) && !isCopyName(name)) || isMounting(version, name),
    );
    return [...new Set([...(bySource.get(name) ?? []), ...matching].map(({ service }) => service))];
  };
}

/** Returns the named volumes of a task; once it has a node, also those that are named after it. */
export function volumesOfTask({ nodes }: Pick<StoreView, 'nodes'>, task: Task): readonly TaskVolume[] {
  const hostname = nodes.get(task.nodeId)?.description?.hostname;
  return hostname === undefined ? taskVolumes(task) : taskVolumesAt(task, { nodeId: task.nodeId, hostname });
}

/** Returns the tasks that mount a volume of this name, in any state and on any node. */
export type TaskLookup = (name: string) => readonly Task[];

/** The lookup reads the tasks of each service once, for any number of volumes. */
export function createTaskLookup(view: Pick<StoreView, 'services' | 'nodes' | 'tasksOfService'>): TaskLookup {
  const byName: Multimap<string, Task> = new Map();
  const read = new Set<string>();
  const servicesOf = createMountLookup(view);
  return (name) => {
    const ids = new Set(servicesOf(name).map(({ id }) => id));
    for (const id of ids) {
      for (const task of read.has(id) ? [] : view.tasksOfService(id)) {
        for (const each of new Set(volumesOfTask(view, task).map((volume) => volume.name)))
          addValue(byName, each, task);
      }
      read.add(id);
    }
    return (byName.get(name) ?? []).filter(({ serviceId }) => ids.has(serviceId));
  };
}

export function tasksMounting(view: StoreView, name: string): readonly Task[] {
  return createTaskLookup(view)(name);
}

/** Returns the names of those tasks that should have their volumes on the node. */
export function usersOn(tasks: readonly Task[], nodeId: string): readonly string[] {
  return tasks
    .filter((task) => task.nodeId === nodeId && isWanted(task) && !isTerminal(task.status.state))
    .map(taskName);
}

/** Returns the slots of a service whose volumes have a record, lowest first; by default, a record of its stack. */
export function slotsWithVolumes(
  { volumes }: Pick<StoreView, 'volumes'>,
  service: Service,
  isCounted = (volume: Volume): boolean =>
    volume.keptFor === service.spec.name || stackOf(volume) === stackOf(service),
): readonly Mounter[] {
  if (slotMounts(service.spec.task).length === 0) return [];
  const slots = [...volumes.values()]
    .filter(isCounted)
    .flatMap(({ spec: { name } }) =>
      slotsMounting(service, name).filter((slot) =>
        taskVolumes(slot).some((one) => one.name === name && one.naming === 'slot'),
      ),
    );
  return [...new Map(slots.map((slot) => [slot.slot, slot])).values()].sort(
    (left, right) => left.slot - right.slot,
  );
}

function writesAsSlot(service: Service, name: string): boolean {
  const volumes =
    service.spec.mode.kind === 'replicated' ? slotsMounting(service, name).flatMap(taskVolumes) : [];
  return volumes.some(
    (one) => one.name === name && one.naming === 'slot' && isFolder(one) && !one.mount.readOnly,
  );
}

/** Returns the services whose slots write to a volume of the same name as this one's. In one stack, that is intended. */
export function rivalsOf({ services }: Services, service: Service, name: string): readonly Service[] {
  const stack = stackOf(service);
  const isUnrelated = (other: Service) =>
    other.id !== service.id && (stack === undefined || stackOf(other) !== stack);
  return writesAsSlot(service, name)
    ? [...services.values()].filter((other) => isUnrelated(other) && writesAsSlot(other, name))
    : [];
}
