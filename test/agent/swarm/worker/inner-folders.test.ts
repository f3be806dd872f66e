import assert from 'node:assert/strict';
import { chownSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { createTaskFiles } from '../../../../agent/swarm/worker/worker-context.ts';
import type { Mount } from '../../../../lib/domain/container-spec.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { image } from '../../../samples/image.ts';
import { reasonToSkip } from '../../images/store/workspace.ts';
import { openVolumes, user, wanted } from '../../volumes/volume-place.ts';
import { createNode, taskOf, until } from './worker-node.ts';

const skip = reasonToSkip();
const IMAGE = { ...image(), config: { ...image().config, volumes: ['/data/db', '/scratch'] } };
const NEST: Mount = { kind: 'volume', source: 'nest', target: '/data', readOnly: false };

async function openNode(test: TestContext, mount: Mount = NEST) {
  const { place, store } = await openVolumes(test);
  const layer = await place.layer('0', [
    { name: 'data/db', type: '5', mode: 0o700, uid: 70, gid: 71 },
    { name: 'data/db/seed', data: 'seed', uid: 70 },
  ]);
  await store.create({ name: 'nest', driver: '', labels: {} });
  place.write(place.data('nest', 'other'), '');
  const node = createNode(makeFolder(), { volumes: store, layerFolders: [layer] });
  const { spec } = taskOf();
  const task = taskOf({ spec: { ...spec, container: { ...spec.container, mounts: [mount] } } });
  const assign = async (found: Parameters<typeof node.open>[0] = []) => {
    const worker = await node.open(found);
    test.after(() => worker.close());
    worker.assign({ tasks: new Map([[task.id, task]]), withdrawn: new Set(), webPorts: new Map() });
  };
  const reach = (...states: string[]) =>
    until(() => node.reports.some(({ state }) => states.includes(state)));
  return {
    ...{ place, store, node },
    async start() {
      await assign();
      await until(() => node.waiting.length === 1);
      node.waiting[0]?.deliver(IMAGE);
      await reach('RUNNING');
    },
    /** Starts the agent with a task that has an anonymous volume at /data/db. */
    async upgrade(isRunning = false) {
      const name = `${task.id}-image-0`;
      await store.hold(user(task.id), [wanted(name, { anonymous: true, copiesImage: false })], []);
      store.release(task.id);
      place.write(place.data(name, 'base', 'rows'), 'rows');
      chownSync(place.data(name), 70, 71);
      node.images.push(IMAGE);
      mkdirSync(join(node.folder, 'tasks'));
      const files = createTaskFiles(join(node.folder, 'tasks'), () => undefined);
      const status = { state: 'RUNNING', timestampMs: 1, message: '' } as const;
      await files.save({ task, status, startedBy: 'earlier', imageId: IMAGE.id });
      await assign(isRunning ? [{ id: task.id, pid: 7, startedAtMs: 0, exit: null }] : []);
      if (!isRunning) await reach('FAILED', 'SHUTDOWN');
    },
  };
}

describe('a VOLUME below the named volume of a task', { skip }, () => {
  it('is a folder of that volume, with the owner and files of the image', async (test) => {
    const { place, node, start } = await openNode(test);
    await start();
    assert.deepEqual(
      node.started[0]?.binds.map(({ target }) => target),
      ['/data', '/scratch'],
    );
    const { uid, gid, mode } = statSync(place.data('nest', 'db'));
    assert.deepEqual([uid, gid, mode & 0o777], [70, 71, 0o700]);
    assert.equal(statSync(place.data('nest', 'db', 'seed')).uid, 70);
  });

  it('is not filled if it has files', async (test) => {
    const { place, start } = await openNode(test);
    place.write(place.data('nest', 'db', 'rows'), '');
    await start();
    assert.deepEqual(readdirSync(place.data('nest', 'db')), ['rows']);
  });

  it('is not filled through a link', async (test) => {
    const { place, start } = await openNode(test);
    const outside = makeFolder();
    symlinkSync(outside, place.data('nest', 'db'));
    await start();
    assert.deepEqual([readdirSync(outside), statSync(outside).uid], [[], 0]);
  });
});

describe('the anonymous volume that an earlier release has put below a mount', { skip }, () => {
  it('stays while its task runs, and is known to be missing from the volume', async (test) => {
    const { store, upgrade } = await openNode(test);
    await upgrade(true);
    assert.deepEqual((await store.prune({ all: true, matches: () => true })).deleted, []);
    assert.deepEqual(store.coveredPaths('nest'), ['/data/db']);
  });

  it('is moved into the volume before the end of its task is reported', async (test) => {
    const { place, upgrade } = await openNode(test);
    mkdirSync(place.data('nest', 'db'));
    await upgrade();
    assert.deepEqual(readdirSync(place.data('nest', 'db', 'base')), ['rows']);
    assert.equal(statSync(place.data('nest', 'db')).uid, 70);
  });

  it('is copied to a bind mount on another file system', async (test) => {
    const source = mkdtempSync('/dev/shm/skep-test-');
    test.after(() => rmSync(source, { recursive: true }));
    const { upgrade } = await openNode(test, { kind: 'bind', source, target: '/data', readOnly: false });
    await upgrade();
    assert.deepEqual(readdirSync(join(source, 'db', 'base')), ['rows']);
  });

  it('gets a name if the folder has the files of another replica', async (test) => {
    const { place, store, upgrade } = await openNode(test);
    place.write(place.data('nest', 'db', 'first'), '');
    await upgrade();
    assert.deepEqual(readdirSync(place.data('nest', 'db')), ['first']);
    const former = store.list().find(({ name }) => name.includes('_former_')) ?? assert.fail();
    assert.deepEqual([former.taskId, readdirSync(former.mountpoint)], ['', ['base']]);
  });
});
