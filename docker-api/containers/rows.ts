import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import { UsageError } from '../../lib/errors.ts';
import {
  containerFields,
  controlGroupFields,
  logDriver,
  logOptions,
  namespaceFields,
  processFields,
  securityOptions,
} from '../../lib/specification/container-fields.ts';
import type { AppendableField, Field, Lens, Refuse } from '../../lib/specification/field.ts';
import type { Inputs } from '../../lib/specification/inputs.ts';
import { CONTAINER_OF_RUN, runFields } from '../../lib/specification/run-fields.ts';
import { opensSystemPaths } from '../../lib/specification/system-paths.ts';
import type { TerminalSize } from '../../proto/messages.ts';
import { type Fields, wrongKind } from '../json/fields.ts';
import { fieldPath } from '../swarm/field-values.ts';

/** One row of a conversion table: applies a request field to a specification. A missing field changes nothing. */
export type Row<Spec> = (spec: Spec, fields: Fields) => Spec;

const MAX_SHOWN_LENGTH = 80;

function errorsFor(fields: Fields, name: string, text: string): Refuse {
  const shown = text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text;
  return (reason, help) => {
    const problem = reason === '' ? `"${shown}" is not allowed` : `"${shown}": ${reason}`;
    return new UsageError(`${fieldPath(fields, name)}: ${problem}`, help);
  };
}

/**
 * Some flag parsers expect a file name, as in `seccomp=FILE`, where an API request has the content itself. Returns
 * inputs in which looking up that content as a file name yields the content.
 */
function inputsFor(text: string): Inputs {
  const content = text.slice(text.indexOf('=') + 1);
  return { environment: {}, files: { [content]: content } };
}

/** Formats a field as the value of the equivalent command-line flag; undefined if the field is missing. */
type TextOf = (fields: Fields, name: string) => string | undefined;

/** Returns a string, number or boolean as text, including zero. */
export function scalarText(fields: Fields, name: string): string | undefined {
  const value = fields.raw(name);
  if (value === undefined || value === '' || value === false) return undefined;
  if (typeof value === 'object') throw wrongKind(fieldPath(fields, name), 'a single value', value);
  return String(value);
}

/** Treats the number zero as missing, because Go encodes missing numbers so. The text "0" is a value, as for `User`. */
function unlessZero(fields: Fields, name: string): string | undefined {
  return fields.raw(name) === 0 ? undefined : scalarText(fields, name);
}

/** Returns a row for a field with a single value, parsed like the equivalent flag. */
export function valueRow<Spec, Value>(
  name: string,
  field: Field<Spec, Value>,
  textOf: TextOf = unlessZero,
): Row<Spec> {
  return (spec, fields) => {
    const text = textOf(fields, name);
    if (text === undefined) return spec;
    return field.set(spec, field.read(text, errorsFor(fields, name, text), inputsFor(text)));
  };
}

/** Returns a row for a field with many values, formatted by `textsOf` like the equivalent flag. */
export function listRow<Spec, Item>(
  name: string,
  field: AppendableField<Spec, Item>,
  textsOf: (fields: Fields, name: string) => readonly string[] = (fields) => fields.texts(name),
): Row<Spec> {
  return (spec, fields) => {
    if (!fields.has(name)) return spec;
    const items = textsOf(fields, name).flatMap((text) =>
      field.read(text, errorsFor(fields, name, text), inputsFor(text)),
    );
    return items.length === 0 ? spec : field.add(spec, items, inputsFor(''));
  };
}

/** Converts `{"a": "b"}` to `a=b`. */
export function pairs(fields: Fields, name: string): readonly string[] {
  return Object.entries(fields.textMap(name)).map(([key, value]) => `${key}=${value}`);
}

export function rowsOf<Whole, Part>(lens: Lens<Whole, Part>, rows: readonly Row<Part>[]): Row<Whole> {
  return (whole, fields) => {
    const part = lens.get(whole);
    return part === undefined ? whole : lens.put(whole, applyRows(part, rows, fields));
  };
}

