import { existsSync } from 'node:fs';
import { whyNoSystems } from './system.ts';

/** The variable with which `npm run test:vm` enables tests that boot complete systems. */
export const WHOLE_SYSTEMS = 'SKEP_WHOLE_SYSTEMS';

/** The reason to skip tests that boot complete systems, or false. */
export const skip: string | false =
  process.env[WHOLE_SYSTEMS] === undefined ? 'takes long: npm run test:vm' : (whyNoSystems() ?? false);

/** The reason to skip tests that boot a copy of this machine's system in namespaces, or false. */
export function skipOwnSystem(): string | false {
  if (process.env[WHOLE_SYSTEMS] === undefined) return 'takes long: npm run test:vm';
  if (process.getuid?.() !== 0) return 'needs root';
  return existsSync('/lib/systemd/systemd') ? false : 'this machine has no systemd';
}
