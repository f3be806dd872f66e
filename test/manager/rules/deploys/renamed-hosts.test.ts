import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { siteOf } from '../../../../lib/ingress/matches.ts';
import { servedRoutesOf } from '../../../../manager/rules/web/web-routes.ts';
import { openApplication } from './application.ts';

const user = (name: string, letter = 'a') => `${name}:{SHA}${letter.repeat(27)}=`;
const [ANN, BOB, EVE, NEW_ANN] = [user('ann'), user('bob'), user('eve'), user('ann', 'b')];
const at = (address: string, ...users: readonly string[]) => [`${address}:80`, ...users].join(',auth=');
const own = (...domains: readonly string[]) => ({ 'x-ingress': { domains } });
const shared = (host: string, ...auth: readonly string[]) => ({ 'x-ingress': { domains: [at(host)], auth } });

function labelled(host: string, middleware: string, ...users: readonly string[]) {
  const labels = [
    'traefik.enable=true',
    'traefik.http.services.web.loadbalancer.server.port=80',
    `traefik.http.middlewares.${middleware}.basicauth.users=${users}`,
    `traefik.http.routers.r.rule=Host(\`${host}\`)`,
    `traefik.http.routers.r.middlewares=${middleware}`,
  ];
  return { deploy: { labels } };
}

/** The earlier version, the newer one, and the sites afterwards with those whom they admit. */
const CASES: Record<string, readonly [object, object, readonly string[]]> = {
  'nothing else': [own(at('a.test', 'ann:1')), own(at('b.test', 'ann:1')), ['a.test ann']],
  'a second one that cannot be told from it': [
    own(at('a.test', 'ann:1'), at('c.test', 'ann:2')),
    own(at('b.test', 'ann:2'), at('d.test', 'ann:1')),
    ['b.test ann', 'd.test ann'],
  ],
  'a removed host instead': [
    own(at('a.test', ANN), at('c.test', BOB)),
    own(at('a.test', ANN)),
    ['a.test ann', 'c.test bob'],
  ],
  'a dropped path': [
    own(at('a.test'), at('a.test/x', 'ann:1'), at('a.test/y', 'ann:1')),
    own(at('b.test'), at('b.test/x', 'ann:1')),
    ['a.test', 'a.test/x ann', 'a.test/y ann'],
  ],
  'a second one in another order': [
    own(at('x.a.test', 'ann:1'), at('y.a.test', 'ann:2')),
    own(at('y.b.test', 'ann:2'), at('x.b.test', 'ann:1')),
    ['x.b.test ann', 'y.b.test ann'],
  ],
  'a removed user': [own(at('a.test', ANN, BOB)), own(at('b.test', ANN, EVE)), ['a.test ann']],
  'a new password': [own(at('a.test', ANN)), own(at('b.test', NEW_ANN)), ['a.test new']],
  'fewer clients': [
    own('a.test:80,allow=10.0.0.0/8'),
    own('b.test:80,allow=10.1.0.0/16'),
    ['a.test 10.1.0.0/16'],
  ],
  'another login': [
    own('a.test:80,login=http://api/all'),
    own('b.test:80,login=http://api/staff'),
    ['a.test /staff'],
  ],
  'other users of the domain': [own(at('a.test', ANN)), own(at('b.test', EVE)), ['b.test eve']],
  'other users of the service': [shared('a.test', ANN), shared('b.test', EVE), ['b.test eve']],
  'other users in labels': [labelled('a.test', 'm', ANN), labelled('b.test', 'm', EVE), ['b.test eve']],
  'fewer users in another form': [shared('a.test', ANN, BOB), own(at('b.test', ANN)), ['b.test ann']],
  'fewer users in another middleware': [
    labelled('a.test', 'm', ANN, BOB),
    labelled('b.test', 'n', ANN),
    ['b.test ann'],
  ],
};

for (const [when, tag] of [
  ['a missed turn', 'unmigrated'],
  ['a rollback', '2'],
] as const) {
  describe(`${when} across a renamed host`, () => {
    for (const [what, [earlier, newer, expected]] of Object.entries(CASES)) {
      it(`with ${what}`, async () => {
        const app = openApplication();
        const fileOf = (version: string, settings: object) => ({
          services: {
            api: { image: `api:${version}`, 'x-before-deploy': 'migrate', ...own(at('api.test')) },
            web: { image: `web:${version}`, depends_on: ['api'], ...settings },
          },
        });
        const sites = () => {
          const { routes = [] } = servedRoutesOf(app.view).get(app.service('web').id)?.web ?? {};
          const lines = routes
            .filter(({ target }) => target)
            .flatMap(({ matches, steps }) => {
              const admitted = steps.flatMap(
                ({ password, allow, login }) =>
                  password?.users.map(({ name, passwordHash }) =>
                    NEW_ANN.endsWith(passwordHash) ? 'new' : name,
                  ) ??
                  allow?.blocks ??
                  login?.path ??
                  [],
              );
              return matches.map((match) => [siteOf(match), ...admitted].join(' '));
            });
          return [...new Set(lines)].sort();
        };
        await app.deploy(fileOf('1', earlier));
        await app.deploy(fileOf(tag, newer));
        if (tag === 'unmigrated') assert.deepEqual(sites(), expected);
        app.rollBack(1);
        assert.deepEqual(sites(), expected);
        assert.deepEqual(app.running(), ['api:1', 'web:1']);
      });
    }
  });
}

it('refuses a rollback if the host of each version opens a page of the other', async () => {
  const app = openApplication();
  for (const settings of [
    own(at('a.test'), at('a.test/x'), at('a.test/y', ANN)),
    own(at('b.test'), at('b.test/x', ANN)),
  ])
    await app.deploy({ services: { web: { image: 'web:1', ...settings } } });
  assert.throws(() => app.rollBack(), /cannot be combined/);
});
