import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, renameSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { readDriverAnswer } from '../../../agent/volumes/core/driver-call.ts';
import { isMountPoint } from '../../../agent/volumes/volume-mount.ts';
import { createVolumeDrivers } from '../../../agent/volumes/volume-storage.ts';
import type { VolumeStore } from '../../../agent/volumes/volume-store.ts';
import { projectRoot } from '../../../platform/project.ts';
import { eventually } from '../../harness/eventually.ts';
import { refusal } from '../../harness/refusal.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openVolumes, user, type VolumePlace, wanted } from './volume-place.ts';

const MIB = 1_048_576;

const plain = (name: string) => wanted(name, { copiesImage: false });

function install({ drivers }: Pick<VolumePlace, 'drivers'>, name: string, script: string): void {
  mkdirSync(drivers, { recursive: true });
  // The kernel refuses writes to a program that it is starting.
  const next = join(drivers, `.${name}`);
  writeFileSync(next, script, { mode: 0o755 });
  renameSync(next, join(drivers, name));
}

/** Returns a driver that stores volumes as folders, logs `calls`, and fails at the operation in the file `fail`. */
function recordingDriver({ folder }: Pick<VolumePlace, 'folder'>): string {
  return `#!/bin/sh
set -eu
cd '${folder}'
echo "$1 $SKEP_VOLUME" >>calls
cat >"asked-$1"
if [ -e fail ] && [ "$(cat fail)" = "$1" ]; then echo 'first line' >&2; echo "no $1 today" >&2; exit 3; fi
case $1 in
  create) mkdir -p "kept/$SKEP_VOLUME" ;;
  mount) printf '{"path": "%s"}' "$PWD/kept/$SKEP_VOLUME" ;;
  delete) rm -rf "kept/$SKEP_VOLUME" ;;
esac
`;
}

async function openWithDriver(...[test]: Parameters<typeof openVolumes>) {
  const { place, store } = await openVolumes(test);
  install(place, 'kept', recordingDriver(place));
  const path = (name: string) => join(place.folder, name);
  const calls = () => readFileSync(path('calls'), 'utf8').trim().split('\n');
  const record = (name: string) =>
    JSON.parse(readFileSync(join(place.volumes, name, 'volume.json'), 'utf8')) as Record<string, unknown>;
  const fail = (operation: string) => writeFileSync(path('fail'), operation);
  return { place, store, path, calls, record, fail };
}

const create = (store: VolumeStore, name: string, options = {}) =>
  store.create({ name, driver: 'kept', labels: { tier: 'gold' }, options });

const untilUnmounted = (place: VolumePlace, name: string) =>
  eventually('the storage to be unmounted', async () => !(await isMountPoint(place.data(name))));

