import { HIDDEN, hideSecrets, restoreSecrets } from '../../../lib/containers/volume-secrets.ts';
import type { ContainerSpec, Mount } from '../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { containerNamed, containersOf, mapContainers } from '../../../lib/services/sidecars.ts';

type PlainObject = Readonly<Record<string, unknown>>;

function isPlainObject(value: unknown): value is PlainObject {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array)
  );
}

function hideInMount(mount: Mount): Mount {
  if (mount.kind !== 'volume' || mount.driver === undefined) return mount;
  return { ...mount, driver: { ...mount.driver, options: hideSecrets(mount.driver.options) } };
}

/**
 * Returns a response for the dashboard with the passwords in volume options masked. Omits `writtenForm`, the
 * specification as a Docker client sent it, which would repeat them.
 */
export function withoutPasswords(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutPasswords);
  if (!isPlainObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, inner]) => {
      if (name === 'writtenForm') return [];
      const isMounts = name === 'mounts' && Array.isArray(inner);
      return [[name, isMounts ? (inner as readonly Mount[]).map(hideInMount) : withoutPasswords(inner)]];
    }),
  );
}

function hasHiddenMount({ mounts }: ContainerSpec): boolean {
  return mounts.some(
    (mount) =>
      mount.kind === 'volume' &&
      Object.values(mount.driver?.options ?? {}).some((text) => text.includes(HIDDEN)),
  );
}

export function hasHiddenPasswords({ task }: ServiceSpec): boolean {
  return containersOf(task).some(hasHiddenMount);
}

function restoreMounts(container: ContainerSpec, currentMounts: readonly Mount[] = []): ContainerSpec {
  const mounts = container.mounts.map((mount): Mount => {
    if (mount.kind !== 'volume' || mount.driver === undefined) return mount;
    const old =
      currentMounts.find((candidate) => candidate.kind === 'volume' && candidate.source === mount.source) ??
      currentMounts.find(({ target }) => target === mount.target);
    const original = old?.kind === 'volume' ? old.driver?.options : undefined;
    return {
      ...mount,
      driver: { ...mount.driver, options: restoreSecrets(mount.driver.options, original ?? {}) },
    };
  });
  return { ...container, mounts };
}

/** Replaces the masked passwords in `spec` with those of `current`. Throws if `current` lacks one of them. */
export function withPasswords(spec: ServiceSpec, current: ServiceSpec | undefined): ServiceSpec {
  const task = mapContainers(spec.task, (container, sidecar) =>
    restoreMounts(container, containerNamed(current?.task, sidecar?.name)?.mounts),
  );
  return { ...spec, task };
}
