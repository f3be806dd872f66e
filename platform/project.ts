import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { SkepError } from '../lib/errors.ts';

/** The maximum number of parent directories to search for the root of the project. */
const MAX_PARENTS = 6;

interface Project {
  /** The directory with package.json, bin and dist. */
  readonly root: string;
  readonly version: string;
}

function findProject(): Project {
  let folder = dirname(fileURLToPath(import.meta.url));
  for (let step = 0; step < MAX_PARENTS; step++) {
    try {
      const content: { name?: string; version?: string } = JSON.parse(
        readFileSync(join(folder, 'package.json'), 'utf8'),
      );
      // dist also has a package.json, but only the real root has bin.
      if (content.name === 'skep' && existsSync(join(folder, 'bin')))
        return { root: folder, version: content.version ?? 'unknown' };
    } catch {
      // Not in this directory: try its parent.
    }
    folder = dirname(folder);
  }
  throw new SkepError('INTERNAL', 'cannot find the package.json of Skep: the installation is incomplete');
}

export function clientVersion(): string {
  return findProject().version;
}

export function projectRoot(): string {
  return findProject().root;
}
