import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { decideCertificates } from '../../../../manager/orchestrator/certificates.ts';
import { THIRD_FORMAT } from '../../../../proto/log-format.ts';
import { counter, NOW_MS } from '../../../manager/api/cluster-samples.ts';
import { labelFlags, USER, type WebSwarm, withWebSwarm } from './web-swarm.ts';

const routed = (...labels: readonly string[]) =>
  labelFlags('enable=true', 'services.s.loadbalancer.server.port=80', ...labels);
const router = (name: string, rule: string, ...options: readonly string[]) =>
  [`rule=${rule}`, ...options].map((option) => `routers.${name}.${option}`);
const SHOP = 'Host(`shop.test`)';

async function lines({ run }: WebSwarm, ...flags: readonly string[]): Promise<readonly string[]> {
  const format = '{{.Address}} | {{.Service}} | {{.Protection}} | {{.Status}}';
  const { stdout, stderr, exitCode } = await run(['ingress', 'ls', '--format', format, ...flags]);
  assert.equal(exitCode, 0, stderr);
  return stdout.split('\n').slice(0, -1);
}

describe('skep ingress ls', () => {
  it('shows an open route that only gets the plain requests of a protected address', () =>
    withWebSwarm({}, async (swarm) => {
      const guarded = router('shop', SHOP, 'tls=true', 'middlewares=m');
      await swarm.create('shop', ...routed(...guarded, `middlewares.m.basicauth.users=${USER}`));
      await swarm.create('twin', ...routed(...router('twin', SHOP)));
      assert.deepEqual(await lines(swarm, '--filter', 'protection=none'), [
        'http://shop.test | twin | none | served: redirects to HTTPS once it has a certificate',
      ]);
    }));

  it('shows one line for each host and path, with its protection and certificate', () =>
    withWebSwarm({ m1: { dashboardAddress: '192.168.5.1:8443' } }, async (swarm) => {
      await swarm.skep('swarm', 'update', '--dashboard-domain', 'skep.test');
      await swarm.create('sso', '--domain', 'sso.test', '--domain-redirect', 'www.sso.test');
      await swarm.create('docs', '--domain', 'docs.test', '--domain-http', '--domain-allow', '10.0.0.0/8');
      const labels = routed(
        ...router('plain', SHOP, 'entrypoints=web', 'middlewares=up'),
        ...router('shop', SHOP, 'entrypoints=websecure', 'tls=true'),
        ...router('admin', `${SHOP} && PathPrefix(\`/admin\`)`, 'tls=true', 'middlewares=login,sso'),
        'middlewares.up.redirectscheme.scheme=https',
        `middlewares.login.basicauth.users=${USER}`,
        'middlewares.sso.forwardauth.address=http://sso/verify',
      );
      await swarm.create('shop', ...labels);
      assert.deepEqual(await lines(swarm), [
        'http(s)://docs.test | docs | allow list | served',
        'https://shop.test | shop | none | served',
        'https://shop.test/admin* | shop | password, login at sso | served',
        'https://skep.test |  | login | served',
        'https://sso.test | sso | none | served',
        'http(s)://www.sso.test | sso | none | served: redirects to sso.test',
      ]);
      await swarm.store.update(
        (view) => decideCertificates(view, { nowMs: NOW_MS, newId: counter('c') }).changes,
      );
      const { stdout } = await swarm.run([
        'ingress',
        'ls',
        '--format',
        'json',
        '--filter',
        'protection=password',
      ]);
      assert.equal(JSON.parse(stdout).Certificate, 'ordering');
      assert.doesNotMatch(stdout, /SHA/);
      assert.equal(
        (await swarm.run(['ingress', 'ls', '-q', '-f', 'service=docs'])).stdout,
        'http(s)://docs.test\n',
      );
    }));

  it('shows a plain router that lacks the password of the secure one', () =>
    withWebSwarm({}, async (swarm) => {
      const secure = router('secure', SHOP, 'entrypoints=websecure', 'tls=true', 'middlewares=login');
      const plain = router('plain', SHOP, 'entrypoints=web');
      await swarm.create('shop', ...routed(...secure, ...plain, `middlewares.login.basicauth.users=${USER}`));
      assert.deepEqual(await lines(swarm), [
        'https://shop.test | shop | password | served',
        'http://shop.test | shop | none | served',
      ]);
    }));

  it('agrees with the nodes about services of the same age and priority', () =>
    withWebSwarm({}, async (swarm) => {
      for (const name of ['z', 'a']) await swarm.create(name, ...routed(...router(name, SHOP, 'tls=true')));
      assert.deepEqual(await lines(swarm, '--filter', 'state=served'), [
        'https://shop.test | z | none | served',
      ]);
    }));

  it('names the answers that Traefik would compress too', () =>
    withWebSwarm({ m1: {} }, async ({ create, run }) => {
      await create(
        'shop',
        ...routed(...router('shop', SHOP, 'middlewares=z'), 'middlewares.z.compress=true'),
      );
      assert.match((await run(['ingress', 'ls'])).stderr, /service shop: only answers with the statuses 200/);
    }));

  it('says that a moving domain waits', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('old', '--domain', 'shop.test');
      await swarm.create('new', '--domain-take', 'shop.test');
      assert.match((await lines(swarm)).join('\n'), /new \| none \| waiting: it moves from service old when/);
    }));

  it('says why a route is not served', () =>
    withWebSwarm({}, async (swarm) => {
      await swarm.create('shop', ...routed(...router('shop', SHOP, 'tls=true', 'priority=1000')));
      await swarm.create('api', ...routed(...router('api', `${SHOP} && Path(\`/api\`)`, 'tls=true')));
      await swarm.create(
        'wiki',
        ...routed(...router('wiki', 'Host(`wiki.test`)', 'tls=true', 'middlewares=sso@file')),
      );
      await swarm.create('mail', ...routed(...router('mail', 'Host(`mail.test`)', 'entrypoints=inner')));
      await swarm.create(
        'off',
        ...labelFlags(...router('off', 'Host(`off.test`)'), 'services.s.loadbalancer.server.port=80'),
      );
      await swarm.create(
        'node',
        '--network',
        'host',
        ...routed(...router('node', 'Host(`node.test`)', 'tls=true')),
      );
      await swarm.create('old', '--label', 'traefik.frontend.rule=Host:old.test');
      const found = await lines(swarm, '--filter', 'state=not-served');
      const reasons = [
        /^Host:old.test \| old .*NOT SERVED: .*Traefik 1/,
        /node.test \| node .*NOT SERVED: tasks on the network "host"/,
        /shop.test\/api \(only this path\) \| api .* the route shop of service shop has a higher priority/,
        /wiki.test \| wiki .*NOT SERVED: .*sso@file/,
        /mail.test.* \| mail .*NOT SERVED: .*inner/,
        /off.test.* \| off .*NOT SERVED: .*traefik.enable=true/,
      ];
      for (const reason of reasons)
        assert.equal(found.filter((line) => reason.test(line)).length, 1, `${reason}: ${found}`);
      assert.equal(found.length, reasons.length);
    }));

  it('shows what keeps requests from HAProxy, what HAProxy refuses, and labels without effect', () =>
    withWebSwarm({ w2: { logFormat: THIRD_FORMAT } }, async (swarm) => {
      await swarm.create('traefik', '--publish', '443:443');
      await swarm.create(
        'shop',
        ...routed(...router('shop', SHOP, 'tls=true')),
        '--label',
        'traefik.tcp.routers.db.rule=HostSNI(`*`)',
      );
      assert.deepEqual(await lines(swarm), [
        'https://shop.test | shop | none | waiting: the labels are for service traefik',
      ]);
      const { stderr } = await swarm.run(['ingress', 'ls']);
      assert.match(
        stderr,
        /service shop: no effect of traefik.tcp.routers.db.rule.*earlier version of Skep on w2/s,
      );
      await swarm.skep('service', 'rm', 'traefik');
      const describeNodes = (change: (id: string) => object) =>
        swarm.store.update(({ nodes }) =>
          [...nodes.values()].flatMap(({ description, ...node }) => {
            const { webServer: _, webProblems: _problems, ...others } = description ?? assert.fail();
            return [
              { kind: 'put', object: { ...node, description: { ...others, ...change(node.id) } } } as const,
            ];
          }),
        );
      await describeNodes(() => ({}));
      assert.match((await lines(swarm)).join(), /waiting: no node has HAProxy$/);
      const { id: serviceId } = await swarm.api.getService({ reference: 'shop' });
      const webProblems = { items: [{ serviceId, reason: 'HAProxy refuses a line' }] };
      await describeNodes((id) => (id === 'w1' ? { webServer: 'HAProxy 2.6.12', webProblems } : {}));
      // The other nodes may serve the site, so it still counts as open.
      assert.match(
        (await lines(swarm, '--filter', 'protection=none')).join('\n'),
        /^https:[^\n]+NOT SERVED[^\n]+$/,
      );
      assert.match((await lines(swarm)).join(), /NOT SERVED: on w1: HAProxy refuses a line$/);
    }));
});
