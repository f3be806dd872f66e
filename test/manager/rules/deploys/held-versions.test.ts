import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { planMesh } from '../../../../agent/network/mesh/core/mesh-plan.ts';
import { allPortsOf } from '../../../../lib/domain/assignment.ts';
import { siteOf } from '../../../../lib/ingress/matches.ts';
import { networkItems } from '../../../../manager/dispatcher/core/assignment-set.ts';
import { createNetworkStates } from '../../../../manager/dispatcher/core/network-state.ts';
import { usersOfObject } from '../../../../manager/rules/check/users.ts';
import { rollBackStackRule } from '../../../../manager/rules/deploys/history.ts';
import { servedRoutesOf } from '../../../../manager/rules/web/web-routes.ts';
import { stateFromObjects, viewOfState } from '../../../../manager/store/core/memory-state.ts';
import { openApplication } from './application.ts';

const [ANN, BOB, EVE] = ['ann', 'bob', 'eve'].map((name) => `${name}:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=`);
const COMMAND = { 'x-before-deploy': 'migrate' };
const HOLDS = {
  'waits for its turn': ['slow', { depends_on: ['api'] }],
  'waits for its command': ['slow', COMMAND],
  'has failed its command': ['unmigrated', COMMAND],
} as const;

/** Returns a function that deploys services with a tag, and describes what the nodes serve then. */
function openStack(hold: object) {
  const app = openApplication();
  const states = createNetworkStates();
  return async (tag: string, settings: Readonly<Record<string, object>>) => {
    const services = Object.entries(settings).map(([name, own]) => [
      name,
      { image: `${name}:${tag}`, ...hold, ...own },
    ]);
    await app.deploy({
      services: { api: { image: `api:${tag}`, ...COMMAND }, ...Object.fromEntries(services) },
    });
    assert.deepEqual(states.update(app.view), networkItems(app.view));
    const items = [...states.update(app.view).values()];
    const balancers = items.filter((item) => item.kind === 'balancer');
    const backends = items.filter((item) => item.kind === 'backend');
    const networks = items.filter((item) => item.kind === 'network');
    const { elements } = planMesh(
      { peers: [], networks, balancers, backends },
      { nodeId: 'n1', dataPathPort: 4789 },
    ).ip;
    const ports = balancers.flatMap(allPortsOf).map(({ publishedPort, access }) => {
      const [address, target] = elements.port_backends.get(`6 . ${publishedPort} . 0`)?.split(' . ') ?? [];
      const backend = backends.find(({ attachments }) => attachments.some((one) => one.address === address));
      const image = app.view.tasks.get(backend?.id ?? '')?.spec.container.image;
      return [publishedPort, image, target, ...(access?.addresses ?? [])].join(' ');
    });
    const sites = balancers
      .flatMap(({ web }) => web?.routes ?? [])
      .flatMap(({ matches, steps, target }) => {
        const guards = steps.flatMap(
          ({ password, allow }) => password?.users.map(({ name }) => name) ?? allow?.blocks ?? [],
        );
        return matches.map((match) => {
          const conditions = match.conditions.map(
            ({ isNegated, value }) => `${isNegated ? 'unless' : 'if'} ${value}`,
          );
          return [siteOf(match), ...conditions, ...(target ? guards : ['closed'])].join(' ');
        });
      });
    const certified = [...app.view.certificates.values()].flatMap(({ names }) => names);
    return { ports: ports.sort(), sites: [...new Set(sites)].sort(), certified: certified.sort() };
  };
}

const site = (domain: string, settings = {}) => ({ 'x-ingress': { domains: [`${domain}:80`], ...settings } });

