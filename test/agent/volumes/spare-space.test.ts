import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { LOCAL_CALL } from '../../samples/call.ts';
import { reasonToSkip } from '../images/store/workspace.ts';
import { last, openNode } from './backup-node.ts';
import { volumePlace } from './volume-place.ts';

const MIB = 1_048_576;

describe('a snapshot, its restore, and a backup on the same disk', { skip: reasonToSkip() }, () => {
  it('leave space for the other volumes', async (test) => {
    const place = volumePlace(test);
    mkdirSync(place.volumes, { recursive: true });
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'skep-test', place.volumes]);
    try {
      const { copies, orderWith, backUp, storage } = await openNode(test, place);
      const snapshot = (into: string) => last(copies.copyVolume(orderWith({ into }), LOCAL_CALL));
      writeFileSync(place.data('data', 'rows'), Buffer.alloc(13 * MIB, 1));
      await snapshot('first');
      const refusal = { code: 'RESOURCE_EXHAUSTED', message: /including a reserve/ };
      await assert.rejects(snapshot('second'), refusal);
      const order = { volume: 'data', into: '', verify: false, backupId: '', snapshot: 'first' };
      await assert.rejects(last(copies.restoreVolume(order, LOCAL_CALL)), refusal);
      assert.deepEqual(readdirSync(join(place.volumes, '.temporary')), []);
      const to = join(place.volumes, '.kept');
      mkdirSync(to);
      writeFileSync(place.data('data', 'more'), Buffer.alloc(11 * MIB, 1));
      await assert.rejects(backUp({ storage: { ...storage, to } }), /would remain/);
    } finally {
      execFileSync('umount', ['--lazy', place.volumes]);
    }
  });
});
