import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatReference, parseReference } from '../../../../lib/images/image-reference.ts';
import { openApplication } from '../deploys/application.ts';
import { deployInCalls } from '../deploys/separate-calls.ts';

const DB = { image: 'postgres:1', volumes: ['data:/data'] };
const REFUSAL = { message: /service app_pg would write to .* beside app_db/, help: /--prune/ };

function fileOf(services: object, name = 'data') {
  return { services, volumes: { data: { name } } };
}

describe('a service that is renamed without a prune', () => {
  for (const [what, both, changes, name] of [
    ['the same volume', {}, {}],
    ['the same script', { command: ['sh', '-c', 'serve'] }, {}],
    ['a new tag and options', {}, { image: 'postgres:2', command: 'postgres -c x=1' }],
    ['an image that is named after it', { image: 'app_db:1' }, { image: 'app_pg:1' }],
    ['the same bind mount', { volumes: ['/srv/db:/data'] }, {}],
    ['the same volumes of replicas', { deploy: { replicas: 2 } }, {}, 'data-{{.Task.Slot}}'],
  ] as const) {
    it(`is refused with ${what}`, async () => {
      const app = openApplication();
      await app.deploy(fileOf({ db: { ...DB, ...both } }, name));
      const renamed = fileOf({ pg: { ...DB, ...both, ...changes } }, name);
      await assert.rejects(app.deploy(renamed), REFUSAL);
      await app.deploy(renamed, { prune: true });
      assert.deepEqual([...app.view.services.keys()], [app.service('pg').id]);
    });
  }

  for (const [what, db, pg, name] of [
    ['another command', {}, { command: 'work' }],
    ['another image', {}, { image: 'backup:1' }],
    ['a read-only mount', {}, { volumes: ['data:/data:ro'] }],
    ['a stopped predecessor', { deploy: { replicas: 0 } }, {}],
    ['files that replicas share', { deploy: { replicas: 2 } }, {}],
    ['a volume that is named after it', {}, {}, '{{.Service.Name}}'],
  ] as const) {
    it(`is created with ${what}`, async () => {
      const app = openApplication();
      await app.deploy(fileOf({ db: { ...DB, ...db } }, name));
      await app.deploy(fileOf({ pg: { ...DB, ...pg } }, name));
      assert.equal(app.view.services.size, 2);
    });
  }

  it('is refused with any program and path if it takes the place of the old one in its file', async () => {
    const app = openApplication();
    const web = { image: 'web:1' };
    const pg = { image: 'postgis:1', command: 'serve', volumes: ['data:/srv'] };
    await app.deploy(fileOf({ web, db: DB }));
    await assert.rejects(app.deploy(fileOf({ web, pg })), REFUSAL);
  });

  it('is created if its predecessor has ended for good', async () => {
    const app = openApplication();
    const once = { ...DB, command: 'migrate', restart: 'no' };
    for (const name of ['db', 'pg']) await app.deploy(fileOf({ [name]: once }));
    assert.equal(app.view.services.size, 2);
  });

  const on = (node: string) => ({ ...DB, deploy: { placement: { constraints: [`node.id==${node}`] } } });
  for (const [what, api, worker] of [
    ['for another node', on('n1'), on('n2')],
    ['with its own image', { ...DB, image: 'r.test/app-api' }, { ...DB, image: 'r.test/app-worker' }],
  ] as const) {
    it(`is not taken for a service ${what} that Docker's client sends first`, async () => {
      const app = openApplication();
      for (const services of [{ api }, { worker, api }]) await deployInCalls(app, fileOf(services));
      assert.equal(app.view.services.size, 2);
    });
  }

  it('may share the volume once a file has named both', async () => {
    const app = openApplication();
    for (const services of [{ db: DB }, { db: DB, pg: DB }, { pg: DB }])
      assert.equal((await app.deploy(fileOf(services))).state, 'succeeded');
  });

  it("is refused for Docker's client, unlike a worker that is sent first", async () => {
    const app = openApplication();
    await deployInCalls(app, fileOf({ db: DB }));
    await assert.rejects(deployInCalls(app, fileOf({ pg: DB }), 0, { prune: false }), REFUSAL);
    await deployInCalls(app, fileOf({ pg: DB }));
    await deployInCalls(app, fileOf({ worker: { ...DB, environment: { ROLE: 'worker' } }, pg: DB }));
    assert.equal(app.view.services.size, 2);
  });
});

