import { statfs } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { DiskFacts } from '../../lib/host-check/host-facts.ts';
import { mountOf } from '../../lib/host-check/machine-texts.ts';
import { nullIfMissing } from '../files.ts';
import { textOrNull } from './text-or-null.ts';

/** Returns the facts about the disk of a folder, which need not exist yet. */
export async function readDiskFacts(folder: string): Promise<DiskFacts> {
  for (let path = resolve(folder); ; path = dirname(path)) {
    const found = await nullIfMissing(statfs(path));
    if (found === null) continue;
    const { bsize, blocks, bfree, bavail, files, ffree } = found;
    return {
      folder,
      ...mountOf((await textOrNull('/proc/self/mountinfo')) ?? '', path),
      // The blocks reserved for root are not available to Skep, and not part of the total.
      sizeBytes: (blocks - bfree + bavail) * bsize,
      freeBytes: bavail * bsize,
      files,
      freeFiles: ffree,
    };
  }
}
