import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callBy } from '../../../samples/call.ts';
import { DEPLOYER, openTwoStacks } from '../../access/two-stacks.ts';
import { node, nodeImage } from '../../api/cluster-samples.ts';

describe('the report of a deploy', () => {
  it('tells a deployer what is known only once a node has pulled the image', async () => {
    const { admin, control, store } = await openTwoStacks();
    await admin('stack deploy -d -c - shop', 'services: {db: {image: "pg:1", x-ingress: db.test}}');
    const deploy = store.view().deploysBy.ofStack('shop').at(-1) ?? assert.fail();
    await store.update(() => [{ kind: 'put', object: { ...deploy, state: 'succeeded' } }]);
    const warnings = async () =>
      (await control.getDeploy({ reference: deploy.id }, callBy(DEPLOYER))).imageWarnings ?? [];
    assert.deepEqual(await warnings(), []);
    const image = {
      ...nodeImage('sha256:1', 'pg:1'),
      references: [],
      localReferences: [],
      digests: [`pg@sha256:${'d'.repeat(64)}`],
      volumes: ['/data'],
      exposedPorts: { items: [81, 82] },
    };
    await store.update(() => [{ kind: 'put', object: node('h9', { description: { images: [image] } }) }]);
    assert.match(
      (await warnings()).join(),
      /shop_db: the image has VOLUME \/data.*shop_db: db.test goes to port 80, but/,
    );
  });
});
