import type {
  BindRecursion,
  Mount,
  MountPropagation,
  VolumeDriver,
} from '../../lib/domain/container-spec.ts';
import { containerFields } from '../../lib/specification/container-fields.ts';
import { parseTmpfs, RELABELS } from '../../lib/specification/mount.ts';
import { STACK_LABEL } from '../../lib/text/labels.ts';
import { quote } from '../../lib/text/requirements.ts';
import { canBeDriver, LOCAL_DRIVER, volumeDriver } from '../../lib/validation/volume-driver.ts';
import { isTrue, itemsOf, textMapOf, textOf, type Value, valueAt } from '../text/tree.ts';
import { attempt, type KeyContext, type KeyHandler, listInContainer, warnAt } from './key-handlers.ts';
import type { DesiredService } from './objects.ts';
import { clusterName, isExternal, nameOf, type Scope } from './scope.ts';
import type { Item } from './steps.ts';

const field = listInContainer(containerFields.mounts);

/** Returns the driver of a volume with its options; undefined for a plain directory on the node. */
function driverOf(scope: Scope, key: string): VolumeDriver | undefined {
  const volume = valueAt(scope.content, 'volumes', key);
  const driver = valueAt(volume, 'driver');
  const name = `volumes.${key}`;
  const help = 'mount the storage on every node, and use type: bind';
  const driverName = textOf(driver) ?? LOCAL_DRIVER;
  if (driver !== undefined && !canBeDriver(driverName)) {
    scope.findings.warn(
      driver.place,
      `${name}: unknown volume driver ${quote(driverName)}: using a directory on the node`,
      help,
    );
    return undefined;
  }
  const labels = valueAt(volume, 'labels');
  if (labels !== undefined && scope.isOneNode !== true)
    scope.findings.warn(labels.place, `${name}: labels of volumes have no effect`);
  const allOptions = textMapOf(valueAt(volume, 'driver_opts'));
  if (driverName !== LOCAL_DRIVER) return volumeDriver(driverName, allOptions);
  const { size: _size, ...options } = allOptions;
  const size = valueAt(volume, 'driver_opts', 'size');
  if (size !== undefined)
    scope.findings.warn(size.place, `${name}: size has no effect, because volumes have no quota`);
  return volumeDriver(undefined, options);
}

/** Returns the labels that Docker's client gives the volumes of a service: those of the file, and the stack's. */
export function volumeLabelsOf(scope: Scope, service: Value): Pick<DesiredService, 'volumeLabels'> {
  const keys = itemsOf(valueAt(service, 'volumes'))
    .filter((mount) => textOf(valueAt(mount, 'type')) === 'volume')
    .flatMap((mount) => textOf(valueAt(mount, 'source')) ?? []);
  const items = [...new Set(keys)].flatMap((key) => {
    const volume = valueAt(scope.content, 'volumes', key);
    if (volume === undefined || isExternal(volume)) return [];
    const labels = { ...textMapOf(valueAt(volume, 'labels')), [STACK_LABEL]: scope.stack };
    return [{ volume: clusterName(scope.stack, key, volume), labels }];
  });
  return items.length === 0 ? {} : { volumeLabels: { items } };
}

function warnOfUnused(value: Value | undefined, message: string, { scope }: KeyContext): void {
  if (value !== undefined) scope.findings.warn(value.place, message);
}

function volumeMount(
  mount: Value,
  common: { target: string; readOnly: boolean },
  context: KeyContext,
): Mount | undefined {
  const source = valueAt(mount, 'source');
  const key = textOf(source);
  const options = valueAt(mount, 'volume');
  warnOfUnused(valueAt(options, 'labels'), `${context.path}: labels of volumes have no effect`, context);
  const noCopy = isTrue(valueAt(options, 'nocopy')) ? { noCopy: true } : {};
  const subpath = textOf(valueAt(options, 'subpath'));
  const rest = { ...common, ...noCopy, ...(subpath === undefined ? {} : { subpath }) };
  if (key === undefined || source === undefined) return { kind: 'volume', source: '', ...rest };
  const name = nameOf(context.scope, 'volumes', key, source.place);
  if (name === undefined) return undefined;
  const driver = driverOf(context.scope, key);
  return { kind: 'volume', source: name, ...rest, ...(driver === undefined ? {} : { driver }) };
}

function bindMount(mount: Value, common: { target: string; readOnly: boolean }, context: KeyContext): Mount {
  const options = valueAt(mount, 'bind');
  const propagation = textOf(valueAt(options, 'propagation'));
  const recursive = textOf(valueAt(options, 'recursive'));
  const createHostPath = valueAt(options, 'create_host_path');
  if (createHostPath !== undefined && isTrue(createHostPath) && context.scope.isOneNode !== true) {
    warnAt(
      createHostPath,
      context,
      'the directory is not created on the nodes',
      'create it on every node, or use a volume',
    );
  }
  const relabel = RELABELS.get(textOf(valueAt(options, 'selinux')) ?? '');
  return {
    kind: 'bind',
    source: textOf(valueAt(mount, 'source')) ?? '',
    ...common,
    // The casts are safe, because these values are validated with the whole specification.
    ...(propagation === undefined ? {} : { propagation: propagation as MountPropagation }),
    ...(recursive === undefined ? {} : { recursive: recursive as BindRecursion }),
    ...(relabel === undefined ? {} : { relabel }),
  };
}

function mountOf(mount: Value, context: KeyContext): Mount | undefined {
  const kind = textOf(valueAt(mount, 'type'));
  const common = {
    target: textOf(valueAt(mount, 'target')) ?? '',
    readOnly: isTrue(valueAt(mount, 'read_only')),
  };
  if (kind === 'volume') return volumeMount(mount, common, context);
  if (kind === 'bind') return bindMount(mount, common, context);
  if (kind === 'tmpfs') {
    const [size, mode] = ['size', 'mode'].map((key) => textOf(valueAt(mount, 'tmpfs', key)));
    return {
      kind: 'tmpfs',
      ...common,
      ...(size === undefined ? {} : { sizeBytes: Number(size) }),
      ...(mode === undefined ? {} : { mode: Number(mode) }),
    };
  }
  context.scope.findings.error(
    mount.place,
    `${context.path}: unsupported mount type ${quote(kind ?? '')}`,
    'use volume, bind or tmpfs',
  );
  return undefined;
}

function addMounts(items: readonly Item[], { inputs }: KeyContext) {
  if (items.length === 0) return [];
  return [
    {
      items,
      apply: (spec, mounts) => field.add(spec, mounts as readonly Mount[], inputs),
    } satisfies ReturnType<KeyHandler>[0],
  ];
}

export const volumes: KeyHandler = (value, context) =>
  addMounts(
    itemsOf(value).flatMap((item) => {
      const mount = mountOf(item, context);
      return mount === undefined ? [] : [{ place: item.place, value: mount }];
    }),
    context,
  );

export const tmpfs: KeyHandler = (value, context) =>
  addMounts(
    itemsOf(value).flatMap((item) => {
      const mount = attempt(item.place, context.path, context.scope.findings, () =>
        parseTmpfs(textOf(item) ?? ''),
      );
      return mount === undefined ? [] : [{ place: item.place, value: mount }];
    }),
    context,
  );