describe('a volume with a driver', { skip: reasonToSkip() }, () => {
  it('is created, mounted, unmounted and deleted by its driver', async (test) => {
    const { place, store, path, calls } = await openWithDriver(test);
    await create(store, 'data', { 'disk.size': '5G' });
    assert.deepEqual(JSON.parse(readFileSync(path('asked-create'), 'utf8')), {
      operation: 'create',
      name: 'data',
      options: { 'disk.size': '5G' },
      labels: { tier: 'gold' },
      folder: place.data('data'),
    });
    for (const task of ['t1', 't2']) await store.hold(user(task), [plain('data')], []);
    writeFileSync(place.data('data', 'row'), 'one');
    assert.equal(readFileSync(path('kept/data/row'), 'utf8'), 'one');
    store.release('t1');
    await store.releaseAndPrune('t2');
    await eventually('the unmount call', () => calls().at(-1) === 'unmount data');
    assert.equal(existsSync(place.data('data', 'row')), false);
    await store.remove('data', { force: false });
    assert.deepEqual(calls(), ['create data', 'mount data', 'unmount data', 'delete data']);
    assert.equal(existsSync(path('kept/data')), false);
    assert.deepEqual(store.list(), []);
  });

  it('is not reported as created if its name belongs to a folder of the node', async (test) => {
    const { store } = await openWithDriver(test);
    const createWith = (name: string, driver: string) => store.create({ name, driver, labels: {} });
    await createWith('folder', '');
    await assert.rejects(
      create(store, 'folder'),
      refusal('ALREADY_EXISTS', /with the driver local, not kept/),
    );
    await create(store, 'data');
    for (const driver of ['kept', 'local', ''])
      assert.equal((await createWith('data', driver)).driver, 'kept');
  });

  it('is created by its first task, which gets an error with the path of a missing driver', async (test) => {
    const { place, store } = await openWithDriver(test);
    const other = { ...plain('other'), driver: 'missing' };
    await assert.rejects(
      store.hold(user('t1'), [other], []),
      refusal('FAILED_PRECONDITION', new RegExp(`${join(place.drivers, 'missing')} does not exist`)),
    );
    await store.hold(user('t1'), [{ ...plain('data'), driver: 'kept', options: { a: 'b' } }], []);
    const { driver, options } = store.inspect('data');
    assert.deepEqual({ driver, options }, { driver: 'kept', options: { a: 'b' } });
    assert.equal(store.list().length, 1);
    await store.releaseAndPrune('t1');
    await untilUnmounted(place, 'data');
  });

  it('reports the last line of a driver error, and leaves nothing behind', async (test) => {
    const { place, store, calls, fail } = await openWithDriver(test);
    fail('create');
    await assert.rejects(
      create(store, 'data'),
      refusal('FAILED_PRECONDITION', /^volume data: driver kept cannot create it: no create today$/),
    );
    assert.deepEqual(calls(), ['create data', 'delete data']);
    assert.deepEqual(store.list(), []);

    fail('mount');
    await create(store, 'data');
    await assert.rejects(
      store.hold(user('t1'), [plain('data')], []),
      refusal('FAILED_PRECONDITION', /no mount/),
    );
    assert.equal(calls().at(-1), 'unmount data');
    assert.equal(await isMountPoint(place.data('data')), false);

    install(place, 'kept', '#!/bin/sh\n');
    await assert.rejects(
      store.hold(user('t1'), [plain('data')], []),
      refusal('FAILED_PRECONDITION', /has mounted nothing/),
    );
  });

  it('gets passwords from secrets of its task, which are hidden in errors', async (test) => {
    const { place, store, path, fail } = await openWithDriver(test);
    const options = { 'password-secret': 'nas_password', token: 'open-sesame', user: 'app' };
    const secretOf = (name: string) => Promise.resolve(`content of ${name}\n`);
    await assert.rejects(
      create(store, 'data', options),
      refusal('FAILED_PRECONDITION', /needs the secret nas_pass/),
    );
    const volume = { ...plain('data'), driver: 'kept', options };
    await store.hold({ ...user('t1'), secretOf }, [volume], []);
    const call = JSON.parse(readFileSync(path('asked-mount'), 'utf8')) as { options: unknown };
    assert.deepEqual(call.options, {
      password: 'content of nas_password',
      token: 'open-sesame',
      user: 'app',
    });
    assert.deepEqual(store.inspect('data').options, options);
    await store.releaseAndPrune('t1');
    await untilUnmounted(place, 'data');

    install(
      place,
      'kept',
      '#!/bin/sh\necho "no $SKEP_OPTION_USER with $SKEP_OPTION_PASSWORD, $SKEP_OPTION_TOKEN" >&2\nexit 1\n',
    );
    fail('mount');
    await assert.rejects(
      store.hold({ ...user('t1'), secretOf }, [plain('data')], []),
      refusal('FAILED_PRECONDITION', /: no app with \*{8}, \*{8}$/),
    );
  });

  it('remains if its driver cannot delete it, unless the removal is forced', async (test) => {
    const { store, fail, path } = await openWithDriver(test);
    await create(store, 'data');
    fail('delete');
    await assert.rejects(store.remove('data', { force: false }), refusal('FAILED_PRECONDITION', /no delete/));
    assert.equal(store.list().length, 1);
    await store.remove('data', { force: true });
    assert.deepEqual(store.list(), []);
    assert.equal(existsSync(path('kept/data')), true);
  });

  it('does not block the end of its task if its driver cannot delete it, and is deleted after a restart', async (test) => {
    const { place, store, path, fail } = await openWithDriver(test);
    await store.hold(user('t1'), [{ ...plain('own'), anonymous: true, driver: 'kept' }], []);
    fail('delete');
    await store.releaseAndPrune('t1');
    assert.equal(existsSync(path('kept/own')), true);
    fail('nothing');
    const next = await place.open();
    await eventually('the deletion of the volume', () => next.list().length === 0);
    assert.equal(existsSync(path('kept/own')), false);
  });

  it('is repaired after a restart if its creation, removal or mount was interrupted', async (test) => {
    const { place, store, calls, record } = await openWithDriver(test);
    const rewrite = (name: string, begun: string) =>
      writeFileSync(join(place.volumes, name, 'volume.json'), JSON.stringify({ ...record(name), begun }));
    for (const name of ['created', 'deleted', 'mounted', 'whole']) await create(store, name);
    rewrite('created', 'create');
    rewrite('deleted', 'delete');
    await store.hold(user('t1'), [plain('mounted')], []);
    assert.equal(record('mounted').begun, 'mount');

    const next = await place.open();
    await next.dropOrphans(() => false);
    await eventually('the deletion of the other volumes', () => next.list().length === 2);
    await eventually('the unmount', () => record('mounted').begun === undefined);
    assert.equal(await isMountPoint(place.data('mounted')), false);
    assert.deepEqual(calls().slice(5).sort(), ['delete created', 'delete deleted', 'unmount mounted']);
  });

  it('has the requested size with the driver in the manual', async (test) => {
    const { place, store } = await openVolumes(test);
    const page = readFileSync(join(projectRoot(), 'docs/run/volume-drivers.md'), 'utf8');
    install(place, 'sized', /```sh\n(.*?)```/s.exec(page)?.[1] ?? '');
    const folder = join(place.folder, 'images');
    await store.create({ name: 'small', driver: 'sized', labels: {}, options: { size: '20M', folder } });
    await store.hold(user('t1'), [plain('small')], []);
    const { blocks, bsize } = statfsSync(place.data('small'));
    assert.ok(blocks * bsize > 10 * MIB && blocks * bsize <= 20 * MIB, `${blocks * bsize} bytes`);
    writeFileSync(place.data('small', 'row'), 'one');
    store.release('t1');
    await untilUnmounted(place, 'small');
    await store.hold(user('t2'), [plain('small')], []);
    assert.equal(readFileSync(place.data('small', 'row'), 'utf8'), 'one');
    await store.releaseAndPrune('t2');
    await store.remove('small', { force: false });
    assert.equal(existsSync(join(folder, 'small.ext4')), false);
  });
});

