import assert from 'node:assert/strict';
import type { Service, StoreObject } from '../../../lib/domain/objects.ts';
import type { Moment } from './present.ts';

/** Checks the order in which containers start after all machines lost power. */
export interface FreshStart {
  /** A node that leaves forgets its tasks. If that is interrupted, it learns of them only after it counts as ready. */
  noteLeaving(moment: Moment, nodeId: string): void;
  /** Called when all machines have lost power. */
  noteAllDown(moment: Moment): void;
  /** Called for each written object. The entry can be from before the power failure, but committed after it. */
  noteWritten(object: StoreObject): void;
  /** Throws if the task must not start yet. */
  noteStarted(moment: Moment, taskId: string): void;
}

export function createFreshStart(): FreshStart {
  /** The dependencies of each service at the time of the power failure, by service ID. */
  const before = new Map<string, string>();
  const begun = new Set<string>();
  /** Tasks that were already allowed to start before the power failure, but had not started yet. */
  const released = new Set<string>();
  /** Whether a new leader works after the power failure. It first sets the state of all nodes to unknown. */
  let hasLeader = true;
  const forgotten = new Set<string>();
  /** Services that have other dependencies by now. A rollback does not call back the tasks that these have released. */
  const changed = new Set<string>();
  return {
    noteLeaving({ tasks }, nodeId) {
      for (const task of tasks.values()) if (task.nodeId === nodeId) forgotten.add(task.id);
    },
    noteAllDown({ services, tasks }) {
      before.clear();
      begun.clear();
      released.clear();
      changed.clear();
      hasLeader = false;
      for (const { id, serviceId, status } of tasks.values())
        if (forgotten.has(id) && status.state === 'RUNNING') begun.add(serviceId);
      for (const { id, desiredState } of tasks.values()) if (desiredState === 'RUNNING') released.add(id);
      for (const service of services.values()) before.set(service.id, dependenciesOf(service));
    },
    noteWritten(object) {
      if (object.kind === 'node' && object.status.state === 'unknown') hasLeader = true;
      if (object.kind === 'service') {
        if (before.get(object.id) === dependenciesOf(object)) changed.delete(object.id);
        else changed.add(object.id);
      }
      if (object.kind !== 'task' || object.desiredState !== 'RUNNING') return;
      if (!hasLeader || changed.has(object.serviceId)) released.add(object.id);
    },
    noteStarted({ services, tasks }, taskId) {
      const service = services.get(tasks.get(taskId)?.serviceId ?? '');
      if (service === undefined) return;
      begun.add(service.id);
      if (released.has(taskId) || before.get(service.id) !== dependenciesOf(service)) return;
      const isEarlier = tasks.get(taskId)?.specVersion !== service.specVersion;
      const own = (isEarlier && service.previousSpec) || service.spec;
      for (const { service: name, condition } of service.spec.dependsOn?.items ?? []) {
        if (!own.dependsOn?.items.some((one) => one.service === name)) continue;
        const other = [...services.values()].find(({ spec }) => spec.name === name);
        if (condition === 'completed' || other === undefined || !before.has(other.id)) continue;
        assert.ok(begun.has(other.id), `after a power failure ${service.spec.name} starts before ${name}`);
      }
    },
  };
}

function dependenciesOf({ spec }: Service): string {
  return JSON.stringify(spec.dependsOn ?? null);
}
