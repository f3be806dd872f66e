import assert from 'node:assert/strict';
import files, { chmod, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { replaceFile } from '../../platform/files.ts';
import { makeFolder } from '../harness/folder.ts';
import { createChance } from '../manager/raft/core/simulation/chance.ts';
import { createDisk, readBytes } from '../sim/world/disk.ts';
import { createFileCalls } from '../sim/world/file-calls.ts';

const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();

/** Runs `work` with a simulated disk instead of the real one. */
async function onDisk(machine: Parameters<typeof createFileCalls>[0], work: () => Promise<void>) {
  const calls = files as unknown as Record<string, unknown>;
  const simulated = createFileCalls(machine);
  const real = Object.fromEntries(Object.keys(simulated).map((name) => [name, calls[name]]));
  const install = (chosen: Readonly<Record<string, unknown>>): void => {
    Object.assign(calls, chosen);
    syncBuiltinESMExports();
  };
  install(simulated);
  try {
    await work();
  } finally {
    install(real);
  }
}

describe('replaceFile', () => {
  const folder = makeFolder();

  it('writes text, bytes or parts that only the owner can read, without temporary files', async () => {
    const file = join(folder, 'a');
    for (const content of ['café', Buffer.from('café'), [Buffer.from('ca'), Buffer.from('fé')]]) {
      await replaceFile(file, content);
      assert.equal(await readFile(file, 'utf8'), 'café');
    }
    await replaceFile(file, 'short', { durably: false });
    assert.equal(await readFile(file, 'utf8'), 'short');
    assert.equal((await stat(file)).mode & 0o777, 0o600);
    assert.deepEqual(await readdir(folder), ['a']);
  });

  it('replaces a temporary file that a crash left, with its content and permissions', async () => {
    const file = join(folder, 'b');
    await writeFile(`${file}.new`, 'half of a much longer tex');
    await chmod(`${file}.new`, 0o644);
    await replaceFile(file, 'whole');
    assert.equal(await readFile(file, 'utf8'), 'whole');
    assert.equal((await stat(file)).mode & 0o777, 0o600);
    await assert.rejects(stat(`${file}.new`), { code: 'ENOENT' });
  });

  it('removes the temporary file after an error', async () => {
    // A file cannot replace a folder.
    const place = join(folder, 'c');
    await mkdir(place);
    await assert.rejects(replaceFile(place, 'text'), { code: 'EISDIR' });
    await assert.rejects(stat(`${place}.new`), { code: 'ENOENT' });
  });

  it('leaves the complete old or new file after a power failure, and the new one after success', async () => {
    for (let seed = 0; seed < 300; seed++) {
      const chance = createChance(seed);
      const disk = createDisk();
      disk.folders.add('/data');
      let syncsLeft = Number.POSITIVE_INFINITY;
      let cut = (): void => {};
      const failing = new Promise<void>((resolve) => {
        cut = resolve;
      });
      // The sync call during the power failure never returns.
      const wait = (): Promise<void> => {
        if (syncsLeft-- > 0) return Promise.resolve();
        cut();
        return new Promise(() => {});
      };
      await onDisk(
        () => ({ disk, wait }),
        async () => {
          await replaceFile('/data/a', 'the old one');
          syncsLeft = chance.below(3);
          const done = replaceFile('/data/a', 'another').then(() => true);
          const isDone = await Promise.race([done, failing.then(() => false)]);
          disk.powerCut(chance);
          const file = disk.names.get('/data/a');
          const kept = text(file === undefined ? undefined : readBytes(file));
          assert.ok(
            isDone ? kept === 'another' : ['the old one', 'another'].includes(kept),
            `${seed}: ${kept}`,
          );
        },
      );
    }
  });
});
