// The Docker CLI inspects the task of each log line, and stops if that fails. A kept log has no task in the store.

import type { LogLine } from '../../proto/messages.ts';

const MAX_TASKS = 20_000;

type Writer = Pick<LogLine, 'serviceId' | 'nodeId'> & NonNullable<LogLine['forgotten']>;

/** The forgotten tasks whose lines this daemon has sent lately, oldest first. */
const writers = new Map<string, Writer>();

export function rememberWriter({ taskId, serviceId, nodeId, forgotten }: LogLine): void {
  if (forgotten === undefined) return;
  writers.delete(taskId);
  writers.set(taskId, { ...forgotten, serviceId, nodeId });
  const [oldest = ''] = writers.keys();
  if (writers.size > MAX_TASKS) writers.delete(oldest);
}

/** Returns the little that is known of such a task. Only those who may see its service may get it. */
export function forgottenTaskJson(taskId: string) {
  const writer = writers.get(taskId);
  if (writer === undefined) return undefined;
  const { serviceId, nodeId, slot, state } = writer;
  return {
    ID: taskId,
    ServiceID: serviceId,
    NodeID: nodeId,
    ...(slot > 0 ? { Slot: slot } : {}),
    Status: { State: state.toLowerCase() },
    DesiredState: 'remove',
  };
}
