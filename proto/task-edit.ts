import type { Task } from '../lib/domain/objects.ts';
import { isSameData } from '../lib/same-data.ts';

/** Fields that the store sets, and those that identify the task. */
type FixedField = 'kind' | 'id' | 'version' | 'createdAtMs' | 'updatedAtMs';
type EditedField = Exclude<keyof Task, FixedField>;

/** The bit of each field in `TaskEdit.fields`. The Raft log stores these bits, so they must never be reused. */
const FIELD_BITS: Readonly<Record<EditedField, number>> = {
  serviceId: 1 << 0,
  serviceName: 1 << 1,
  slot: 1 << 2,
  nodeId: 1 << 3,
  spec: 1 << 4,
  specVersion: 1 << 5,
  desiredState: 1 << 6,
  status: 1 << 7,
  statusAppliedAtMs: 1 << 8,
  runningSinceMs: 1 << 9,
  startNotBeforeMs: 1 << 10,
  attachments: 1 << 11,
  ports: 1 << 12,
  restarts: 1 << 13,
  assignedGeneric: 1 << 14,
  inPlace: 1 << 15,
  serviceLabels: 1 << 16,
  admission: 1 << 20,
  unprovenImages: 1 << 21,
  awaitsRoom: 1 << 25,
  madeRoomFor: 1 << 26,
  files: 1 << 27,
  withdrawnBecause: 1 << 29,
  standsInFor: 1 << 30,
  mustListen: 2 ** 31,
};
const FIELDS = Object.entries(FIELD_BITS) as readonly (readonly [EditedField, number])[];

/** A task encoded as its difference from a base task: either its own earlier version or another task. */
export interface TaskEdit {
  readonly kind: 'edit';
  /** The ID and the changed fields; removed ones are absent. */
  readonly task: Pick<Task, 'id'> & Partial<Task>;
  /** The bits of the changed fields. */
  readonly fields: number;
  /** The ID of the base task; empty if the base is the task's own earlier version. */
  readonly like: string;
}

export function editOf(task: Task, base: Task): TaskEdit {
  const changed: Record<string, unknown> = { id: task.id };
  let fields = 0;
  for (const [name, bit] of FIELDS) {
    const value = task[name];
    if (value === base[name] || isSameData(value, base[name])) continue;
    // Unlike `|`, an addition keeps the highest bit positive.
    fields += bit;
    if (value !== undefined) changed[name] = value;
  }
  return {
    kind: 'edit',
    task: changed as TaskEdit['task'],
    fields,
    like: task.id === base.id ? '' : base.id,
  };
}

export function editedTask(base: Task, { task, fields }: TaskEdit): Task {
  const edited: Record<string, unknown> = { ...base, id: task.id };
  for (const [name, bit] of FIELDS) {
    if ((fields & bit) === 0) continue;
    if (task[name] === undefined) delete edited[name];
    else edited[name] = task[name];
  }
  return edited as unknown as Task;
}
