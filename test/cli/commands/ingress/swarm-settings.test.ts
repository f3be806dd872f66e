import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_CLUSTER_SPEC } from '../../../../lib/defaults.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { itemsForNode, networkItems } from '../../../../manager/dispatcher/core/assignment-set.ts';
import { createNetworkStates } from '../../../../manager/dispatcher/core/network-state.ts';
import { decideCertificates } from '../../../../manager/orchestrator/certificates.ts';
import { showCluster } from '../../../../manager/rules/swarm/cluster-rules.ts';
import { requireCluster } from '../../../../manager/store/store.ts';
import { systemRandom } from '../../../../platform/system-clock.ts';
import { THIRD_FORMAT } from '../../../../proto/log-format.ts';
import { openApi } from '../../../manager/api/api-store.ts';
import { cluster, counter, NOW_MS, node } from '../../../manager/api/cluster-samples.ts';
import { withDaemon } from '../../daemon-double.ts';
import { labelFlags, withWebSwarm } from './web-swarm.ts';

const UPDATE = ['swarm', 'update'];
const DASHBOARD = { m1: { dashboardAddress: '192.168.5.1:8443' } };

describe('the ingress settings of the swarm', () => {
  it('take lists as providers publish them, and leave nothing stored after their removal', () =>
    withWebSwarm({}, async ({ skep, store }) => {
      const stored = () => store.view().cluster?.spec.ingress;
      await skep(...UPDATE, '--trusted-proxy-add', '192.0.2.7\r\n2001:DB8:0::/32, 10.1.2.3/8\n');
      await skep(...UPDATE, '--entry-point-add', 'Web-Secured=HTTPS', '--trusted-proxy-add', '10.0.0.0/8');
      assert.deepEqual(stored(), {
        trustedProxies: ['192.0.2.7/32', '2001:db8::/32', '10.0.0.0/8'],
        entryPoints: { 'web-secured': 'https' },
        middlewares: {},
      });
      const proxies = '192.0.2.7,2001:db8::/32,10.0.0.0/8';
      await skep(...UPDATE, '--trusted-proxy-rm', proxies, '--entry-point-rm', 'web-secured');
      assert.equal(stored(), undefined);
    }));

  it('refuse bad values', () =>
    withWebSwarm(DASHBOARD, async ({ refused }) => {
      const many = Array.from({ length: 1_001 }, (_, index) => `10.0.${index >> 8}.${index & 255}`).join();
      const cases = [
        ['--trusted-proxy-add', '0.0.0.0/0', /every client could claim any address/],
        ['--trusted-proxy-add', '::/0', /every client could claim any address/],
        ['--trusted-proxy-add', '::ffff:0:0/96', /every client could claim any address/],
        ['--trusted-proxy-add', '::1/0', /every client could claim any address/],
        ['--trusted-proxy-add', 'cloudflare', /"cloudflare" is not an IP address/],
        ['--trusted-proxy-add', '', /--trusted-proxy-add is empty/],
        ['--trusted-proxy-add', many, /more than the 1000 allowed/],
        ['--trusted-proxy-rm', '10.0.0.1', /has no trusted proxy 10.0.0.1\/32/],
        ['--entry-point-add', 'web=:80', /NAME=http for port 80/],
        ['--entry-point-add', 'a@b=http', /invalid entry point name/],
        ['--entry-point-rm', 'constructor', /has no entry point/],
        ['--dashboard-domain', '*.example.com', /cannot be a wildcard/],
        ['--dashboard-domain', 'example.com/skep', /is not a host name/],
      ] as const;
      for (const [flag, value, reason] of cases) assert.match(await refused(...UPDATE, flag, value), reason);
    }));

  it('warn when more clients pass an allow list', () =>
    withWebSwarm({}, async ({ skep, create }) => {
      await create('shop', '--domain', 'shop.test', '--domain-allow', '10.0.0.0/8');
      for (const block of ['0.0.0.0/1', '::ffff:0:0/97'])
        assert.match(await skep(...UPDATE, '--trusted-proxy-add', block), /can now claim any address/);
      assert.equal(await skep(...UPDATE, '--trusted-proxy-add', '10.0.0.9,192.0.2.9'), '');
      assert.equal(await skep(...UPDATE, '--trusted-proxy-rm', '192.0.2.9'), '');
      assert.match(
        await skep(...UPDATE, '--trusted-proxy-rm', '10.0.0.9'),
        /every client .* can open shop.test/,
      );
    }));

  it('stay in an update of a client that does not know them', () =>
    withWebSwarm({}, async ({ skep, api }) => {
      await skep(...UPDATE, '--trusted-proxy-add', '10.0.0.9');
      const { version, spec: stored } = await api.getCluster();
      const { ingress, ...spec } = stored;
      const unrotated = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
      const updated = await api.updateCluster({
        version,
        spec: { ...spec, taskHistoryLimit: 2 },
        ...unrotated,
      });
      assert.deepEqual(updated.spec, { ...spec, taskHistoryLimit: 2, ingress });
    }));

  for (const name of ['m1', 'w2']) {
    it(`are refused while ${name} runs an earlier version`, () =>
      withWebSwarm({ [name]: { logFormat: THIRD_FORMAT } }, async ({ refused }) => {
        const error = await refused(...UPDATE, '--trusted-proxy-add', '10.0.0.9');
        assert.match(error, new RegExp(`"${name}" runs an earlier version`));
      }));
  }

  it('do not count as stored when an earlier leader drops them', () => {
    const answer = async () =>
      showCluster((await openApi(cluster({ spec: DEFAULT_CLUSTER_SPEC }))).store.view());
    return withDaemon({ control: { getCluster: answer, updateCluster: answer } }, async ({ run }) => {
      const { exitCode, stderr } = await run([...UPDATE, '--entry-point-add', 'web=http']);
      assert.deepEqual([exitCode, /earlier version/.test(stderr)], [1, true]);
    });
  });

  it('reach the nodes that know them, and no earlier node that joins', () =>
    withWebSwarm({}, async ({ skep, store }) => {
      const states = createNetworkStates();
      states.update(store.view());
      await skep(...UPDATE, '--trusted-proxy-add', '10.0.0.9');
      const items = [...states.update(store.view()).values()].filter(({ kind }) => kind === 'ingress');
      assert.deepEqual(itemsForNode(items, store.view().nodes.get('w1')), [
        { kind: 'ingress', id: 'swarm', trustedProxies: ['10.0.0.9/32'] },
      ]);
      const earlier = node('w3', { description: { logFormat: THIRD_FORMAT, webServer: 'HAProxy 2.6.12' } });
      assert.deepEqual(itemsForNode(items, earlier), []);
    }));
});