describe('a service that is renamed with a prune', () => {
  for (const [what, others] of [
    ['a third service shares the volume', { backup: { ...DB, image: 'backup:1' } }],
    ['its successor exists without tasks', { pg: { ...DB, deploy: { replicas: 0 } } }],
  ] as const) {
    it(`ends before its successor starts if ${what}`, async () => {
      const app = openApplication();
      await app.deploy(fileOf({ ...others, db: DB }));
      await app.deploy(fileOf({ ...others, pg: { ...DB, image: 'postgres:crash' } }), { prune: true });
      assert.ok(app.starts.includes('postgres:crash'));
      assert.ok(!app.running().includes(DB.image));
    });
  }
});

function declareData(
  { ask, view }: ReturnType<typeof openApplication>,
  volumes = ['/data'],
  port = 80,
): void {
  const node = view.nodes.get('n1') ?? assert.fail();
  const image = {
    imageId: 'sha256:1',
    sizeBytes: 1,
    references: [formatReference(parseReference(DB.image))],
    digests: [],
    localReferences: [],
    localNamedAtMs: [],
    volumes,
    exposedPorts: { items: [port] },
  };
  const object = { ...node, description: { ...(node.description ?? assert.fail()), images: [image] } };
  ask(() => ({ changes: [{ kind: 'put', object }], result: undefined }));
}