for (const [state, [tag, hold]] of Object.entries(HOLDS)) {
  describe(`while a new version ${state}`, () => {
    for (const [what, old, asked, served] of [
      ['a port keeps its target', ['81:80'], ['81:90'], ['81 web:1 80']],
      ['a port keeps its number', ['81:80'], ['82:80'], ['81 web:1 80', '82 web:1 80']],
      ['a removed port is closed', ['81:80', '82:90'], ['81:80'], ['81 web:1 80']],
      ['a kept target becomes private', ['81:80'], ['127.0.0.1:81:90'], ['81 web:1 80 127.0.0.1']],
      [
        'a kept number becomes private',
        ['81:80'],
        ['127.0.0.1:82:80'],
        ['81 web:1 80 127.0.0.1', '82 web:1 80 127.0.0.1'],
      ],
      [
        'no public port leads to a private target',
        ['81:80'],
        ['81:90', '127.0.0.1:82:80'],
        ['81 web:1 90', '82 web:1 80 127.0.0.1'],
      ],
    ] as const) {
      it(what, async () => {
        const deploy = openStack(hold);
        await deploy('1', { web: { ports: old } });
        assert.deepEqual((await deploy(tag, { web: { ports: asked } })).ports, served);
      });
    }

    it('a port that it takes stays with its service, and gets the new restriction', async () => {
      const deploy = openStack(hold);
      await deploy('1', { web: { ports: ['81:80'] } });
      const { ports } = await deploy(tag, { web: {}, front: { ports: ['127.0.0.1:81:90'] } });
      assert.deepEqual(ports, ['81 web:1 80 127.0.0.1']);
    });

    it('a replaced domain stays with its certificate, and without a removed user', async () => {
      const deploy = openStack(hold);
      await deploy('1', { web: site('a.test', { auth: [ANN, BOB] }) });
      const { sites, certified } = await deploy(tag, { web: site('b.test', { auth: [ANN] }) });
      assert.deepEqual(sites, ['a.test ann', 'b.test ann']);
      assert.deepEqual(certified, ['a.test', 'b.test']);
    });
  });
}

