import { nodeName } from '../../lib/cluster/nodes.ts';
import {
  isTerminal,
  isWanted,
  type Node,
  type NodeState,
  type Task,
  type TaskState,
} from '../../lib/domain/objects.ts';
import { shortId } from '../../lib/identifiers.ts';
import { imageWithoutDigest } from '../../lib/images/image-reference.ts';
import { shortList } from '../../lib/lists.ts';
import { formatPublished } from '../../lib/network/ports.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { imageProgress, taskReason } from '../../lib/services/task-reason.ts';
import { formatAgo } from '../../lib/text/units.ts';
import type { Column, FilterTests, RawLines } from './list.ts';
import { ellipsis } from './table.ts';

export interface TaskRow {
  readonly task: Task;
  /** `web.3`; for a global service, with the node instead of the slot. */
  readonly name: string;
  /** True when a newer task of the same slot is listed before this one. */
  readonly historic: boolean;
  readonly nodeName: string;
  /** The state of the node, if it is silent and the task has not ended. */
  readonly silentState: NodeState | undefined;
}

export function stateWord(state: TaskState): string {
  return state.charAt(0) + state.slice(1).toLowerCase();
}

function slotName(task: Task): string {
  return `${task.serviceName}.${task.slot > 0 ? task.slot : task.nodeId}`;
}

function compareText(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}

/** Sorts tasks by service, slot and age, newest first; `nameOfNode` returns a node's name or ID. */
export function arrangeTasks(
  tasks: readonly Task[],
  nameOfNode: (nodeId: string) => string,
  silentStateOf: (nodeId: string) => NodeState | undefined = () => undefined,
): readonly TaskRow[] {
  const ordered = [...tasks].sort(
    (left, right) =>
      compareText(left.serviceName, right.serviceName) ||
      left.slot - right.slot ||
      (left.slot > 0 ? 0 : compareText(left.nodeId, right.nodeId)) ||
      right.createdAtMs - left.createdAtMs ||
      compareText(left.id, right.id),
  );
  return ordered.map((task, index) => {
    const name = slotName(task);
    const previous = ordered[index - 1];
    return {
      task,
      name,
      historic: previous !== undefined && slotName(previous) === name,
      nodeName: nameOfNode(task.nodeId),
      silentState: isTerminal(task.status.state) ? undefined : silentStateOf(task.nodeId),
    };
  });
}

const MAX_ERROR_LENGTH = 60;

function reasonOf({ task, nodeName, silentState }: TaskRow): string {
  // The managers explain why a task on a node that is down is not replaced.
  const isExplained = isWanted(task) && task.status.error !== undefined;
  if (silentState === undefined || isExplained) return taskReason(task);
  return silentState === 'down' ? `lost: ${nodeName} is down` : `${nodeName} is ${silentState}`;
}

/** The most reasons that are repeated below a list. */
const MAX_FULL_REASONS = 5;

/** Returns the whole reasons of current tasks that the column cuts off, because their end says what to do. */
export function cutReasons(rows: readonly TaskRow[]): readonly string[] {
  const names = new Map<string, string>();
  for (const row of rows) {
    const reason = isWanted(row.task) && !isTerminal(row.task.status.state) ? reasonOf(row) : '';
    if (reason.length > MAX_ERROR_LENGTH && !names.has(reason)) names.set(reason, row.name);
  }
  return [...names].slice(0, MAX_FULL_REASONS).map(([reason, name]) => `${name}: ${reason}`);
}

function shownError(row: TaskRow, noTrunc: boolean): string {
  const reason = reasonOf(row);
  if (reason === '') return '';
  return `"${noTrunc ? reason : ellipsis(reason, MAX_ERROR_LENGTH)}"`;
}

export function taskColumns(nowMs: number, noTrunc: boolean): readonly Column<TaskRow>[] {
  return [
    { title: 'ID', field: 'ID', cell: ({ task }) => (noTrunc ? task.id : shortId(task.id)) },
    {
      title: 'NAME',
      field: 'Name',
      cell: ({ name, historic }) => (historic ? ` \\_ ${name}` : name),
      value: ({ name }) => name,
    },
    {
      title: 'IMAGE',
      field: 'Image',
      cell: ({ task }) =>
        noTrunc ? mainContainerOf(task.spec).image : imageWithoutDigest(mainContainerOf(task.spec).image),
    },
    { title: 'NODE', field: 'Node', cell: ({ nodeName }) => nodeName },
    { title: 'DESIRED STATE', field: 'DesiredState', cell: ({ task }) => stateWord(task.desiredState) },
    {
      title: 'CURRENT STATE',
      field: 'CurrentState',
      cell: ({ task }) => {
        const state = `${stateWord(task.status.state)} ${formatAgo(task.status.timestampMs, nowMs)}`;
        const progress = imageProgress(task);
        return progress === '' ? state : `${state} (${progress})`;
      },
    },
    { title: 'ERROR', field: 'Error', cell: (row) => shownError(row, noTrunc) },
    {
      title: 'PORTS',
      field: 'Ports',
      cell: ({ task }) => formatPublished(task.ports.filter((port) => port.publishMode === 'host')),
    },
  ];
}

export const RAW_TASK: RawLines = {
  id: 'ID',
  name: 'Name',
  image: 'Image',
  node: 'Node',
  desired_state: 'DesiredState',
  current_state: 'CurrentState',
  error: 'Error',
  ports: 'Ports',
};

export const taskFilters: FilterTests<TaskRow> = {
  id: ({ task }, value) => task.id.startsWith(value),
  name: ({ task, name }, value) => name.startsWith(value) || `${name}.${task.id}`.startsWith(value),
  node: ({ task, nodeName }, value) => nodeName === value || task.nodeId.startsWith(value),
  'desired-state': ({ task }, value) => task.desiredState === value.toUpperCase(),
};

/** Returns what the web servers of the nodes have left out of the services of these tasks. */
export function webProblemLines(nodes: readonly Node[], tasks: readonly Task[]): readonly string[] {
  const services = new Map(tasks.map(({ serviceId, serviceName }) => [serviceId, serviceName]));
  const places = new Map<string, readonly string[]>();
  for (const node of nodes) {
    for (const { serviceId, reason } of node.description?.webProblems?.items ?? []) {
      const text = `${services.get(serviceId)}: ${reason}`;
      if (services.has(serviceId)) places.set(text, [...(places.get(text) ?? []), nodeName(node)]);
    }
  }
  return [...places].map(([text, names]) => `Warning: ${text} (on ${shortList(names)})`);
}
