// A node that returns after an adoption exports its old copy while it creates a new one.

import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { copyFolders } from '../../../../agent/volumes/mirrors/copy-folders.ts';
import { STEPS } from '../../../../agent/volumes/mirrors/copy-work.ts';
import { startMirrors } from '../../../../agent/volumes/mirrors/mirrors.ts';
import { createVolumeMoves } from '../../../../agent/volumes/volume-moves.ts';
import { createVolumeStore } from '../../../../agent/volumes/volume-store.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import type { HeldCopy } from '../../../../proto/messages.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { LOCAL_CALL } from '../../../samples/call.ts';
import { instantDrbd } from '../../../sim/drbd/commands.ts';
import { createKernel } from '../../../sim/drbd/kernel.ts';

const PLAN = { id: 'mirror', volume: 'data', generation: 1, phase: 'alone', stage: 'active', stageId: 'a' };
const DETAILS = { labels: {}, sizeBytes: 1 };

/** Returns a node whose volume leads into the files of the copy `old`. */
async function createNode(test: TestContext) {
  const folder = makeFolder(test);
  const log = () => undefined;
  const volumes = await createVolumeStore({ folder, copyBinaryPath: '', nowMs: Date.now, log });
  const folders = {
    ...copyFolders(join(folder, '.mirrors')),
    makeFromFile: (_id: string, temporary: string) => mkdir(join(temporary, 'data')),
  };
  const kernel = createKernel('a', () => false);
  const drbd = instantDrbd(kernel);
  const tools = { drbd, folders, volumes, clock: systemClock, log };
  const take = (step: keyof typeof STEPS, id: string, store = volumes) =>
    STEPS[step]({
      ...{ ...tools, volumes: store },
      copy: { record: { id, plan: PLAN }, saving: Promise.resolve() },
      order: { copyId: id, plan: PLAN, details: DETAILS },
    } as never);
  await mkdir(join(folder, '.mirrors/old/mount/data/base'), { recursive: true });
  await take('link', 'old');
  return { ...tools, kernel, take };
}

it('tells the managers that a folder to adopt is a copy', async (test) => {
  const { handlers } = createVolumeMoves((await createNode(test)) as never);
  const identify = (empty: boolean) =>
    handlers.identifyVolume({ name: 'data', empty, renews: true }, LOCAL_CALL);

  assert.deepEqual(await identify(false), { identity: PLAN.id, former: '', isMirrorCopy: true });
  assert.equal((await identify(true)).isMirrorCopy, undefined);
});

for (const call of ['lookAgain', 'remove'] as const) {
  it(`exports an old copy whose link the new one replaces right before ${call}`, async (test) => {
    const { volumes, folders, take } = await createNode(test);
    const afterLink = async (...args: never[]) => {
      const linking = take('link', 'new');
      if (call === 'remove') await linking;
      await Promise.all([linking, Reflect.apply(volumes[call], volumes, args)]);
    };

    await take('export', 'old', { ...volumes, [call]: afterLink });

    assert.equal(volumes.inspect('data').mirrorCopyId, 'new');
    assert.match(volumes.list().find(({ identity }) => identity === 'old')?.name ?? '', /^data_former_/);
    assert.deepEqual(await folders.ids(), []);
  });
}

for (const role of ['secondary', 'primary'] as const) {
  it(`starts no new ${role} while a container keeps the volume on the old copy`, async (test) => {
    const node = await createNode(test);
    const { volumes, kernel, drbd, folders } = node;
    const plan = { ...PLAN, primary: { id: role === 'primary' ? 'new' : 'other' } };
    if (role === 'primary') {
      const record = { id: 'new', minor: 1, fileBytes: 1, plan };
      await drbd.create(record, 1);
      await folders.save(record as never);
      await drbd.attach(record);
      Object.assign(kernel.devices.get('new') ?? assert.fail(), { disk: 'up-to-date' });
    }
    volumes.adopt({ taskId: 'local', name: 'shell' }, [{ name: 'data' }] as never);
    const mirrors = startMirrors(node);
    test.after(mirrors.close);
    let held: HeldCopy | undefined;
    const syncMirrors = async ({ copies }: { readonly copies: readonly HeldCopy[] }) => {
      [held] = copies;
      return { orders: [{ copyId: 'new', action: 'follow', plan, details: DETAILS }] };
    };
    mirrors.open({ sessionId: '', calls: { syncMirrors } } as never);

    await eventually('a problem is reported', () => held?.report?.problem);
    assert.match(held?.report?.problem ?? '', /volume is in use - \[shell\]/);
    assert.notEqual(kernel.devices.get('new')?.role, role);
    // The managers would take files without a device for a whole copy, and offer it for adoption.
    if (role === 'secondary') assert.equal(held?.report?.fileBytes, 0);

    volumes.release('local');
    await eventually(
      'the new copy is in use',
      () => held?.report?.device?.role === role && volumes.inspect('data').mirrorCopyId === 'new',
    );
  });
}
