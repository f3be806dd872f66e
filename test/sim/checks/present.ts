import type { Change, Node, Service, Task, Volume } from '../../../lib/domain/objects.ts';
import { createRunMemory, type RunMemory } from './dependencies.ts';

/** The services, nodes, tasks and volumes of a cluster at one moment. */
export interface Moment {
  readonly services: ReadonlyMap<string, Service>;
  readonly nodes: ReadonlyMap<string, Node>;
  readonly tasks: ReadonlyMap<string, Task>;
  readonly volumes: ReadonlyMap<string, Volume>;
  tasksOfService(serviceId: string): readonly Task[];
}

/** The state after each single change of an entry, because an entry can combine several decisions. */
export interface Present extends Moment {
  readonly runs: RunMemory;
  /** Applies a change, and returns the previous version of the changed task. */
  apply(change: Change): Task | undefined;
}

export function createPresent(): Present {
  const services = new Map<string, Service>();
  const nodes = new Map<string, Node>();
  const tasks = new Map<string, Task>();
  const volumes = new Map<string, Volume>();
  const idsByService = new Map<string, Set<string>>();
  const forget = (id: string): void => {
    const task = tasks.get(id);
    if (task === undefined) return;
    tasks.delete(id);
    idsByService.get(task.serviceId)?.delete(id);
  };
  const present: Present = {
    runs: createRunMemory(),
    services,
    nodes,
    tasks,
    volumes,
    tasksOfService: (serviceId) =>
      [...(idsByService.get(serviceId) ?? [])].flatMap((id) => tasks.get(id) ?? []),
    apply(change) {
      if (change.kind === 'remove') {
        if (change.objectKind === 'task') forget(change.id);
        else if (change.objectKind === 'service') services.delete(change.id);
        else if (change.objectKind === 'node') nodes.delete(change.id);
        else if (change.objectKind === 'volume') volumes.delete(change.id);
        return undefined;
      }
      const { object } = change;
      if (object.kind === 'service') services.set(object.id, object);
      else if (object.kind === 'node') nodes.set(object.id, object);
      else if (object.kind === 'volume') volumes.set(object.id, object);
      if (object.kind === 'service') present.runs.note(present, object);
      if (object.kind !== 'task') return undefined;
      const before = tasks.get(object.id);
      tasks.set(object.id, object);
      if (before === undefined) {
        const ids = idsByService.get(object.serviceId) ?? new Set();
        idsByService.set(object.serviceId, ids.add(object.id));
      }
      present.runs.note(present, object);
      return before;
    },
  };
  return present;
}
