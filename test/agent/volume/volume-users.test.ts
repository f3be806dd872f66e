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
});
