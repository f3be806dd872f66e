import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { createPauseLimits } from '../../../agent/volumes/backup/pause-limits.ts';
import { makeFolder } from '../../harness/folder.ts';
import { steppedClock } from '../../harness/stepped-clock.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { openNode } from './backup-node.ts';
import { sshStorage } from './storages.ts';
import { user, volumePlace, wanted } from './volume-place.ts';

/** A container with the volumes `data` and `kept` is an SFTP server for `kept`. Time only passes while it is paused. */
async function openServer(test: TestContext) {
  const folder = makeFolder();
  const device = join(folder, 'kept');
  const { clock, advance } = steppedClock(Date.now());
  const container = { id: 'server', state: 'running', pauseCount: 0 };
  let server: ChildProcess | undefined;
  const { to, environment, close } = await sshStorage(folder, {
    address: '127.0.0.1',
    async spawn([program = '', ...args]) {
      server = spawn(program, args);
      return server;
    },
  });
  const timer = setInterval(() => container.state === 'paused' && advance(1_000), 20);
  test.after(() => {
    clearInterval(timer);
    return close();
  });
  const calls = {
    inspect: async () => container,
    async pause() {
      server?.kill('SIGSTOP');
      container.state = 'paused';
      container.pauseCount++;
    },
    async unpause() {
      server?.kill('SIGCONT');
      container.state = 'running';
    },
  };
  const node = await openNode(test, volumePlace(test), { clock, containers: () => calls as never });
  const { place, store, storage, env } = node;
  place.write(join(device, 'upload'), 'one');
  await store.create({
    name: 'kept',
    driver: 'local',
    labels: {},
    options: { type: 'none', o: 'bind', device },
  });
  await store.hold(user('t1'), [wanted('data'), wanted('kept', { target: '/kept' })], []);
  const path = '_swarm/volumes/both';
  execFileSync('restic', ['init', '--no-cache', '--repo', join(device, path)], { env });
  const backUp = (volume: string, id: string) =>
    node.backUp({ id, volume, during: 'pause', storage: { ...storage, volume, to, environment, path } });
  return { container, backUp, release: () => store.releaseAndPrune('t1') };
}

describe('a service that provides the backup storage', { skip: reasonToSkip() }, () => {
  it('resumes, is not paused again, and is copied without the backups', async (test) => {
    const { container, backUp, release } = await openServer(test);
    try {
      for (let count = 0; count < 2; count++)
        await assert.rejects(backUp('data', 'first'), /did not answer while/);
      const { fileCount, warning = '' } = await backUp('kept', 'second');
      assert.equal(fileCount, 1);
      assert.match(warning, /without a pause/);
      assert.match((await backUp('data', 'first')).warning ?? '', /without a pause/);
      assert.deepEqual([container.state, container.pauseCount], ['running', 1]);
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
