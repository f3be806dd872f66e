// The problems of nodes that do not reach each other, and of tasks that do not answer.

import { cutOffNodeIds, misses, needsOverlay } from '../../../../lib/cluster/cut-off.ts';
import { aheadMsOf, isSilent, nodeName } from '../../../../lib/cluster/nodes.ts';
import { nodeHas } from '../../../../lib/domain/abilities.ts';
import type { Node } from '../../../../lib/domain/objects.ts';
import { shortList } from '../../../../lib/lists.ts';
import { jobOf } from '../../../../lib/schedules/schedule.ts';
import { MINUTE_MS } from '../../../../lib/text/units.ts';
import { isServing } from '../../../dispatcher/core/traffic-shares.ts';
import type { StoreView } from '../../../store/store.ts';
import { aboutService, type Condition } from './service-problems.ts';

interface BrokenLink {
  readonly ends: readonly [Node, Node];
  readonly sinceMs: number;
  readonly cause: string;
}

/** Returns the reports of a node, with times of the leader's clock. */
function reportsOf(node: Node, kind: 'nodes' | 'tasks') {
  return (isSilent(node) ? [] : (node.description?.unreached?.[kind] ?? [])).map(({ id, sinceMs }) => ({
    id,
    sinceMs: Math.max(sinceMs - aheadMsOf(node), node.reconnectedAtMs ?? 0),
  }));
}

/** A test needs both directions, so both ends see a broken link. One alone has old news, or a peer that ignores it. */
function overlayLinks({ nodes }: StoreView, node: Node): readonly BrokenLink[] {
  return reportsOf(node, 'nodes').flatMap(({ id, sinceMs }) => {
    const peer = nodes.get(id);
    if (peer === undefined || peer === node || isSilent(peer)) return [];
    if (!misses(peer, node) && nodeHas(peer, 'brokenLinks')) return [];
    return {
      ends: [node, peer] as const,
      sinceMs: Math.max(sinceMs, peer.reconnectedAtMs ?? 0),
      cause: 'test packets on the overlay get no answer',
    };
  });
}

function brokenLinks(view: StoreView): readonly BrokenLink[] {
  const nodes = [...view.nodes.values()];
  const leader = nodes.find(({ manager }) => manager?.leader === true);
  const relayed = nodes.flatMap((node) => {
    if (leader === undefined || node === leader || node.status.isRelayed !== true || isSilent(node))
      return [];
    return {
      ends: [node, leader] as const,
      sinceMs: node.reconnectedAtMs ?? node.updatedAtMs,
      cause: `${nodeName(node)} reaches the leader only through another manager`,
    };
  });
  const all = [...relayed, ...nodes.flatMap((node) => overlayLinks(view, node))];
  all.sort((left, right) => left.sinceMs - right.sinceMs);
  return [...Map.groupBy(all, pairKey).values()].flatMap((same) => same.slice(0, 1));
}

function pairKey({ ends }: BrokenLink): string {
  return ends
    .map(({ id }) => id)
    .sort()
    .join('/');
}

function namesOf(nodes: readonly Node[]): readonly string[] {
  return [...new Set(nodes.map(nodeName))].sort();
}

/** All broken links are one problem, so that it stays the same while more reports arrive. */
function linkCondition(links: readonly BrokenLink[]): Condition | undefined {
  const [oldest] = links;
  if (oldest === undefined) return undefined;
  const names = namesOf(links.flatMap(({ ends }) => ends));
  const common = namesOf(oldest.ends.filter((node) => links.every(({ ends }) => ends.includes(node))));
  const pairs = links.map(({ ends }) => namesOf(ends).join(' and ')).sort();
  const [name] = common;
  const ofSeveral =
    name === undefined
      ? `${links.length} pairs of nodes cannot reach each other: ${shortList(pairs)}`
      : `node ${name} cannot be reached by ${shortList(names.filter((other) => other !== name))}`;
  return {
    key: 'links',
    object: name === undefined ? 'swarm' : `node/${name}`,
    stack: '',
    kind: 'link-broken',
    severity: links.length === 1 ? 'warning' : 'critical',
    summary: links.length === 1 ? `nodes ${pairs[0]} cannot reach each other` : ofSeveral,
    cause: oldest.cause,
    help: `on ${name ?? names[0]}: skep system check`,
    sinceMs: oldest.sinceMs,
    dueAtMs: oldest.sinceMs + MINUTE_MS,
  };
}

function firewallConditions({ nodes }: StoreView): readonly Condition[] {
  return [...nodes.values()].flatMap((node) => {
    const chain = node.description?.unreached?.firewall;
    if (chain === undefined || isSilent(node)) return [];
    const name = nodeName(node);
    const sinceMs = chain.sinceMs - aheadMsOf(node);
    return {
      key: `firewall/${node.id}`,
      object: `node/${name}`,
      stack: '',
      kind: 'link-broken',
      severity: 'critical',
      summary: `the firewall of node ${name} drops the packets of its tasks`,
      cause: `nftables chain ${chain.name}`,
      help: `on ${name}: skep system check`,
      sinceMs,
      dueAtMs: sinceMs,
    };
  });
}

