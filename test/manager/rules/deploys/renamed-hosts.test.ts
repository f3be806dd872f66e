import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { openApplication } from './application.ts';
import { ANN, at, BOB, EVE, labelled, NEW_ANN, own, shared, sitesIn } from './sites.ts';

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
    ['a.test', 'a.test/x ann'],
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
    ['b.test /staff'],
  ],
  'other users of the domain': [own(at('a.test', ANN)), own(at('b.test', EVE)), ['b.test eve']],
  'other users of the service': [shared('a.test', ANN), shared('b.test', EVE), ['b.test eve']],
  'other users in labels': [labelled('a.test', 'm', ANN), labelled('b.test', 'm', EVE), ['b.test eve']],
  'fewer users in another form': [shared('a.test', ANN, BOB), own(at('b.test', ANN)), ['a.test ann']],
  'fewer users in another middleware': [
    labelled('a.test', 'm', ANN, BOB),
    labelled('b.test', 'n', ANN),
    ['a.test ann'],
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
        const sites = () => sitesIn(app.view);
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

/** Like {@link CASES}, for a site that moves from a.test/x to `to`. No result means that it must not return. */
const movesTo = (to: string): Record<string, readonly [object, object, string?]> => ({
  'nothing else': [own(at('a.test/x', 'ann:1')), own(at(to, 'ann:1')), 'ann'],
  'an added user': [own(at('a.test/x', ANN)), own(at(to, ANN, BOB)), 'ann'],
  'a removed user': [own(at('a.test/x', ANN, BOB)), own(at(to, ANN)), 'ann'],
  'a new password': [shared('a.test/x', ANN), own(at(to, NEW_ANN)), 'new'],
  'another middleware': [labelled('a.test/x', 'm', ANN, BOB), labelled(to, 'n', NEW_ANN), 'new'],
  'fewer clients': [own('a.test/x:80,allow=10.0.0.0/8'), own(`${to}:80,allow=10.1.0.0/16`), '10.1.0.0/16'],
  'other users': [own(at('a.test/x', ANN)), own(at(to, EVE))],
  'an allow list instead': [own(at('a.test/x', ANN)), own(`${to}:80,allow=10.1.0.0/16`)],
});

for (const [name, to] of [
  ['web', 'b.test/y'],
  ['web', 'a.test/y'],
  ['next', 'b.test/x'],
  ['next', 'b.test/y'],
] as const) {
  describe(`a rollback from ${to} of ${name} to a.test/x of web`, () => {
    for (const [what, [earlier, newer, admitted]] of Object.entries(movesTo(to))) {
      for (const isGone of [false, true]) {
        it(`with ${what}${isGone ? ', after the end of the site' : ''}`, async () => {
          const app = openApplication();
          await app.deploy({ services: { web: { image: 'web:1', ...earlier } } });
          await app.deploy({ services: { [name]: { image: 'web:2', ...newer } } }, { prune: true });
          if (isGone) await app.deploy({ services: { [name]: { image: 'web:3' } } });
          app.rollBack(1);
          const returned = sitesIn(app.view).filter((site) => site.startsWith('a.test/x'));
          assert.deepEqual([returned, app.running()], [admitted ? [`a.test/x ${admitted}`] : [], ['web:1']]);
        });
      }
    }
  });
}

for (const [what, earlier, newer, expected] of [
  [
    'keeps the host of a path that cannot return',
    { web: own(at('a.test'), at('a.test/x', ANN)) },
    { web: own(at('a.test'), at('a.test/y', EVE)) },
    ['a.test'],
  ],
  [
    'keeps out a user whom another renamed site still admits',
    { web: own(at('a.test', ANN, BOB)), wiki: own(at('c.test', BOB)) },
    { next: own(at('b.test', ANN)), docs: own(at('d.test', BOB)) },
    [],
  ],
  [
    'keeps out a user whom a site lost on its way to another service',
    { web: own(at('a.test', ANN, BOB)), wiki: {} },
    { web: {}, wiki: own(at('b.test', ANN)) },
    ['a.test ann'],
  ],
  [
    'brings back no password that a site lost on its way to another service',
    { web: own(at('a.test', ANN)), wiki: {} },
    { web: {}, wiki: own(at('b.test', NEW_ANN)) },
    [],
  ],
  [
    'brings back all hosts of a stack that has changed its domain',
    { web: own(at('a.test', 'ann:1')), wiki: own(at('c.test', 'ann:2')) },
    { web: own(at('b.test', 'ann:1')), wiki: own(at('d.test', 'ann:2')) },
    ['a.test ann', 'c.test ann'],
  ],
] as const) {
  it(`a rollback ${what}`, async () => {
    const app = openApplication();
    for (const sites of [earlier, newer]) {
      const services = Object.entries(sites).map(([name, site]) => [name, { image: 'web:1', ...site }]);
      await app.deploy({ services: Object.fromEntries(services) }, { prune: true });
    }
    app.rollBack(1);
    assert.deepEqual(sitesIn(app.view), expected);
  });
}

it('a rollback leaves no open route in front of a path that cannot return and is not closed', async () => {
  const app = openApplication({ closesPaths: false });
  for (const path of [at('a.test/x', ANN), at('a.test/y', EVE)])
    await app.deploy({ services: { web: { image: 'web:1', ...own(at('a.test'), path) } } });
  app.rollBack(1);
  assert.deepEqual(sitesIn(app.view), []);
});
