import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createVolumeUsers } from '../../../agent/volume/backup/volume-users.ts';
import { notFound } from '../../../lib/errors.ts';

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
