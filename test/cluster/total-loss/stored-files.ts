import assert from 'node:assert/strict';
import { readdir, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { runCommand } from '../../../playground/command.ts';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { ROW_MARKER } from './data.ts';
import type { Scene } from './scene.ts';
import { DOMAIN, MARKERS } from './shop.ts';

/** Returns the size of each file below a folder. Leaves out those that vanish meanwhile. */
export async function filesIn(folder: string): Promise<ReadonlyMap<string, number>> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => []);
  const sizes = new Map<string, number>();
  for (const { parentPath, name } of entries.filter((entry) => entry.isFile())) {
    const found = await stat(join(parentPath, name)).catch(() => undefined);
    if (found !== undefined) sizes.set(relative(folder, join(parentPath, name)), found.size);
  }
  return sizes;
}

export async function bytesIn(folder: string): Promise<number> {
  return [...(await filesIn(folder)).values()].reduce((sum, size) => sum + size, 0);
}

async function filesWith(folder: string, texts: readonly string[]): Promise<string> {
  const patterns = texts.flatMap((text) => ['-e', text]);
  const { exitCode, stdout, stderr } = await runCommand([
    'env',
    'LC_ALL=C',
    'grep',
    '-rlaF',
    ...patterns,
    folder,
  ]);
  assert.ok(exitCode <= 1, stderr);
  return stdout;
}

export async function checkNoPlainText({ bucketFolder, run }: Scene): Promise<void> {
  const key = (await run(CLIENT_HOST, 'cat key.txt')).trim();
  const texts = [...Object.values(MARKERS), ROW_MARKER, DOMAIN, key, 'PRIVATE KEY'];
  assert.equal(await filesWith(bucketFolder, texts), '', 'no file of the storage has plain text');
  assert.notEqual(await filesWith(bucketFolder, ['"kdf":"scrypt"']), '', 'the search finds plain text');
}

/** Restores the state, the images and the volume on a host without Skep, and looks for their markers. */
export async function checkReadableWithRestic({ cluster, run }: Scene, volume: string): Promise<void> {
  const wanted = {
    state: [MARKERS.service, DOMAIN],
    images: [MARKERS.image],
    [`volumes/${volume}`]: [ROW_MARKER],
  };
  for (const [repository, markers] of Object.entries(wanted)) {
    await run(
      CLIENT_HOST,
      `set -a; . ./keys.env; RESTIC_PASSWORD_FILE=key.txt RESTIC_REPOSITORY=$BUCKET/prod/_swarm/${repository}
      for id in $(restic --no-cache list snapshots); do restic --no-cache restore $id --target read/$id; done
      ${repository === 'images' ? UNPACK_IMAGES : ''}`,
    );
    for (const marker of markers)
      assert.notEqual(
        await filesWith(join(cluster.folder, 'read'), [marker]),
        '',
        `${repository} has ${marker}`,
      );
    await run(CLIENT_HOST, 'rm -r read');
  }
}

/** The layers in an archive may be compressed. */
const UNPACK_IMAGES = `for archive in $(find read -name image.tar); do
  tar -tf $archive | grep '^blobs/.*[^/]$' | while read blob; do tar -xOf $archive $blob | gzip -dcf; done > $archive.layers
done`;
