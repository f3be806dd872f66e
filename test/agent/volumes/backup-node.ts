import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { createVolumeCopies, type VolumeCopiesOptions } from '../../../agent/volumes/backup/volume-copies.ts';
import { KEEP_ALL } from '../../../lib/backups/retention.ts';
import { systemClock } from '../../../platform/system-clock.ts';
import type { CopyOrder, NodeProgress, RestoreOrder, Storage } from '../../../proto/backup-messages.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { NO_IMAGES } from '../../samples/no-images.ts';
import { volumePlace } from './volume-place.ts';

export async function last<Step>(steps: AsyncIterable<Step>): Promise<Step> {
  let found: Step | undefined;
  for await (const step of steps) found = step;
  assert.ok(found !== undefined);
  return found;
}

/** Creates a node with a volume `data` that has one file. Every container of the node has exited. */
export async function openNode(
  test: TestContext,
  place = volumePlace(test),
  options: Partial<VolumeCopiesOptions> = {},
) {
  const store = await place.open();
  await store.create({ name: 'data', driver: 'local', labels: {} });
  writeFileSync(place.data('data', 'rows'), 'one');
  const copies = await createVolumeCopies({
    images: NO_IMAGES,
    ...{ volumes: store, nodeName: 'h1', clock: systemClock, log: () => undefined },
    containers: () => ({ inspect: async () => ({ taskId: '', state: 'exited' }) }) as never,
    cacheFolder: join(place.folder, 'cache'),
    keyFolder: join(place.folder, 'keys'),
    pausedFolder: join(place.folder, 'paused'),
    ...options,
  });
  const storage: Storage = {
    volume: 'data',
    to: join(place.folder, 'kept'),
    key: 'a-long-key',
    environment: {},
  };
  mkdirSync(storage.to, { recursive: true });
  const env = { ...process.env, RESTIC_REPOSITORY: join(storage.to, 'data'), RESTIC_PASSWORD: storage.key };
  let runs = 0;
  const orderWith = (changes: Partial<CopyOrder>): CopyOrder => ({
    ...{ id: `run${++runs}`, volume: 'data', during: 'run', before: '', storage, into: '' },
    ...changes,
  });
  const plainRestore = { volume: 'data', into: '', verify: false, storage, backupId: '', snapshot: '' };
  return {
    ...{ place, store, copies, storage, env, orderWith },
    backUp: (changes: Partial<CopyOrder> = {}) => last(copies.makeBackup(orderWith(changes), LOCAL_CALL)),
    restore: (changes: Partial<RestoreOrder> = {}): Promise<NodeProgress> =>
      last(copies.restoreVolume({ ...plainRestore, ...changes }, LOCAL_CALL)),
    list: async () => (await last(copies.findBackups(storage, LOCAL_CALL))).backups,
    keepOne: () =>
      last(
        copies.removeBackups(
          { storage, ids: [], keep: { ...KEEP_ALL, last: 1 }, timeZone: 'UTC' },
          LOCAL_CALL,
        ),
      ),
  };
}
