import { parseDevice, parseGpus } from '../containers/device.ts';
import { UNCONFINED } from '../containers/seccomp-profile.ts';
import { DOCKER_PROFILE, SKEP_PROFILE } from '../containers/security-modules.ts';
import { parseUlimit } from '../containers/ulimit.ts';
import { HOST_GATEWAY } from '../defaults.ts';
import type {
  ContainerSpec,
  ControlGroupSettings,
  DeviceAccess,
  DeviceMapping,
  DeviceRate,
  DeviceWeights,
  LogDriver,
  Mount,
  SelinuxLabel,
  Ulimit,
} from '../domain/container-spec.ts';
import { UsageError } from '../errors.ts';
import { ownEntry } from '../same-data.ts';
import { parseByteCount } from '../text/units.ts';
import { logDriverNamed } from '../validation/log-driver.ts';
import { joinedReference } from '../validation/namespaces.ts';
import {
  type AppendableField,
  type Field,
  inside,
  type Lens,
  labelsField,
  lensesOf,
  listField,
  parseCount,
  type ReadValue,
  readBoolean,
  readBytes,
  readCommand,
  readCount,
  readDuration,
  readInteger,
  readLabel,
  readText,
  readWord,
  valueField,
  withoutEmpty,
  wordsField,
} from './field.ts';
import { fileReferencesField } from './file-reference.ts';
import type { Inputs } from './inputs.ts';
import { parseMount } from './mount.ts';
import { opensSystemPaths } from './system-paths.ts';

const lens = lensesOf<ContainerSpec>();

/** Changing the image removes its pinned ID, so that it is resolved again. */
const image: Field<ContainerSpec, string> = {
  read: readText,
  set: (spec, reference) => lens('image').put(lens('imageId').put(spec, undefined), reference),
};

/** Returns the address for a host entry; `host-gateway` means the node. */
export function hostAddress(text: string): string {
  return text === 'host-gateway' ? HOST_GATEWAY : text;
}

/** Converts `name:address` to a line of /etc/hosts. */
function readHost(text: string): readonly string[] {
  const colon = text.indexOf(':');
  if (colon <= 0 || colon === text.length - 1) {
    throw new UsageError(`invalid host "${text}"`, 'use NAME:ADDRESS');
  }
  return [`${hostAddress(text.slice(colon + 1))} ${text.slice(0, colon)}`];
}

/** Returns the directory without a trailing slash. */
function withoutTrailingSlash(path: string): string {
  return path.length > 1 ? path.replace(/\/+$/, '') : path;
}

function mountsNamed(text: string): (mount: Mount) => boolean {
  return ({ target }) => withoutTrailingSlash(target) === withoutTrailingSlash(text);
}

/** Returns a test for lines of /etc/hosts. `name` matches all lines with that name; `name:address` must match both. */
function hostsNamed(text: string): (line: string) => boolean {
  const [name = ''] = text.split(':', 1);
  return (line) => {
    const [address = '', ...names] = line.split(/\s+/);
    return (
      names.includes(name) && (!text.includes(':') || hostAddress(text.slice(name.length + 1)) === address)
    );
  };
}

/** Returns the canonical name, such as `CAP_NET_ADMIN`; `ALL` is unchanged. */
export function normalizeCapability(text: string): string {
  const upper = text.trim().toUpperCase();
  return upper === 'ALL' || upper.startsWith('CAP_') ? upper : `CAP_${upper}`;
}

/** Accepts only `default`, which scripts may pass. The other isolation modes exist only on Windows. */
const isolation: Field<ContainerSpec, string> = {
  read: (text, refuse) => {
    if (text === '' || text === 'default') return text;
    throw refuse('Linux supports only "default"');
  },
  set: (spec) => spec,
};

/**
 * Adding a capability removes it from the dropped ones, and vice versa. Apply the dropped ones first, so that a
 * capability in both lists is kept, as in Docker.
 */
function capabilities(
  key: 'capabilityAdd' | 'capabilityDrop',
  opposite: 'capabilityAdd' | 'capabilityDrop',
): AppendableField<ContainerSpec, string> {
  const words = wordsField(lens(key));
  const oppositeWords = wordsField(lens(opposite));
  return {
    read: (text) => [normalizeCapability(text)],
    add: (spec, names, inputs) => {
      // Adding ALL cancels only a dropped ALL. Individually dropped capabilities remain as exceptions.
      const overridden = key === 'capabilityAdd' && names.includes('ALL') ? ['ALL'] : names;
      return oppositeWords.remove(words.add(spec, names, inputs), overridden, inputs);
    },
  };
}

