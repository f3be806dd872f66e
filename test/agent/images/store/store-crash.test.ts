import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { extname, join } from 'node:path';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { makeFolder } from '../../../harness/folder.ts';
import { openStore, reasonToSkip } from './workspace.ts';

const skip = reasonToSkip();
/** For each of the two stores. */
const KILLS = 11;
const MAX_RUNTIME_MS = 250;
const SUFFIX = extname(import.meta.filename);

async function startChurn(folder: string, seed: number): Promise<ChildProcess> {
  const program = join(import.meta.dirname, `store-churn${SUFFIX}`);
  const child = spawn(process.execPath, [program, folder, String(seed)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const [first] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
  assert.equal(String(first), 'open\n');
  return child;
}

function digestsIn(folder: string, name: string): readonly string[] {
  const names = readdirSync(join(folder, 'images', name, 'sha256'));
  return names.map((file) => `sha256:${file.replace('.json', '')}`).sort();
}

/** Opens the store again, checks that it is complete and has no other files, and returns the number of images. */
async function checkStore(folder: string): Promise<number> {
  const store = await openStore(folder);
  const images = store.list();
  for await (const { layer } of store.verify([], new AbortController().signal)) {
    assert.ok(layer.ok, layer.problem);
  }
  assert.deepEqual(readdirSync(join(folder, 'images/temporary')), []);
  assert.deepEqual(digestsIn(folder, 'images'), images.map(({ id }) => id).sort());
  const layers = new Set(images.flatMap((image) => image.layers));
  assert.deepEqual(digestsIn(folder, 'layers'), [...layers].sort());
  const manifests = await Promise.all(
    images.map(async ({ id }) => (await store.documents(id)).manifests.length),
  );
  assert.equal(
    digestsIn(folder, 'manifests').length,
    manifests.reduce((sum, count) => sum + count, 0),
  );
  return images.length;
}

describe('the image store, killed at any time', { skip }, () => {
  const runs = [1, 2].map((seed) => async (folder: string): Promise<number> => {
    let images = 0;
    let longestMs = MAX_RUNTIME_MS;
    for (let round = 0; round < KILLS || images === 0; round++) {
      const child = await startChurn(folder, seed * 1_000 + round);
      // The golden ratio distributes the times evenly.
      await sleep(((round * seed * 0.618) % 1) * longestMs);
      child.kill('SIGKILL');
      await once(child, 'exit');
      images += await checkStore(folder);
      // A busy machine needs more time for the first image.
      if (images === 0) longestMs *= 1.5;
    }
    return images;
  });

  it('opens again with complete images, and without temporary files', async (test) => {
    const folders = runs.map(() => makeFolder(test));
    const images = await Promise.all(runs.map((run, place) => run(folders[place] ?? '')));
    assert.ok(
      images.every((count) => count > 0),
      'no image was created',
    );
  });
});