/** Throws INVALID_ARGUMENT. */
export function applyRows<Spec>(spec: Spec, rows: readonly Row<Spec>[], fields: Fields): Spec {
  return rows.reduce((changed, row) => row(changed, fields), spec);
}

/** Formats a duration as a flag value. Returns undefined for zero, which selects the image's default. */
export function durationText(fields: Fields, name: string): string | undefined {
  const durationMs = fields.durationMs(name) ?? 0;
  return durationMs === 0 ? undefined : `${durationMs}ms`;
}

/** The runtime's name in Docker's API. */
export const RUNTIME = 'skep';

/** Returns `ConsoleSize` (rows, columns); undefined when it is missing or zero. */
export function consoleSize(fields: Fields): TerminalSize | undefined {
  const value = fields.raw('ConsoleSize');
  if (value === undefined) return undefined;
  const [rows, columns] = Array.isArray(value) ? value : [];
  if (!Number.isInteger(rows) || !Number.isInteger(columns))
    throw wrongKind(fieldPath(fields, 'ConsoleSize'), 'two numbers', value);
  return rows === 0 && columns === 0 ? undefined : { rows, columns };
}

const namespaces = namespaceFields(true);

/** Returns a formatter that converts a list of device limits to `PATH:NUMBER` strings. */
function rates(valueName: string) {
  return (fields: Fields, name: string) =>
    fields.list(name).map((item) => `${item.text('Path')}:${item.number(valueName) ?? 0}`);
}

function devices(fields: Fields, name: string): readonly string[] {
  return fields.list(name).map((device) => {
    const parts = [
      device.text('PathOnHost'),
      device.text('PathInContainer'),
      device.text('CgroupPermissions'),
    ];
    return parts.filter((part) => part !== '').join(':');
  });
}

/** Returns device names (CDI) for `--device` and `--gpus`. */
function namedDevices(fields: Fields, name: string): readonly string[] {
  return fields
    .list(name)
    .filter((request) => request.text('Driver') === 'cdi')
    .flatMap((request) => request.texts('DeviceIDs'));
}

function gpus(fields: Fields, name: string): readonly string[] {
  return fields
    .list(name)
    .filter((request) => request.text('Driver') !== 'cdi')
    .map((request) => {
      const ids = request.texts('DeviceIDs');
      if (ids.length > 0) return `"device=${ids.join(',')}"`;
      const count = request.number('Count') ?? 0;
      return count < 0 ? 'all' : String(count);
    });
}

function ulimits(fields: Fields, name: string): readonly string[] {
  return fields
    .list(name)
    .map((limit) => `${limit.text('Name')}=${limit.number('Soft') ?? 0}:${limit.number('Hard') ?? 0}`);
}

function tmpfs(fields: Fields, name: string): readonly string[] {
  return Object.entries(fields.textMap(name)).map(([target, options]) =>
    options === '' ? target : `${target}:${options}`,
  );
}

const PRIVILEGES: readonly Row<ContainerSpec>[] = [
  listRow('CapDrop', containerFields.capabilityDrop),
  listRow('CapAdd', containerFields.capabilityAdd),
  listRow('SecurityOpt', securityOptions, (fields, name) =>
    fields.texts(name).filter((option) => !opensSystemPaths(option)),
  ),
  valueRow('Privileged', controlGroupFields.privileged),
  valueRow('PidMode', namespaces.pid),
  valueRow('IpcMode', namespaces.ipc),
  valueRow('UTSMode', namespaces.uts),
  valueRow('UsernsMode', namespaces.userns),
  listRow('GroupAdd', processFields.groups),
  listRow('Sysctls', processFields.sysctls, pairs),
  listRow('Ulimits', processFields.ulimits, ulimits),
  valueRow('OomScoreAdj', processFields.oomScoreAdj),
  valueRow('Isolation', containerFields.isolation),
];

const FILES: readonly Row<ContainerSpec>[] = [
  listRow('Binds', runFields.volumes),
  listRow('Tmpfs', runFields.tmpfs, tmpfs),
  valueRow('ReadonlyRootfs', containerFields.readOnlyRoot),
  valueRow('ShmSize', processFields.shmSize),
  valueRow('Init', containerFields.init),
];