/** The fields shared by services and single containers. */
export const containerFields = {
  image,
  isolation,
  imagePolicy: valueField(lens('imagePolicy'), readWord(['pinned', 'track', 'always']), 'pinned'),
  command: valueField(lens('command'), readCommand),
  args: valueField(lens('args'), readCommand),
  labels: labelsField(lens('labels'), readLabel),
  workdir: valueField(lens('workdir'), readText, ''),
  user: valueField(lens('user'), readText, ''),
  hostname: valueField(lens('hostname'), readText, ''),
  mounts: listField(
    lens('mounts'),
    (text, _refuse, { resolvePath }): readonly Mount[] => [parseMount(text, resolvePath)],
    { keyOf: ({ target }) => withoutTrailingSlash(target), named: mountsNamed, newLast: true },
  ),
  secrets: fileReferencesField('secret'),
  configs: fileReferencesField('config'),
  hosts: listField(lens('hosts'), readHost, { keyOf: (line) => line, named: hostsNamed }),
  dns: wordsField(lens('dns')),
  dnsSearch: wordsField(lens('dnsSearch')),
  dnsOptions: wordsField(lens('dnsOptions')),
  stopSignal: valueField(lens('stopSignal'), readText, ''),
  stopGracePeriod: valueField(lens('stopGracePeriodMs'), readDuration),
  readOnlyRoot: valueField(lens('readOnlyRoot'), readBoolean),
  init: valueField(lens('init'), readBoolean),
  tty: valueField(lens('tty'), readBoolean),
  openStdin: valueField(lens('openStdin'), readBoolean, false),
  capabilityAdd: capabilities('capabilityAdd', 'capabilityDrop'),
  capabilityDrop: capabilities('capabilityDrop', 'capabilityAdd'),
};

interface Modes {
  readonly words: readonly string[];
  /** Allows the mode `container:NAME`. */
  readonly joins: boolean;
  /** Values that mean the default. */
  readonly unset: readonly string[];
}

function readMode({ words, joins, unset }: Modes): ReadValue<string> {
  return (text, refuse) => {
    if (unset.includes(text)) return '';
    if (words.includes(text) || (joins && (joinedReference(text) ?? '') !== '')) return text;
    throw refuse('', `use ${[...words, ...(joins ? ['container:NAME'] : [])].join(', ')}`);
  };
}

/** Returns the namespace fields. If `joins` is true, `container:NAME` may join a namespace of another container. */
export function namespaceFields(joins: boolean) {
  const field = (
    key: 'pidMode' | 'ipcMode' | 'utsMode' | 'usernsMode',
    modes: Modes,
  ): Field<ContainerSpec, string> => valueField(lens(key), readMode(modes), '');
  return {
    pid: field('pidMode', { words: ['host', 'private'], joins, unset: ['private', ''] }),
    ipc: field('ipcMode', { words: ['private', 'shareable', 'none', 'host'], joins, unset: [''] }),
    uts: field('utsMode', { words: ['host', 'private'], joins: false, unset: ['private', ''] }),
    userns: field('usernsMode', { words: ['host', 'private'], joins: false, unset: [''] }),
  };
}

function readUlimit(text: string): Ulimit {
  const limit = parseUlimit(text);
  if (limit === undefined) {
    throw new UsageError(`invalid ulimit "${text}"`, 'use NAME=SOFT[:HARD], for example nofile=1024:2048');
  }
  return limit;
}

function readSysctl(text: string): readonly [name: string, value: string] {
  const [name = '', ...rest] = text.split('=');
  if (name.trim() === '' || rest.length === 0) {
    throw new UsageError(`invalid sysctl "${text}"`, 'use NAME=VALUE, for example net.core.somaxconn=1024');
  }
  return [name.trim(), rest.join('=')];
}

/** The privileges and limits of a container's processes. */
export const processFields = {
  groups: wordsField(lens('groups')),
  ulimits: listField(lens('ulimits'), (text) => [readUlimit(text)], { keyOf: ({ name }) => name }),
  sysctls: labelsField(lens('sysctls'), readSysctl),
  oomScoreAdj: valueField(lens('oomScoreAdj'), readInteger, 0),
  shmSize: valueField(lens('shmSizeBytes'), readBytes, 0),
};

const driver = lensesOf<ContainerSpec>()('logDriver');

/** The log driver that applies when log options are set without a driver. */
const DEFAULT_DRIVER: LogDriver = { name: 'json-file', options: {} };

/** A new driver starts without options; an empty name restores the node's default. */
export const logDriver: Field<ContainerSpec, string> = {
  read: readText,
  set: (spec, name) =>
    driver.put(spec, name === '' ? undefined : { name: logDriverNamed(name), options: {} }),
};

function readOption(text: string): readonly [name: string, value: string] {
  const equals = text.indexOf('=');
  if (equals <= 0) {
    throw new UsageError(`invalid log option "${text}"`, 'use NAME=VALUE, for example max-size=10m');
  }
  return [text.slice(0, equals), text.slice(equals + 1)];
}

