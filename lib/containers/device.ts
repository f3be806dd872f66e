import type { DeviceMapping } from '../domain/container-spec.ts';

const PERMISSIONS = /^[rwm]{1,3}$/;
export const ALL_PERMISSIONS = 'rwm';

/** Reports whether the text is a combination of `r`, `w` and `m`, each at most once. */
export function isDevicePermissions(text: string): boolean {
  return PERMISSIONS.test(text) && new Set(text).size === text.length;
}

/** Major device numbers have 12 bits, and minor numbers 20 (linux/kdev_t.h). */
const MAX_MAJOR = 4_095;
const MAX_MINOR = 1_048_575;

/** Reports whether the text is a line of cgroup v1's devices.allow: `c 10:200 rwm`, `b 8:* r`, `a *:* rwm`. */
export function isDeviceRule(text: string): boolean {
  const [, major = '', minor = '', permissions = ''] =
    /^[abc] (\d{1,7}|\*):(\d{1,7}|\*) ([rwm]{1,3})$/.exec(text) ?? [];
  const fits = (number: string, max: number): boolean => number === '*' || Number(number) <= max;
  return isDevicePermissions(permissions) && fits(major, MAX_MAJOR) && fits(minor, MAX_MINOR);
}

/**
 * Parses `/dev/x`, `/dev/x:/dev/y`, `/dev/x:rw`, `/dev/x:/dev/y:rw` (docker run --device) or the name of a device.
 * Returns undefined for other formats; the paths are validated elsewhere.
 */
export function parseDevice(text: string): DeviceMapping | undefined {
  if (isNamedDevice(text)) return { pathOnHost: text, pathInContainer: text, permissions: ALL_PERMISSIONS };
  const parts = text.split(':');
  const [pathOnHost = '', second, third] = parts;
  if (pathOnHost === '' || parts.length > 3 || parts.includes('')) return undefined;
  const secondIsPermissions = second !== undefined && isDevicePermissions(second);
  if (third !== undefined && (secondIsPermissions || !isDevicePermissions(third))) return undefined;
  return {
    pathOnHost,
    pathInContainer: second === undefined || secondIsPermissions ? pathOnHost : second,
    permissions: third ?? (secondIsPermissions ? second : ALL_PERMISSIONS),
  };
}

/** Formats a device for {@link parseDevice}, as short as possible. */
export function formatDevice({ pathOnHost, pathInContainer, permissions }: DeviceMapping): string {
  const path = pathOnHost === pathInContainer ? pathOnHost : `${pathOnHost}:${pathInContainer}`;
  return permissions === ALL_PERMISSIONS ? path : `${path}:${permissions}`;
}

/**
 * The name of a device: a CDI (Container Device Interface) name such as `vendor.com/class=name`, or GPUs of any vendor
 * as `gpu=name`, `gpu=all`, or a count such as `gpus=2`.
 */
const NAMED_DEVICE = /^(?:[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?\/[a-zA-Z0-9][\w.-]*|gpus?)=[a-zA-Z0-9][\w.:-]*$/;

export function isNamedDevice(text: string): boolean {
  return NAMED_DEVICE.test(text);
}

/** Splits comma-separated values, which may be quoted: `a,"b,c"` is `a` and `b,c`. */
function csvFields(text: string): readonly string[] {
  return [...text.matchAll(/"((?:[^"]|"")*)"|([^,]+)/g)].map(([, quoted, plain]) =>
    quoted === undefined ? (plain ?? '') : quoted.replaceAll('""', '"'),
  );
}

/** Returns the device name that requests a number of GPUs; undefined for an invalid count. */
function countName(text: string): string | undefined {
  if (text === 'all' || text === '-1') return 'gpu=all';
  return /^[1-9]\d{0,3}$/.test(text) ? `gpus=${text}` : undefined;
}

/**
 * Parses `--gpus`: `all`, a number, `device=0`, `"device=0,GPU-1234"`, `count=2`. Returns undefined for other values.
 * `capabilities` is ignored: the container gets all capabilities in the vendor's CDI file.
 */
export function parseGpus(text: string): readonly string[] | undefined {
  const names: (string | undefined)[] = [];
  let hasDevices = false;
  for (const field of csvFields(text)) {
    const [, key = '', value = ''] = /^(?:([a-z]+)=)?(.*)$/s.exec(field) ?? [];
    // In `device=0,1`, the second field is another device.
    if (key === 'device' || (key === '' && hasDevices)) {
      names.push(...value.split(',').map((name) => `gpu=${name}`));
      hasDevices = true;
    } else if (key === 'count' || key === '') names.push(countName(value));
    else if (key === 'driver' && !['', 'nvidia', 'cdi'].includes(value)) return undefined;
    else if (key !== 'driver' && key !== 'capabilities') return undefined;
  }
  if (names.length === 0) return undefined;
  const valid = names.filter((name) => name !== undefined && isNamedDevice(name));
  return valid.length === names.length ? (valid as string[]) : undefined;
}
