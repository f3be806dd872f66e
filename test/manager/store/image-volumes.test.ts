import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FOURTH_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import { openApi } from '../api/api-store.ts';
import { node, nodeImage, WEB_1, WEB_2 } from '../api/cluster-samples.ts';

const PLAIN = [nodeImage(WEB_1, 'web:1'), nodeImage(WEB_2, 'web:2')];
const DECLARING = [nodeImage(WEB_1, 'web:1'), { ...nodeImage(WEB_2, 'web:2'), volumes: ['/data'] }];

describe('the volumes that the images of a node declare', () => {
  for (const [logFormat, stored] of [
    [THIRD_FORMAT, PLAIN],
    [FOURTH_FORMAT, DECLARING],
  ] as const) {
    it(`are ${stored === PLAIN ? 'omitted' : 'stored'} with a manager of format ${logFormat}`, async () => {
      const { store } = await openApi(node('m1', { spec: { role: 'manager' }, description: { logFormat } }));
      for (const images of [PLAIN, DECLARING])
        await store.update(() => [{ kind: 'put', object: node('w1', { description: { images } }) }]);
      assert.deepEqual(store.view().nodes.get('w1')?.description?.images, stored);
    });
  }
});