export const logOptions = labelsField(
  inside(driver, lensesOf<LogDriver>()('options'), DEFAULT_DRIVER),
  readOption,
);

type SecurityOption =
  | { readonly kind: 'no-new-privileges'; readonly value: boolean }
  | { readonly kind: 'seccomp' | 'apparmor'; readonly value: string }
  | { readonly kind: 'label'; readonly change: (label: SelinuxLabel) => SelinuxLabel | undefined };

/** Docker's name for the default profile. */
const BUILTIN = 'builtin';
const SECURITY_HELP =
  'use no-new-privileges, seccomp=FILE, seccomp=unconfined, seccomp=builtin, apparmor=PROFILE, apparmor=unconfined, label=disable or label=type:TYPE';
const DEFAULT_PROFILES: readonly string[] = [SKEP_PROFILE, DOCKER_PROFILE];

/** The parts of an SELinux label by Docker's names. */
const LABEL_PARTS: Readonly<Record<string, Exclude<keyof SelinuxLabel, 'disabled'>>> = {
  user: 'user',
  role: 'role',
  type: 'type',
  level: 'level',
  filetype: 'fileType',
};
const LABEL_HELP =
  'use label=disable, label=user:USER, label=role:ROLE, label=type:TYPE, label=filetype:TYPE, label=level:LEVEL or label=default';

function parseLabel(text: string): SecurityOption {
  if (text === 'disable') return { kind: 'label', change: () => ({ disabled: true }) };
  if (text === 'default') return { kind: 'label', change: () => undefined };
  const colon = text.indexOf(':');
  const part = colon < 0 ? undefined : ownEntry(LABEL_PARTS, text.slice(0, colon));
  const value = text.slice(colon + 1);
  if (part === undefined || value === '')
    throw new UsageError(`invalid value "label=${text}" for --security-opt`, LABEL_HELP);
  return { kind: 'label', change: ({ disabled: _, ...label }) => ({ ...label, [part]: value }) };
}

/** Parses a security option; as in Docker, a colon may replace the equals sign. */
function parseSecurityOption(text: string): SecurityOption {
  const match = /^([^=:]*)(?:[=:](.*))?$/s.exec(text);
  const [, key = '', value] = match ?? [];
  if (key === 'no-new-privileges') {
    if (value === undefined || value === 'true') return { kind: key, value: true };
    if (value === 'false') return { kind: key, value: false };
    throw new UsageError(`invalid value "${text}" for --security-opt: expected true or false`);
  }
  if ((key === 'seccomp' || key === 'apparmor') && value !== undefined && value !== '')
    return { kind: key, value };
  if (key === 'label' && value !== undefined) return parseLabel(value);
  if (opensSystemPaths(text))
    throw new UsageError(`security option "${text}" is not supported for services`, 'use a single container');
  throw new UsageError(`security option "${text}" is not supported`, SECURITY_HELP);
}

/** Reports whether the value of `seccomp=` is a file name. */
function isProfileFile(word: string): boolean {
  return word !== UNCONFINED && word !== BUILTIN;
}

/** Returns the file names in options such as `seccomp=FILE`. Throws UsageError for invalid options. */
export function securityFiles(options: readonly string[]): readonly string[] {
  return options
    .filter((option) => !opensSystemPaths(option))
    .map(parseSecurityOption)
    .flatMap((option) => (option.kind === 'seccomp' && isProfileFile(option.value) ? [option.value] : []));
}

/** Removes whitespace from JSON to save space in the store. Invalid JSON is unchanged; the managers reject it later. */
function compact(text: string): string {
  try {
    return JSON.stringify(JSON.parse(text));
  } catch {
    return text;
  }
}

type Change = (spec: ContainerSpec) => ContainerSpec;

function changeOf(option: SecurityOption, files: Inputs['files']): Change {
  if (option.kind === 'no-new-privileges') return (spec) => lens('noNewPrivileges').put(spec, option.value);
  if (option.kind === 'label') return (spec) => lens('selinux').put(spec, option.change(spec.selinux ?? {}));
  const { value } = option;
  if (option.kind === 'apparmor') {
    const profile = DEFAULT_PROFILES.includes(value) ? undefined : value;
    return (spec) => lens('apparmorProfile').put(spec, profile);
  }
  const text = isProfileFile(value) ? compact(files[value] ?? '') : value;
  return (spec) => lens('seccompProfile').put(spec, value === BUILTIN ? undefined : text);
}

/** Docker's security options. The last value of each option wins. A seccomp profile is read from the named file. */
export const securityOptions: AppendableField<ContainerSpec, Change> = {
  read: (text, _refuse, { files }) => [changeOf(parseSecurityOption(text), files)],
  add: (spec, changes) => changes.reduce((changed, change) => change(changed), spec),
};

