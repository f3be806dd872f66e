// The nodes that get the copies of a replicated volume.

import { isActive, nodeName } from '../../../lib/cluster/nodes.ts';
import { isWanted, type Node, type Volume } from '../../../lib/domain/objects.ts';
import {
  copiesOf,
  FIRST_MIRROR_PORT,
  hasPeer,
  lastReportOf,
  MAX_MIRRORS,
} from '../../../lib/services/replicated-volumes.ts';
import {
  currentReport,
  isMirrored,
  isReverted,
  isSound,
  type MirroredVolume,
  mirrorObstacle,
  nameObstacle,
  withPlan,
} from '../../rules/mirrors/mirror-state.ts';
import { absenceOn, holdersOf, whyLost } from '../../rules/volumes/volume-places.ts';
import { hasLasted, type MirrorPass, mayTryAgain, refusalsOfNodes } from './mirror-pass.ts';

/** A secondary that is away for longer is made again on another node. A reboot takes less. */
const REPLACE_MS = 10 * 60_000;
const MAX_NAMED_NODES = 3;

/** Returns the nodes that could have a copy and run the tasks, best first, and why the others cannot. */
function rateNodes(scope: MirrorPass, volume: Volume, group: readonly Volume[]) {
  const { view } = scope;
  const refused = refusalsOfNodes(scope, group);
  const whyNot = (node: Node) =>
    mirrorObstacle(view, node) ?? refused.get(node.id) ?? nameObstacle(group, node);
  const copies = [...view.volumes.values()].flatMap(({ mirror }) => (mirror ? copiesOf(mirror.plan) : []));
  const costOf = ({ id }: Node): number =>
    id === volume.mirrorFailure?.nodeId
      ? copies.length + 1
      : copies.filter(({ nodeId }) => nodeId === id).length;
  const rated = [...view.nodes.values()]
    .map((node) => ({ node, cost: costOf(node), reason: whyNot(node) }))
    .sort((left, right) => left.cost - right.cost || (left.node.id < right.node.id ? -1 : 1));
  return {
    nodeIds: rated.flatMap(({ node, reason }) => (reason === undefined ? node.id : [])),
    reasons: rated
      .flatMap(({ node, reason }) => (reason === undefined ? [] : `${nodeName(node)}: ${reason}`))
      .sort(),
  };
}

/** Returns the node of the second copy of another volume of the same tasks. */
function secondaryBeside(
  { view }: MirrorPass,
  volume: Volume,
  volumes: readonly Volume[],
  primaryNodeId: string,
): string | undefined {
  return volumes
    .flatMap(({ mirror }) =>
      mirror?.plan.primary.nodeId === primaryNodeId ? (mirror.plan.secondary?.nodeId ?? []) : [],
    )
    .flatMap((nodeId) => view.nodes.get(nodeId) ?? [])
    .find((node) => node.status.state === 'ready' && nameObstacle([volume], node) === undefined)?.id;
}

function publishedPorts({ view }: MirrorPass): readonly number[] {
  return [...view.services.values()].flatMap(
    ({ endpoint }) => endpoint?.ports.map(({ publishedPort }) => publishedPort) ?? [],
  );
}

/** Each attempt begins elsewhere, because another program may have the port of the last one. */
function freePort(scope: MirrorPass, { id }: Volume): number | undefined {
  const { view, context } = scope;
  const taken = new Set([
    ...publishedPorts(scope),
    ...[...view.volumes.values()].map(({ mirror }) => mirror?.plan.port),
  ]);
  const start = Math.floor(context.nowMs) + [...view.volumes.keys()].sort().indexOf(id);
  const ports = Array.from(
    { length: MAX_MIRRORS },
    (_, place) => FIRST_MIRROR_PORT + ((start + place) % MAX_MIRRORS),
  );
  return ports.find((port) => !taken.has(port));
}

/** The mesh would take the connections of the copies if a service published their port. */
export function withFreePort(scope: MirrorPass, volume: MirroredVolume): MirroredVolume | undefined {
  const { port: own } = volume.mirror.plan;
  const isShared = [...scope.view.volumes.values()].some(
    ({ id, mirror }) => id < volume.id && mirror?.plan.port === own,
  );
  const port = isShared || publishedPorts(scope).includes(own) ? freePort(scope, volume) : undefined;
  return port === undefined ? undefined : withPlan(volume, { port });
}

/** Nothing was tried, so the time 0 lets the next change of the swarm try at once. */
function withObstacle(volume: Volume, message: string): Volume | undefined {
  if (volume.mirrorFailure?.message === message) return undefined;
  return { ...volume, mirrorFailure: { message, atMs: 0, nodeId: '' } };
}

function isReadyForCopies({ view, tasksOf }: MirrorPass, volume: Volume): boolean {
  const { id, nodeId, identity, move, hold } = volume;
  if (nodeId === '') return tasksOf(id).some(isWanted);
  const isThere = view.nodes.get(nodeId)?.status.state === 'ready' && whyLost(view, volume) === undefined;
  return isThere && identity !== undefined && move === undefined && hold === undefined;
}

