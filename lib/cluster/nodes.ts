import { DEFAULT_REPLACE_AFTER_MS } from '../defaults.ts';
import type { ClusterSpec, DiskFault, FullDisk, Node } from '../domain/objects.ts';
import { failedPrecondition, type SkepError } from '../errors.ts';

/** Reports whether the node has missed its heartbeats, so that its tasks get no traffic. It may not be down yet. */
export function isSilent({ status }: Pick<Node, 'status'>): boolean {
  return status.state === 'down' || (status.state === 'disconnected' && status.downSinceMs !== undefined);
}

/** Like {@link isSilent}, but also while the leader spares the node, because it misses many. */
export function hasMissedHeartbeats(node: Pick<Node, 'status'>): boolean {
  return isSilent(node) || node.status.downSinceMs !== undefined;
}

export function replaceAfterMs(spec: Pick<ClusterSpec, 'replaceAfterMs'> | undefined): number {
  return spec?.replaceAfterMs ?? DEFAULT_REPLACE_AFTER_MS;
}

/** Returns when a node fell silent. Earlier versions did not store this time, so the last update stands in for it. */
export function downSinceMs({ status, updatedAtMs }: Pick<Node, 'status' | 'updatedAtMs'>): number {
  return status.downSinceMs ?? updatedAtMs;
}

const FULL_DISK_PERCENT = 95;
const DISK_LEVELS_PERCENT = [FULL_DISK_PERCENT, 80];
/** A level ends this far below itself, so that a disk at the level does not come and go. */
const DISK_MARGIN_PERCENT = 5;

/** Returns the level that the use of a disk has passed; `before` itself if that has not changed. */
export function fullDiskAfter(
  before: FullDisk | undefined,
  usedPercent: number,
  nowMs: number,
): FullDisk | undefined {
  const percent = DISK_LEVELS_PERCENT.find(
    (level) => usedPercent >= level - (level <= (before?.percent ?? 0) ? DISK_MARGIN_PERCENT : 0),
  );
  if (percent === before?.percent) return before;
  return percent === undefined ? undefined : { percent, sinceMs: before?.sinceMs ?? nowMs };
}

/** Each follows "the disk". */
export const DISK_FAULT_TEXTS: Readonly<Record<DiskFault['kind'], string>> = {
  full: 'is full',
  'read-only': 'is read-only',
  hanging: 'hangs',
  failing: 'fails',
};

/** Such a node cannot start a task, because it first stores that it does. */
export function hasDiskFault(node: Node | undefined): boolean {
  return node?.description?.diskFault !== undefined;
}

export function isActive({ status, spec }: Node): boolean {
  return status.state === 'ready' && spec.availability === 'active';
}

export function takesNewTasks(node: Node): boolean {
  return isActive(node) && !hasDiskFault(node);
}

export function nodeName(node: Node): string {
  return node.description?.hostname ?? node.id;
}

export function quorumOf(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1;
}

export function managerCountWarning(managers: number): string | undefined {
  return managers === 2
    ? 'with 2 managers, the loss of either one stops all changes to the cluster: promote a third node'
    : undefined;
}

interface ManagerLoss {
  readonly leaving: Node;
  readonly nodes: Iterable<Node>;
  /** The requested change, for the error message: "node … cannot be demoted". */
  readonly verb: 'demoted' | 'removed';
  /** True if the managers form the Raft quorum. False if the store is etcd, which has its own quorum. */
  readonly managersVote: boolean;
}

/**
 * Returns an error if a node must remain a manager: it is the last manager, or too few of the others are reachable for
 * a quorum. Managers that never joined the quorum do not count.
 */
export function refuseManagerLoss({
  leaving,
  nodes,
  verb,
  managersVote,
}: ManagerLoss): SkepError | undefined {
  const others = [...nodes].filter(({ id, spec }) => spec.role === 'manager' && id !== leaving.id);
  const remaining = others.filter(({ manager }) => manager !== undefined);
  const hasJoined = leaving.manager !== undefined;
  const subject = `node "${nodeName(leaving)}"`;
  if (hasJoined ? remaining.length === 0 : others.length === 0) {
    return failedPrecondition(`${subject} is the last manager of the cluster`, {
      help: 'without a manager, the cluster can no longer be changed',
    });
  }
  if (!hasJoined || !managersVote) return undefined;
  const unreachable = remaining.filter(({ manager }) => manager?.reachability !== 'reachable');
  const reachable = remaining.length - unreachable.length;
  const needed = quorumOf(remaining.length);
  const full = remaining.filter((node) => !unreachable.includes(node) && hasFullDisk(node));
  if (
    reachable >= needed &&
    reachable - full.length < needed &&
    leaving.manager?.reachability === 'reachable' &&
    !hasFullDisk(leaving)
  ) {
    return failedPrecondition(
      `${subject} cannot be ${verb}: the quorum would depend on ${listNames(full)}, where the disk is full`,
      { help: 'first free space there, or promote another node' },
    );
  }
  if (reachable >= needed) return undefined;
  const isOrAre = reachable === 1 ? 'is' : 'are';
  return failedPrecondition(
    `${subject} cannot be ${verb}: only ${reachable} of the ${remaining.length} remaining managers ${isOrAre} reachable, and a quorum needs ${needed}`,
    { help: `first bring back or demote ${listNames(unreachable)}` },
  );
}

const MAX_LISTED = 5;

function listNames(nodes: readonly Node[]): string {
  const names = nodes.slice(0, MAX_LISTED).map(nodeName).join(', ');
  return nodes.length > MAX_LISTED ? `${names}, …` : names;
}

/** A manager with a full disk fails and starts again, so it is reachable only from time to time. */
export function hasFullDisk({ description }: Node): boolean {
  return (description?.fullDisk?.percent ?? 0) >= FULL_DISK_PERCENT;
}

/** Unlike {@link isSilent}, also true for a node that is only late for a new leader. */
export function isAbsent({ status }: Node): boolean {
  return status.state === 'disconnected' || status.state === 'down';
}

/** Far above the time that a heartbeat travels. */
export const MAX_CLOCK_OFFSET_MS = 30_000;

/** Returns how far the node's clock is ahead of the leader's. */
export function aheadMsOf({ clockOffset }: Node): number {
  return clockOffset?.aheadMs ?? 0;
}
/** For each node. */
export const MAX_SYMPTOMS = 200;
