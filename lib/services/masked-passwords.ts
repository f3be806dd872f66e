import { HIDDEN, hideSecrets, restoreSecrets } from '../containers/volume-secrets.ts';
import type { ContainerSpec, Mount } from '../domain/container-spec.ts';
import type { ServiceSpec } from '../domain/objects.ts';
import { containerNamed, mapContainers } from './sidecars.ts';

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
 * Returns a response with the passwords in volume options masked. Omits `writtenForm`, the specification as a Docker
 * client sent it, which would repeat them. With `hidesHashes`, also masks the hashes of domain users and the values of
 * request headers, which only a user who can change the service has to send back.
 */
export function withoutPasswords(value: unknown, hidesHashes = false): unknown {
  if (Array.isArray(value)) return value.map((item) => withoutPasswords(item, hidesHashes));
  if (!isPlainObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, inner]) => {
      if (name === 'writtenForm') return [];
      if (name === 'passwordHash' && hidesHashes) return [[name, HIDDEN]];
      if (name === 'requestHeaders' && hidesHashes && isPlainObject(inner) && Array.isArray(inner.items))
        return [[name, { items: inner.items.map((header: PlainObject) => ({ ...header, value: HIDDEN })) }]];
      const isMounts = name === 'mounts' && Array.isArray(inner);
      return [
        [
          name,
          isMounts ? (inner as readonly Mount[]).map(hideInMount) : withoutPasswords(inner, hidesHashes),
        ],
      ];
    }),
  );
}

/** Bound names have a hash of the passwords of other stacks, against which guesses could be checked. */
function withoutBoundNames(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutBoundNames);
  if (!isPlainObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([name, inner]) => name !== 'boundNames' || !isPlainObject(inner))
      .map(([name, inner]) => [name, withoutBoundNames(inner)]),
  );
}

/** Reports whether a response has a mount with options, which may contain a password. */
function hasVolumeOptions(value: unknown): boolean {
  if (Array.isArray(value)) return value.some(hasVolumeOptions);
  if (!isPlainObject(value)) return false;
  return (
    (value.kind === 'volume' && value.driver !== undefined) || Object.values(value).some(hasVolumeOptions)
  );
}

/** Returns a response for a viewer or deployer. The passwords of volumes belong to the operator who wrote them. */
export function maskResponse(response: unknown, isViewer: boolean): unknown {
  const shown = withoutBoundNames(response);
  return isViewer || hasVolumeOptions(shown) ? withoutPasswords(shown, isViewer) : shown;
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