/** Returns a volume that is to be replicated with its first plan, or with the reason why it cannot have one. */
export function firstPlan(scope: MirrorPass, volume: Volume, group: readonly Volume[]): Volume | undefined {
  const { view, context } = scope;
  const { id } = volume;
  if (!isReadyForCopies(scope, volume) || !mayTryAgain(scope, volume)) return undefined;
  const holders = volume.nodeId === '' ? holdersOf(view, id) : [];
  const busy = holders.find((node) => node.status.state === 'ready' && absenceOn(node, id) !== undefined);
  if (busy !== undefined)
    return withObstacle(volume, `${nodeName(busy)} has an earlier volume ${id}, whose data may still come`);
  const [holder, ...others] = holders.filter((node) => absenceOn(node, id) === undefined);
  if (others.length > 0)
    return withObstacle(
      volume,
      `several nodes have a folder ${id}: choose one with skep volume create ${id} --node NODE`,
    );
  if (holder !== undefined) return { ...volume, nodeId: holder.id };
  const { nodeIds, reasons } = rateNodes(scope, volume, group);
  const placed = [volume, ...group].map(({ nodeId, mirror }) => mirror?.plan.primary.nodeId ?? nodeId);
  const first = view.nodes.get([...placed, ...nodeIds].find(Boolean) ?? '');
  const second =
    first && (secondaryBeside(scope, volume, group, first.id) ?? nodeIds.find((other) => other !== first.id));
  if (first?.status.state !== 'ready' || second === undefined || mirrorObstacle(view, first) !== undefined)
    return withObstacle(
      volume,
      `no two nodes are suitable (${reasons.slice(0, MAX_NAMED_NODES).join('; ')})`,
    );
  const port = freePort(scope, volume);
  if (port === undefined) return withObstacle(volume, 'all ports for replicated volumes are taken');
  const plan = {
    ...{ id: context.newId(), generation: 1, volume: id, port },
    ...({ phase: 'new', stage: 'formatting', stageId: context.newId(), isAdopted: false } as const),
    primary: { id: context.newId(), nodeId: first.id },
    secondary: { id: context.newId(), nodeId: second },
  };
  return { ...volume, mirror: { plan, reports: [], stageSinceMs: context.nowMs } };
}

function isGivenUp(scope: MirrorPass, { mirror }: MirroredVolume): boolean {
  const { view } = scope;
  const { plan, degradedSinceMs, troubledSinceMs, standbyRefusal } = mirror;
  const node = view.nodes.get(plan.secondary?.nodeId ?? '');
  if (node === undefined) return true;
  if (plan.phase === 'in-sync') {
    const isUnsuitable = standbyRefusal !== undefined && isActive(node);
    return isUnsuitable && troubledSinceMs !== undefined && hasLasted(scope, troubledSinceMs, REPLACE_MS);
  }
  if (degradedSinceMs === undefined || hasPeer(lastReportOf(mirror, plan.primary)?.device)) return false;
  return hasLasted(scope, degradedSinceMs, REPLACE_MS);
}

/** Returns the node that should have the second copy instead of the present one; undefined if that stays. */
export function betterSecondary(
  scope: MirrorPass,
  volume: MirroredVolume,
  group: readonly Volume[],
): string | undefined {
  const { plan } = volume.mirror;
  const isOther = (nodeId: string | undefined) => copiesOf(plan).every((copy) => copy.nodeId !== nodeId);
  if (plan.stage !== 'active') return undefined;
  if (isReverted(volume.mirror, plan.secondary)) return plan.secondary?.nodeId;
  if (volume.move !== undefined) return isOther(volume.move.toNodeId) ? volume.move.toNodeId : undefined;
  const siblings = group
    .filter(isMirrored)
    .filter(({ mirror }) => mirror.plan.primary.nodeId === plan.primary.nodeId);
  // The first volume of the tasks chooses, also for a sibling whose copy fails, and the others follow.
  if (siblings[0] !== volume) {
    const chosen = secondaryBeside(scope, volume, siblings.slice(0, 1), plan.primary.nodeId);
    return isOther(chosen) ? chosen : undefined;
  }
  const isThere = ({ mirror }: MirroredVolume) => mirror.plan.secondary?.nodeId === plan.secondary?.nodeId;
  if (!siblings.some((one) => isThere(one) && isGivenUp(scope, one))) return undefined;
  return rateNodes(scope, volume, group).nodeIds.find(isOther);
}

/** One earlier secondary keeps its files until the new one has caught up. */
export function withSecondary(
  scope: MirrorPass,
  volume: MirroredVolume,
  nodeId: string,
): MirroredVolume | undefined {
  const { view, context } = scope;
  const { revertedIds: _, ...mirror } = volume.mirror;
  const { phase, primary, secondary, former, port } = mirror.plan;
  const isUsable = isSound(currentReport(view, mirror, primary)) && !isReverted(volume.mirror, primary);
  if (phase !== 'alone' || !isUsable) return undefined;
  const { fileBytes = 0, device } = lastReportOf(mirror, secondary) ?? {};
  const isWhole = fileBytes > 0 && device?.disk !== 'inconsistent' && !isReverted(volume.mirror, secondary);
  return withPlan(
    { ...volume, mirror: { ...mirror, degradedSinceMs: context.nowMs } },
    {
      secondary: { id: context.newId(), nodeId },
      port: freePort(scope, volume) ?? port,
      ...(secondary && isWhole && former === undefined && { former: secondary }),
    },
  );
}
