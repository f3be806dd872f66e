import { nodeName } from '../../../lib/cluster/nodes.ts';
import { SkepError } from '../../../lib/errors.ts';
import { newId } from '../../../lib/identifiers.ts';
import type { Handlers } from '../../../proto/rpc.ts';
import { type controlMethods, holdingsMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import {
  createVolumeRule,
  listClusterVolumes,
  moveVolumeRule,
  removeVolumeRule,
} from '../../api/core/volume-rules.ts';
import { askNode } from '../call-node.ts';
import type { VolumeControlOptions } from './volume-operations.ts';

export function volumeControl({ store, leading, clock, random, log }: VolumeControlOptions) {
  const context = () => ({ nowMs: clock.nowMs(), newId: () => newId(random) });
  return {
    async listClusterVolumes() {
      const { moves } = leading().volumes;
      const volumes = listClusterVolumes(store.view()).map((row) => {
        const isMoving = row.volume?.move !== undefined && row.volume.nodeId === row.nodeId;
        return isMoving ? { ...row, ...moves.progressOf(row.name) } : row;
      });
      return { volumes };
    },
    async createClusterVolume(request, { signal }) {
      const { nodeId, spec } = createVolumeRule(store.view(), context(), request).result;
      if (nodeId !== '') {
        const { name, labels } = spec;
        const volumeRequest = { reference: nodeId, name, labels };
        await askNode({ ...leading(), nodeId, signal }, holdingsMethods.createNodeVolume, volumeRequest);
      }
      const volume = await commit(store, (view) => createVolumeRule(view, context(), request));
      log('info', 'Created a volume.', { name: spec.name, nodeId });
      return store.view().volumes.get(volume.id) ?? volume;
    },
    async removeClusterVolume({ reference: name, force }, { signal }) {
      const rows = listClusterVolumes(store.view()).filter((row) => row.name === name);
      const stored = store.view().volumes.get(name);
      const row =
        stored === undefined ? rows[0] : (rows.find(({ nodeId }) => nodeId === stored.nodeId) ?? rows[0]);
      if (row === undefined)
        throw new SkepError('NOT_FOUND', `no such volume: ${name}`, {
          help: 'skep volume ls lists the volumes',
        });
      if (stored?.nodeId === '' || (stored === undefined && rows.length > 1)) {
        const names = rows.map(({ nodeName: node }) => node).filter((node) => node !== '');
        if (names.length > 0) {
          throw new SkepError(
            'FAILED_PRECONDITION',
            `several nodes have a volume ${name}: ${names.join(', ')}`,
            { help: 'run skep volume rm on each of these nodes' },
          );
        }
      }
      if (row.users.length > 0) {
        throw new SkepError(
          'FAILED_PRECONDITION',
          `remove ${name}: volume is in use - [${row.users.join(', ')}]`,
        );
      }
      const node = store.view().nodes.get(row.nodeId);
      const isReady = node?.status.state === 'ready';
      if (node !== undefined && !isReady && !force) {
        throw new SkepError(
          'FAILED_PRECONDITION',
          `volume ${name} is on ${nodeName(node)}, which is ${node.status.state}`,
          { help: 'to remove it only from the cluster, use --force; its content stays on that node' },
        );
      }
      if (node !== undefined && isReady) {
        const target = { ...leading(), nodeId: node.id, signal };
        const volumeRequest = { reference: node.id, name, labels: {} };
        await askNode(target, holdingsMethods.removeNodeVolume, volumeRequest);
      }
      await commit(store, (view) => removeVolumeRule(view, name));
      log('info', 'Removed a volume.', { name, nodeId: row.nodeId });
      return {};
    },
    async moveVolume(request) {
      const volume = await commit(store, (view) => moveVolumeRule(view, context(), request));
      log('info', 'Moving a volume.', { name: request.name, toNodeId: volume.move?.toNodeId });
      return store.view().volumes.get(volume.id) ?? volume;
    },
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
