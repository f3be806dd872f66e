import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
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