describe('a call to a volume driver', { skip: reasonToSkip() }, () => {
  const request = (folder: string) => ({
    ...({ operation: 'create', name: 'data', options: {}, labels: {} } as const),
    folder: join(folder, 'data'),
  });

  it('stops with all its processes after a timeout', async (test) => {
    const { place } = await openVolumes(test);
    install(
      place,
      'slow',
      `#!/bin/sh\ncd ${place.folder}\n(trap '' HUP; sleep 1000; touch late) &\necho $! >pid\nwait\n`,
    );
    const { error } = await createVolumeDrivers(place.drivers, 300).call('slow', request(place.folder));
    assert.equal(error, 'it did not finish within 0.3 s');
    const pid = readFileSync(join(place.folder, 'pid'), 'utf8').trim();
    await eventually('the end of its process', () => !existsSync(`/proc/${pid}`));
  });

  it('does not wait for background processes of the driver', async (test) => {
    const { place } = await openVolumes(test);
    install(
      place,
      'server',
      `#!/bin/sh\ncd ${place.folder}\nsetsid sleep 1000 &\necho $! >pid\necho '{"path": "/srv"}'\n`,
    );
    const answer = await createVolumeDrivers(place.drivers).call('server', request(place.folder));
    const pid = Number(readFileSync(join(place.folder, 'pid'), 'utf8'));
    assert.equal(existsSync(`/proc/${pid}`), true);
    process.kill(pid);
    assert.deepEqual(answer, { path: '/srv' });
  });
});

describe('the response of a volume driver', () => {
  const cases = [
    { exitCode: 0, stdout: '', stderr: 'noise', answer: {} },
    { exitCode: 0, stdout: '{"path": "/a", "bytes": 5}\n', stderr: '', answer: { path: '/a' } },
    {
      exitCode: 0,
      stdout: '{"path": "a"}',
      stderr: '',
      answer: { error: 'the path in its answer is not absolute' },
    },
    { exitCode: 0, stdout: 'done', stderr: '', answer: { error: 'its answer is not a JSON object' } },
    { exitCode: 0, stdout: '{"error": "full"}', stderr: '', answer: { error: 'full' } },
    { exitCode: 1, stdout: '{"error": "full"}', stderr: 'noise', answer: { error: 'full' } },
    { exitCode: 1, stdout: 'noise', stderr: 'a\n b \n\n', answer: { error: 'b' } },
    { exitCode: 7, stdout: '', stderr: '', answer: { error: 'nas ended with exit code 7' } },
    { exitCode: 124, stdout: '', stderr: 'trying', answer: { error: 'it did not finish within 60 s' } },
  ];
  for (const { answer, ...end } of cases) {
    it(`is ${JSON.stringify(answer)} for ${JSON.stringify(end)}`, () => {
      assert.deepEqual(readDriverAnswer('/drivers/nas', end, 60_000), answer);
    });
  }
});
