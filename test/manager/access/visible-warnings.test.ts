import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { answerLimited } from '../../../manager/calls/limited-control.ts';
import { callBy } from '../../samples/call.ts';
import { DEPLOYER, openTwoStacks } from './two-stacks.ts';

describe('a warning for a deployer', () => {
  it('does not say who has its name as an alias', async () => {
    const { admin, must, image } = await openTwoStacks();
    await admin('network create -d overlay common');
    await admin('share add network common --stack shop');
    await admin('service update -d --network-add name=common,alias=shop_web blog_web');
    await admin('service update -d --network-add common shop_web');
    const line = `service update -d --force --image ${image} shop_web`;
    assert.match(await admin(line), /"shop_web" of service "blog_web"/);
    assert.match(await must(DEPLOYER, line), /"shop_web" of a service of others/);
  });

  it('names only its own services, also in a stored deploy', async () => {
    const { admin, store, image } = await openTwoStacks();
    await admin(`service create -d --name port ${image}`);
    const warnings = [
      'the Traefik labels of blog_edge, blog_web, shop_web: the labels are for service port',
      'on port 80 from the sites of blog_web and 2 more; to keep them',
      'if the update of service "blog_web" fails',
    ];
    const visible = () => ({ getDeploy: () => ({ deploy: { warnings } }) });
    const limited = { caller: DEPLOYER, view: () => store.view(), visible } as never;
    assert.deepEqual(await answerLimited(limited, 'getDeploy', {}, callBy(DEPLOYER)), {
      deploy: {
        warnings: [
          'the Traefik labels of shop_web, services of others: the labels are for a service of others',
          'on port 80 from the sites of services of others and 2 more; to keep them',
          'if the update of a service of others fails',
        ],
      },
    });
  });
});
