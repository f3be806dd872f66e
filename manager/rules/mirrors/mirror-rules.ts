// What users ask of replicated volumes.

import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Change, MirrorCopy, Node, Volume, VolumeReplicas } from '../../../lib/domain/objects.ts';
import { failedPrecondition, notFound } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import {
  COPIES,
  copiesOf,
  hasFilesInMirror,
  lastReportOf,
  MAX_MIRRORS,
  validReplicas,
} from '../../../lib/services/replicated-volumes.ts';
import { isPerNode } from '../../../lib/services/service-mode.ts';
import { isFolderMount, namedMounts } from '../../../lib/services/volume-mounts.ts';
import { formatMemory } from '../../../lib/text/units.ts';
import type { RemoveClusterVolumeRequest, ReplicateVolumeRequest } from '../../../proto/messages.ts';
import type { Draft } from '../../store/core/draft.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import type { Outcome, RuleContext } from '../rule.ts';
import { specOfVolume } from '../volumes/node-volumes.ts';
import { holdersOf, isOnStorage, newVolume } from '../volumes/volume-places.ts';
import { servicesMounting } from '../volumes/volume-users.ts';
import {
  currentReport,
  isInDoubt,
  isMirrored,
  isReplicated,
  isReverted,
  isServed,
  isSound,
  type MirroredVolume,
  mirrorObstacle,
  withoutDiscarded,
  withPlan,
  withStage,
} from './mirror-state.ts';
import { MIN_MANAGERS, managerCount } from './replication-status.ts';

const MAX_NAMED_NODES = 3;

function refusal(name: string, reason: string, help: string) {
  return failedPrecondition(`volume ${name} cannot be replicated: ${reason}`, { help });
}

function requireCapableSwarm(view: StoreView, { id, nodeId }: Volume): void {
  requireAbility(view, 'replicatedVolumes', 'replicated volumes');
  const managers = managerCount(view);
  if (managers < MIN_MANAGERS) {
    const reason = `a failover needs ${MIN_MANAGERS} managers, and the swarm has ${managers}`;
    throw refusal(id, reason, 'add managers with skep node promote');
  }
  const unable = [...view.nodes.values()].filter((node) => mirrorObstacle(view, node) !== undefined);
  const blocking =
    view.nodes.size - unable.length < COPIES ? unable : unable.filter((node) => node.id === nodeId);
  if (blocking.length > 0) {
    const reasons = blocking.map((node) => `${nodeName(node)}: ${mirrorObstacle(view, node)}`).sort();
    throw refusal(
      id,
      reasons.slice(0, MAX_NAMED_NODES).join('; '),
      'it needs two nodes with DRBD; a node notices new packages within a minute',
    );
  }
  if ([...view.volumes.values()].filter(isReplicated).length >= MAX_MIRRORS)
    throw refusal(id, `a swarm has at most ${MAX_MIRRORS} replicated volumes`, 'remove unused ones');
}

/** Returns the volume with the node of its only folder, if it has one. */
function requireOneFolder(view: StoreView, volume: Volume): Volume {
  const { id, spec } = volume;
  const holders = holdersOf(view, id).filter((node) => (volume.nodeId || node.id) === node.id);
  const services = servicesMounting(view, id);
  if (
    spec.scope === 'each-node' ||
    holders.length > 1 ||
    services.some((service) => isPerNode(service.spec.mode))
  ) {
    const help = `no global service may mount it; skep volume create ${id} --node NODE makes one folder the only one`;
    throw refusal(id, 'each node has its own', help);
  }
  const mounts = services
    .flatMap((service) => namedMounts(service.spec.task))
    .filter(({ source }) => source === id);
  if (holders.some((node) => isOnStorage(node, id)) || !mounts.every(isFolderMount))
    throw refusal(id, 'it is on other storage', 'copy its files into a volume without a driver and options');
  return { ...volume, nodeId: volume.nodeId || (holders[0]?.id ?? '') };
}

/** Returns the size below which the volume cannot go. A wish that a full disk has refused can be taken back. */
function leastBytes({ mirror }: Volume): number {
  return mirror?.sizeBytes ?? 0;
}

/** Returns the volume with other settings. One copy makes it an ordinary volume, and the size 0 keeps its size. */
export function withReplicas(view: StoreView, volume: Volume, wanted: VolumeReplicas): Volume {
  const { mirrorFailure: _, ...fresh } = volume;
  const { replicas: before, ...spec } = volume.spec;
  if (wanted.copies === 1) return { ...fresh, spec };
  const sizeBytes = wanted.sizeBytes || before?.sizeBytes || leastBytes(volume);
  const replicas = validReplicas(volume.id, { ...wanted, sizeBytes });
  if (replicas.sizeBytes < leastBytes(volume)) {
    throw failedPrecondition(
      `volume ${volume.id} has ${formatMemory(leastBytes(volume))}, and cannot shrink`,
      {
        help: `make it an ordinary volume with skep volume replicate ${volume.id} --copies 1, and replicate it again`,
      },
    );
  }
  const changed = { ...fresh, spec: { ...spec, replicas } };
  if (isReplicated(volume)) return changed;
  const placed = requireOneFolder(view, changed);
  requireCapableSwarm(view, placed);
  return placed;
}

