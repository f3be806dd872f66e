// Which new node takes the place of which old one, and what that changes in constraints.

import { nodeName } from '../../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../../lib/domain/abilities.ts';
import type { Labels, Node } from '../../../../lib/domain/objects.ts';
import { failedPrecondition, notFound } from '../../../../lib/errors.ts';
import { shortList } from '../../../../lib/lists.ts';
import { nodeMatches, parseConstraints } from '../../../../lib/placement/placement.ts';
import { ownEntry } from '../../../../lib/same-data.ts';
import { isSameName } from '../../../../lib/text/same-name.ts';
import { findNode } from '../../../rules/find.ts';
import type { StoreView } from '../../../store/store.ts';

/** The new node of each old one. */
export type NodeMap = ReadonlyMap<Node, Node>;

export interface OldNode {
  readonly node: Node;
  readonly dataBytes: number;
  readonly volumeNames: ReadonlySet<string>;
  /** Those of the services that have to run where its volumes go. */
  readonly constraints: readonly string[];
}

function isUsable(node: Node): boolean {
  return node.status.state === 'ready' && nodeHas(node, 'swarmBackups');
}

function chosenNodes(view: StoreView, olds: readonly OldNode[], chosen: Labels): Map<Node, Node> {
  const map = new Map<Node, Node>();
  for (const [oldName, newName] of Object.entries(chosen)) {
    const named = olds.filter(({ node }) => node.id === oldName || isSameName(nodeName(node), oldName));
    if (named.length === 0) {
      throw notFound(`the backup has no node ${oldName}`, {
        help: `--node takes OLD=NEW, and the old nodes are ${shortList(olds.map(({ node }) => nodeName(node)))}`,
      });
    }
    const target = findNode(view, newName);
    for (const { node } of named) map.set(node, target);
  }
  return map;
}

/** Only for the start of a restore. Later, a node may be away as long as it gets no data. */
export function requireUsableNodes(view: StoreView, chosen: Labels): void {
  const unknown = [...view.nodes.values()].filter(({ status }) => status.state === 'unknown');
  if (unknown.length > 0) {
    throw failedPrecondition(
      `the restore would leave out ${shortList(unknown.map(nodeName).sort())}, from which the leader has not heard yet`,
      {
        help: 'try again in some seconds, when skep node ls shows each node as Ready or Down',
      },
    );
  }
  for (const [oldName, newName] of Object.entries(chosen)) {
    const node = findNode(view, newName);
    if (isUsable(node)) continue;
    const { state } = node.status;
    const reason = state === 'ready' ? 'runs an earlier version of Skep' : `is ${state}`;
    throw failedPrecondition(`node ${nodeName(node)} cannot take the place of ${oldName}: it ${reason}`, {
      help: 'choose another one with --node',
    });
  }
}

/** Returns the new node with the labels of the old one. Its own labels win. */
export function withLabelsOf(old: Node, node: Node): Node {
  return { ...node, spec: { ...node.spec, labels: { ...old.spec.labels, ...node.spec.labels } } };
}

/** Returns numbers that compare how well a node can take the place of an old one, the most important first. */
function fitOf(
  { node: old, constraints, volumeNames }: OldNode,
  node: Node,
  takenBy: readonly OldNode[],
): readonly number[] {
  const labelled = takenBy.reduce((sum, other) => withLabelsOf(other.node, sum), node);
  const pair: NodeMap = new Map([[old, node]]);
  const suits = (text: string): boolean =>
    nodeMatches(parseConstraints([renamedConstraint(text, pair)]), withLabelsOf(old, labelled));
  const labels = Object.entries(old.spec.labels);
  return [
    Number(node.description?.architecture === old.description?.architecture),
    constraints.filter(suits).length,
    // A node has one folder for each name, so another one would be left out.
    -[...volumeNames].filter((name) => takenBy.some((other) => other.volumeNames.has(name))).length,
    labels.filter(([key, value]) => ownEntry(node.spec.labels, key) === value).length,
    -labels.filter(([key, value]) => (ownEntry(labelled.spec.labels, key) ?? value) !== value).length,
    -takenBy.length,
    Number(node.spec.role === old.spec.role),
  ];
}

function compareFits(left: readonly number[], right: readonly number[]): number {
  const at = left.findIndex((value, index) => value !== right[index]);
  return (right[at] ?? 0) - (left[at] ?? 0);
}

/** Gives each old node a new one: the one that the user has chosen, the same, one with its name, or the best fit. */
export function mapNodes(view: StoreView, olds: readonly OldNode[], chosen: Labels): NodeMap {
  const byName = (left: Node, right: Node): number => nodeName(left).localeCompare(nodeName(right), 'en');
  const usable = [...view.nodes.values()]
    .filter((node) => isUsable(node) && node.spec.availability === 'active')
    .sort(byName);
  const map = chosenNodes(view, olds, chosen);
  for (const { node: old } of olds) {
    const same =
      usable.find(({ id }) => id === old.id) ??
      usable.find((node) => isSameName(nodeName(node), nodeName(old)));
    if (same !== undefined && !map.has(old)) map.set(old, same);
  }
  const takenBy = ({ id }: Node) => olds.filter(({ node }) => map.get(node)?.id === id);
  const largestFirst = [...olds].sort(
    (left, right) => right.dataBytes - left.dataBytes || byName(left.node, right.node),
  );
  for (const old of largestFirst.filter(({ node }) => !map.has(node))) {
    const [best] = usable
      .map((node) => ({ node, fit: fitOf(old, node, takenBy(node)) }))
      .sort((left, right) => compareFits(left.fit, right.fit));
    if (best === undefined)
      throw failedPrecondition('no active node is ready for the restore', {
        help: 'skep node ls shows their state; --node OLD=NEW also takes one that accepts no tasks',
      });
    map.set(old.node, best.node);
  }
  return new Map([...map].sort(([left], [right]) => byName(left, right)));
}

export function oldNodesOf(map: NodeMap, { id }: Node): readonly Node[] {
  return [...map].flatMap(([old, node]) => (node.id === id ? [old] : []));
}

/** A rule that names nodes, with the names at its end. */
const NAMING_RULE = /\b(node\.(hostname|id)\s*(==|!=|not\s+in\s*\(|in\s*\())([^|)]*)/gi;

/**
 * Returns the constraint with new nodes in place of old ones. An excluded node stays if its new node replaces several,
 * because that would also exclude the others.
 */
export function renamedConstraint(text: string, map: NodeMap): string {
  return text.replace(NAMING_RULE, (_rule, start: string, key: string, operator: string, names: string) => {
    const nameOf = (node: Node): string => (key.toLowerCase() === 'id' ? node.id : nodeName(node));
    const excludes = /^(!=|not)/i.test(operator);
    const renamed = names.replace(/[^\s,]+/g, (name) => {
      const [, node] = [...map].find(([old]) => isSameName(nameOf(old), name)) ?? [];
      if (node === undefined || isSameName(nameOf(node), name)) return name;
      return excludes && oldNodesOf(map, node).length > 1 ? name : nameOf(node);
    });
    return start + renamed;
  });
}