const devices = withoutEmpty(
  lens('devices'),
  ({ mappings, rules }: DeviceAccess) => mappings.length + rules.length === 0,
);
const ofDevices = lensesOf<DeviceAccess>();
const NO_DEVICES: DeviceAccess = { mappings: [], rules: [] };

const controlGroup = withoutEmpty(lens('controlGroup'), (settings: ControlGroupSettings) =>
  Object.values(settings).every((value) => Array.isArray(value) && value.length === 0),
);
const ofControlGroup = lensesOf<ControlGroupSettings>();
/** The kernel's defaults. */
const DEFAULT_CONTROL_GROUP: ControlGroupSettings = {
  readBytesPerSecond: [],
  writeBytesPerSecond: [],
  readOperationsPerSecond: [],
  writeOperationsPerSecond: [],
};

function setting<Value>(lens: Lens<ControlGroupSettings, Value>): Lens<ContainerSpec, Value> {
  return inside(controlGroup, lens, DEFAULT_CONTROL_GROUP);
}

function readDevice(text: string): DeviceMapping {
  const mapping = parseDevice(text);
  if (mapping === undefined) {
    throw new UsageError(`invalid device "${text}"`, 'use /dev/x[:/dev/y[:rwm]], for example /dev/net/tun');
  }
  return mapping;
}

/** Parses a number of bytes, or -1 for unlimited. */
const readSwap: ReadValue<number> = (text, refuse) => (text === '-1' ? -1 : readBytes(text, refuse));

function readRate(parse: (text: string) => number | undefined): ReadValue<readonly DeviceRate[]> {
  return (text, refuse) => {
    const colon = text.lastIndexOf(':');
    const rate = colon <= 0 ? undefined : parse(text.slice(colon + 1));
    if (rate === undefined || rate === 0) {
      throw refuse('', 'use DEVICE:LIMIT, for example /dev/sda:1mb');
    }
    return [{ path: text.slice(0, colon), rate }];
  };
}

function rates(
  key: `${'read' | 'write'}${'Bytes' | 'Operations'}PerSecond`,
  parse: (text: string) => number | undefined,
) {
  return listField(setting(ofControlGroup(key)), readRate(parse), { keyOf: ({ path }) => path });
}

const deviceWeights = inside(
  withoutEmpty(setting(ofControlGroup('deviceWeights')), ({ items }: DeviceWeights) => items.length === 0),
  lensesOf<DeviceWeights>()('items'),
  { items: [] },
);

/** A device is removed by its path in the container, or by its name. */
const deviceMappings = listField(
  inside(devices, ofDevices('mappings'), NO_DEVICES),
  (text) => [readDevice(text)],
  { keyOf: ({ pathInContainer }) => pathInContainer },
);

const gpus: AppendableField<ContainerSpec, DeviceMapping> = {
  read: (text, refuse) => {
    const names = parseGpus(text);
    if (names === undefined) throw refuse('', 'use all, a number or device=0');
    return names.map(readDevice);
  },
  add: deviceMappings.add,
};

/** Devices, and control group settings other than CPU, memory and process limits. */
export const controlGroupFields = {
  privileged: valueField(lens('privileged'), readBoolean, false),
  devices: deviceMappings,
  gpus,
  deviceRules: wordsField(inside(devices, ofDevices('rules'), NO_DEVICES)),
  cpuShares: valueField(setting(ofControlGroup('cpuShares')), readCount, 0),
  cpuPeriod: valueField(setting(ofControlGroup('cpuPeriodUs')), readCount, 0),
  cpuQuota: valueField(setting(ofControlGroup('cpuQuotaUs')), readInteger, 0),
  cpusetCpus: valueField(setting(ofControlGroup('cpusetCpus')), readText, ''),
  cpusetMems: valueField(setting(ofControlGroup('cpusetMems')), readText, ''),
  memorySwap: valueField(setting(ofControlGroup('memorySwapBytes')), readSwap, 0),
  memorySwappiness: valueField(setting(ofControlGroup('memorySwappiness')), readInteger, -1),
  oomKillDisable: valueField(setting(ofControlGroup('oomKillDisable')), readBoolean, false),
  blockWeight: valueField(setting(ofControlGroup('blockWeight')), readCount, 0),
  /** Weights have the same format as rates. */
  deviceWeights: listField(deviceWeights, readRate(parseCount), { keyOf: ({ path }) => path }),
  readBytesPerSecond: rates('readBytesPerSecond', parseByteCount),
  writeBytesPerSecond: rates('writeBytesPerSecond', parseByteCount),
  readOperationsPerSecond: rates('readOperationsPerSecond', parseCount),
  writeOperationsPerSecond: rates('writeOperationsPerSecond', parseCount),
};
