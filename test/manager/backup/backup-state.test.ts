import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { backupOf, decodeBackup, objectsOfBackup } from '../../../manager/backup/backup-decoder.ts';
import { VERSION_OFFSET } from '../../../manager/backup/core/backup-format.ts';
import { applyTransaction, stateFromObjects, viewOfState } from '../../../manager/store/core/memory-state.ts';
import { encodeParts } from '../../../manager/store/replica.ts';
import { SECOND_FORMAT } from '../../../proto/log-format.ts';
import { refusal } from '../../harness/refusal.ts';
import { sampleObject, sampleTask } from '../store/store-samples.ts';
import { bytesOf, chunksOf, HEADER } from './backup-samples.ts';

const OBJECTS: readonly StoreObject[] = [
  sampleObject('cluster', 'c1', 'production'),
  sampleObject('node', 'n1', 'east'),
  sampleObject('network', 'w1', 'front'),
  sampleObject('service', 's1', 'web'),
  ...Array.from({ length: 120 }, (_, place) => sampleTask(`t${place}`, 's1', 'n1')),
];

describe('a backup of the store', () => {
  it('restores every object without a change', async () => {
    const view = viewOfState(stateFromObjects(OBJECTS, 44));
    const bytes = Buffer.concat([...backupOf(view, 1_234)]);
    const decoded = await decodeBackup(chunksOf(bytes, 1_000));
    assert.deepEqual(decoded.header, { clusterId: 'c1', createdAtMs: 1_234, index: 44, objects: 124 });
    assert.deepEqual(await objectsOfBackup(decoded), OBJECTS);
  });

  it('has the version of the earliest format that supports its objects', async () => {
    const versionOf = (objects: readonly StoreObject[]): number =>
      Buffer.concat([...backupOf(viewOfState(stateFromObjects(objects, 44)), 1_234)]).readUInt32LE(
        VERSION_OFFSET,
      );
    const revision = sampleObject('revision', 's1-1', 's1');
    assert.deepEqual([versionOf(OBJECTS), versionOf([...OBJECTS, revision])], [1, SECOND_FORMAT]);
  });

  it('contains the state at its start, without later changes', async () => {
    const state = stateFromObjects(OBJECTS, 44);
    const pieces = backupOf(viewOfState(state), 1_234);
    applyTransaction(
      state,
      { changes: [{ kind: 'remove', objectKind: 'task', id: 't7' }], proposedAtMs: 1 },
      45,
    );
    const decoded = await decodeBackup(chunksOf(Buffer.concat([...pieces]), 50_000));
    assert.deepEqual(await objectsOfBackup(decoded), OBJECTS);
    assert.equal(decoded.header.index, 44);
  });

  it('is refused without a cluster', () => {
    const view = viewOfState(stateFromObjects([], 1));
    assert.throws(() => backupOf(view, 0), refusal('FAILED_PRECONDITION'));
  });

  const refused: [string, readonly Uint8Array[], number, RegExp][] = [
    ['fewer objects than its header specifies', [...encodeParts(OBJECTS)], 125, /124 of 125 objects/],
    [
      'another cluster',
      [...encodeParts([sampleObject('cluster', 'c2', '')])],
      1,
      /does not contain its cluster/,
    ],
    ['no cluster', [...encodeParts(OBJECTS.slice(1))], 123, /does not contain its cluster/],
    ['invalid objects', [Buffer.from([0xff, 0xff, 0xff])], 1, /cannot read/],
  ];
  for (const [title, parts, objects, message] of refused) {
    it(`that contains ${title} is refused`, async () => {
      const decoded = await decodeBackup(chunksOf(bytesOf({ ...HEADER, objects }, parts), 1_000));
      await assert.rejects(objectsOfBackup(decoded), refusal('DATA_LOSS', message));
    });
  }
});