describe('what a previous version keeps', () => {
  /** The routers of the `guarded` rules have an allow list. */
  const routers = (open: readonly string[], guarded: readonly string[] = []) => {
    const labels = [
      'traefik.enable=true',
      'traefik.http.services.web.loadbalancer.server.port=80',
      'traefik.http.middlewares.office.ipallowlist.sourcerange=10.1.0.0/16',
      ...[...guarded, ...open].map((rule, at) => `traefik.http.routers.r${at}.rule=${rule}`),
      ...guarded.map((_, at) => `traefik.http.routers.r${at}.middlewares=office`),
    ];
    return { deploy: { labels } };
  };
  const [A, B, ADMIN] = ['Host(`a.test`)', 'Host(`b.test`)', ' && PathPrefix(`/admin`)'];
  const [GET, CLIENT] = [' && Method(`GET`)', ' && ClientIP(`10.2.0.0/16`)'];
  const below = (path: string, not = '') => ` && ${not}PathPrefix(\`${path}\`)`;
  for (const [what, old, asked, kept] of [
    ['has a guard that is dropped', routers([], [A]), routers([B]), ['a.test 10.1.0.0/16']],
    ['gets a new guard in another form', site('a.test'), routers([], [B]), ['a.test 10.1.0.0/16']],
    ['gets the guard of a new path', routers([A]), routers([B], [B + ADMIN]), ['a.test 10.1.0.0/16']],
    [
      'has its guards where they were',
      routers([A], [A + ADMIN]),
      routers([B], [B + ADMIN]),
      ['a.test', 'a.test/admin 10.1.0.0/16'],
    ],
    ['has its condition', routers([A + GET]), routers([B + GET]), ['a.test if GET']],
    [
      'has its condition and guard',
      routers([], [A + GET]),
      routers([B + GET]),
      ['a.test if GET 10.1.0.0/16'],
    ],
    [
      'is closed where a condition would lead past a guard',
      routers([A], [A + ADMIN]),
      routers([B], [`Host(\`c.test\`)${ADMIN}${GET}`]),
      ['a.test 10.1.0.0/16', 'a.test/admin closed', 'a.test/admin if GET 10.1.0.0/16'],
    ],
    ['gets a new condition', routers([A]), routers([B + CLIENT]), ['a.test if 10.2.0.0/16']],
    [
      'gets it at each path',
      routers([A, A + ADMIN]),
      routers([B + GET]),
      ['a.test if GET', 'a.test/admin if GET'],
    ],
    [
      'has a replaced condition too',
      routers([A + CLIENT]),
      routers([B + GET]),
      ['a.test if 10.2.0.0/16 if GET'],
    ],
    [
      'gets each alternative',
      routers([A]),
      routers([B + GET, B + CLIENT]),
      ['a.test if 10.2.0.0/16', 'a.test if GET'],
    ],
    ['gets no condition that keeps nobody out', routers([A]), routers([B, B + ADMIN + GET]), ['a.test']],
    [
      'has its way around a guard',
      routers([A + CLIENT], [A]),
      routers([B + CLIENT], [B]),
      ['a.test 10.1.0.0/16', 'a.test if 10.2.0.0/16'],
    ],
    [
      'gets the condition of a way around a guard',
      routers([A + ADMIN], [A]),
      routers([B + ADMIN + GET], [B]),
      ['a.test 10.1.0.0/16', 'a.test/admin if GET'],
    ],
    [
      'excludes a page below its own path',
      routers([A + below('/v1')]),
      routers([B + below('/v2') + below('/v2/admin', '!')]),
      ['a.test/v1 unless /v1/admin unless /v2/admin'],
    ],
    [
      'is nothing beside a new pattern for another path',
      routers([A + below('/v1')]),
      routers([`${B}${below('/v2')} && !PathRegexp(\`^/v2/a.+n\`)`]),
      [],
    ],
  ] as const) {
    it(what, async () => {
      const deploy = openStack(COMMAND);
      await deploy('1', { web: old });
      const { sites } = await deploy('slow', { web: asked });
      assert.deepEqual(
        sites.filter((one) => one.startsWith('a.test')),
        kept,
      );
    });
  }

  for (const [what, asked, served] of [
    ['lacks the path', routers([B]), ['b.test 10.1.0.0/16']],
    ['has the path too', routers([B], [B + ADMIN]), ['b.test', 'b.test/admin 10.1.0.0/16']],
    ['leads elsewhere', routers([`${B} && PathPrefix(\`/shop\`)`]), ['b.test/shop']],
  ] as const) {
    it(`is the guard of a path, at a new host that ${what}`, async () => {
      const deploy = openStack(COMMAND);
      await deploy('1', { web: routers([A], [A + ADMIN]) });
      const { sites } = await deploy('slow', { web: asked });
      assert.deepEqual(sites, ['a.test', 'a.test/admin 10.1.0.0/16', ...served]);
    });
  }

  it('is that guard also while an update has replaced only some tasks', async () => {
    const deploy = openStack(COMMAND);
    await deploy('1', { web: routers([A], [A + ADMIN]) });
    assert.deepEqual((await deploy('crash', { web: routers([B]) })).sites, ['b.test 10.1.0.0/16']);
    assert.deepEqual((await deploy('2', { web: routers([B]) })).sites, ['b.test']);
  });

  it('is no guard of pages that another host has always shown', async () => {
    const deploy = openStack(COMMAND);
    const office = 'Host(`office.test`)';
    await deploy('1', { web: routers([A], [office]) });
    const { sites } = await deploy('crash', { web: routers([B], [office]) });
    assert.deepEqual(sites, ['b.test', 'office.test 10.1.0.0/16']);
  });

  it('ends when the new version runs', async () => {
    const deploy = openStack(COMMAND);
    await deploy('1', { web: { ...site('a.test'), ports: ['81:80'] }, db: { ports: ['83:80'] } });
    const next = { web: { ...site('b.test'), ports: ['82:90', '83:90'] }, db: { image: 'db:1' } };
    for (const tag of ['unmigrated', 'unmigrated2'])
      assert.ok((await deploy(tag, next)).ports.includes('83 db:1 80'));
    assert.deepEqual(await deploy('3', next), {
      ports: ['82 web:3 90', '83 web:3 90'],
      sites: ['b.test'],
      certified: ['b.test'],
    });
  });

  it('is no port that was closed by an earlier deploy', async () => {
    const deploy = openStack(COMMAND);
    await deploy('1', { db: { ports: ['81:80'] } });
    await deploy('1', { db: {} });
    const { ports } = await deploy('slow', { db: { image: 'db:1' }, web: { ports: ['81:80'] } });
    assert.doesNotMatch(ports.join(), /db/);
  });

  it('is no port of another service, also after an update of that one', async () => {
    const deploy = openStack(COMMAND);
    await deploy('1', { db: { ports: ['83:80'] }, web: { ports: ['81:80'] } });
    for (const image of ['db:1', 'db:2']) {
      const { ports } = await deploy('unmigrated', { db: { image }, web: { ports: ['81:80', '83:80'] } });
      assert.doesNotMatch(ports.join(), /83 web/);
    }
  });

  it('is worked out once for the same services', async () => {
    const app = openApplication();
    for (const tag of ['1', 'slow'])
      await app.deploy({ services: { web: { image: `web:${tag}`, ...COMMAND, ...site(`v${tag}.test`) } } });
    const routes = () => servedRoutesOf(app.view).get(app.service('web').id);
    const first = routes();
    app.store(() => ({ changes: [{ kind: 'put', object: { ...app.service('web') } }], result: undefined }));
    assert.equal(routes(), first);
  });
});

