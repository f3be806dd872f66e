import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { ANONYMOUS_VOLUME_LABEL } from '../../../lib/text/labels.ts';
import { refusal } from '../../harness/refusal.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { NOW_MS, openVolumes, user, volumePlace, wanted } from './volume-place.ts';

const skip = reasonToSkip();

const plain = (name: string) => ({ name, driver: 'local', labels: {} });

describe('the volumes of a node', { skip }, () => {
  it('remain after a restart, with labels and content', async (test) => {
    const place = volumePlace(test);
    const made = await (await place.open()).create({ name: 'db', driver: '', labels: { tier: 'gold' } });
    place.write(place.data('db', 'row'), 'one');
    const volume = (await place.open()).inspect('db');
    assert.deepEqual(volume, {
      name: 'db',
      labels: { tier: 'gold' },
      createdAtMs: NOW_MS,
      identity: made.identity,
      taskId: '',
      mountpoint: place.data('db'),
      users: [],
    });
    assert.equal(readFileSync(join(volume.mountpoint, 'row'), 'utf8'), 'one');
  });

  it('lose their identity with their data, and cannot get a new one without it', async (test) => {
    const place = volumePlace(test);
    const store = await place.open();
    await store.create(plain('db'));
    await store.identify('db');
    await setImmediate(); // A volume is not checked while a call works on it.
    rmSync(place.data('db'), { recursive: true });
    await store.recheck();
    assert.equal(store.inspect('db').identity, undefined);
    await assert.rejects(store.identify('db'), /data of volume db is not there/);
    await store.remove('db', { force: false });
  });

  it('are created only once with the same name', async (test) => {
    const store = await volumePlace(test).open();
    await store.create({ ...plain('db'), labels: { first: 'yes' } });
    const again = await Promise.all([store.create(plain('db')), store.create(plain('db'))]);
    assert.deepEqual(
      again.map(({ labels }) => labels),
      [{ first: 'yes' }, { first: 'yes' }],
    );
    assert.equal(store.list().length, 1);
  });

  it('refuse new users until each of their locks is released', async (test) => {
    const { store } = await openVolumes(test);
    await store.create(plain('db'));
    const hold = () => store.hold(user('t1'), [wanted('db', { copiesImage: false })], []);
    const unlockFirst = store.lock('db', 'is being copied');
    const unlockSecond = store.lock('db', 'is being copied');
    unlockFirst();
    await assert.rejects(hold(), /volume db is being copied/);
    unlockSecond();
    await hold();
  });

  it('are refused with a name outside of their folder, or an unknown driver', async (test) => {
    const { place, store } = await openVolumes(test);
    const bad = [
      '',
      '.',
      '..',
      'a',
      '.temporary',
      '../x',
      'a/b',
      '/etc',
      'a\0b',
      'a b',
      '-rf',
      'ä1',
      'x'.repeat(256),
    ];
    for (const name of bad) {
      await assert.rejects(store.create(plain(name)), refusal('INVALID_ARGUMENT', /volume name/), name);
      await assert.rejects(
        store.hold(user('t1'), [wanted(name)], []),
        refusal('INVALID_ARGUMENT', /volume name/),
      );
      await assert.rejects(store.remove(name, { force: false }), refusal('NOT_FOUND', /no such volume/));
      await store.remove(name, { force: true });
    }
    await assert.rejects(
      store.create({ ...plain('db'), driver: 'nfs' }),
      refusal('FAILED_PRECONDITION', /no driver nfs: .*\/drivers\/nfs does not exist/),
    );
    assert.deepEqual(readdirSync(place.volumes), ['.temporary']);
  });

  it('accept the same names as in Docker', async (test) => {
    const { place, store } = await openVolumes(test);
    await fc.assert(
      fc.property(
        fc.string({ maxLength: 6, unit: fc.constantFrom('a', 'Z', '0', '.', '_', '-', '/', ' ', '\n') }),
        async (name) => {
          const expected = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/.test(name) && !name.endsWith('\n');
          const made = await store.create(plain(name)).then(
            () => true,
            () => false,
          );
          assert.equal(made, expected);
          if (made) assert.ok(existsSync(place.data(name)));
        },
      ),
      { numRuns: 60 },
    );
  });

  it('keep their content for later tasks', async (test) => {
    const place = volumePlace(test);
    const layer = await place.layer('l', [{ name: 'data/row', data: 'of the image' }]);
    const store = await place.open();
    await store.hold(user('t1'), [wanted('db')], [layer]);
    place.write(place.data('db', 'row'), 'of the task');
    await store.releaseAndPrune('t1');
    await store.hold(user('t2'), [wanted('db')], [layer]);
    assert.equal(readFileSync(place.data('db', 'row'), 'utf8'), 'of the task');
  });

  it('remain empty on request, and while another task uses them', async (test) => {
    const place = volumePlace(test);
    const layer = await place.layer('l', [{ name: 'data/row', data: 'x' }]);
    const store = await place.open();
    await store.hold(user('t1'), [wanted('db', { copiesImage: false })], [layer]);
    await store.hold(user('t2'), [wanted('db')], [layer]);
    assert.deepEqual(readdirSync(place.data('db')), []);
    await store.releaseAndPrune('t1');
    await store.hold(user('t2'), [wanted('db')], [layer]);
    assert.deepEqual(readdirSync(place.data('db')), ['row']);
  });

  it('are filled only once if two tasks start in parallel', async (test) => {
    const place = volumePlace(test);
    const layers = await Promise.all(
      ['one', 'two'].map((name) => place.layer(name, [{ name: `data/${name}`, data: name }])),
    );
    const store = await place.open();
    await Promise.all(layers.map((layer, index) => store.hold(user(`t${index}`), [wanted('db')], [layer])));
    assert.deepEqual(readdirSync(place.data('db')), ['one']);
    assert.deepEqual(store.inspect('db').users, ['web.1.t0', 'web.1.t1']);
  });

  it('cannot be removed while a task uses them, which is reported', async (test) => {
    const { place, store } = await openVolumes(test);
    store.adopt(user('t1'), [wanted('db')]);
    await store.create(plain('db'));
    place.write(place.data('db', 'row'), 'x');
    await assert.rejects(
      store.remove('db', { force: true }),
      refusal('FAILED_PRECONDITION', /^remove db: volume is in use - \[web\.1\.t1\]$/),
    );
    assert.deepEqual(await store.prune({ all: true, matches: () => true }), {
      deleted: [],
      reclaimedBytes: 0,
    });
    assert.ok(existsSync(place.data('db', 'row')));
    await store.releaseAndPrune('t1');
    await store.remove('db', { force: false });
    assert.deepEqual(readdirSync(place.volumes), ['.temporary']);
    assert.deepEqual(readdirSync(join(place.volumes, '.temporary')), []);
  });

  it('are removed with their task if they are anonymous', async (test) => {
    const { place, store } = await openVolumes(test);
    const own = wanted('t1-0', { anonymous: true });
    await store.hold(user('t1'), [own, wanted('db')], [await place.layer('l', [{ name: 'x', data: 'x' }])]);
    await assert.rejects(store.hold(user('t2'), [wanted('t1-0')], []), /belongs to another task/);
    await store.releaseAndPrune('t1');
    assert.deepEqual(
      store.list().map(({ name }) => name),
      ['db'],
    );
    assert.equal(existsSync(join(place.volumes, 't1-0')), false);
  });

  it('are removed after a restart if they are anonymous and their task is unknown', async (test) => {
    const place = volumePlace(test);
    const layers = [await place.layer('l', [{ name: 'x', data: 'x' }])];
    const before = await place.open();
    for (const task of ['t1', 't2', 't3']) {
      await before.hold(user(task), [wanted(`${task}-0`, { anonymous: true })], layers);
    }
    await before.create(plain('db'));
    const store = await place.open();
    store.adopt(user('t2'), [wanted('t2-0')]);
    await store.dropOrphans((taskId) => taskId === 't3');
    assert.deepEqual(
      store
        .list()
        .map(({ name }) => name)
        .sort(),
      ['db', 't2-0', 't3-0'],
    );
  });

  it('can be pruned: only anonymous ones, or with “all” every unused one with matching labels', async (test) => {
    const { place, store } = await openVolumes(test);
    await store.hold(user('t1'), [wanted('t1-0', { anonymous: true, copiesImage: false })], []);
    const reopened = await place.open();
    await reopened.create({ ...plain('db'), labels: { old: '' } });
    await reopened.create(plain('web'));
    await reopened.create({ ...plain('made-up'), labels: { [ANONYMOUS_VOLUME_LABEL]: '' } });
    place.write(place.data('db', 'row'), 'x'.repeat(100_000));
    const anonymous = await reopened.prune({ all: false, matches: () => true });
    assert.deepEqual(anonymous.deleted.toSorted(), ['made-up', 't1-0']);
    const old = await reopened.prune({ all: true, matches: ({ labels }) => 'old' in labels });
    assert.deepEqual(old.deleted, ['db']);
    assert.ok(old.reclaimedBytes >= 100_000, String(old.reclaimedBytes));
    assert.deepEqual(
      reopened.list().map(({ name }) => name),
      ['web'],
    );
  });

  it('can be removed with deeply nested folders', async (test) => {
    const { place, store } = await openVolumes(test);
    await store.create(plain('db'));
    const home = process.cwd();
    try {
      process.chdir(place.data('db'));
      for (let depth = 0; depth < 60; depth++) {
        mkdirSync('d'.repeat(200));
        process.chdir('d'.repeat(200));
      }
    } finally {
      process.chdir(home);
    }
    await store.remove('db', { force: false });
    assert.deepEqual(readdirSync(join(place.volumes, '.temporary')), []);
  });

  it('are ignored, but not deleted, if their record is damaged', async (test) => {
    const { place, store } = await openVolumes(test);
    for (const name of ['db', 'web']) await store.create(plain(name));
    place.write(place.data('db', 'row'), 'x');
    writeFileSync(join(place.volumes, 'db', 'volume.json'), '{"name":"other"}');
    const reopened = await place.open();
    assert.deepEqual(
      reopened.list().map(({ name }) => name),
      ['web'],
    );
    await assert.rejects(reopened.create(plain('db')), /cannot create volume db/);
    assert.ok(existsSync(place.data('db', 'row')));
  });
});
