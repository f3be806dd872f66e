import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { tokenCaller } from '../../samples/call.ts';
import { DEPLOYER, IN_SHOP, openTwoStacks } from './two-stacks.ts';

describe('the closed paths of deployers', () => {
  it('are hidden from other stacks, and released by their own', async () => {
    const { must, skep } = await openTwoStacks();
    const other = tokenCaller({ role: 'deployer', stack: 'blog' });
    const viewer = tokenCaller({ role: 'deployer', stack: 'blog' }, { role: 'viewer' });
    await must(
      DEPLOYER,
      'service update -d --domain-add s.test:80 --domain-add s.test/admin:80,allow=10.0.0.0/8 shop_web',
    );
    await must(DEPLOYER, 'service update -d --domain-rm s.test/admin shop_web');
    assert.match(await must(DEPLOYER, 'ingress ls'), /s\.test\/admin +shop_web .*CLOSED/);
    assert.doesNotMatch(await must(other, 'ingress ls'), /s\.test/);
    assert.match((await skep(other, 'ingress release s.test/admin')).output, /No such closed path/);
    assert.match((await skep(viewer, 'ingress release s.test/admin')).output, /another stack has protected/);
    await must(DEPLOYER, 'ingress release s.test/admin');
    assert.doesNotMatch(await must(DEPLOYER, 'ingress ls'), /CLOSED/);
  });

  it('are not released by another stack while no route would get them', async () => {
    const { must, skep } = await openTwoStacks();
    const viewer = tokenCaller({ role: 'deployer', stack: 'blog' }, { role: 'viewer' });
    await must(DEPLOYER, 'service update -d --domain-add s.test/admin:80,allow=10.0.0.0/8 shop_web');
    await must(DEPLOYER, 'service update -d --domain-rm s.test/admin shop_web');
    assert.match((await skep(viewer, 'ingress release s.test/admin')).output, /another stack has protected/);
  });

  it('are limited for each stack', async () => {
    const { must, skep, image } = await openTwoStacks();
    await must(DEPLOYER, 'service update -d --domain-add s.test:80 shop_web');
    let output = '';
    for (let round = 0; round < 10 && !output.includes('Error'); round++) {
      const domains = Array.from(
        { length: 30 },
        (_, at) => `--domain s.test/${'p'.repeat(150)}${round}-${at}:80`,
      );
      await must(
        DEPLOYER,
        `service create -d ${IN_SHOP} --name shop_x --domain-allow 10.0.0.0/8 ${domains.join(' ')} ${image}`,
      );
      ({ output } = await skep(DEPLOYER, 'service rm shop_x'));
    }
    assert.match(output, /paths would stay closed, which is too many/);
  });
});
