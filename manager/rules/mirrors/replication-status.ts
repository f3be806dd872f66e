import { quorumOf } from '../../../lib/cluster/nodes.ts';
import type { MirrorCopy, ReplicationStatus, Volume } from '../../../lib/domain/objects.ts';
import {
  copiesOf,
  hasFilesInMirror,
  hasPeer,
  lastReportOf,
} from '../../../lib/services/replicated-volumes.ts';
import type { StoreView } from '../../store/store.ts';
import {
  currentReport,
  faultOf,
  hostOf,
  isInDoubt,
  isMirrored,
  isReplicated,
  isServed,
  isSound,
  type MirroredVolume,
  mirrorStopReason,
  mirrorWait,
  whyBound,
} from './mirror-state.ts';

/** With fewer, the loss of one node can end the quorum, and nobody could decide on a failover. */
export const MIN_MANAGERS = 3;

export function managerCount({ nodes }: Pick<StoreView, 'nodes'>): number {
  return [...nodes.values()].filter(({ spec }) => spec.role === 'manager').length;
}

function whyBehind(view: StoreView, { mirror }: MirroredVolume, secondary: MirrorCopy): string | undefined {
  const { primary, phase, port } = mirror.plan;
  const [own, other] = [primary, secondary].map((copy) => lastReportOf(mirror, copy));
  const fault = faultOf(view, mirror, secondary) ?? faultOf(view, mirror, primary);
  if (fault !== undefined) return fault;
  if (isInDoubt(mirror)) return 'the managers have gone back to an older state than its nodes may know';
  const host = hostOf(view, secondary);
  if (!hasPeer(own?.device)) return `connecting to ${host} on TCP port ${port}`;
  if (own?.device?.peerDisk === 'diskless') return `the disk of ${host} has failed`;
  if (phase === 'in-sync' && isSound(own) && isSound(other)) return undefined;
  const percent = own?.device?.syncedPercent;
  return `${host} is catching up${percent === undefined ? '' : `, ${percent}%`}`;
}

/** Returns why the tasks would not come back by themselves if the primary were lost now. */
function whyUnprotected(view: StoreView, volume: MirroredVolume): string | undefined {
  const { secondary } = volume.mirror.plan;
  if (secondary === undefined) return 'no other node is suitable for its second copy';
  const reason = whyBehind(view, volume, secondary) ?? whyBound(view, volume);
  if (reason !== undefined) return reason;
  const { standbyRefusal } = volume.mirror;
  if (standbyRefusal !== undefined) return `${hostOf(view, secondary)}: ${standbyRefusal}`;
  const others = [...view.nodes.values()].filter(
    ({ id, spec, status }) => spec.role === 'manager' && status.state === 'ready' && id !== volume.nodeId,
  );
  return others.length < quorumOf(managerCount(view))
    ? 'without its node, too few managers would be left'
    : undefined;
}

type State = Pick<ReplicationStatus, 'state' | 'reason'>;

function stateInMirror(view: StoreView, volume: MirroredVolume): State {
  const { spec, mirror, mirrorFailure } = volume;
  const stopReason = mirrorStopReason(volume);
  if (stopReason !== undefined) return { state: 'changing', reason: stopReason };
  if (!isServed(view, volume)) return { state: 'stalled', reason: mirrorWait(view, volume) ?? '' };
  if (spec.replicas === undefined) {
    const isFailed = mirrorFailure !== undefined && mirror.plan.stage === 'active';
    return isFailed
      ? { state: 'failed', reason: mirrorFailure.message }
      : { state: 'changing', reason: 'copying its files into a folder' };
  }
  const { sizeBytes } = spec.replicas;
  const { grownBytes } = lastReportOf(mirror, mirror.plan.primary) ?? {};
  const isSmall = (grownBytes ?? mirror.sizeBytes ?? 0) < sizeBytes;
  const reason = whyUnprotected(view, volume);
  const reports = copiesOf(mirror.plan).flatMap((copy) => currentReport(view, mirror, copy) ?? []);
  const isOfEarlierSize = reports.some(({ refusedBytes = sizeBytes }) => refusedBytes !== sizeBytes);
  if (isOfEarlierSize || (reason === undefined && grownBytes === undefined))
    return { state: 'changing', reason: 'checking its size' };
  if (reason === undefined)
    return isSmall ? { state: 'changing', reason: 'growing' } : { state: 'protected', reason: '' };
  const hasProblem = reports.some(({ problem }) => problem !== undefined);
  return { state: isSmall && hasProblem ? 'failed' : 'unprotected', reason };
}

function stateOf(view: StoreView, volume: Volume): State {
  if (!isMirrored(volume)) {
    if (volume.mirrorFailure !== undefined) return { state: 'failed', reason: volume.mirrorFailure.message };
    return volume.nodeId === ''
      ? { state: 'unplaced', reason: 'the first task decides its nodes' }
      : { state: 'changing', reason: 'choosing its nodes' };
  }
  const { plan } = volume.mirror;
  if (hasFilesInMirror(plan)) return stateInMirror(view, volume);
  const isNew = plan.stage === 'formatting';
  return { state: 'changing', reason: isNew ? 'creating its copies' : 'copying its files' };
}

/** Returns undefined for an ordinary volume. */
export function replicationOf(view: StoreView, volume: Volume): ReplicationStatus | undefined {
  if (!isReplicated(volume)) return undefined;
  const { spec, mirror } = volume;
  const {
    usedPercent,
    grownBytes,
    fileBytes = 0,
  } = (mirror && lastReportOf(mirror, mirror.plan.primary)) ?? {};
  return {
    ...stateOf(view, volume),
    nodeNames: mirror === undefined ? [] : copiesOf(mirror.plan).map((copy) => hostOf(view, copy)),
    sizeBytes: grownBytes ?? (mirror?.sizeBytes || spec.replicas?.sizeBytes || fileBytes),
    ...(usedPercent !== undefined && { usedPercent }),
  };
}