describe('a host that the newer version lacks', () => {
  const labelled = (host: string, { auth, allow }: { auth?: unknown; allow?: unknown }) => {
    const labels = [
      'traefik.enable=true',
      'traefik.http.services.web.loadbalancer.server.port=80',
      `traefik.http.middlewares.m.${auth ? `basicauth.users=${auth}` : `ipallowlist.sourcerange=${allow}`}`,
      `traefik.http.routers.r.rule=Host(\`${host}\`)`,
      'traefik.http.routers.r.middlewares=m',
    ];
    return { deploy: { labels } };
  };
  for (const [what, old, asked, admitted] of [
    ['is closed by other clients', { allow: ['10.1.0.0/16'] }, { allow: ['10.2.0.0/16'] }, []],
    ['is closed by other users', { auth: [ANN] }, { auth: [EVE] }, []],
    ['gets a first password', {}, { auth: [EVE] }, ['eve']],
    ['admits the users of both', { auth: [ANN, BOB] }, { auth: [ANN, EVE] }, ['ann']],
  ] as const) {
    for (const [when, tag] of [
      ['while it is kept', 'slow'],
      ['after a missed turn', 'unmigrated'],
      ['after a rollback', '2'],
    ]) {
      it(`${what} ${when}`, async () => {
        for (const form of Object.keys(old).length === 0 ? [site] : [site, labelled]) {
          const app = openApplication();
          const fileOf = (version: unknown, settings: object) => ({
            services: {
              api: { image: `api:${version}`, ...COMMAND },
              web: { image: `web:${version}`, depends_on: ['api'], ...settings },
            },
          });
          const check = () => {
            const lists = (servedRoutesOf(app.view).get(app.service('web').id)?.web.routes ?? [])
              .filter(({ target, matches }) => target && matches.some(({ host }) => host === 'a.test'))
              .map(({ steps }) =>
                steps
                  .flatMap(
                    ({ password, allow }) => password?.users.map(({ name }) => name) ?? allow?.blocks ?? [],
                  )
                  .join(),
              );
            assert.deepEqual([...new Set(lists)], admitted, form.name);
          };
          await app.deploy(fileOf('1', form('a.test', old)));
          await app.deploy(fileOf(tag, form('b.test', asked)));
          const said =
            tag === '2'
              ? app.ask((view, context) => rollBackStackRule(view, context, { name: 'app' })).warnings.join()
              : app.service('web').updateStatus?.message;
          check();
          if (tag === 'slow') continue;
          if (admitted.length === 0) assert.match(said ?? '', /does not get a\.test back/);
          if (tag === 'unmigrated') app.rollBack(1);
          check();
          assert.deepEqual(app.running(), ['api:1', 'web:1']);
        }
      });
    }
  }

  it('does not return from another service at the cost of a host that stayed', async () => {
    const app = openApplication();
    const web = (user: unknown, ...domains: string[]) => ({
      image: 'web:1',
      'x-ingress': { domains, auth: [user] },
    });
    await app.deploy({ services: { web: web(ANN, 'a.test:80', 'b.test:80') } });
    await app.deploy({ services: { web: web(ANN, 'b.test:80'), other: web(EVE, 'a.test:80') } });
    app.rollBack();
    const { routes = [], users = [] } = app.service('web').spec.ingress ?? {};
    assert.deepEqual([routes.map(({ host }) => host), users.map(({ name }) => name)], [['b.test'], ['ann']]);
  });
});

it('a task of a version between two others keeps its network while it restarts', async () => {
  const app = openApplication();
  await app.deploy({ services: { api: { image: 'api:1' } } });
  await app.deploy({ services: { api: { image: 'api:crash' } } });
  const [other = assert.fail()] = [...app.view.networks.values()].filter(({ spec }) => !spec.ingress);
  const network = { ...other, id: 'between' };
  const [first = assert.fail()] = app.view.tasksOfService(app.service('api').id);
  const spec = { ...first.spec, networks: [{ target: network.id, aliases: [] }] };
  for (const state of ['FAILED', 'NEW'] as const) {
    const task = {
      ...first,
      spec,
      attachments: [],
      desiredState: 'RUNNING',
      status: { ...first.status, state },
    } as const;
    const view = viewOfState(stateFromObjects([app.service('api'), network, task], 1));
    assert.equal(usersOfObject(view, network).length, 1);
  }
});
