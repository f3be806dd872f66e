import assert from 'node:assert/strict';
import { it } from 'node:test';
import { withRemoval } from '../../../../manager/rules/deploys/new-deploy.ts';
import { removeServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { openApplication } from './application.ts';
import { deployInCalls, rollBackService } from './separate-calls.ts';
import { ANN, at, BOB, EVE, labelled, own, sitesIn } from './sites.ts';

const serving = (...domains: readonly string[]) => ({
  image: 'web:1',
  ...(domains.length > 0 && own(...domains)),
});
const crashing = (domain: string) => ({ ...serving(domain), image: 'web:crash' });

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
  app.rollBack();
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
  for (const [image, block] of [
    ['web:1', '10.0.0.0/8'],
    ['web:2', '10.0.0.0/8'],
    ['web:crash', '10.1.0.0/16'],
  ] as const) {
    it(`a wider list that comes long ${isGuardFirst ? 'before' : 'after'} ${image} ends as ${block}`, async () => {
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
        await deployInCalls(app, { services: isGuardFirst ? { a: guard, b: web } : { a: web, b: guard } });
      }
      assert.deepEqual(sitesIn(app.view), [`a.test ${block}`]);
    });
  }
}
