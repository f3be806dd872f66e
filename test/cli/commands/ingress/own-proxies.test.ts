import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DAY_MS } from '../../../../lib/text/units.ts';
import { labelFindings } from '../../../../lib/upgrade/label-findings.ts';
import { networkItems } from '../../../../manager/dispatcher/core/assignment-set.ts';
import { findProblems } from '../../../../manager/operations/alerts/core/problems.ts';
import { decideCertificates } from '../../../../manager/orchestrator/certificates.ts';
import { decideOwnProxies } from '../../../../manager/orchestrator/domains.ts';
import { FOURTH_FORMAT } from '../../../../proto/log-format.ts';
import { counter, NOW_MS } from '../../../manager/api/cluster-samples.ts';
import { sampleManager } from '../../../manager/store/store-samples.ts';
import { labelFlags, USER, type WebSwarm, withWebSwarm } from './web-swarm.ts';

const SOCKET = '--mount type=bind,source=/var/run/docker.sock,target=/var/run/docker.sock';
const PORTS = '-p 80:80 -p 443:443';
const HOST_PORTS = '-p mode=host,published=80,target=80 -p mode=host,published=443,target=443';
const PLAIN = 'web:1 --providers.swarm --entrypoints.web.address=:80';
const LOGIN = `${PLAIN} --entryPoints.web.http.middlewares=login@swarm`;
const UNPUBLISH = 'service update -d --publish-rm 80 --publish-rm 443 edge';

const routed = (rule: string) =>
  labelFlags('enable=true', 'services.s.loadbalancer.server.port=80', `routers.r.rule=${rule}`);

/** Runs a command, and then the leader's controller. Returns the warnings. */
async function command(swarm: WebSwarm, line: string): Promise<string> {
  const warnings = await swarm.skep(...line.split(' '));
  await swarm.store.update((view) => decideOwnProxies(view, { nowMs: NOW_MS, newId: counter('c') }).changes);
  return warnings;
}

const createEdge = (swarm: WebSwarm, words: string) =>
  command(swarm, `service create -d --no-resolve-image --name edge ${words}`);

function routesOnNodes({ store }: WebSwarm) {
  const view = store.view();
  const endpoint = { mode: 'vip', ports: [], vips: [] } as const;
  const services = new Map([...view.services].map(([id, service]) => [id, { ...service, endpoint }]));
  const items = [...networkItems({ ...view, services }).values()];
  return items.flatMap((item) => (item.kind === 'balancer' ? (item.web?.routes ?? []) : []));
}

async function statusOf({ run }: WebSwarm): Promise<string> {
  return (await run(['ingress', 'ls', '--filter', 'service=shop', '--format', '{{.Status}}'])).stdout.trim();
}

/** Also checks that `ingress ls` says what the nodes are told. */
async function isServed(swarm: WebSwarm): Promise<boolean> {
  const isOnNodes = routesOnNodes(swarm).length > 0;
  assert.match(await statusOf(swarm), isOnNodes ? /^served/ : /^waiting/);
  return isOnNodes;
}

const withShop = (use: (swarm: WebSwarm) => Promise<void>, nodes: Parameters<typeof withWebSwarm>[0] = {}) =>
  withWebSwarm(nodes, async (swarm) => {
    await swarm.create('shop', ...routed('Host(`shop.test`)'));
    await use(swarm);
  });

