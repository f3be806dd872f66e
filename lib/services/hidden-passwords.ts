import { HIDDEN } from '../containers/volume-secrets.ts';
import type { ContainerSpec } from '../domain/container-spec.ts';
import type { ServiceSpec } from '../domain/objects.ts';
import { invalidArgument } from '../errors.ts';
import { containersOf } from './sidecars.ts';

function hasHiddenMount({ mounts }: ContainerSpec): boolean {
  return mounts.some(
    (mount) =>
      mount.kind === 'volume' &&
      Object.values(mount.driver?.options ?? {}).some((text) => text.includes(HIDDEN)),
  );
}

/** Reports whether the options of a volume have the mask that output shows instead of a password. */
export function hasHiddenPasswords({ task }: ServiceSpec): boolean {
  return containersOf(task).some(hasHiddenMount);
}

/** Throws INVALID_ARGUMENT for a mask that was copied from output, unless the stored service already has one. */
export function requireRealPasswords(spec: ServiceSpec, before: ServiceSpec | undefined): void {
  if (!hasHiddenPasswords(spec) || (before !== undefined && hasHiddenPasswords(before))) return;
  throw invalidArgument(
    `service "${spec.name}": the options of a volume contain ${HIDDEN}, which hides a password in output`,
    {
      help: 'write the real password, or name a secret with password-secret=NAME',
    },
  );
}
