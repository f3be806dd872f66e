import type { Cluster, Node } from './domain/objects.ts';
import type { Random } from './seams.ts';

const ID_LENGTH = 25;
const SHORT_ID_LENGTH = 12;

/** Encodes bytes as exactly `length` digits of base 36, most significant first, dropping excess digits. */
export function encodeBase36(bytes: Uint8Array, length: number): string {
  let value = 0n;
  for (const byte of bytes) value = (value << 8n) | BigInt(byte);
  const digits = (value % 36n ** BigInt(length)).toString(36);
  return digits.padStart(length, '0');
}

/** Returns a new object ID: 25 characters of base 36, 128 random bits. */
export function newId(random: Random): string {
  return encodeBase36(random.bytes(16), ID_LENGTH);
}

/** Returns the first 12 characters of an ID, after any `sha256:` prefix. */
export function shortId(id: string): string {
  return id.replace(/^sha256:/, '').slice(0, SHORT_ID_LENGTH);
}

interface PlacedTask {
  readonly serviceName: string;
  readonly slot: number;
  readonly nodeId: string;
  readonly sidecar?: string;
}

/** The slot number, or the node of a global service's task. */
export type SlotKey = number | string;

export function slotKeyOf({ slot, nodeId }: Pick<PlacedTask, 'slot' | 'nodeId'>): SlotKey {
  return slot > 0 ? slot : nodeId;
}

/** Returns the name of a task's slot: `web.3`, or `web.3.SIDECAR`. Commands resolve it to the slot's newest task. */
export function taskPlace({ serviceName, slot, nodeId, sidecar }: PlacedTask): string {
  const place = `${serviceName}.${slot > 0 ? slot : nodeId}`;
  return sidecar === undefined ? place : `${place}.${sidecar}`;
}

/** Returns the name of a task: `web.3.<id>`, or `web.<node id>.<id>` for a global service. */
export function taskName(task: PlacedTask & { readonly id: string }): string {
  return `${taskPlace(task)}.${task.id}`;
}

export function idInTaskName(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1);
}

/** Returns the name of a task or container without the ID of the task: `web.3`. */
export function withoutTaskId(name: string): string {
  return name.replace(/\.[a-z0-9]{25}$/, '');
}

/**
 * Returns the highest raft ID ever given to a manager, 0 for none: IDs are never reused (swarmkit `design/raft.md`).
 * The IDs of the nodes count too, because older clusters have no `lastRaftId`.
 */
export function highestRaftId(state: {
  readonly cluster: Cluster | undefined;
  readonly nodes: ReadonlyMap<string, Node>;
}): number {
  let highest = state.cluster?.lastRaftId ?? 0;
  for (const { manager } of state.nodes.values()) highest = Math.max(highest, manager?.raftId ?? 0);
  return highest;
}

export function isRemovedRaftId(state: Parameters<typeof highestRaftId>[0], raftId: number): boolean {
  return (
    raftId <= highestRaftId(state) &&
    ![...state.nodes.values()].some(({ manager }) => manager?.raftId === raftId)
  );
}
