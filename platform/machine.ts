import { arch, cpus, release, totalmem } from 'node:os';
import { type Machine, normalArchitecture } from '../lib/images/platform.ts';

export function localMachine(): Machine {
  return {
    architecture: normalArchitecture(arch()),
    kernelRelease: release(),
    processors: cpus().length,
    memoryBytes: totalmem(),
  };
}
