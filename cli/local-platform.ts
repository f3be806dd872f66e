import type { Platform } from '../lib/domain/image.ts';
import { normalArchitecture } from '../lib/images/platform.ts';

/** Returns the platform of this machine. A node that is reached over SSH can have another one. */
export function localPlatform(): Platform {
  return { os: 'linux', architecture: normalArchitecture(process.arch), variant: '' };
}
