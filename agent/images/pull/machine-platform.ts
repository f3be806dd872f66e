import type { Platform } from '../../../lib/domain/image.ts';
import { normalArchitecture } from '../../../lib/images/platform.ts';

export function machinePlatform(): Platform {
  const variables = process.config.variables as Readonly<Record<string, unknown>>;
  const version = process.arch === 'arm' ? variables.arm_version : undefined;
  return {
    os: 'linux',
    // Node.js reports `ppc64` for the architecture that images call `ppc64le`.
    architecture: process.arch === 'ppc64' ? 'ppc64le' : normalArchitecture(process.arch),
    variant: version === undefined ? '' : `v${String(version)}`,
  };
}
