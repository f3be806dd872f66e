import assert from 'node:assert/strict';
import {
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
} from 'node:fs';
import { describe, it, type TestContext } from 'node:test';
import { innerFoldersOf, volumesOf } from '../../../agent/swarm/worker/core/task-record.ts';
import type { VolumeStore } from '../../../agent/volumes/volume-store.ts';
import type { Mount } from '../../../lib/domain/container-spec.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import { task, taskSpec } from '../../manager/api/cluster-samples.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { NOW_MS, user, volumePlace, wanted } from './volume-place.ts';

const NEST: Mount = { kind: 'volume', source: 'nest', target: '/data', readOnly: false };

function volumesOfTask(id: string, mounts: readonly Mount[] = [NEST]) {
  const spec = taskSpec({ container: { ...taskSpec().container, mounts } });
  return volumesOf(task(id, 'db', 'RUNNING', { spec }), 'h1', { volumes: ['/data/db'] });
}

async function openNode(test: TestContext) {
  const place = volumePlace(test);
  const layers = [await place.layer('l', [{ name: 'data/db/row', data: 'seed' }])];
  const time = { nowMs: NOW_MS };
  const store = await place.open(() => time.nowMs);
  const start = async (id: string, volumes = volumesOfTask(id)) =>
    `${(await store.hold(user(id), volumes, layers)).get('/data/db')}/row`;
  const keptRows = (of: VolumeStore = store) =>
    of
      .list()
      .filter(({ name, taskId }) => /_former_\d{8}-\d{6}$/.test(name) && taskId === '')
      .map(({ name }) => readFileSync(place.data(name, 'row'), 'utf8'));
  return { place, store, time, start, keptRows };
}

describe("an image's VOLUME below a mount of a task", { skip: reasonToSkip() }, () => {
  const rows: readonly (readonly [string, readonly Mount[], boolean])[] = [
    ['below a named volume', [NEST], true],
    ['below a bind mount', [{ kind: 'bind', source: '/srv', target: '/data', readOnly: false }], true],
    ['below a read-only volume', [{ ...NEST, readOnly: true }], false],
    ['that is declared temporary', [NEST, { ...NEST, source: '', target: '/data/db' }], false],
  ];
  for (const [what, mounts, isKept] of rows) {
    it(`${isKept ? 'keeps' : 'deletes'} what was written to a path ${what}`, async (test) => {
      const { place, store, start, keptRows } = await openNode(test);
      place.write(await start('t1', volumesOfTask('t1', mounts)), 'mine');
      await store.releaseAndPrune('t1');
      assert.deepEqual(keptRows(await place.open()), isKept ? ['mine'] : []);
    });
  }

  it('does not count the files of the image', async (test) => {
    const { store, start } = await openNode(test);
    await start('t1');
    assert.deepEqual(await store.pathsOutside('nest'), []);
    await store.releaseAndPrune('t1');
    assert.equal(store.list().length, 1);
  });

  it('keeps the files of a task from an earlier release, also through a crash and a prune', async (test) => {
    const { place, start, keptRows } = await openNode(test);
    const row = await start(
      't1',
      volumesOfTask('t1').map(({ cover: _, ...volume }) => volume),
    );
    const upgraded = await place.open();
    upgraded.adopt(user('t1'), volumesOfTask('t1'));
    assert.deepEqual(await upgraded.pathsOutside('nest'), []);
    place.write(row, 'mine');
    utimesSync(row, 0, new Date(NOW_MS + MINUTE_MS));
    assert.deepEqual(await upgraded.pathsOutside('nest'), ['/data/db']);
    const restarted = await place.open();
    await restarted.prune({ all: false, matches: () => true });
    await restarted.dropOrphans(() => false);
    assert.deepEqual(keptRows(restarted), ['mine']);
  });

  it('does not fill the disk with the files of every deploy', async (test) => {
    const { place, store, time, start, keptRows } = await openNode(test);
    for (const [index, minutes] of [900, 60, 800, 700, 70, 60, 60].entries()) {
      place.write(await start(`t${index}`), `${index}`);
      time.nowMs += minutes * MINUTE_MS;
      await store.releaseAndPrune(`t${index}`);
    }
    assert.equal(keptRows().sort().join(''), '02356');
  });

  it('is thinned out in a crash loop, except for long runs and what was mounted since', async (test) => {
    const { place, store, time, start, keptRows } = await openNode(test);
    for (const [index, minutes] of [0, 60, 30, 0, 0, 2, 1, 0, 0, 0].entries()) {
      place.write(await start(`t${index}`), `${index}`);
      time.nowMs += minutes * MINUTE_MS + 1;
      await store.releaseAndPrune(`t${index}`);
      if (index > 0) continue;
      await start('reader', [wanted(store.list().at(-1)?.name ?? '')]);
      await store.releaseAndPrune('reader');
    }
    assert.equal(keptRows().sort().join(''), '0125689');
  });
});