describe("Traefik's labels", () => {
  const GUARDING = [
    `${HOST_PORTS} ${LOGIN}`,
    `${PORTS} ${LOGIN}`,
    `-p 127.0.0.1:8000:80 ${PLAIN}`,
    `-p 127.0.0.1:80:80 ${PLAIN}`,
    `--network host ${PLAIN}`,
    `${PORTS} -p 127.0.0.1:8444:8444 ${PLAIN} --entrypoints.websecure.address=:8444`,
    `--replicas 0 ${PLAIN}`,
    `${PORTS} ${PLAIN} --providers.file.directory=/rules`,
    `${PORTS} ${PLAIN} --providers.swarm.constraints=x`,
    `${PORTS} -e TRAEFIK_PROVIDERS_DOCKER=true -e TRAEFIK_ENTRYPOINTS_WEB_HTTP_TLS_OPTIONS=own web:1`,
    `${SOCKET} --mount type=bind,source=/t.yml,target=/etc/traefik/traefik.yml web:1`,
    `${SOCKET} -p 8000:80 our-traefik:1`,
    '-p 127.0.0.1:8000:80 our-traefik:1',
    `${PORTS} traefik-with-plugins:1`,
    `${SOCKET} ${PORTS} web:1`,
    `${SOCKET} localhost:5000/library/traefik:v3`,
    `${SOCKET} web:1 /usr/bin/traefik --configFile=/c`,
    '--label skep.proxy=true web:1',
  ];
  for (const proxy of GUARDING)
    it(`are not served beside ${proxy}, nor after its removal until the user says so`, () =>
      withShop(async (swarm) => {
        assert.match(await createEdge(swarm, proxy), /does not serve the Traefik labels of shop/);
        assert.equal(await isServed(swarm), false);
        assert.match(await command(swarm, 'service rm edge'), /is gone.*--traefik-labels serve/);
        assert.equal(await isServed(swarm), false);
        assert.match(await command(swarm, 'swarm update --traefik-labels serve'), /nodes now serve/);
        await command(swarm, 'swarm update --traefik-labels auto');
        assert.equal(await isServed(swarm), true);
      }));

  const OTHERS = [
    'traefik/whoami:1',
    'traefik:v3',
    `${HOST_PORTS} --label skep.proxy=false web:1`,
    '-p 80:80 traefik/whoami:1',
    'team/traefik-forward-auth:2',
    `${SOCKET} team/traefik-certs-dumper:2`,
    `${SOCKET} -p 9000:9000 portainer:2`,
    'traefik:v3 --providers.file.directory=/rules',
  ];
  for (const other of OTHERS)
    it(`are served beside ${other}`, () =>
      withShop(async (swarm) => {
        await createEdge(swarm, other);
        assert.equal(await isServed(swarm), true);
      }));

  for (const proxy of [PLAIN, 'web:1'])
    it(`follow the ports of ${proxy}, which guards nothing`, () =>
      withShop(async (swarm) => {
        await createEdge(swarm, `${HOST_PORTS} ${proxy}`);
        assert.equal(await isServed(swarm), false);
        assert.match(await command(swarm, UNPUBLISH), /nodes now serve the Traefik labels of shop/);
        await command(swarm, 'service scale -d edge=0');
        assert.equal(await isServed(swarm), true);
        await command(swarm, 'service update -d --publish-add 80:80 --publish-add 443:443 edge');
        assert.equal(await isServed(swarm), false);
        await command(swarm, 'service rm edge');
        assert.equal(await isServed(swarm), true);
      }));

  for (const [proxy, change] of [
    [LOGIN, UNPUBLISH],
    [PLAIN, `${UNPUBLISH} --publish-add 127.0.0.1:8000:80`],
  ] as const)
    it(`stay with ${proxy} after ${change}`, () =>
      withShop(async (swarm) => {
        await createEdge(swarm, `${PORTS} ${proxy}`);
        assert.match(await command(swarm, change), /does not serve.*--traefik-labels serve/);
        assert.equal(await isServed(swarm), false);
      }));

  it('follow the setting of the swarm, which other updates keep', () =>
    withShop(async (swarm) => {
      assert.match(await swarm.refused('swarm', 'update', '--traefik-labels', 'no'), /serve, ignore or auto/);
      await command(swarm, 'swarm update --traefik-labels Ignore');
      await command(swarm, 'swarm update --trusted-proxy-add 10.0.0.1');
      await command(swarm, 'ingress middleware add zip compress=true');
      assert.equal(await isServed(swarm), false);
      const { changes } = decideCertificates(swarm.store.view(), { nowMs: NOW_MS, newId: counter('c') });
      assert.deepEqual(changes, []);
      await command(swarm, 'swarm update --traefik-labels serve');
      await createEdge(swarm, `${HOST_PORTS} ${LOGIN}`);
      assert.equal(await isServed(swarm), true);
      assert.match(await statusOf(swarm), /except where service edge publishes port 443/);
    }));

  it('are left to a Traefik behind a tunnel that gets the socket from a neighbour', () =>
    withShop(async (swarm) => {
      await command(swarm, 'network create -d overlay api');
      await command(swarm, `service create -d --name socket --network api ${SOCKET} web:1`);
      await createEdge(swarm, '--network api traefik:v3');
      await command(swarm, 'service rm socket');
      assert.equal(await isServed(swarm), false);
      await command(swarm, 'service update -d --label-add skep.proxy=false edge');
      assert.equal(await isServed(swarm), true);
    }));

  it('stay closed if the neighbour with the socket is removed before a proxy with unknown options', () =>
    withShop(async (swarm) => {
      await command(swarm, 'network create -d overlay api');
      await command(swarm, `service create -d --name socket --network api ${SOCKET} web:1`);
      await createEdge(swarm, `--network api ${PORTS} web:1`);
      await command(swarm, 'service rm socket');
      await command(swarm, 'service rm edge');
      assert.equal(await isServed(swarm), false);
    }));

  it('return to a Traefik without ports that gets a login', () =>
    withShop(async (swarm) => {
      await createEdge(swarm, `${PORTS} ${PLAIN}`);
      await command(swarm, UNPUBLISH);
      const login = 'service update -d --env-add TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=login edge';
      assert.match(await command(swarm, login), /does not serve/);
      await command(swarm, 'service update -d --env-add A=b edge');
      assert.equal(await isServed(swarm), false);
    }));

  for (const [step, isReplaced] of [
    ['service scale -d edge=0', true],
    ['swarm update --acme-server https://ca.test/directory --acme-email a@shop.test', true],
    ['service update -d --env-add A=b edge', false],
  ] as const)
    it(`${isReplaced ? 'stay' : 'are not'} served if 0.4.0 unpublished a guarding Traefik, and then ran ${step}`, () =>
      withShop(async (swarm) => {
        for (const line of [`service create -d --name edge ${PORTS} ${LOGIN}`, UNPUBLISH, step])
          await swarm.skep(...line.split(' '));
        await command(swarm, 'service update -d --env-add B=c edge');
        assert.equal(await isServed(swarm), isReplaced);
      }));

  it('are a problem while neither the proxy nor Skep serves them', () =>
    withShop(async (swarm) => {
      await createEdge(swarm, `${HOST_PORTS} ${LOGIN}`);
      for (const [line, isProblem] of [
        ['service scale -d edge=0', true],
        ['service scale -d edge=1', false],
        ['service rm edge', true],
        ['swarm update --traefik-labels ignore', false],
      ] as const) {
        await command(swarm, line);
        const { problems } = findProblems(swarm.store.view(), NOW_MS + DAY_MS);
        assert.equal(
          problems.some(({ kind }) => kind === 'route-not-served'),
          isProblem,
          line,
        );
      }
    }));

  for (const way of [SOCKET, '--network api'])
    it(`are left to a service with ${way} whose image only shows on a node that it starts Traefik`, () => {
      const names = { references: ['edge:1'], localReferences: ['edge:1'], localNamedAtMs: [0], digests: [] };
      const image = { imageId: `sha256:${'e'.repeat(64)}`, ...names, sizeBytes: 1, runsTraefik: true };
      const check = async (swarm: WebSwarm) => {
        await command(swarm, 'network create -d overlay api');
        await command(swarm, `service create -d --name socket --network api ${SOCKET} web:1`);
        await command(swarm, 'service create -d --name inner -p 8001:80 edge:1');
        assert.equal(await isServed(swarm), true);
        assert.match(await createEdge(swarm, `${way} -p 127.0.0.1:8000:80 edge:1`), /does not serve/);
        assert.equal(await isServed(swarm), false);
      };
      return withShop(check, { w2: { images: [image] } });
    });

  it("get no maintenance page or allow list of Skep's that would have no effect", () =>
    withShop(async (swarm) => {
      await createEdge(swarm, `${PORTS} ${LOGIN}`);
      for (const line of [
        'service maintenance on shop',
        'service update -d --domain-allow-add 10.0.0.1 shop',
      ])
        assert.match(await swarm.refused(...line.split(' ')), /no effect.*the labels are for service edge/);
      await command(swarm, 'service update -d --domain-timeout 5m shop');
    }));

  it('keep their requests from a domain with the same host only if they protect them', () =>
    withShop(async (swarm) => {
      await swarm.create('blog', '--domain', 'blog.test');
      await swarm.create(
        'admin',
        ...routed('Host(`blog.test`) && PathPrefix(`/admin`)'),
        ...labelFlags('routers.r.middlewares=login', `middlewares.login.basicauth.users=${USER}`),
      );
      await createEdge(swarm, PLAIN);
      const catchAll = [...routed('PathPrefix(`/`)'), ...labelFlags('routers.r.priority=1000')];
      assert.equal(await swarm.create('all', ...catchAll), '');
      const { stdout } = await swarm.run(['ingress', 'ls', '--filter', 'state=served', '--quiet']);
      assert.equal(stdout, 'https://blog.test\n');
      const routes = routesOnNodes(swarm).map(
        ({ matches: [match], target }) => `${match?.host}${match?.path} ${target ? 'served' : 'refused'}`,
      );
      assert.deepEqual([...new Set(routes)].sort(), ['blog.test served', 'blog.test/admin refused']);
    }));

  it('keep a guarding proxy from being removed while a manager could not remember it', () =>
    withShop(
      async (swarm) => {
        await createEdge(swarm, `${PORTS} ${LOGIN}`);
        assert.match(await swarm.refused('service', 'rm', 'edge'), /upgrade all managers.*skep.proxy=false/s);
        assert.equal(await isServed(swarm), false);
        await command(swarm, 'service update -d --label-add skep.proxy=false edge');
        await command(swarm, 'service rm edge');
        await createEdge(swarm, `${PORTS} ${LOGIN}`);
        await command(swarm, 'service rm shop');
        await command(swarm, 'service rm edge');
      },
      { m1: { logFormat: FOURTH_FORMAT } },
    ));

  it('are left to the proxy while a manager has format 8, unless it has handed its ports over', () =>
    withShop(
      async (swarm) => {
        const plan = () => {
          const { services } = swarm.store.view();
          return JSON.stringify(labelFindings([sampleManager('m1', FOURTH_FORMAT)], [...services.values()]));
        };
        await createEdge(swarm, `${HOST_PORTS} ${PLAIN}`);
        assert.equal(await isServed(swarm), false);
        assert.match(plan(), /leave the Traefik labels of shop to service edge/);
        assert.match(await swarm.refused('swarm', 'update', '--traefik-labels', 'serve'), /earlier version/);
        await command(swarm, UNPUBLISH);
        assert.equal(await isServed(swarm), true);
        assert.equal(plan(), '[]');
      },
      { m1: { logFormat: FOURTH_FORMAT } },
    ));
});

describe('a proxy that gives up its ports one by one', () => {
  for (const [words, isHandedOver] of [
    [PLAIN, true],
    [LOGIN, false],
  ] as const)
    it(`${isHandedOver ? 'hands its sites over' : 'keeps its guarded sites'}, as with one command`, () =>
      withShop(async (swarm) => {
        await createEdge(swarm, `${PORTS} ${words} --entrypoints.websecure.address=:443`);
        for (const flag of ['--publish-rm 80', '--label-add a=b', '--publish-rm 443'])
          await command(swarm, `service update -d ${flag} edge`);
        assert.equal(await isServed(swarm), isHandedOver);
      }));
});