const NAME_RESOLUTION: readonly Row<ContainerSpec>[] = [
  listRow('Dns', containerFields.dns),
  listRow('DnsSearch', containerFields.dnsSearch),
  listRow('DnsOptions', containerFields.dnsOptions),
  listRow('ExtraHosts', runFields.hosts),
];

const logging: Row<ContainerSpec> = (spec, fields) =>
  applyRows(
    spec,
    [valueRow('Type', logDriver), listRow('Config', logOptions, pairs)],
    fields.fields('LogConfig'),
  );

const CONTROL_GROUP: readonly Row<ContainerSpec>[] = [
  valueRow('CpuShares', controlGroupFields.cpuShares),
  valueRow('CpuPeriod', controlGroupFields.cpuPeriod),
  valueRow('CpuQuota', controlGroupFields.cpuQuota),
  valueRow('CpusetCpus', controlGroupFields.cpusetCpus),
  valueRow('CpusetMems', controlGroupFields.cpusetMems),
  valueRow('MemorySwap', controlGroupFields.memorySwap),
  valueRow('MemorySwappiness', controlGroupFields.memorySwappiness, scalarText),
  valueRow('OomKillDisable', controlGroupFields.oomKillDisable),
  valueRow('BlkioWeight', controlGroupFields.blockWeight),
  listRow('BlkioWeightDevice', controlGroupFields.deviceWeights, rates('Weight')),
  listRow('BlkioDeviceReadBps', controlGroupFields.readBytesPerSecond, rates('Rate')),
  listRow('BlkioDeviceWriteBps', controlGroupFields.writeBytesPerSecond, rates('Rate')),
  listRow('BlkioDeviceReadIOps', controlGroupFields.readOperationsPerSecond, rates('Rate')),
  listRow('BlkioDeviceWriteIOps', controlGroupFields.writeOperationsPerSecond, rates('Rate')),
];

const DEVICES: readonly Row<ContainerSpec>[] = [
  listRow('Devices', controlGroupFields.devices, devices),
  listRow('DeviceRequests', controlGroupFields.devices, namedDevices),
  listRow('DeviceRequests', controlGroupFields.gpus, gpus),
  listRow('DeviceCgroupRules', controlGroupFields.deviceRules),
];

function restartText(fields: Fields, name: string): string {
  const policy = fields.fields(name);
  const retries = policy.number('MaximumRetryCount') ?? 0;
  return `${policy.text('Name')}${retries === 0 ? '' : `:${retries}`}`;
}

const NANO_DIGITS = 9;

function cpusText(fields: Fields, name: string): string | undefined {
  const nanoCpus = fields.number(name) ?? 0;
  return nanoCpus === 0 ? undefined : (nanoCpus / 10 ** NANO_DIGITS).toFixed(NANO_DIGITS);
}

/** Fields that can change while a container runs. */
export const UPDATE_ROWS: readonly Row<LocalContainerSpec>[] = [
  valueRow('Memory', runFields.memory),
  valueRow('MemoryReservation', runFields.memoryReservation),
  valueRow('PidsLimit', runFields.processes, scalarText),
  valueRow('NanoCpus', runFields.cpus, cpusText),
  valueRow('RestartPolicy', runFields.restart, restartText),
  rowsOf(CONTAINER_OF_RUN, CONTROL_GROUP),
];

/** `HostConfig` without ports, networks and mounts, which are parsed together. */
export const HOST_CONFIG_ROWS: readonly Row<LocalContainerSpec>[] = [
  ...UPDATE_ROWS,
  rowsOf(CONTAINER_OF_RUN, [...PRIVILEGES, ...FILES, ...NAME_RESOLUTION, logging, ...DEVICES]),
  valueRow('AutoRemove', runFields.autoRemove),
  valueRow('PublishAllPorts', runFields.publishAll),
  valueRow('CgroupParent', runFields.cgroupParent),
  valueRow('CgroupnsMode', runFields.cgroupns),
  listRow('Annotations', runFields.annotations, pairs),
  listRow('VolumesFrom', runFields.volumesFrom),
  listRow('Links', runFields.links),
];