function recordOf(view: StoreView, { nowMs }: RuleContext, name: string): Volume | undefined {
  const [service] = servicesMounting(view, name);
  const exists = service !== undefined || holdersOf(view, name).length > 0;
  return view.volumes.get(name) ?? (exists ? newVolume(nowMs, specOfVolume(name, service)) : undefined);
}

export function replicateVolumeRule(
  view: StoreView,
  context: RuleContext,
  { name, copies, sizeBytes }: ReplicateVolumeRequest,
): Outcome<Volume> {
  const before = recordOf(view, context, name);
  if (before === undefined || before.isOfNode === true)
    throw notFound(`no such volume: ${name}`, { help: 'skep volume ls lists the volumes of all nodes' });
  const volume = withReplicas(view, before, { copies, sizeBytes });
  return { changes: isSameData(volume, before) ? [] : [{ kind: 'put', object: volume }], result: volume };
}

/** Follows the `x-replicas` of a stack. An older file never makes a volume smaller, and one without the key ends nothing. */
export function deployReplicas(
  draft: Draft,
  context: RuleContext,
  requests: readonly ReplicateVolumeRequest[],
) {
  const changedReplicas: string[] = [];
  const warnings: string[] = [];
  for (const { name, ...wanted } of requests) {
    const before = recordOf(draft.view, context, name);
    if (before === undefined) continue;
    const isSmaller = wanted.copies === COPIES && validReplicas(name, wanted).sizeBytes < leastBytes(before);
    if (isSmaller)
      warnings.push(`volume ${name} keeps its ${formatMemory(leastBytes(before))}, because it cannot shrink`);
    const object = withReplicas(draft.view, before, isSmaller ? { ...wanted, sizeBytes: 0 } : wanted);
    if (isSameData(object.spec, before.spec)) continue;
    draft.add([{ kind: 'put', object }]);
    changedReplicas.push(name);
  }
  return { warnings, fields: changedReplicas.length > 0 ? { changedReplicas } : {} };
}

/** Returns the node's copy of a replicated volume, if it has one with files. */
export function copyToAdopt({ volumes }: StoreView, name: string, node: Node): MirrorCopy | undefined {
  const { mirror } = volumes.get(name) ?? {};
  if (mirror === undefined || !hasFilesInMirror(mirror.plan)) return undefined;
  return [mirror.plan.former, ...copiesOf(mirror.plan)].find(
    (copy) => copy?.nodeId === node.id && lastReportOf(mirror, copy)?.fileBytes !== 0,
  );
}

/** Leaves room for the plans that an absent node may have got before the state of the swarm was restored. */
const ADOPTION_GENERATIONS = 1_000_000;

/** Goes on with the node's copy, although it may be behind. The other one is kept as an ordinary volume. */
export function adoptCopyRule(
  view: StoreView,
  context: RuleContext,
  name: string,
  node: Node,
): readonly Change[] {
  const [volume, copy] = [view.volumes.get(name), copyToAdopt(view, name, node)];
  if (volume === undefined || !isMirrored(volume) || copy === undefined)
    throw failedPrecondition(`volume ${name} was changed in the meantime`, { help: 'try again' });
  const { isUnconfirmed: _isUnconfirmed, revertedIds: _revertedIds, ...mirror } = volume.mirror;
  const isParked = isInDoubt(volume.mirror) || isReverted(volume.mirror, copy) || copy === mirror.plan.former;
  const { secondary: _, ...plan } = mirror.plan;
  const isWorking = isServed(view, volume) || isSound(currentReport(view, mirror, plan.primary));
  if (isWorking && !isInDoubt(volume.mirror)) {
    if (copy === plan.primary) return [];
    throw failedPrecondition(`volume ${name} has a current copy on another node`, {
      help: `to switch without a loss: skep volume move ${name} --to ${nodeName(node)}`,
    });
  }
  const { device } = lastReportOf(mirror, copy) ?? {};
  const isWhole = device ? ['up-to-date', 'consistent', 'outdated'].includes(device.disk) : isParked;
  if (!isWhole) {
    throw failedPrecondition(
      `the copy of volume ${name} on ${nodeName(node)} is incomplete or cannot be read`,
      {
        help: `wait for the other node, or restore a backup on a third one: skep volume backup restore ${name} --node NODE`,
      },
    );
  }
  const object = withPlan(withStage({ ...volume, mirror: { ...mirror, plan } }, 'active', context), {
    primary: copy,
    phase: 'alone',
    isAdopted: true,
    generation: plan.generation + ADOPTION_GENERATIONS,
  });
  return [{ kind: 'put', object: withoutDiscarded(object) }];
}

/** Lets the nodes delete their copies. The caller has checked that no task needs the volume. */
export function removeMirrorRule(
  view: StoreView,
  context: RuleContext,
  volume: MirroredVolume,
  { force }: RemoveClusterVolumeRequest,
): readonly Change[] {
  const { mirrorFailure: _, ...fresh } = volume;
  const { isUnconfirmed: _isUnconfirmed, ...mirror } = volume.mirror;
  const absent = copiesOf(mirror.plan)
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
    .find(({ status }) => status.state !== 'ready');
  if (absent !== undefined && !force) {
    throw failedPrecondition(
      `volume ${volume.id} has a copy on ${nodeName(absent)}, which is ${absent.status.state}`,
      {
        help: 'to remove it only from the cluster, use --force; its content stays on that node',
      },
    );
  }
  return [{ kind: 'put', object: withStage({ ...fresh, mirror }, 'removing', context) }];
}
