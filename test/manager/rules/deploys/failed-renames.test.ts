import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rollBackStackRule } from '../../../../manager/rules/deploys/history.ts';
import { withDeploy } from '../../../../manager/rules/deploys/new-deploy.ts';
import { createServiceRule, removeServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { withImage } from '../../orchestrator/rollout/shop.ts';
import { OR_BACK, openApplication } from './application.ts';
import { ANN, at, BOB, EVE, labelled, NEW_ANN, own, shared, sitesIn } from './sites.ts';

/** The settings of the old service, those of the new one, and whom the old site admits from then on. */
const changesAt = (to: string): Record<string, readonly [object, object, string]> => ({
  'a user of the service': [shared('a.test', 'ann:1', 'bob:2'), shared(to, 'ann:1'), 'ann'],
  'a user of the domain': [own(at('a.test', ANN, BOB)), own(at(to, ANN)), 'ann'],
  'a user in labels': [labelled('a.test', 'm', ANN, BOB), labelled(to, 'm', ANN), 'ann'],
  'a user in another form': [labelled('a.test', 'm', ANN, BOB), shared(to, ANN), 'ann'],
  'a password': [shared('a.test', ANN, BOB), shared(to, NEW_ANN), 'new'],
  clients: [own('a.test:80,allow=10.0.0.0/8'), own(`${to}:80,allow=10.1.0.0/16`), '10.1.0.0/16'],
  ...(to === 'a.test' && {
    'all users': [shared(to, BOB), shared(to, EVE), 'eve'],
    strangers: [shared(to), shared(to, ANN), 'ann'],
  }),
});

for (const [to, keepsOld] of [
  ['a.test', false],
  ['b.test', false],
  ['a.test', true],
] as const) {
  for (const when of ['early', 'late', 'automatic']) {
    describe(`a failed ${keepsOld ? 'move' : 'rename'} to ${to} with a rollback that is ${when}`, () => {
      for (const [what, [earlier, newer, admitted]] of Object.entries(changesAt(to))) {
        it(`keeps out ${what}`, async () => {
          const app = openApplication();
          const oldSites = () => sitesIn(app.view).filter((site) => site.startsWith('a.test'));
          const web = { image: 'web:1' };
          await app.deploy({ services: { web: { ...web, ...earlier } } });
          const image = when === 'early' ? 'next:slow' : 'next:unmigrated';
          const { state } = await app.deploy(
            {
              services: { ...(keepsOld && { web }), next: { image, 'x-before-deploy': 'migrate', ...newer } },
            },
            { prune: true, ...(when === 'automatic' && OR_BACK) },
          );
          assert.equal(state, when === 'early' ? 'running' : 'failed');
          assert.deepEqual(
            oldSites().filter((site) => site !== `a.test ${admitted}`),
            [],
          );
          if (when !== 'automatic') app.rollBack();
          app.wait();
          assert.deepEqual([oldSites(), app.running()], [[`a.test ${admitted}`], ['web:1']]);
        });
      }
    });
  }
}

it('a site that moves leaves the users of the other sites of its service alone', async () => {
  const app = openApplication();
  const web = (...hosts: readonly string[]) => ({
    image: 'web:1',
    ...own(...hosts.map((host) => at(host, ANN, BOB))),
  });
  await app.deploy({ services: { web: web('a.test', 'c.test') } });
  await app.deploy({
    services: { web: web('c.test'), next: { image: 'next:crash', ...shared('a.test', ANN) } },
  });
  assert.deepEqual(sitesIn(app.view), ['a.test ann', 'c.test ann bob']);
});

describe('a rollback to a deploy with a service that was removed by itself', () => {
  for (const others of [{}, { db: { image: 'db:1' } }]) {
    it(`does not remove its successor beside ${Object.keys(others).length} others`, async () => {
      const app = openApplication();
      await app.deploy({ services: { web: { image: 'web:1' }, ...others } });
      const spec = { ...withImage(app.service('web').spec, 'web:crash'), name: 'app_next' };
      app.store((view) => removeServiceRule(view, 'app_web'));
      app.ask((view, by) => withDeploy(view, by, createServiceRule(view, by, spec), { action: 'deploy' }));
      assert.throws(() => app.rollBack(), /cannot return to deploy 1: service app_web was removed/);
    });
  }

  it('returns the other services, and names the missing one', async () => {
    const app = openApplication();
    for (const image of ['web:1', 'web:2'])
      await app.deploy({ services: { web: { image }, db: { image: 'db:1' } } });
    app.ask((view) => removeServiceRule(view, 'app_db'));
    const { warnings } = app.ask((view, by) => rollBackStackRule(view, by, { name: 'app' }));
    assert.match(warnings.join(), /service app_db was removed/);
  });
});

it('a failed rename leaves a site with the login that works', async () => {
  const app = openApplication();
  for (const [name, image] of Object.entries({ web: 'web:1', next: 'next:crash' })) {
    const site = own(`a.test:80,login=http://${name}/${name}`);
    await app.deploy({ services: { [name]: { image, ...site } } }, { prune: true });
  }
  assert.ok(sitesIn(app.view).includes('a.test /web'));
});

for (const [host, expected] of [
  ['a.test', ['a.test /staff']],
  ['b.test', ['b.test /staff']],
] as const) {
  it(`a failed rename to ${host} ends a login that a running service has replaced`, async () => {
    const app = openApplication();
    const api = { image: 'api:1', ...own(at('api.test')) };
    await app.deploy({
      services: { api, web: { image: 'web:1', ...own('a.test:80,login=http://api/all') } },
    });
    const next = { image: 'next:crash', ...own(`${host}:80,login=http://api/staff`) };
    await app.deploy({ services: { api, next } }, { prune: true });
    assert.deepEqual(sitesIn(app.view), expected);
    app.rollBack();
    assert.deepEqual(sitesIn(app.view), host === 'a.test' ? expected : []);
  });
}

it('a failed rename leaves the site of a service that defines the same middleware', async () => {
  const app = openApplication();
  const labels = labelled('c.test', 'm', ANN, BOB).deploy.labels.map((label) =>
    label.replace(/\.(r|web)\./, '.wiki.'),
  );
  const wiki = { image: 'wiki:1', deploy: { labels } };
  await app.deploy({ services: { wiki, web: { image: 'web:1', ...labelled('a.test', 'm', ANN, BOB) } } });
  await app.deploy(
    { services: { wiki, next: { image: 'next:crash', ...shared('a.test', ANN) } } },
    { prune: true },
  );
  assert.deepEqual(sitesIn(app.view), ['a.test ann', 'c.test ann bob']);
});
