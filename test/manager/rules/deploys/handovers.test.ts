import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { servedRoutesOf } from '../../../../manager/rules/web/web-routes.ts';
import { openApplication } from './application.ts';

const SITE = { 'x-ingress': { domains: ['shop.test:80'] } };

/** Returns the deploy after a few crashes. */
async function pruneAndWait(app: ReturnType<typeof openApplication>, file: object) {
  const { id } = await app.deploy(file, { prune: true });
  app.wait();
  app.wait();
  return app.view.deploys.get(id) ?? assert.fail('there is no deploy');
}

describe('a pruned service', () => {
  it('returns to the room that it made for a deploy which fails', async () => {
    const app = openApplication();
    const memory = String(app.view.nodes.get('n1')?.description?.memoryBytes);
    const deploy = { replicas: 2, resources: { reservations: { memory } } };
    await app.deploy({ services: { old: { image: 'old:1', deploy } } });
    const { state } = await pruneAndWait(app, { services: { next: { image: 'next:crash', deploy } } });
    assert.ok(app.starts.includes('next:crash'));
    assert.deepEqual([state, app.running()], ['failed', ['old:1']]);
  });

  for (const [what, settings, running] of [
    ['returns for a failed successor with its port', { ports: ['81:80'] }, ['old:1']],
    ['does not return to a volume that its successor had', { volumes: ['data:/data'] }, []],
    ['does not return with access to the host', { volumes: ['/srv:/data'] }, []],
  ] as const) {
    it(what, async () => {
      const app = openApplication();
      const fileOf = (name: string, tag: string) => ({
        services: { [name]: { image: `${name}:${tag}`, ...SITE, ...settings } },
        volumes: { data: {} },
      });
      await app.deploy(fileOf('old', '1'));
      const { warnings } = await pruneAndWait(app, fileOf('next', 'crash'));
      assert.deepEqual(app.running(), running);
      assert.match(
        warnings.join(),
        running.length > 0 ? /gets back/ : /only returns with skep stack rollback/,
      );
    });
  }

  it('gets no domain of its successor by being deployed again while it leaves', async () => {
    const app = openApplication();
    const file = { services: { old: { image: 'old:1', ...SITE } } };
    await app.deploy(file);
    const leaving = { ...app.service('old'), prunedUntilMs: 1, leavesAtMs: 1 };
    await app.deploy({ services: { next: { image: 'next:1', ...SITE } } }, { prune: true });
    app.store(() => ({ changes: [{ kind: 'put', object: leaving }], result: undefined }));
    await assert.rejects(app.deploy(file), /shop\.test is already a domain of service "app_next"/);
    const { state } = await app.deploy(file, { prune: true });
    assert.deepEqual([state, app.running()], ['succeeded', ['old:1']]);
  });
});

describe('a failed deploy that splits a service', () => {
  const DATA = { volumes: ['data:/data'] };
  const migrating = (image: string) => ({ image, 'x-before-deploy': 'migrate' });
  const waiting = (port: number) => ({ image: 'next:1', ports: [`${port}:80`], depends_on: ['api'] });
  const sites = (...hosts: string[]) => ({ 'x-ingress': { domains: hosts.map((host) => `${host}:80`) } });
  const old = { image: 'old:1', ports: ['81:80', '82:90'] };
  const api = migrating('api:1');
  const halves = { api: migrating('api:unmigrated'), a: waiting(81), b: waiting(82) };

  async function split(before: object, after: object) {
    const app = openApplication();
    await app.deploy({ services: before, volumes: { data: {} } });
    const { warnings } = await pruneAndWait(app, { services: after, volumes: { data: {} } });
    return { app, warnings: warnings.join() };
  }

  for (const [what, before, after] of [
    ['two that missed their turn', { api, old }, halves],
    ['two, to a service that stays', { api, old }, { ...halves, old: { image: 'old:1' } }],
    ['two that wait for a new service', { old }, halves],
    ['one whose command failed', { old }, { a: { ...old, ...migrating('a:unmigrated') } }],
    ['one that crashes', { old }, { a: { ...old, image: 'a:crash' } }],
  ] as const) {
    it(`gives back the ports of ${what}`, async () => {
      const { app } = await split(before, after);
      assert.deepEqual(
        app.service('old').endpoint?.ports.map((port) => port.publishedPort),
        [81, 82],
      );
      assert.ok(app.running().includes('old:1'));
    });
  }

  for (const [what, others] of [
    ['crashes', { api, front: { image: 'front:crash', ...SITE } }],
    ['misses its turn', halves],
  ] as const) {
    it(`starts no second writer of a volume if another successor ${what}`, async () => {
      const { app, warnings } = await split(
        { api, old: { ...old, ...SITE, ...DATA } },
        { ...others, db: { image: 'db:2', ...DATA } },
      );
      assert.deepEqual(app.running(), ['api:1', 'db:2']);
      assert.match(warnings, /service app_db may have changed its data in app_data/);
    });
  }

  for (const [what, settings, running] of [
    ['brings back all that gave to a service which gives way', {}, ['old:1', 'other:1']],
    ['brings back none of them if one cannot return', DATA, ['b:1']],
  ] as const) {
    it(what, async () => {
      const { app } = await split(
        { old, other: { image: 'other:1', ports: ['83:80'], ...settings } },
        {
          a: { image: 'a:crash', ports: ['81:80'] },
          b: { image: 'b:1', ports: ['82:80', '83:80'], ...settings },
        },
      );
      assert.deepEqual(app.running(), running);
    });
  }

  it('gives back a domain that had already moved', async () => {
    const deploy = { placement: { constraints: ['node.labels.x==y'] } };
    const { app } = await split(
      { old: { image: 'old:1', ...sites('a.test', 'b.test') } },
      { a: { image: 'a:1', ...sites('a.test') }, b: { image: 'b:1', ...sites('b.test'), deploy } },
    );
    app.moveClock(3_700_000);
    app.wait();
    app.wait();
    const routes = servedRoutesOf(app.view).get(app.service('old').id)?.web.routes ?? [];
    const hosts = routes.flatMap(({ matches }) => matches.map(({ host }) => host));
    assert.deepEqual(new Set(hosts), new Set(['a.test', 'b.test']));
  });

  it('says which protection stays with a domain that returns', async () => {
    const guarded = { 'x-ingress': { ...SITE['x-ingress'], allow: ['10.0.0.0/8'] } };
    const { warnings } = await split(
      { old: { ...old, ...SITE } },
      { a: { ...old, image: 'a:crash', ...guarded } },
    );
    assert.match(warnings, /gets back.*keep their newer protection/);
  });
});