function taskConditions(view: StoreView): readonly Condition[] {
  const reports = [...view.nodes.values()].flatMap((node) =>
    reportsOf(node, 'tasks').flatMap(({ id, sinceMs }) => {
      const task = view.tasks.get(id);
      const host = view.nodes.get(task?.nodeId ?? '');
      if (task === undefined || host === undefined || isSilent(host)) return [];
      return { node, task, host, sinceMs };
    }),
  );
  return [...Map.groupBy(reports, ({ task }) => task.serviceId)].flatMap(([serviceId, same]) => {
    const service = view.services.get(serviceId);
    if (service === undefined) return [];
    const { name } = service.spec;
    const count = new Set(same.map(({ task }) => task.id)).size;
    const place = `of service ${name} on ${shortList(namesOf(same.map(({ host }) => host)))}`;
    const sinceMs = Math.min(...same.map((one) => one.sinceMs));
    return {
      ...aboutService(service, 'silent'),
      kind: 'task-silent',
      severity: 'warning',
      summary: count === 1 ? `a task ${place} does not answer` : `${count} tasks ${place} do not answer`,
      cause: `seen on ${shortList(namesOf(same.map(({ node }) => node)))}`,
      help: `skep service update --force ${name}`,
      sinceMs,
      dueAtMs: sinceMs + MINUTE_MS,
    };
  });
}

/** Returns a problem for each service that only serves on nodes that are cut off. */
function cutOffServices(view: StoreView, { key, help, sinceMs }: Condition): readonly Condition[] {
  const cutOff = cutOffNodeIds(view.nodes);
  if (cutOff.size === 0) return [];
  const nodes = [...view.nodes.values()];
  const isDead = (node: Node) =>
    isSilent(node) && nodes.every((peer) => isSilent(peer) || misses(peer, node));
  const dead = new Set(nodes.filter(isDead).map(({ id }) => id));
  return [...view.services.values()].flatMap((service) => {
    const tasks = view.tasksOfService(service.id).filter((task) => isServing(task) && !dead.has(task.nodeId));
    const isDown = tasks.length > 0 && tasks.every((task) => needsOverlay(task) && cutOff.has(task.nodeId));
    if (!isDown || jobOf(service.spec) !== undefined) return [];
    return {
      ...aboutService(service, 'cut-off'),
      kind: 'task-silent',
      severity: 'critical',
      summary: `most nodes reach no task of service ${service.spec.name}`,
      cause: '',
      causedBy: key,
      help,
      sinceMs,
    };
  });
}

/** A service that goes down after the first message causes another one. */
function withOccurrence(link: Condition, down: readonly Condition[]): Condition {
  return down.length === 0
    ? link
    : { ...link, occurrence: shortList(down.map(({ object }) => object).sort()) };
}

function isExplainedByLinks(
  view: StoreView,
  links: readonly BrokenLink[],
  { kind, serviceId = '' }: Condition,
): boolean {
  if (links.length === 0 || (kind !== 'quorum-at-risk' && kind !== 'requests-fail')) return false;
  const nodes = [...view.nodes.values()];
  const isCutFrom = (node: Node, isWanted: (peer: Node) => boolean) =>
    links.some(({ ends }) => ends.includes(node) && ends.some((peer) => peer !== node && isWanted(peer)));
  if (kind === 'quorum-at-risk') {
    return nodes
      .filter((node) => node.manager && (isSilent(node) || node.manager.reachability === 'unreachable'))
      .every((node) => isCutFrom(node, ({ manager }) => manager?.leader === true));
  }
  const hosts = new Set(view.tasksOfService(serviceId).map(({ nodeId }) => nodeId));
  return nodes
    .filter(({ description }) =>
      description?.symptoms?.items.some((one) => one.kind === 'requests' && one.serviceId === serviceId),
    )
    .every((node) => isCutFrom(node, ({ id }) => hosts.has(id)));
}

/** Adds these problems to the others. Each is the cause of those that it explains, and at least as severe. */
export function withReachConditions(view: StoreView, others: readonly Condition[]): readonly Condition[] {
  const links = brokenLinks(view);
  const link = linkCondition(links);
  const tasks = taskConditions(view);
  const down = link === undefined ? [] : cutOffServices(view, link);
  const explained = [...others, ...down].map((condition) => {
    const { kind, serviceId, causedBy } = condition;
    if (causedBy !== undefined) return condition;
    const origin = isExplainedByLinks(view, links, condition)
      ? link
      : tasks.find((task) => kind === 'requests-fail' && task.serviceId === serviceId);
    return origin === undefined ? condition : { ...condition, causedBy: origin.key };
  });
  const own = [
    ...(link === undefined ? [] : [withOccurrence(link, down)]),
    ...firewallConditions(view),
    ...tasks,
  ].map(
    (origin): Condition =>
      explained.some(({ causedBy, severity }) => causedBy === origin.key && severity === 'critical')
        ? { ...origin, severity: 'critical' }
        : origin,
  );
  return [...explained, ...own];
}