describe('a file that is deployed under a second name', () => {
  const OF_OTHER_STACK = { message: /app_db would write to .* beside (old|new)_/ };
  for (const [what, old, next] of [
    ['a volume with a fixed name', {}, {}],
    ['another tag and variable', {}, { image: 'postgres:2', environment: { STAGE: 'test' } }],
    ['built images', { image: 'old-db' }, { image: 'app-db' }],
    ['a bind mount', { volumes: ['/srv/db:/data'] }, { volumes: ['/srv/db:/data'] }],
  ] as const) {
    it(`is refused with ${what}, until the first writer has stopped`, async () => {
      const app = openApplication();
      const file = fileOf({ db: { ...DB, ...next } });
      await app.deploy(fileOf({ db: { ...DB, ...old } }), { name: 'old' });
      await assert.rejects(app.deploy(file), OF_OTHER_STACK);
      await assert.rejects(deployInCalls(app, file, 0, { prune: false }), OF_OTHER_STACK);
      await app.deploy(fileOf({ db: { ...DB, ...old, deploy: { replicas: 0 } } }), { name: 'old' });
      assert.equal((await app.deploy(file)).state, 'succeeded');
    });
  }

  for (const [what, services] of [
    ['another name of the service', { pg: DB }],
    ['another program', { db: { ...DB, image: 'backup:1' } }],
    ['a read-only mount', { db: { ...DB, volumes: ['data:/data:ro'] } }],
  ] as const) {
    it(`shares the volume with ${what}`, async () => {
      const app = openApplication();
      await app.deploy(fileOf({ db: DB }), { name: 'old' });
      assert.equal((await app.deploy(fileOf(services))).state, 'succeeded');
    });
  }

  const on = (node: string) => ({ deploy: { placement: { constraints: [`node.id==${node}`] } } });
  const SETTINGS = { volumes: ['/srv/my.cnf:/etc/my.cnf', '/srv/init:/docker-entrypoint-initdb.d'] };
  const PAGES = { volumes: ['/srv/html:/usr/share/nginx/html'] };
  const LOGS = { volumes: ['/srv/logs:/var/log/nginx'] };
  for (const [what, old, next] of [
    ['a folder of logs', LOGS, LOGS],
    ['pages', PAGES, PAGES],
    ['a label that names the other service', { deploy: { labels: ['skep.shares-files=x,app_db'] } }, {}],
    ['settings and scripts', SETTINGS, SETTINGS],
    ['the label that allows it', {}, { deploy: { labels: ['skep.shares-files=true'] } }],
    ['nodes of its own', on('n1'), on('n2')],
  ] as const) {
    it(`is accepted with ${what}`, async () => {
      const app = openApplication();
      await app.deploy(fileOf({ db: { ...DB, ...old } }), { name: 'old' });
      declareData(app);
      await app.deploy(fileOf({ db: { ...DB, ...next } }));
      assert.equal(app.view.services.size, 2);
    });
  }

  for (const declared of [undefined, [], ['/data', '/docker-entrypoint-initdb.d']]) {
    it(`is accepted with the same settings if its image declares ${JSON.stringify(declared)}`, async () => {
      const app = openApplication();
      const fileIn = (folder: string) =>
        fileOf({ db: { ...DB, volumes: [`${folder}:/data`, ...SETTINGS.volumes] } });
      await app.deploy(fileIn('/srv/old'), { name: 'old' });
      if (declared !== undefined) declareData(app, declared, 5432);
      await app.deploy(fileIn('/srv/new'));
    });
  }

  const BOUND = { ...DB, volumes: ['/srv/db:/data'] };
  for (const [what, both, changes, declared] of [
    ['other constraints for the same node', {}, on('n1'), '/data'],
    ['another spelling of the path', {}, { volumes: ['/srv/db/:/data'] }, '/data'],
    ['data in a folder called cache', { volumes: ['/srv/db:/var/cache/db'] }, {}, '/var/cache/db'],
    ['data that a variable leads elsewhere', { environment: { PGDATA: '/data/pg' } }, {}, '/var/lib/pg'],
    ['a part of its data', { volumes: ['/srv/db:/data/18'] }, {}, '/data'],
    ['a label for a third service', { deploy: { labels: ['skep.shares-files=x'] } }, {}, '/data'],
  ] as const) {
    it(`is refused for a database with ${what}`, async () => {
      const app = openApplication();
      await app.deploy(fileOf({ db: { ...BOUND, ...both } }), { name: 'old' });
      declareData(app, [declared]);
      await assert.rejects(app.deploy(fileOf({ db: { ...BOUND, ...both, ...changes } })), OF_OTHER_STACK);
    });
  }

  it('is refused without a VOLUME only if the image has the port of a database', async () => {
    const app = openApplication();
    await app.deploy(fileOf({ db: BOUND }), { name: 'old' });
    declareData(app, [], 5432);
    await assert.rejects(app.deploy(fileOf({ db: BOUND })), OF_OTHER_STACK);
    declareData(app, [], 80);
    await app.deploy(fileOf({ db: BOUND }));
  });

  it('is refused when a new constraint leads it to the other one', async () => {
    const app = openApplication();
    await app.deploy(fileOf({ db: { ...BOUND, ...on('n1') } }), { name: 'old' });
    await app.deploy(fileOf({ db: { ...BOUND, ...on('n2') } }));
    declareData(app);
    await assert.rejects(app.deploy(fileOf({ db: BOUND })), OF_OTHER_STACK);
  });

  /** Returns a swarm in which `app_db` has stopped, and `new_db` has its volume. */
  async function openHandedOver() {
    const app = openApplication();
    await app.deploy(fileOf({ db: DB }));
    await app.deploy(fileOf({ db: { ...DB, deploy: { replicas: 0 } } }));
    await app.deploy(fileOf({ db: DB }), { name: 'new' });
    return app;
  }

  it('lets a stopped service start again', async () => {
    assert.equal((await (await openHandedOver()).deploy(fileOf({ db: DB }))).state, 'succeeded');
    assert.equal((await openHandedOver()).rollBack().state, 'succeeded');
  });

  it('keeps it stopped if its image declares the folder as its data', async () => {
    const app = await openHandedOver();
    declareData(app);
    await assert.rejects(app.deploy(fileOf({ db: DB })), OF_OTHER_STACK);
    assert.throws(() => app.rollBack(), OF_OTHER_STACK);
  });

  it('is then refused under another name of the service too', async () => {
    const app = openApplication();
    await app.deploy(fileOf({ pg: DB }), { name: 'old' });
    declareData(app);
    await assert.rejects(app.deploy(fileOf({ db: DB })), OF_OTHER_STACK);
  });
});
