// A node is cut off if most other nodes cannot reach it over the overlay. If all look so, none is.

import type { Node, Task, Unreached } from '../domain/objects.ts';
import { taskPlace } from '../identifiers.ts';
import { isSilent, nodeName } from './nodes.ts';

type Nodes = ReadonlyMap<string, Node>;

const missedIds = new WeakMap<Unreached, ReadonlySet<string>>();

export function misses({ description }: Node, peer: Node): boolean {
  const report = description?.unreached;
  if (report === undefined) return false;
  const ids = missedIds.get(report) ?? new Set(report.nodes.map(({ id }) => id));
  missedIds.set(report, ids);
  return ids.has(peer.id);
}

function missesMost(nodes: Nodes, { description }: Node): boolean {
  if (description?.unreached?.firewall !== undefined) return true;
  return 2 * (description?.unreached?.nodes.length ?? 0) >= nodes.size;
}

/** A test needs both directions, so both ends report a broken link. A dead peer does not, and has no vote. */
function looksCutOff(nodes: Nodes, node: Node): boolean {
  if (!missesMost(nodes, node)) return false;
  if (node.description?.unreached?.firewall !== undefined) return true;
  const peers = [...nodes.values()].filter(({ id }) => id !== node.id);
  const missed = peers.filter((peer) => misses(node, peer));
  return missed.filter((peer) => misses(peer, node)).length > peers.length - missed.length;
}

/** Returns the nodes for which a change of any other node may decide whether they are cut off. */
export function suspectedNodes(nodes: Nodes): readonly Node[] {
  return [...nodes.values()].filter((node) => missesMost(nodes, node));
}

/** Judging reads each pair of suspected nodes. A table changes in place, so a verdict keeps the nodes that it is about. */
const verdicts = new WeakMap<Nodes, { readonly all: readonly Node[]; readonly ids: ReadonlySet<string> }>();

export function cutOffNodeIds(nodes: Nodes): ReadonlySet<string> {
  const known = verdicts.get(nodes);
  if (known?.all.length === nodes.size && known.all.every((node) => nodes.get(node.id) === node))
    return known.ids;
  const all = [...nodes.values()];
  const ids = new Set(all.filter((node) => looksCutOff(nodes, node)).map(({ id }) => id));
  if (all.every((node) => isSilent(node) || ids.has(node.id))) ids.clear();
  verdicts.set(nodes, { all, ids });
  return ids;
}

export function isNodeCutOff(nodes: Nodes, node: Node): boolean {
  return missesMost(nodes, node) && cutOffNodeIds(nodes).has(node.id);
}

export function needsOverlay({ attachments }: Task): boolean {
  return attachments.length > 0;
}

export function isCutOff(nodes: Nodes, task: Task): boolean {
  const node = needsOverlay(task) ? nodes.get(task.nodeId) : undefined;
  return node !== undefined && isNodeCutOff(nodes, node);
}

/** Reports whether clients that reach a task would not reach its successor. */
export function losesReach(nodes: Nodes, task: Task, successor: Task): boolean {
  return task.nodeId !== successor.nodeId && isCutOff(nodes, successor) && !isCutOff(nodes, task);
}

export function cutOffReason(nodes: Nodes, task: Task): string {
  const node = nodes.get(task.nodeId);
  const name = node === undefined ? task.nodeId : nodeName(node);
  return `${taskPlace(task)} is on node ${name}, which most nodes cannot reach (on ${name}: skep system check)`;
}
