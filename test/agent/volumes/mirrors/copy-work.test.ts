import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { it } from 'node:test';
import { copyFolders } from '../../../../agent/volumes/mirrors/copy-folders.ts';
import { STEPS } from '../../../../agent/volumes/mirrors/copy-work.ts';
import { createVolumeStore } from '../../../../agent/volumes/volume-store.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { modelDrbd } from '../../../sim/drbd/commands.ts';
import { createKernel } from '../../../sim/drbd/kernel.ts';

const PLAN = { id: 'mirror', volume: 'data', generation: 1 };

// A node that returns after an adoption exports its old copy while it creates a new one.
for (const call of ['lookAgain', 'remove'] as const) {
  it(`exports an old copy whose link the new one replaces right before ${call}`, async (test) => {
    const folder = makeFolder(test);
    const log = () => undefined;
    const store = await createVolumeStore({ folder, copyBinaryPath: '', nowMs: Date.now, log });
    const folders = {
      ...copyFolders(join(folder, '.mirrors')),
      makeFromFile: (_id: string, temporary: string) => mkdir(join(temporary, 'data')),
    };
    const drbd = modelDrbd({
      kernel: createKernel('a', () => false),
      newContent: () => ({ rows: new Set() }),
      kill: () => undefined,
      work: async () => undefined,
    });
    const take = (step: keyof typeof STEPS, id: string, volumes = store) =>
      STEPS[step]({
        ...{ drbd, folders, volumes, clock: systemClock },
        copy: { record: { id, plan: PLAN }, saving: Promise.resolve() },
        order: { copyId: id, plan: PLAN, details: { labels: {} } },
      } as never);
    const afterLink = async (...args: never[]) => {
      const linking = take('link', 'new');
      if (call === 'remove') await linking;
      await Promise.all([linking, Reflect.apply(store[call], store, args)]);
    };

    await take('link', 'old');
    await take('export', 'old', { ...store, [call]: afterLink });

    assert.equal(store.inspect('data').mirrorCopyId, 'new');
    assert.match(store.list().find(({ identity }) => identity === 'old')?.name ?? '', /^data_former_/);
    assert.deepEqual(await folders.ids(), []);
  });
}
