import assert from 'node:assert/strict';
import { it } from 'node:test';
import { rollBackStackRule } from '../../../../manager/rules/deploys/history.ts';
import { withRemoval } from '../../../../manager/rules/deploys/new-deploy.ts';
import { removeServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { OR_BACK, openApplication } from './application.ts';
import { deployInCalls, rollBackService } from './separate-calls.ts';
import { ANN, at, BOB, EVE, labelled, NEW_ANN, own, sitesIn } from './sites.ts';

const serving = (...domains: readonly string[]) => ({
  image: 'web:1',
  ...(domains.length > 0 && own(...domains)),
});
const crashing = (...domains: readonly string[]) => ({ ...serving(...domains), image: 'web:crash' });

it('a failed deploy that replaces service, host and users closes only the old site', async () => {
  const app = openApplication();
  const wiki = serving(at('w.test', BOB));
  const earlier = { services: { wiki, web: serving(at('a.test', BOB)) } };
  await app.deploy(earlier);
  const { warnings } = await app.deploy(
    { services: { wiki, next: crashing(at('b.test', EVE)) } },
    { prune: true },
  );
  assert.deepEqual(sitesIn(app.view), ['b.test eve', 'w.test bob']);
  assert.match(warnings.join(), /no longer serves a.test.*deploy the earlier file/);
  const rollback = app.ask((view, by) => rollBackStackRule(view, by, { name: 'app' }));
  assert.match(rollback.warnings.join(), /does not get a.test back/);
  assert.deepEqual(sitesIn(app.view), ['w.test bob']);
  await app.deploy(earlier);
  assert.deepEqual(sitesIn(app.view), ['a.test bob', 'w.test bob']);
});

it('a site that was merged into another returns without those whom that keeps out', async () => {
  const app = openApplication();
  await app.deploy({ services: { web: serving(at('a.test', ANN, BOB), at('c.test', ANN)) } });
  await app.deploy({ services: { web: serving(at('c.test', ANN)) } });
  app.rollBack();
  assert.deepEqual(sitesIn(app.view), ['a.test ann', 'c.test ann']);
});

for (const names of [
  ['web', 'wiki'],
  ['wiki', 'web'],
]) {
  it(`rollbacks of ${names.join(' and ')} keep out whom the other service has removed`, async () => {
    const app = openApplication();
    await app.deploy({ services: { web: serving(at('a.test', ANN, BOB)), wiki: serving() } });
    await app.deploy({ services: { web: serving(), wiki: serving(at('b.test', ANN)) } });
    for (const name of names) rollBackService(app, name);
    assert.deepEqual(sitesIn(app.view), ['a.test ann']);
  });
}

it('a service that is renamed in separate calls keeps a dropped password until it serves', async () => {
  const app = openApplication();
  await deployInCalls(app, { services: { web: serving(at('a.test', ANN)) } });
  await deployInCalls(app, { services: { next: crashing(at('a.test')) } });
  assert.deepEqual(sitesIn(app.view), ['a.test ann']);
  await deployInCalls(app, { services: { third: crashing(at('a.test')) } });
  assert.deepEqual(sitesIn(app.view), ['a.test ann']);
  await deployInCalls(app, { services: { third: serving(at('a.test')) } });
  assert.deepEqual(sitesIn(app.view), ['a.test']);
});

it('a rollback brings back a service that a separate call has pruned', async () => {
  const app = openApplication();
  await deployInCalls(app, { services: { web: serving(at('a.test', ANN, BOB)) } });
  await deployInCalls(app, { services: { next: crashing(at('b.test', ANN)) } });
  app.rollBack();
  assert.deepEqual([sitesIn(app.view), app.running()], [['a.test ann'], ['web:1']]);
});

it('the history of a stack goes some minutes after its last service', async () => {
  const app = openApplication();
  await deployInCalls(app, { services: { web: serving() } });
  app.ask((view, by) => withRemoval(view, by, removeServiceRule(view, 'app_web')));
  app.moveClock(300_000);
  app.wait();
  assert.equal(app.view.deploys.size, 0);
});

for (const isGuardFirst of [true, false]) {
  for (const [image, block, pauseMs] of [
    ['web:1', '10.0.0.0/8', 0],
    ['web:2', '10.0.0.0/8', 0],
    ['web:crash', '10.1.0.0/16', 0],
    ['web:crash', '10.1.0.0/16', 600_000],
  ] as const) {
    it(`a wider list that comes ${pauseMs > 0 ? 'very ' : ''}long ${isGuardFirst ? 'before' : 'after'} ${image} ends as ${block}`, async () => {
      const app = openApplication();
      for (const [version, list] of [
        ['web:1', '10.1.0.0/16'],
        [image, '10.0.0.0/8'],
      ]) {
        const labels = [
          'traefik.enable=true',
          `traefik.http.middlewares.office.ipallowlist.sourcerange=${list}`,
        ];
        const guard = { image: 'guard:1', deploy: { labels } };
        const web = {
          image: version,
          deploy: { ...labelled('a.test', 'office').deploy, update_config: { failure_action: 'rollback' } },
        };
        await deployInCalls(
          app,
          { services: isGuardFirst ? { a: guard, b: web } : { a: web, b: guard } },
          pauseMs,
        );
      }
      assert.deepEqual(sitesIn(app.view), [`a.test ${block}`]);
    });
  }
}

const [WIKI, OPEN] = [at('w.test', BOB), at('a.test')];
for (const [what, earlier, newer, wiki] of [
  ['renames a host and adds a user', [at('a.test', ANN)], [at('b.test', ANN, EVE)], WIKI],
  ['does so with a user of another site', [at('a.test', ANN, BOB)], [at('b.test', ANN, BOB, EVE)], WIKI],
  ['renames two hosts and adds a user', [at('a.test', ANN)], [at('b.test', ANN, EVE)], at('x.test', BOB)],
  ['renames a path', [OPEN, at('a.test/admin', ANN)], [OPEN, at('a.test/manage', ANN, EVE)], WIKI],
  ['drops a path', [OPEN, at('a.test/admin', ANN)], [OPEN], WIKI],
  ['drops a path and widens another site', [OPEN, at('a.test/admin', ANN)], [OPEN], at('w.test', BOB, EVE)],
] as const) {
  it(`all sites return after a failed deploy that ${what}`, async () => {
    const app = openApplication();
    await app.deploy({ services: { wiki: serving(WIKI), web: serving(...earlier) } });
    const sites = sitesIn(app.view);
    await app.deploy({ services: { wiki: serving(wiki), web: crashing(...newer) } }, OR_BACK);
    assert.deepEqual(sitesIn(app.view), sites);
  });
}

for (const [what, ofWeb, ofWiki, fails] of [
  ['other users', [ANN], BOB, false],
  ['other users', [ANN], BOB, true],
  ['the same user with another salt', ['ann:1'], 'ann:1', false],
  ['fewer users', [ANN, BOB], BOB, true],
] as const) {
  it(`a site beside one with ${what} returns after a prune that ${fails ? 'fails' : 'succeeds'}`, async () => {
    const app = openApplication();
    const wiki = serving(at('w.test', ofWiki));
    await app.deploy({ services: { wiki, job: serving(), web: serving(at('a.test', ...ofWeb)) } });
    const sites = sitesIn(app.view);
    await app.deploy(
      { services: { wiki, job: fails ? crashing() : serving() } },
      { prune: true, ...OR_BACK },
    );
    if (!fails) app.rollBack();
    assert.deepEqual(sitesIn(app.view), sites);
  });
}

it('the rollback of one service knows that the site of another one is new', async () => {
  const app = openApplication();
  await app.deploy({ services: { web: serving(at('a.test', ANN)) } });
  await deployInCalls(app, { services: { next: serving(at('b.test', EVE)), web: serving() } });
  rollBackService(app, 'web');
  assert.deepEqual(sitesIn(app.view), ['b.test eve']);
});

it('the rollback of an update leaves an earlier removal alone', async () => {
  const app = openApplication();
  await deployInCalls(app, { services: { web: serving(), old: { image: 'old:1' } } });
  app.ask((view, by) => withRemoval(view, by, removeServiceRule(view, 'app_old')));
  await deployInCalls(app, { services: { web: { image: 'web:2' } } });
  app.rollBack();
  assert.deepEqual(app.running(), ['web:1']);
});

it('a rollback does not bring back a removed stack of the same name', async () => {
  const app = openApplication();
  await deployInCalls(app, { services: { old: { image: 'old:1' } } });
  app.ask((view, by) => withRemoval(view, by, removeServiceRule(view, 'app_old'), 'stack-rm'));
  await deployInCalls(app, { services: { web: serving() } });
  assert.throws(() => app.rollBack(), /had no services then/);
});

it('a wider new site does not hide the heir that has lost a user', async () => {
  const app = openApplication();
  await app.deploy({ services: { web: serving(at('a.test', ANN, BOB), at('b.test', ANN)) } });
  await app.deploy({ services: { web: serving(at('c.test', ANN), at('d.test', ANN, BOB, EVE)) } });
  app.rollBack();
  assert.deepEqual(sitesIn(app.view), ['a.test ann', 'b.test ann']);
});

it('an unrelated new site does not hide a merge', async () => {
  const app = openApplication();
  await app.deploy({ services: { web: serving(at('a.test', ANN, BOB), at('c.test', ANN)) } });
  await app.deploy({ services: { web: serving(at('c.test', ANN), at('d.test', BOB, EVE)) } });
  app.rollBack();
  assert.doesNotMatch(sitesIn(app.view).join(), /a.test[^,]*bob/);
});

for (const [user, image, returned] of [
  [EVE, 'web:1', []],
  [ANN, 'web:1', ['a.test ann']],
  [EVE, 'web:crash', ['a.test ann bob']],
] as const) {
  it(`a site that redirects to another one with ${image} returns as [${returned}]`, async () => {
    const app = openApplication();
    const wiki = serving(at('w.test', user));
    await app.deploy({ services: { wiki, web: serving(at('a.test', ANN, BOB)) } });
    const [old, staying] = sitesIn(app.view);
    const merged = { image, 'x-ingress': { domains: [at('w.test', user)], redirect: 'a.test' } };
    const { state } = await app.deploy({ services: { wiki: merged } }, { prune: true });
    assert.deepEqual(sitesIn(app.view), state === 'failed' ? [old, staying] : [staying]);
    app.rollBack();
    assert.deepEqual(sitesIn(app.view), [...returned, staying]);
  });
}

for (const [what, { user = ANN, isOlder = false, fails = false, by = {} }, admitted] of [
  ['took over one of its users', {}, 'ann'],
  ['gave that user another password', { user: NEW_ANN }, 'ann'],
  ['has other users', { user: EVE }, 'ann bob'],
  ['is older', { isOlder: true }, 'ann bob'],
  ['belongs to somebody else', { by: { isLimited: true, author: 'eve' } }, 'ann bob'],
  ['came before a failed removal', { fails: true }, 'ann bob'],
] as [string, { user?: string; isOlder?: boolean; fails?: boolean; by?: object }, string][]) {
  it(`a site returns for ${admitted} if one in another stack ${what}`, async () => {
    const app = openApplication();
    const steps = [
      () => app.deploy({ services: { web: serving(at('a.test', ANN, BOB)) } }),
      () => app.deploy({ services: { web: serving(at('b.test', user)) } }, { name: 'other' }, by),
    ];
    for (const step of isOlder ? steps.toReversed() : steps) await step();
    await app.deploy({ services: { web: fails ? crashing() : serving() } }, OR_BACK);
    if (!fails) app.rollBack();
    assert.equal(sitesIn(app.view)[0], `a.test ${admitted}`);
  });
}