describe('the domain of the dashboard', () => {
  const SET = [...UPDATE, '--dashboard-domain', 'https://Skep.example.com/'];

  it('needs a manager that serves the dashboard to the other nodes', async () => {
    await withWebSwarm({ w1: DASHBOARD.m1 }, async ({ refused }) => {
      assert.match(await refused(...SET), /no manager serves it.*--dashboard 0.0.0.0:8443/s);
    });
    await withWebSwarm({ m1: { dashboardAddress: '127.0.0.1:8443' } }, async ({ refused }) => {
      assert.match(await refused(...SET), /"m1" serves it at 127.0.0.1:8443/);
    });
  });

  it('gets a certificate, and leads to the managers', () =>
    withWebSwarm(DASHBOARD, async ({ skep, store }) => {
      assert.match(await skep(...SET), /no authority is set.*once the dashboard has a user/s);
      const { changes } = decideCertificates(store.view(), { nowMs: NOW_MS, newId: counter('c') });
      assert.match(JSON.stringify(changes), /"names":\["skep.example.com"\]/);
      const proxyKey = store.view().cluster?.dashboardProxyKey ?? assert.fail('no key');
      assert.deepEqual(networkItems(store.view()).get('ingress/swarm'), {
        ...{ kind: 'ingress', id: 'swarm', trustedProxies: [] },
        dashboard: { host: 'skep.example.com', addresses: ['192.168.5.1'], port: 8443, proxyKey },
      });
      await skep(...UPDATE, '--dashboard-domain', 'none');
      assert.equal(store.view().cluster?.dashboardProxyKey, undefined);
    }));

  it('comes with the root by which nodes verify the manager, unless that has an earlier release', () =>
    withWebSwarm(DASHBOARD, async ({ skep, store }) => {
      await skep(...SET);
      const authority = await createRootAuthority({
        nowMs: NOW_MS,
        random: systemRandom,
        commonName: 'root',
      });
      await store.update((view) => [
        { kind: 'put', object: { ...requireCluster(view), dashboardAccess: { authority, users: [] } } },
      ]);
      const sentRoot = () => {
        const item = networkItems(store.view()).get('ingress/swarm');
        return item?.kind === 'ingress' && item.dashboard?.rootPem;
      };
      assert.equal(sentRoot(), authority.certificatePem);
      const node = store.view().nodes.get('m1');
      assert.ok(node?.description);
      const object = { ...node, description: { ...node.description, logFormat: 8 } };
      await store.update(() => [{ kind: 'put', object }]);
      assert.equal(sentRoot(), undefined);
    }));

  it('is never shared with a service', () =>
    withWebSwarm(DASHBOARD, async ({ skep, refused, create }) => {
      await create('shop', '--domain', 'skep.example.com/shop');
      assert.match(await refused(...SET), /it is a domain of service "shop"/);
      await skep('service', 'rm', 'shop');
      await skep(...SET);
      const rule = 'routers.r.rule=Host(`skep.example.com`) && PathPrefix(`/login`)';
      const claims = [
        ['--domain', 'skep.example.com/login'],
        ['--domain', 'example.com', '--domain-redirect', 'skep.example.com'],
        labelFlags('enable=true', rule, 'services.s.loadbalancer.server.port=80'),
      ];
      for (const flags of claims) {
        const error = await refused('service', 'create', '--detach', '--name', 'shop', ...flags, 'web:1');
        assert.match(error, /skep.example.com is the domain of the dashboard/);
      }
    }));
});
