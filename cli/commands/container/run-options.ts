import { WINDOWS_ONLY } from '../../specification/container-flags.ts';
import type { SkepCommand } from '../../usage.ts';
import { addFlags, addRefusedOptions } from '../options.ts';
import { RUN_FLAGS } from './core/run-flags.ts';

/** Docker's resource limit flags that are rejected for lack of kernel support, with the reasons. */
export const NO_SUCH_LIMITS = {
  'cpu-rt-period': 'most kernels do not support real-time scheduling per control group',
  'cpu-rt-runtime': 'most kernels do not support real-time scheduling per control group',
  'kernel-memory': 'the kernel no longer supports this limit',
};

/** Docker's flags that Skep does not support (docs/reference/docker-flags.md). */
const REFUSED = {
  ...NO_SUCH_LIMITS,
  'cpu-count': WINDOWS_ONLY,
  'cpu-percent': WINDOWS_ONLY,
  'disable-content-trust': 'Skep does not verify image signatures',
  'io-maxbandwidth': WINDOWS_ONLY,
  'io-maxiops': WINDOWS_ONLY,
  'link-local-ip': 'containers get link-local addresses automatically',
  runtime: "Skep uses its own runtime; add vendors' devices with --gpus and --device",
  'storage-opt': 'Skep does not limit the size of container file systems',
  'use-api-socket': 'mount the socket instead: -v /run/skep/docker.sock:/var/run/docker.sock',
};

/** Adds the flags of `run` and `create`. `-h` is the host name there, so help has no short flag. */
export function addContainerOptions(command: SkepCommand): void {
  command.helpOption('--help', 'display help for command');
  for (const { create } of RUN_FLAGS) addFlags(command, create);
  addRefusedOptions(command, REFUSED);
}
