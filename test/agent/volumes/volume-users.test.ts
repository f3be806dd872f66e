import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { openSystemPrograms } from '../../../agent/volumes/backup/system-programs.ts';
import { createVolumeUsers } from '../../../agent/volumes/backup/volume-users.ts';
import { notFound } from '../../../lib/errors.ts';
import { makeFolder } from '../../harness/folder.ts';

describe('the command before a backup', () => {
  it('is killed when the daemon starts again', async (test) => {
    const folder = makeFolder(test);
    const start = () => openSystemPrograms({ cache: folder, temporary: `${folder}/run` }, folder);
    const command = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' });
    test.after(() => command.kill());
    const ended = once(command, 'exit');
    assert.ok(command.pid !== undefined);
    await (await start()).watchCommand(command.pid);
    await start();
    assert.deepEqual(await ended, [null, 'SIGKILL']);
  });
});

describe('a copy of a volume with paused containers', () => {
  it('releases its lock if the volume was removed meanwhile', async () => {
    let locks = 0;
    const volumes = {
      lock() {
        locks++;
        return () => locks--;
      },
      inspect() {
        throw notFound('no such volume: data');
      },
    };
    const users = createVolumeUsers({ volumes } as never);
    await assert.rejects(
      users.whilePaused('data', async () => undefined),
      /no such volume/,
    );
    assert.equal(locks, 0);
  });

  it('keeps a container paused until the last of its copies has ended', async () => {
    let state = 'running';
    const change = (from: string, to: string) => async () => {
      assert.equal(state, from);
      state = to;
    };
    const users = createVolumeUsers({
      volumes: { lock: () => () => undefined, inspect: () => ({ users: ['db'] }) },
      containers: () => ({
        inspect: async () => ({ id: 'db-id', state }),
        pause: change('running', 'paused'),
        unpause: change('paused', 'running'),
      }),
      programs: { recordPause: async () => undefined },
    } as never);
    let second = Promise.resolve('');
    const first: Promise<void> = users.whilePaused(
      'data',
      () =>
        new Promise((endFirst) => {
          second = users.whilePaused('logs', async () => {
            endFirst();
            await first;
            return state;
          });
        }),
    );
    await first;
    assert.deepEqual([await second, state], ['paused', 'running']);
  });
});
