import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseNodeResources } from '../../../../lib/services/generic-resource.ts';
import { CLUSTER, openApi } from '../../api/api-store.ts';
import { node, serviceSpec, taskSpec } from '../../api/cluster-samples.ts';

describe('a service that reserves generic resources', () => {
  const withGpus = (name: string, count: number) =>
    serviceSpec({ name, task: taskSpec({ reservations: { generic: { items: [{ kind: 'GPU', count }] } } }) });

  it('is created with a warning if no node has enough of them', async () => {
    const images = [...CLUSTER].flatMap((object) =>
      object.kind === 'node' && object.description !== undefined ? [object.description.images] : [],
    )[0];
    const nodeWith = (id: string, ...texts: string[]) =>
      node(id, { description: { images: images ?? [], generic: { items: parseNodeResources(texts) } } });
    const { api } = await openApi(
      ...CLUSTER,
      nodeWith('g1', 'GPU=A', 'GPU=B'),
      nodeWith('g2', 'GPU=2', 'SSD=9'),
    );
    assert.deepEqual((await api.createService(withGpus('fits', 2))).warnings, []);
    assert.deepEqual((await api.createService(withGpus('waits', 3))).warnings, [
      'no node has 3 GPU (at most 2 on one node); the tasks wait until a node has enough',
    ]);
  });
});
