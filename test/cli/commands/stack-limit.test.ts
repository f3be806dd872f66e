import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEPLOYER, openTwoStacks } from '../../manager/access/two-stacks.ts';
import { ADMINISTRATOR, tokenCaller } from '../../samples/call.ts';

describe('skep stack limit', () => {
  it('sets, shows and removes limits, which outlast their stack', async () => {
    const { admin } = await openTwoStacks();
    assert.match(
      await admin('stack limit wiki --memory 4g --cpus 2 --tasks 32'),
      /wiki +0B \/ 4GiB +0 \/ 2 +0 \/ 32 +0 +128MiB +0.062$/m,
    );
    await admin('stack limit wiki --memory 8g');
    assert.deepEqual(JSON.parse(await admin('stack limit WIKI --tasks 0 --format json')), {
      Name: 'WIKI',
      MemoryBytes: { Used: 0, Limit: 2 ** 33 },
      NanoCPUs: { Used: 0, Limit: 2e9 },
      Tasks: { Used: 0, Limit: 0 },
      Waiting: 0,
      DefaultMemoryBytes: 2 ** 27,
      DefaultNanoCPUs: 62e6,
    });
    await admin('stack limit blog --tasks 1');
    await admin('stack rm --detach blog');
    await admin('stack limit wiki --rm');
    assert.equal(await admin('stack limit --format {{.Name}}={{.Tasks.Limit}}'), 'blog=1');
  });

  it('ends a derived default with its limit, and says that it does not grow', async () => {
    const { admin, skep } = await openTwoStacks();
    await admin('stack limit zz --memory 512m --cpus 1 --default-cpus 0.5');
    assert.match(
      (await skep(ADMINISTRATOR, 'stack limit zz --memory 16g')).output,
      /51MiB.*--default-memory/,
    );
    assert.match(await admin('stack limit zz --memory 0 --cpus 0'), / - +0.5$/);
  });

  it('makes a plan tell that a service gets the default', async () => {
    const { admin, skep, image } = await openTwoStacks();
    await admin('stack limit shop --default-memory 64m');
    const file = `services: {web: {image: "${image}", environment: [A=c]}}`;
    assert.match((await skep(DEPLOYER, 'stack diff -c - shop', file)).output, /default of its stack: 64MiB/);
  });

  it('refuses limits that cannot work', async () => {
    const { skep } = await openTwoStacks();
    for (const [words, expected] of [
      ['shop --memory 4', /--memory must be at least 4MiB/],
      ['shop --cpus many', /expected a number of CPUs/],
      ['shop --tasks 4294967296', /at most/],
      ['shop --memory 1g --default-memory 2g', /more than the limit of 1GiB/],
      ['shop --rm --tasks 1', /set it to 0/],
      ['--tasks 1', /name the stack/],
      ['a/b --tasks 1', /name/],
    ] as const) {
      const { code, output } = await skep(ADMINISTRATOR, `stack limit ${words}`);
      assert.notEqual(code, 0, words);
      assert.match(output, expected);
    }
  });

  it('is for operators of the swarm, and shows a deployer its own stack', async () => {
    const { must, skep } = await openTwoStacks();
    for (const stack of ['shop', 'blog'])
      await must(tokenCaller({ role: 'operator' }), `stack limit ${stack} --tasks 3`);
    for (const caller of [
      DEPLOYER,
      tokenCaller({ role: 'deployer' }),
      tokenCaller({ role: 'operator', stack: 'shop' }),
    ])
      assert.match((await skep(caller, 'stack limit shop --rm')).output, /may not/);
    assert.equal(await must(DEPLOYER, 'stack limit --format {{.Name}}'), 'shop');
    assert.match((await skep(DEPLOYER, 'stack limit blog')).output, /may not/);
    assert.match(
      (await skep(DEPLOYER, 'service update -d --label-rm com.docker.stack.namespace shop_web')).output,
      /may not/,
    );
  });

  it('makes plans and deploys explain what does not fit', async () => {
    const { admin, skep, image } = await openTwoStacks();
    await admin('stack limit shop --memory 1g --default-memory 512m');
    const file = `services: {web: {image: "${image}", deploy: {replicas: 3}}}`;
    for (const line of [
      'stack diff -c - shop',
      'stack deploy --detach -c - shop',
      'service scale -d shop_web=3',
    ]) {
      const { code, output } = await skep(DEPLOYER, line, file);
      assert.notEqual(code, 0);
      assert.match(
        output,
        /would need 1.5GiB of memory, but is limited to 1GiB of memory: shop_web has 3 x 512MiB/,
      );
    }
  });
});
