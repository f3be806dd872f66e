import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { serverOfRepository } from '../../../lib/access/repositories.ts';
import { visibleEvents } from '../../../manager/access/core/visible.ts';
import { requireKnownRequest } from '../../../manager/rules/earlier-releases/earlier-leaders.ts';
import { formatOfObjects } from '../../../manager/store/core/indexes.ts';
import { FOURTH_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import type { Caller } from '../../../proto/messages.ts';
import { controlMethods } from '../../../proto/services.ts';
import { ADMINISTRATOR, LOCAL_CALL, tokenCaller } from '../../samples/call.ts';
import { contentOf } from '../api/api-store.ts';
import { node } from '../api/cluster-samples.ts';
import { DEPLOYER, IN_SHOP, openTwoStacks } from './two-stacks.ts';

const ADD = 'gitops add -d https://example.com/shop.git';

async function open() {
  const swarm = await openTwoStacks();
  const refuses = async (caller: Caller, line: string, reason: RegExp, input = '') => {
    const before = contentOf(swarm.store);
    const { code, output } = await swarm.skep(caller, line, input);
    assert.match(output, reason, line);
    assert.notEqual(code, 0, line);
    assert.ok(contentOf(swarm.store) === before, `${line} changed the state`);
  };
  return { ...swarm, refuses };
}

describe('the repositories of a deployer', () => {
  it('have its rights, its secrets and a server, and keep the limit until an admin lifts it', async () => {
    const { must, admin, refuses, store } = await open();
    await must(DEPLOYER, `secret create ${IN_SHOP} shop_key -`, 'one');
    await admin('share add secret blog_key --stack shop');
    await refuses(DEPLOYER, `${ADD} --name blog`, /needs the role deployer for stack blog/);
    await refuses(DEPLOYER, `${ADD} --role admin`, /whose commits have all rights/);
    await refuses(DEPLOYER, `${ADD} --secret blog_key`, /not one of stack shop/);
    await refuses(tokenCaller({ role: 'deployer', service: 'shop' }), ADD, /deployer for stack shop/);
    for (const url of ['/srv/shop.git', 'file:///srv/shop.git', 'ext::sh', 'ssh://-oA=b/shop.git'])
      await refuses(DEPLOYER, `gitops add -d --name shop ${url}`, /address/);
    const key = [...store.view().secrets.values()].find(({ spec }) => spec.name === 'shop_key');
    await must(DEPLOYER, `${ADD} --secret ${key?.id.slice(0, 12)}`);
    const shown = 'gitops ls --format {{.Role}},{{.Secret}},{{.Webhook}}';
    assert.match(await must(DEPLOYER, shown), /^deployer,shop_key,\/hooks\/\w+$/);
    await refuses(DEPLOYER, 'secret rm shop_key', /has the credentials for the repository/);
    for (const verb of ['suspend', 'resume', 'diff']) await must(DEPLOYER, `gitops ${verb} shop`);
    await admin(`${ADD} --secret blog_key`);
    assert.match(await admin(shown), /^deployer,blog_key/);
    await refuses(DEPLOYER, `${ADD} --secret blog_key --path other`, /not one of stack shop/);
    await must(DEPLOYER, 'gitops rm shop');
    await must(DEPLOYER, ADD);
    await admin(`${ADD} --role admin`);
    assert.match(await admin(shown), /^admin,/);
  });

  it('do not include those of other stacks, or those with all rights', async () => {
    const { must, admin, refuses, store } = await open();
    await admin('gitops add -d https://token@example.com/shop.git');
    await admin('gitops add -d --role deployer https://example.com/blog.git');
    const [shop, blog] = [...store.view().repositories.values()];
    assert.ok(shop && blog);
    const listed = await must(DEPLOYER, 'gitops ls --format {{.Repository}},{{.Role}},{{.ID}},{{.Webhook}}');
    assert.equal(listed, 'https://example.com/shop.git,admin,,');
    for (const line of [
      `${ADD} --branch mine`,
      `${ADD} --role deployer`,
      'gitops rm shop',
      'gitops suspend shop',
    ])
      await refuses(DEPLOYER, line, /whose commits have all rights: that needs the role operator/);
    for (const reference of ['blog', blog.id, shop.id.slice(0, 8)]) {
      for (const verb of ['rm', 'sync', 'suspend'])
        await refuses(DEPLOYER, `gitops ${verb} ${reference}`, /needs the role deployer/);
    }
    const failure = { type: 'repository', action: 'update', id: 'r', scope: 'swarm', timeMs: 0 } as const;
    const attributes = { name: 'shop', 'message.new': 'output' };
    assert.deepEqual(
      visibleEvents(store.view(), tokenCaller({ role: 'viewer' }), [{ ...failure, attributes }])[0]
        ?.attributes,
      { name: 'shop' },
    );
    const events = [shop, blog].map(
      ({ id, spec: { name } }) =>
        ({
          type: 'repository',
          id,
          scope: 'swarm',
          timeMs: 0,
          action: 'update',
          attributes: { name },
        }) as const,
    );
    assert.deepEqual(
      visibleEvents(store.view(), DEPLOYER, events).map(({ id }) => id),
      ['shop'],
    );
  });

  it('are refused while a manager would deploy them with all rights, and keep such managers out', async () => {
    const { admin, refuses, store, control } = await open();
    await admin(ADD);
    assert.equal(formatOfObjects({ ...store.view(), deploys: new Map() }), THIRD_FORMAT);
    await admin(`${ADD} --role deployer`);
    assert.equal(formatOfObjects({ ...store.view(), deploys: new Map() }), FOURTH_FORMAT);
    const [limited] = store.view().repositories.values();
    assert.ok(limited);
    await store.update(() => [
      { kind: 'put', object: node('m2', { spec: { role: 'manager' }, description: { logFormat: 7 } }) },
    ]);
    const earlier = /manager "m2" runs an earlier version/;
    await refuses(ADMINISTRATOR, `${ADD} --name other --role deployer`, earlier);
    await assert.rejects(control.followRepository({ ...limited.spec, name: 'other' }, LOCAL_CALL), earlier);
    const { spec } = controlMethods.followRepository.rule;
    assert.throws(() => requireKnownRequest(store.view(), spec, limited.spec), earlier);
    await admin('gitops suspend shop');
    assert.equal(store.view().repositories.get(limited.id)?.spec.role, 'deployer');
  });

  it('have an address whose host is certain', () => {
    for (const [url, host] of [
      ['git@example.com:acme/shop.git', 'example.com'],
      ['ssh://git@example.com:2222/~ada/shop.git', 'example.com'],
      ['https://[2001:db8::1]/shop.git', '2001:db8::1'],
      ['git@example.com:a@[other]:shop.git', undefined],
      ['ssh://%6fther/shop.git', undefined],
      ['https://example.com#@other/shop.git', undefined],
    ] as const)
      assert.equal(serverOfRepository(url), host, url);
  });
});

describe('the programs of a stack besides its services', () => {
  it('meet the check: schedules, deploy commands and sidecars', async () => {
    const { must, refuses, image } = await open();
    const deploy = 'stack deploy -q --detach -c - shop';
    const file = (web: string, more = '') => `services:\n  web: {image: "${image}", ${web}}\n${more}`;
    const schedule = 'x-schedule: "0 3 * * *"';
    const labels =
      'deploy: {replicas: 0, labels: {swarm.cronjob.enable: "true", swarm.cronjob.schedule: "0 3 * * *"}}';
    const command = 'x-before-deploy: [migrate]';
    const sidecar = (keys: string) => `  side: {network_mode: "service:web", ${keys}}\n`;
    for (const keys of [schedule, labels, command]) {
      const job = (more: string) => file(`${keys}${more}`).replace('web', `job${keys.length}`);
      await refuses(DEPLOYER, deploy, /with a path of the host/, job(', volumes: ["/:/host"]'));
      await must(DEPLOYER, deploy, job(''));
    }
    await refuses(DEPLOYER, deploy, /privileged/, file('', sidecar(`image: "${image}", privileged: true`)));
    await refuses(DEPLOYER, deploy, /image blog-private/, file('', sidecar('image: blog-private')));
    await refuses(DEPLOYER, 'service runs blog_web', /may not see/);
  });
});
