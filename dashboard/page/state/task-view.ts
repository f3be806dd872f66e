import { isTerminal, isWanted, TASK_STATE_ORDER, type TaskState } from '../../../lib/domain/objects.ts';
import { withoutTaskId } from '../../../lib/identifiers.ts';
import type { NodeRow, TaskRow } from '../../protocol.ts';

/** The categories in which tasks are displayed. Each has a colour, an icon and a word. */
export type Tone = 'running' | 'starting' | 'waiting' | 'sick' | 'failed' | 'stopping' | 'lost' | 'ended';

export const TONE_WORDS: Readonly<Record<Tone, string>> = {
  running: 'running',
  starting: 'starting',
  waiting: 'waiting',
  sick: 'unhealthy',
  failed: 'failed',
  stopping: 'stopping',
  lost: 'lost',
  ended: 'ended',
};

const STATES = new Set(Object.keys(TASK_STATE_ORDER));

/** Parses a task state. An unknown state, from a newer version of Skep, is treated as PREPARING. */
function stateOf(text: string): TaskState {
  return STATES.has(text) ? (text as TaskState) : 'PREPARING';
}

/** Reports whether a task will never run again. */
export function hasEnded({ state }: TaskRow): boolean {
  return isTerminal(stateOf(state));
}

/** Reports whether the managers want the task to run, as opposed to having told it to stop. */
export function isDesired({ desiredState }: TaskRow): boolean {
  return isWanted({ desiredState: stateOf(desiredState) });
}

/** Reports whether the task's container is running. With a health check this may be long before the task is RUNNING. */
export function hasContainer({ state }: TaskRow): boolean {
  return state === 'RUNNING' || state === 'STARTING';
}

type TaskNode = Pick<NodeRow, 'name' | 'state'> | undefined;

/** Returns the category of a task. A task that has not ended is `lost` if its node is down. */
export function toneOf(task: TaskRow, node?: TaskNode): Tone {
  const state = stateOf(task.state);
  if (state === 'FAILED' || state === 'REJECTED' || state === 'ORPHANED') return 'failed';
  if (isTerminal(state)) return 'ended';
  if (node?.state === 'down') return 'lost';
  if (!isDesired(task)) return 'stopping';
  if (task.health === 'unhealthy' || task.health === 'failing') return 'sick';
  if (state === 'RUNNING') return 'running';
  return state === 'NEW' || state === 'PENDING' ? 'waiting' : 'starting';
}

/** Describes the state in a word, in more detail than the category. */
export function stateWord(task: TaskRow, node?: TaskNode): string {
  const tone = toneOf(task, node);
  if (tone === 'stopping') return 'stopping';
  if (tone === 'lost') return `lost: ${node?.name} is down`;
  const word = task.state.toLowerCase();
  if (tone === 'sick') return `${word}, ${task.health === 'failing' ? 'check fails' : 'unhealthy'}`;
  return tone === 'running' && task.health === 'starting' ? `${word}, not checked yet` : word;
}

/** Returns a key for the slot of a task. The task that replaces it has the same key. */
export function slotKey(task: TaskRow): string {
  return `${task.serviceId} ${task.slot > 0 ? task.slot : task.nodeId}`;
}

/** Returns a name such as `web.3`, or `agent.h2` for a task of a global service on node h2. */
export function taskLabel(
  task: TaskRow,
  serviceName: string | undefined,
  nodeName: string | undefined,
): string {
  return `${serviceName ?? task.serviceId}.${task.slot > 0 ? task.slot : (nodeName ?? task.nodeId)}`;
}

/**
 * Shortens the name of a container that uses a network or volume: `web.3.<task ID>` to `web.3`, and that of a global
 * task to `agent.h2`. Other names stay as they are.
 */
export function userLabel(name: string, node: { readonly id: string; readonly name: string }): string {
  const place = withoutTaskId(name);
  return place.endsWith(`.${node.id}`) ? place.slice(0, -node.id.length) + node.name : place;
}

export function newestFirst(left: TaskRow, right: TaskRow): number {
  return right.sinceMs - left.sinceMs || (left.id < right.id ? -1 : 1);
}

/** Groups the tasks of a service by slot, each with its predecessors, newest first. */
export function slotsOf(tasks: readonly TaskRow[]): readonly (readonly TaskRow[])[] {
  const slots = Map.groupBy(tasks, slotKey);
  // Tasks that should run come first, then those that are stopping, then those that have ended.
  const order = (task: TaskRow): number => Number(hasEnded(task)) * 2 + Number(!isDesired(task));
  return [...slots.values()]
    .map((siblings) => siblings.sort((left, right) => order(left) - order(right) || newestFirst(left, right)))
    .sort(([left], [right]) => (left?.slot ?? 0) - (right?.slot ?? 0));
}

/** Returns the newest task of a slot, and others that still run, such as the old version beside a canary. */
export function currentTasks(slot: readonly TaskRow[]): readonly TaskRow[] {
  return slot.filter((task, index) => index === 0 || !hasEnded(task));
}
