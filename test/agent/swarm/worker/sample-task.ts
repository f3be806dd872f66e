import type { Task, TaskState, TaskStatus } from '../../../../lib/domain/objects.ts';
import { blankTaskSpec } from '../../../../lib/services/blank-service.ts';

/** Returns a task with the given fields replaced. */
export function sampleTask(changes: Partial<Task> = {}): Task {
  return {
    kind: 'task',
    id: 'task1',
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    serviceId: 'service1',
    serviceName: 'web',
    slot: 3,
    nodeId: 'node1',
    spec: blankTaskSpec('web:1'),
    specVersion: 1,
    desiredState: 'RUNNING',
    status: statusOf('ASSIGNED'),
    statusAppliedAtMs: 0,
    attachments: [],
    ports: [],
    ...changes,
  };
}

/** Returns a status with the given state. */
export function statusOf(state: TaskState): TaskStatus {
  return { state, timestampMs: 0, message: '' };
}
