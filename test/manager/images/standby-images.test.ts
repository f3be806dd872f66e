import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NodeDescription, StoreObject, TaskSpec } from '../../../lib/domain/objects.ts';
import { standbyImages } from '../../../manager/images/standby-images.ts';
import { newVolume } from '../../../manager/rules/volumes/volume-places.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { node, nodeImage, service, task, taskSpec, viewOf } from '../api/cluster-samples.ts';

const imageId = `sha256:${'0'.repeat(64)}`;
const { container, placement } = taskSpec();
const LOCAL = taskSpec({ container: { ...container, imageId } });
const HOLDING = { images: [nodeImage(imageId, 'web:1')] };

function host(id: string, description: Partial<NodeDescription> = {}) {
  return node(id, { description: { logFormat: LOG_FORMAT, images: [], ...description } });
}

function keepers(spec: TaskSpec, ...objects: readonly StoreObject[]): string {
  const view = viewOf(service('web', { task: spec }), task('t1', 'web', 'RUNNING', { spec }), ...objects);
  return [...standbyImages(view).keys()].sort().join();
}

describe('standby images', () => {
  it('stay on the nodes that have them', () => {
    assert.equal(keepers(LOCAL, host('a'), host('b', HOLDING), host('c', HOLDING)), 'b,c');
  });

  it('go to permitted nodes, and stay elsewhere until they have arrived', () => {
    const spec = { ...LOCAL, placement: { ...placement, constraints: ['node.id!=a', 'node.id!=b'] } };
    assert.equal(keepers(spec, host('a', HOLDING), host('b'), host('c'), host('d')), 'a,c,d');
    assert.equal(keepers(spec, host('a', HOLDING), host('c', HOLDING), host('d', HOLDING)), 'c,d');
  });

  it('stay where they are for a stopped service and for a rollback', () => {
    const stopped = service('web', { task: LOCAL });
    for (const user of [stopped, { ...service('web'), previousSpec: stopped.spec }])
      assert.deepEqual([...standbyImages(viewOf(user, host('a'), host('b', HOLDING))).keys()], ['b']);
  });

  it('avoid earlier releases and full disks', () => {
    const unable = [host('b', { logFormat: 8 }), host('c', { fullDisk: { percent: 80, sinceMs: 0 } })];
    assert.equal(keepers(LOCAL, host('a', HOLDING), ...unable, host('d')), 'a,d');
  });

  it('come from a registry only for the second node of a replicated volume', () => {
    const mount = {
      kind: 'volume',
      source: 'data',
      target: '/data',
      readOnly: false,
      noCopy: false,
    } as const;
    const spec = taskSpec({ container: { ...container, mounts: [mount] } });
    const volume = newVolume(0, { name: 'data', labels: {}, scope: 'one-node' }, 'a');
    const plan = {
      id: 'm',
      generation: 1,
      volume: 'data',
      port: 1,
      phase: 'in-sync',
      stage: 'active',
      stageId: 's',
      isAdopted: false,
      primary: { id: '1', nodeId: 'a' },
      secondary: { id: '2', nodeId: 'b' },
    } as const;
    const nodes = [host('a', HOLDING), host('b')];
    assert.equal(keepers(spec, ...nodes, volume), '');
    assert.equal(keepers(spec, ...nodes, { ...volume, mirror: { plan, reports: [], stageSinceMs: 0 } }), 'b');
  });
});
