import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { SkepError } from '../lib/errors.ts';

/** The maximum number of parent directories to search for the root of the project. */
const MAX_PARENTS = 6;
const CLIENT_NAME = 'skep-client';

interface Project {
  /** The directory with package.json, bin and dist. */
  readonly root: string;
  readonly version: string;
  readonly isClient: boolean;
}

function findProject(): Project {
  let folder = dirname(fileURLToPath(import.meta.url));
  for (let step = 0; step < MAX_PARENTS; step++) {
    try {
      const content: { name?: string; version?: string } = JSON.parse(
        readFileSync(join(folder, 'package.json'), 'utf8'),
      );
      const isClient = content.name === CLIENT_NAME;
      // dist also has a package.json, but only the real root has bin.
      if ((content.name === 'skep' || isClient) && existsSync(join(folder, 'bin')))
        return { root: folder, version: content.version ?? 'unknown', isClient };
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

/** Reports whether this is the package that contains only the command line. */
export function isClientPackage(): boolean {
  return findProject().isClient;
}

export function isClone(): boolean {
  return existsSync(join(projectRoot(), 'scripts', 'build-client.sh'));
}

/** Reports whether the daemon and the native programs exist. In a clone, `bin/skep` only builds the command line. */
export function hasDaemon(): boolean {
  return existsSync(join(projectRoot(), 'dist', 'skepd'));
}