describe('a VOLUME without files below a mount of a task', { skip: reasonToSkip() }, () => {
  async function openEmpty(test: TestContext, kind: 'volume' | 'bind' = 'volume') {
    const node = await openNode(test);
    const { place, store } = node;
    const layers = [await place.layer('empty', [{ name: 'data/db/sub/.keep', data: '' }])];
    const source = kind === 'bind' ? `${place.folder}/srv` : 'nest';
    const mounts = [{ kind, source, target: '/data', readOnly: false }];
    const spec = taskSpec({ container: { ...taskSpec().container, mounts } });
    const hold = async (id: string) =>
      (await store.hold(user(id), volumesOfTask(id, mounts), layers)).get('/data/db');
    const uncover = (id: string, of = store) =>
      of.uncover(innerFoldersOf(task(id, 'db', 'RUNNING', { spec }), 'h1', { volumes: ['/data/db'] }));
    return {
      ...node,
      source,
      hold,
      uncover,
      row: place.data('nest', 'db/row'),
      begin: (id: string) => hold(id).then(() => uncover(id)),
      async runEarlierRelease(id: string) {
        const folder = await hold(id);
        chownSync(`${folder}`, 70, 70);
        place.write(`${folder}/row`, id);
        await store.releaseAndPrune(id);
      },
    };
  }

  it('goes on with the files of an earlier release, once', async (test) => {
    const { place, row, begin, runEarlierRelease, keptRows } = await openEmpty(test);
    await runEarlierRelease('old');
    assert.deepEqual(await begin('t1'), ['/data/db']);
    assert.deepEqual([readFileSync(row, 'utf8'), statSync(place.data('nest', 'db')).uid], ['old', 70]);
    rmSync(place.data('nest', 'db'), { recursive: true });
    await begin('t2');
    assert.deepEqual([readdirSync(place.data('nest', 'db')), keptRows()], [['sub'], ['old']]);
  });

  it('sets aside what the cover of that release has hidden', async (test) => {
    const { place, row, begin, runEarlierRelease } = await openEmpty(test);
    await runEarlierRelease('old');
    place.write(row, 'hidden');
    await begin('t1');
    const aside = readdirSync(place.data('nest', '')).find((name) => name.startsWith('db_former_'));
    assert.equal(readFileSync(row, 'utf8'), 'old');
    assert.equal(readFileSync(place.data('nest', `${aside}/row`), 'utf8'), 'hidden');
  });

  it('leaves alone the files that another task uses', async (test) => {
    const { place, row, begin, runEarlierRelease } = await openEmpty(test);
    await begin('t1');
    place.write(row, 'live');
    await runEarlierRelease('old');
    await begin('t2');
    assert.equal(readFileSync(row, 'utf8'), 'live');
  });

  it('takes no files away from a service whose image has no such VOLUME', async (test) => {
    const { place, store, row, begin, runEarlierRelease, keptRows } = await openEmpty(test);
    await runEarlierRelease('old');
    await store.hold(user('other'), [wanted('nest')], []);
    place.write(row, 'live');
    await begin('t1');
    assert.deepEqual([readFileSync(row, 'utf8'), keptRows()], ['live', ['old']]);
  });

  it('takes no files away from the node', async (test) => {
    const { place, source, begin, runEarlierRelease, keptRows } = await openEmpty(test, 'bind');
    place.write(`${source}/db/row`, 'live');
    await runEarlierRelease('old');
    await begin('t1');
    assert.deepEqual([readFileSync(`${source}/db/row`, 'utf8'), keptRows()], ['live', ['old']]);
  });

  it('gets the owner and the folders of the image despite a placeholder', async (test) => {
    const { place, source, hold, uncover } = await openEmpty(test, 'bind');
    place.write(`${source}/db/.gitkeep`, '');
    chownSync(`${await hold('t1')}`, 70, 70);
    await uncover('t1');
    assert.deepEqual([statSync(`${source}/db`).uid, readdirSync(`${source}/db`)], [70, ['.gitkeep', 'sub']]);
  });

  it('is not hidden by a later image with files, unless it has no data', async (test) => {
    const { place, row, begin, start, uncover } = await openEmpty(test);
    await begin('t1');
    await start('t2');
    assert.deepEqual(await uncover('t2'), []);
    place.write(row, 'mine');
    assert.deepEqual(await uncover('t2'), ['/data/db']);
  });

  it('shows its data to a task that only reads the mount', async (test) => {
    const { place, store, row, hold, begin } = await openEmpty(test);
    const spec = taskSpec({ container: { ...taskSpec().container, mounts: [{ ...NEST, readOnly: true }] } });
    const read = () =>
      store.uncover(innerFoldersOf(task('r', 'dump', 'RUNNING', { spec }), 'h1', { volumes: ['/data/db'] }));
    await hold('r');
    place.write(row, 'mine');
    assert.deepEqual(await read(), []);
    await begin('t1');
    assert.deepEqual(await read(), ['/data/db']);
  });

  it('follows no link out of the mount', async (test) => {
    const { place, begin, runEarlierRelease } = await openEmpty(test);
    await runEarlierRelease('old');
    const outside = place.data('nest', '../outside');
    mkdirSync(outside);
    rmSync(place.data('nest', 'db'), { recursive: true });
    symlinkSync(outside, place.data('nest', 'db'));
    assert.deepEqual([await begin('t1'), readdirSync(outside)], [[], []]);
  });
});
