import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { cpSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { createPauseLimits } from '../../../agent/volumes/backup/pause-limits.ts';
import { makeFolder } from '../../harness/folder.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openNode } from './backup-node.ts';
import { sshStorage } from './storages.ts';
import { user, volumePlace, wanted } from './volume-place.ts';

/** The container of all volumes is an SFTP server for `kept`, in the data root. Time only passes while it is paused. */
async function openServer(test: TestContext) {
  const folder = makeFolder();
  const outer = makeFolder();
  const place = volumePlace(test, join(outer, 'skep'));
  const device = join(place.folder, 'served', 'kept');
  place.write(join(outer, 'rows'), 'one');
  mkdirSync(dirname(device), { recursive: true });
  const { clock, advance } = steppedClock(Date.now());
  const container = { id: 'server', state: 'running', pauseCount: 0, isServer: true };
  let server: ChildProcess | undefined;
  const { to, environment, close } = await sshStorage(dirname(device), {
    address: '127.0.0.1',
    async spawn([program = '', ...args]) {
      server = spawn(program, args);
      return server;
    },
  });
  const timer = setInterval(() => container.isServer && container.state === 'paused' && advance(1_000), 20);
  test.after(() => {
    clearInterval(timer);
    return close();
  });
  const calls = {
    inspect: async () => container,
    async pause() {
      if (container.isServer) server?.kill('SIGSTOP');
      container.state = 'paused';
      container.pauseCount++;
    },
    async unpause() {
      server?.kill('SIGCONT');
      container.state = 'running';
    },
  };
  const node = await openNode(test, place, {
    clock,
    dataRoot: place.folder,
    containers: () => calls as never,
  });
  const { store, storage, env } = node;
  place.write(join(device, 'upload'), 'one');
  const path = '_swarm/volumes/all';
  execFileSync('restic', ['init', '--no-cache', '--repo', join(device, path)], { env });
  const devices = { outer, kept: device, mirror: join(folder, 'mirror'), blocks: join(device, path, 'data') };
  cpSync(device, devices.mirror, { recursive: true });
  for (const [name, source] of Object.entries(devices))
    await store.create({
      name,
      driver: 'local',
      labels: {},
      options: { type: 'none', o: 'bind', device: source },
    });
  await store.hold(
    user('t1'),
    Object.keys(devices).map((name) => wanted(name, { target: `/${name}` })),
    [],
  );
  const backUp = (volume: string) =>
    node.backUp({ volume, during: 'pause', storage: { ...storage, volume, to, environment, path } });
  return { container, backUp, release: () => store.releaseAndPrune('t1') };
}

describe('a service that provides the backup storage', { skip: reasonToSkip() }, () => {
  it('is known by what arrives in its volumes', async (test) => {
    const { container, backUp, release } = await openServer(test);
    try {
      await test.test(
        'the one with the repositories is copied without them, and without a pause',
        async () => {
          const { fileCount, warning = '' } = await backUp('kept');
          assert.deepEqual([fileCount, container.pauseCount], [1, 0]);
          assert.match(warning, /without a pause/);
        },
      );
      await test.test('one with nameless blocks of them is left out', async () => {
        assert.deepEqual([(await backUp('blocks')).isLeftOut, container.pauseCount], [true, 0]);
      });
      await test.test('one around the data root is uploaded after its pause, without that', async () => {
        const { fileCount, warning } = await backUp('outer');
        assert.deepEqual(
          [fileCount, warning, container.state, container.pauseCount],
          [1, undefined, 'running', 2],
        );
      });
      await test.test('a mirror keeps its pause', async () => {
        Object.assign(container, { isServer: false, pauseCount: 0 });
        const { fileCount, warning } = await backUp('mirror');
        assert.deepEqual([fileCount, warning, container.pauseCount], [1, undefined, 1]);
      });
    } finally {
      await release();
    }
  });
});

it('only the second pause of a run has a limit while the storage answers', async () => {
  const { clock, advance } = steppedClock();
  const limits = createPauseLimits(clock);
  const canceled: string[] = [];
  for (const id of ['first', 'first', 'second']) {
    const copy = { order: { id, volume: 'data' }, repository: { exists: async () => true }, answerMs: 0 };
    const slow = limits.watch({ ...copy, cancel: () => void canceled.push(id) }, async (onAnswer) => {
      onAnswer();
      advance(30 * 60_000);
      throw new Error('too slow');
    });
    await assert.rejects(slow, /too slow/);
  }
  assert.deepEqual(canceled, ['first']);
});
