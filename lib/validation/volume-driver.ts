import type { VolumeDriver } from '../domain/container-spec.ts';
import { invalid, quote, requireText } from '../text/requirements.ts';

/** The built-in driver for folders and network storage. Every other driver is an executable on the node. */
export const LOCAL_DRIVER = 'local';
/** Excludes Docker plugins, which have names such as `vieux/sshfs`. */
const DRIVER_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/;
const OPTION_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/;
const MAX_DRIVER_OPTIONS = 100;
/** Options of the driver `local`, with Docker's names. */
const OPTIONS = ['type', 'device', 'o'];
const MAX_OPTION_LENGTH = 4_000;
/** Control characters could add fields or lines to a mount table. */
const CONTROL_CHARACTER = /\p{Cc}/u;

/** Returns the driver of a mount; undefined for a plain folder on the node. */
export function volumeDriver(
  name: string | undefined,
  options: Readonly<Record<string, string>>,
): VolumeDriver | undefined {
  if (name !== undefined && name !== '' && name !== LOCAL_DRIVER) return { options, name };
  return Object.keys(options).length === 0 ? undefined : { options };
}

/** Reports whether the name is valid for a driver's executable. */
export function canBeDriver(name: string): boolean {
  return DRIVER_NAME.test(name);
}

/** Validates the name and options of a volume driver. Throws INVALID_ARGUMENT. */
export function validateVolumeDriver(
  subject: string,
  { name = LOCAL_DRIVER, options }: Pick<VolumeDriver, 'name' | 'options'>,
): void {
  if (name === LOCAL_DRIVER) {
    validateLocalOptions(subject, options);
    return;
  }
  if (!canBeDriver(name)) {
    throw invalid(
      subject,
      `invalid volume driver ${quote(name)}`,
      'use letters, digits, ".", "_" and "-"; Docker plugins are not supported',
    );
  }
  const names = Object.keys(options);
  if (names.length > MAX_DRIVER_OPTIONS) {
    throw invalid(subject, `a volume driver takes no more than ${MAX_DRIVER_OPTIONS} options`);
  }
  for (const option of names) {
    if (!OPTION_NAME.test(option)) {
      throw invalid(subject, `invalid option: ${quote(option)}`, 'use letters, digits, ".", "_" and "-"');
    }
    validateValue(subject, option, options[option] ?? '');
  }
}

function validateValue(subject: string, name: string, value: string): void {
  requireText(subject, `option ${name}`, value);
  if (value.length > MAX_OPTION_LENGTH || CONTROL_CHARACTER.test(value)) {
    throw invalid(
      subject,
      `the option ${name} has a control character or more than ${MAX_OPTION_LENGTH} characters`,
    );
  }
}

/** Checks the options of the driver `local`. Without options, the volume is a plain folder on the node. */
function validateLocalOptions(subject: string, options: Readonly<Record<string, string>>): void {
  const names = Object.keys(options);
  if (names.length === 0) return;
  for (const name of names) {
    if (!OPTIONS.includes(name)) {
      throw invalid(subject, `invalid option: ${quote(name)}`, `the options are ${OPTIONS.join(', ')}`);
    }
    validateValue(subject, name, options[name] ?? '');
  }
  for (const name of ['device', 'type']) {
    if ((options[name] ?? '') === '') {
      const example = '--opt type=nfs --opt device=:/export --opt o=addr=192.168.1.10';
      throw invalid(subject, `missing required option: ${quote(name)}`, `for example ${example}`);
    }
  }
}

/** A mount for mount(8). */
export interface VolumeMount {
  readonly type: string;
  readonly device: string;
  readonly options: readonly string[];
  /** The server's host, and the option that must pass its IP address to the kernel; undefined for local storage. */
  readonly address?: { readonly option: string; readonly host: string };
}

/**
 * Converts the options of the driver `local` to a mount. For NFS and CIFS, also returns the server's host, taken from
 * the option `addr` or `ip` or from the CIFS share, because the kernel needs it as an IP address.
 */
export function volumeMountOf(driverOptions: Readonly<Record<string, string>>): VolumeMount {
  const { type = '', device = '', o = '' } = driverOptions;
  const options = o.split(',').filter((word) => word !== '');
  const addressOption = /^(?:nfs4?|cifs|smb3)$/.test(type)
    ? options.find((word) => /^(?:addr|ip)=/.test(word))
    : undefined;
  if (addressOption !== undefined) {
    const [option = '', host = ''] = addressOption.split('=', 2);
    const others = options.filter((word) => word !== addressOption);
    return { type, device, options: others, address: { option, host } };
  }
  const share = /^(?:cifs|smb3)$/.test(type) ? /^\/\/([^/]+)\//.exec(device)?.[1] : undefined;
  return {
    type,
    device,
    options,
    ...(share === undefined ? {} : { address: { option: 'ip', host: share } }),
  };
}

export function isBind(driverOptions: Readonly<Record<string, string>>): boolean {
  return volumeMountOf(driverOptions).options.some((word) => word === 'bind' || word === 'rbind');
}
