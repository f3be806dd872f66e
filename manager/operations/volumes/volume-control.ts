import { failedPrecondition } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import { hasFilesInMirror } from '../../../lib/services/replicated-volumes.ts';
import { until } from '../../../platform/until.ts';
import type { RemoveClusterVolumeRequest } from '../../../proto/messages.ts';
import type { Handlers } from '../../../proto/rpc.ts';
import { controlMethods, holdingsMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import { removeMirrorRule, replicateVolumeRule } from '../../rules/mirrors/mirror-rules.ts';
import { isMirrored } from '../../rules/mirrors/mirror-state.ts';
import { moveWarnings } from '../../rules/volumes/backup-rules.ts';
import { planRemoval, releaseVolumeRule } from '../../rules/volumes/volume-data-rules.ts';
import {
  createVolumeRule,
  listClusterVolumes,
  moveVolumeRule,
  templateWarnings,
} from '../../rules/volumes/volume-rules.ts';
import { askNode } from '../call-node.ts';
import { moveDelayOf } from './core/move-step.ts';
import { untilIdentified } from './volume-broker.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

const REMOVE_TIMEOUT_MS = controlMethods.removeClusterVolume.rule.waitMs ?? 0;

/** Removes a replicated volume, and waits until its nodes have deleted their copies. */
async function removeCopies(
  { store, clock, random, log }: VolumeControlOptions,
  request: RemoveClusterVolumeRequest,
  signal: AbortSignal,
) {
  const name = request.reference;
  const mirrorId = await commit(store, (view) => {
    const { volume } = planRemoval(view, request);
    if (volume === undefined || !isMirrored(volume))
      throw failedPrecondition(`volume ${name} was changed in the meantime`, { help: 'try again' });
    const context = { nowMs: clock.nowMs(), newId: () => newId(random) };
    return { changes: removeMirrorRule(view, context, volume, request), result: volume.mirror.plan.id };
  });
  const hasEnded = () => store.view().volumes.get(name)?.mirror?.plan.stage !== 'removing';
  await until(clock, hasEnded, { watch: store.watch, timeoutMs: REMOVE_TIMEOUT_MS, signal });
  const { mirror, mirrorFailure } = store.view().volumes.get(name) ?? {};
  if (mirror?.plan.id === mirrorId)
    throw failedPrecondition(
      `remove ${name}: ${mirrorFailure?.message ?? 'its nodes have not deleted their copies yet'}`,
    );
  log('info', 'Removed a volume.', { name });
  return {};
}

export function volumeControl(options: VolumeControlOptions) {
  const { store, leading, clock, random, log } = options;
  const context = () => ({ nowMs: clock.nowMs(), newId: () => newId(random) });
  return {
    async listClusterVolumes() {
      const { moves } = leading().volumes;
      const volumes = listClusterVolumes(store.view()).map((row) => {
        const volume = row.nodeVolume ?? row.volume;
        if (volume?.move === undefined || volume.nodeId !== row.nodeId) return row;
        const waitsFor = moveDelayOf(store.view(), volume.id);
        return {
          ...row,
          ...moves.progressOf(row.name),
          moveWarnings: [
            ...templateWarnings(store.view(), row.name),
            ...moveWarnings(store.view(), row.name),
          ],
          ...(waitsFor === undefined ? {} : { moveWaitsFor: waitsFor }),
        };
      });
      return { volumes };
    },
    async createClusterVolume(request, { signal }) {
      const { nodeId, spec } = createVolumeRule(store.view(), context(), request).result;
      if (nodeId !== '' && store.view().volumes.get(spec.name)?.mirror === undefined) {
        const { name, labels } = spec;
        const volumeRequest = { reference: nodeId, name, labels };
        await askNode({ ...leading(), nodeId, signal }, holdingsMethods.createNodeVolume, volumeRequest);
      }
      const volume = await commit(store, (view) => createVolumeRule(view, context(), request));
      // A backup that follows at once must already belong to this volume.
      await untilIdentified(options, volume.id, signal);
      log('info', 'Created a volume.', { name: spec.name, nodeId });
      return store.view().volumes.get(volume.id) ?? volume;
    },
    async removeClusterVolume(request, { signal }) {
      const name = request.reference;
      const { node, volume } = planRemoval(store.view(), request);
      if (volume?.mirror !== undefined && hasFilesInMirror(volume.mirror.plan))
        return removeCopies(options, request, signal);
      if (node !== undefined) {
        const volumeRequest = { reference: node.id, name, labels: {} };
        await askNode(
          { ...leading(), nodeId: node.id, signal },
          holdingsMethods.removeNodeVolume,
          volumeRequest,
        );
      }
      if (volume !== undefined) {
        const release = { name, identity: volume.identity ?? '', wasNamed: true };
        await store.update((view) => releaseVolumeRule(view, clock.nowMs(), volume.nodeId, release));
      }
      log('info', 'Removed a volume.', { name, nodeId: node?.id });
      return {};
    },
    replicateVolume: (request) => commit(store, (view) => replicateVolumeRule(view, context(), request)),
    async moveVolume(request) {
      const volume = await commit(store, (view) => moveVolumeRule(view, context(), request));
      log('info', 'Moving a volume.', { name: request.name, toNodeId: volume.move?.toNodeId });
      return store.view().volumes.get(volume.id) ?? volume;
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
