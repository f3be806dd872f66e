// Which of several machines with the same identity is the node (docs/decisions/0058-disk-images.md).

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Change, Node, NodeCopy } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { SeenState } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';

/** How long a node without a session keeps its place: enough to find a new leader. */
const SILENT_MACHINE_MS = 10_000;
/** The same while its address answers. There is a limit, because another server may have got that address. */
const ANSWERING_MACHINE_MS = 60_000;
const MAX_COPIES_KEPT = 8;

export type Machine = Pick<NodeCopy, 'address' | 'runId'>;

export function machineAt(address: string, runId: string | undefined): Machine {
  return { address, ...(runId === undefined ? {} : { runId }) };
}

export function isSameMachine(left: Machine, right: Machine): boolean {
  return left.address === right.address && left.runId === right.runId;
}

/** A reboot keeps the address, and a change of the address keeps the run. */
export function isStranger({ description, status }: Node, { address, runId }: Machine): boolean {
  return description?.runId !== undefined && description.runId !== runId && status.address !== address;
}

export function isKnownCopy({ copies, description }: Node, { runId }: Machine): boolean {
  if (runId === undefined || runId === description?.runId) return false;
  return copies?.items.some((copy) => copy.runId === runId) === true;
}

export function keepsPlace(silentForMs: number, isAnswering: boolean): boolean {
  return silentForMs < (isAnswering ? ANSWERING_MACHINE_MS : SILENT_MACHINE_MS);
}

export function addCopy(node: Node, copy: NodeCopy): readonly Change[] {
  const items = node.copies?.items ?? [];
  if (items.length >= MAX_COPIES_KEPT || items.some((known) => isSameMachine(known, copy))) return [];
  return [{ kind: 'put', object: { ...node, copies: { items: [...items, copy] } } }];
}

export function keepCopies(node: Node, isKept: (copy: NodeCopy) => boolean): readonly Change[] {
  if (node.copies === undefined || node.copies.items.every(isKept)) return [];
  const { copies, ...rest } = node;
  const items = copies.items.filter(isKept);
  return [{ kind: 'put', object: items.length === 0 ? rest : { ...rest, copies: { items } } }];
}

export function placeIsTaken(node: Node): SkepError {
  return new SkepError(
    'CONFLICT',
    `node "${nodeName(node)}" may still be running at ${node.status.address}`,
    {
      help: 'if that machine is gone, this one takes its place within a minute',
    },
  );
}

export function machineIsCopy(node: Node): SkepError {
  return new SkepError(
    'ALREADY_EXISTS',
    `this machine is a copy of node "${nodeName(node)}" at ${node.status.address}, and runs no tasks`,
    {
      help: 'to make it a new node, run skep swarm leave --force here, then skep swarm join; to replace the other machine, turn that off and reboot this one',
    },
  );
}

/**
 * A term starts with all that earlier ones have stored, so a node that has seen more proves a loss. After a deliberate
 * restore, the leader that it heard from is no manager anymore.
 */
export function hasGoneBack({ nodes }: StoreView, start: SeenState, seen: SeenState): boolean {
  return (
    seen.termId !== start.termId &&
    seen.index > start.index &&
    nodes.get(seen.leaderId)?.manager !== undefined
  );
}
