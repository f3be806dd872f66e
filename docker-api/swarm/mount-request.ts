import type { BindRecursion, Mount, VolumeDriver } from '../../lib/domain/container-spec.ts';
import { UsageError } from '../../lib/errors.ts';
import { readTmpfsOptions } from '../../lib/specification/mount.ts';
import { STACK_LABEL } from '../../lib/text/labels.ts';
import { PROPAGATIONS } from '../../lib/validation/mount.ts';
import { canBeDriver, LOCAL_DRIVER, volumeDriver } from '../../lib/validation/volume-driver.ts';
import type { CreateVolumeRequest } from '../../proto/messages.ts';
import { type Fields, wrongKind } from '../json/fields.ts';
import { countOf, fieldPath, invalidField, partOf, type Warn, wordOf } from './field-values.ts';

type Common = Pick<Mount, 'target' | 'readOnly'>;

function recursionOf(options: Fields | undefined): BindRecursion | undefined {
  if (options?.flag('NonRecursive')) return 'disabled';
  if (options?.flag('ReadOnlyNonRecursive')) return 'writable';
  return options?.flag('ReadOnlyForceRecursive') ? 'readonly' : undefined;
}

function bindOf(mount: Fields, common: Common, warn: Warn, isLocal: boolean): Mount {
  const options = partOf(mount, 'BindOptions');
  const recursive = recursionOf(options);
  const hasPropagation = options !== undefined && options.text('Propagation') !== '';
  const createsMountpoint = options?.flag('CreateMountpoint') === true;
  if (createsMountpoint && !isLocal) {
    warn(
      `${mount.path}.BindOptions.CreateMountpoint: has no effect: create the directory on every node, or use a volume`,
    );
  }
  return {
    kind: 'bind',
    source: mount.text('Source'),
    ...common,
    ...(hasPropagation ? { propagation: wordOf(options, 'Propagation', PROPAGATIONS, 'rprivate') } : {}),
    ...(recursive === undefined ? {} : { recursive }),
    ...(createsMountpoint && isLocal ? { createMountpoint: true } : {}),
  };
}

/** Docker's volume plugins are not supported: a volume that names one becomes a directory on the node. */
function driverOf(options: Fields, warn: Warn): VolumeDriver | undefined {
  const driver = partOf(options, 'DriverConfig');
  const name = driver?.text('Name') || LOCAL_DRIVER;
  if (driver === undefined) return undefined;
  if (!canBeDriver(name)) {
    warn(
      `${fieldPath(driver, 'Name')}: unknown volume driver "${name}": using a directory on the node; to use other storage, mount it on every node and use type bind`,
    );
    return undefined;
  }
  if (name !== LOCAL_DRIVER) return volumeDriver(name, driver.textMap('Options'));
  const { size, ...others } = driver.textMap('Options');
  if (size !== undefined) warn(`${fieldPath(driver, 'Options.size')}: no effect: volumes have no quota`);
  return volumeDriver(undefined, others);
}

function volumeOf(mount: Fields, common: Common, warn: Warn, isLocal: boolean): Mount {
  const options = partOf(mount, 'VolumeOptions');
  const driver = options && driverOf(options, warn);
  const subpath = options?.text('Subpath') ?? '';
  // `docker stack deploy` adds its own label to every volume.
  const hasLabels = Object.keys(options?.textMap('Labels') ?? {}).some((name) => name !== STACK_LABEL);
  if (hasLabels && !(isLocal && mount.text('Source') !== ''))
    warn(
      `${mount.path}.VolumeOptions.Labels: no effect: only the named volumes of single containers get labels`,
    );
  return {
    kind: 'volume',
    source: mount.text('Source'),
    ...common,
    ...(options?.flag('NoCopy') ? { noCopy: true } : {}),
    ...(subpath === '' ? {} : { subpath }),
    ...(driver === undefined ? {} : { driver }),
  };
}

/** Converts tmpfs options from `[["noexec"], ["uid", "1"]]` to `["noexec", "uid=1"]`. */
function wordsOf(options: Fields): readonly string[] {
  const driverOptions = options.raw('Options') ?? [];
  const isWords = (item: unknown): item is readonly string[] =>
    Array.isArray(item) && item.every((word) => typeof word === 'string');
  if (Array.isArray(driverOptions) && driverOptions.every(isWords))
    return driverOptions.map((parts) => parts.join('='));
  throw wrongKind(fieldPath(options, 'Options'), 'a list of string lists', driverOptions);
}

function tmpfsOf(mount: Fields, common: Common): Mount {
  const options = partOf(mount, 'TmpfsOptions');
  const settings = readTmpfsOptions(
    options === undefined ? [] : wordsOf(options),
    (why) => new UsageError(`${mount.path}: ${why}`),
  );
  const sizeBytes = (options && countOf(options, 'SizeBytes')) ?? settings.sizeBytes;
  const mode = (options && countOf(options, 'Mode')) ?? settings.mode;
  return {
    kind: 'tmpfs',
    target: common.target,
    readOnly: common.readOnly || settings.readOnly,
    ...(sizeBytes === undefined ? {} : { sizeBytes }),
    ...(mode === undefined ? {} : { mode }),
    ...(settings.options === undefined ? {} : { options: settings.options }),
  };
}

/** Returns a mount of a service or a local container. Throws INVALID_ARGUMENT for an unknown type. */
export function mountOf(mount: Fields, warn: Warn, isLocal = false): Mount {
  const kind = mount.text('Type') || 'volume';
  const common = { target: mount.text('Target'), readOnly: mount.flag('ReadOnly') };
  if (kind === 'bind') return bindOf(mount, common, warn, isLocal);
  if (kind === 'volume') return volumeOf(mount, common, warn, isLocal);
  if (kind === 'tmpfs') return tmpfsOf(mount, common);
  throw invalidField(mount, 'Type', `unsupported mount type "${kind}"`, 'use volume, bind or tmpfs');
}

/** Returns the requests for the named volumes to which the mounts of a local container give labels. */
export function labelledVolumesOf(mounts: readonly Fields[]): readonly CreateVolumeRequest[] {
  return mounts.flatMap((fields) => {
    const mount = mountOf(fields, () => undefined, true);
    const labels = partOf(fields, 'VolumeOptions')?.textMap('Labels') ?? {};
    if (mount.kind !== 'volume' || mount.source === '' || Object.keys(labels).length === 0) return [];
    return {
      name: mount.source,
      labels,
      driver: mount.driver?.name ?? '',
      options: mount.driver?.options ?? {},
    };
  });
}
