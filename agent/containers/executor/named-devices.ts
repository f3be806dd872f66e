import { type FileHandle, open, readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isNamedDevice } from '../../../lib/containers/device.ts';
import type { DeviceMapping } from '../../../lib/domain/container-spec.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import { nullIfMissing } from '../../../platform/files.ts';
import type { ContainerBind, ContainerRequest } from './executor.ts';

/** Folders of Container Device Interface (CDI) files: permanent files, and files that are created at boot. */
export const DEVICE_FOLDERS: readonly string[] = ['/etc/cdi', '/var/run/cdi'];

async function readDeviceFileAt(path: string): Promise<DeviceFile> {
  const text = await readFile(path, 'utf8');
  // JSON is YAML too.
  const { parse } = await import('yaml');
  let value: unknown;
  try {
    value = parse(text);
  } catch (cause) {
    const [reason] = describeError(cause).split('\n');
    throw new SkepError('FAILED_PRECONDITION', `${path} is neither JSON nor YAML: ${reason}`, { cause });
  }
  return readDeviceFile(path, value);
}

async function readFolders(folders: readonly string[]): Promise<readonly DeviceFile[]> {
  const files: DeviceFile[] = [];
  for (const folder of folders) {
    const names = (await nullIfMissing(readdir(folder))) ?? [];
    for (const name of names.filter((file) => /\.(?:json|ya?ml)$/.test(file)).sort())
      files.push(await readDeviceFileAt(join(folder, name)));
  }
  return files;
}

/** Returns links for libraries whose file name differs from the name that programs use, like ldconfig. */
async function sonameLinks(edits: readonly DeviceEdits[]): Promise<readonly LibraryLink[]> {
  const links: LibraryLink[] = [];
  for (const { source, target } of edits.flatMap(({ mounts }) => mounts)) {
    if (!/\.so\.[\d.]+$/.test(source)) continue;
    const name = await readSoname(source).catch(() => undefined);
    if (name !== undefined && name !== basename(target))
      links.push({ source, target: join(dirname(target), name) });
  }
  return links;
}

/** Resolves CDI names (`nvidia.com/gpu=0`) to devices, mounts and variables. FAILED_PRECONDITION if one is unknown. */
export async function withNamedDevices(
  request: ContainerRequest,
  folders: readonly string[] = DEVICE_FOLDERS,
): Promise<ContainerRequest> {
  const named = (request.devices ?? []).filter(({ pathOnHost }) => isNamedDevice(pathOnHost));
  if (named.length === 0) return request;
  const names = named.map(({ pathOnHost }) => pathOnHost);
  const edits = chooseDevices(await readFolders(folders), names, folders);
  const otherDevices = request.devices?.filter((device) => !named.includes(device));
  return applyEdits(request, edits, await sonameLinks(edits), otherDevices);
}

const GPU_CLASS = '/gpu';
const HELP =
  'create the file again with the tool of the device’s vendor, for example nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml';

function noDevice(message: string): SkepError {
  return new SkepError('FAILED_PRECONDITION', message, { help: HELP });
}

/** Returns the kind of a named device. For `gpu` and `gpus`, returns the kind of the node's GPUs. */
function kindOf(files: readonly DeviceFile[], requested: string, folders: readonly string[]): string {
  if (!/^gpus?$/.test(requested)) return requested;
  const kinds = [...new Set(files.map(({ kind }) => kind))].filter((kind) => kind.endsWith(GPU_CLASS));
  const [first] = kinds;
  if (first === undefined)
    throw noDevice(`this node has no GPU: no file in ${folders.join(' or ')} describes one`);
  if (kinds.length === 1) return first;
  throw new SkepError('FAILED_PRECONDITION', `this node has several kinds of GPUs: ${kinds.join(', ')}`, {
    help: `select one with --device ${first}=all`,
  });
}

/** Returns the first `count` devices for a request such as `gpus=2`. Uses only numeric names; the rest are aliases. */
function firstDevices(names: readonly string[], kind: string, count: number): readonly string[] {
  const numbered = names
    .filter((name) => /^\d+$/.test(name))
    .sort((left, right) => Number(left) - Number(right));
  if (numbered.length >= count) return numbered.slice(0, count);
  throw noDevice(`this node has ${numbered.length} devices of kind ${kind}, but ${count} were requested`);
}

/** Returns the edits for devices such as `nvidia.com/gpu=0`; later files win. Throws FAILED_PRECONDITION. */
export function chooseDevices(
  files: readonly DeviceFile[],
  requested: readonly string[],
  folders: readonly string[],
): readonly DeviceEdits[] {
  const chosen = new Set<DeviceEdits>();
  for (const text of requested) {
    const [requestedKind = '', name = ''] = text.split('=');
    const kind = kindOf(files, requestedKind, folders);
    const ofKind = files.filter((file) => file.kind === kind);
    if (ofKind.length === 0)
      throw noDevice(`this node has no device ${text}: no file in ${folders.join(' or ')} describes ${kind}`);
    const available = [...new Set(ofKind.flatMap(({ devices }) => [...devices.keys()]))];
    let names: readonly string[] = [name];
    if (requestedKind === 'gpus') names = firstDevices(available, kind, Number(name));
    // `all` selects all devices, unless the vendor defines a device with this name.
    else if (name === 'all' && !available.includes(name)) names = available;
    for (const device of names) {
      const file = ofKind.findLast(({ devices }) => devices.has(device));
      const edits = file?.devices.get(device);
      if (file === undefined || edits === undefined)
        throw noDevice(
          `this node has no device ${kind}=${device}; available devices: ${available.join(', ')}`,
        );
      chosen.add(file.edits).add(edits);
    }
  }
  return [...chosen];
}

const PT_LOAD = 1;
const PT_DYNAMIC = 2;
const DT_STRTAB = 5;
const DT_SONAME = 14;
const HEADER_BYTES = 64;
const SEGMENT_BYTES = 56;
const ENTRY_BYTES = 16;
/** The number of bytes to read for a library's name. No file name is longer. */
const MAX_NAME_BYTES = 256;
/** The largest dynamic section to read. The sections of real libraries are much smaller. */
const MAX_DYNAMIC_BYTES = 64 * 1024;

async function readAt(file: FileHandle, position: number, length: number): Promise<DataView> {
  const bytes = new Uint8Array(length);
  const { bytesRead } = await file.read(bytes, 0, length, position);
  return new DataView(bytes.buffer, 0, bytesRead);
}

interface Segment {
  readonly type: number;
  readonly offset: number;
  readonly address: number;
  readonly bytes: number;
}

async function segmentsOf(file: FileHandle): Promise<readonly Segment[]> {
  const header = await readAt(file, 0, HEADER_BYTES);
  // `\x7fELF`, 64 bits, little endian.
  if (
    header.byteLength < HEADER_BYTES ||
    header.getUint32(0) !== 0x7f454c46 ||
    header.getUint16(4) !== 0x0201
  )
    return [];
  const count = header.getUint16(56, true);
  const table = await readAt(file, Number(header.getBigUint64(32, true)), count * SEGMENT_BYTES);
  return Array.from({ length: Math.floor(table.byteLength / SEGMENT_BYTES) }, (_, index) => {
    const at = index * SEGMENT_BYTES;
    return {
      type: table.getUint32(at, true),
      offset: Number(table.getBigUint64(at + 8, true)),
      address: Number(table.getBigUint64(at + 16, true)),
      bytes: Number(table.getBigUint64(at + 32, true)),
    };
  });
}

/** Returns the name by which programs load a library (DT_SONAME in elf(5)): `libcuda.so.1`. */
async function readSoname(path: string): Promise<string | undefined> {
  const file = await open(path);
  try {
    return await findSoname(file);
  } finally {
    await file.close();
  }
}

async function findSoname(file: FileHandle): Promise<string | undefined> {
  const segments = await segmentsOf(file);
  const dynamic = segments.find(({ type }) => type === PT_DYNAMIC);
  if (dynamic === undefined) return undefined;
  const table = await readAt(file, dynamic.offset, Math.min(dynamic.bytes, MAX_DYNAMIC_BYTES));
  const values = new Map<number, number>();
  for (let at = 0; at + ENTRY_BYTES <= table.byteLength; at += ENTRY_BYTES)
    values.set(Number(table.getBigInt64(at, true)), Number(table.getBigUint64(at + 8, true)));
  const stringTable = values.get(DT_STRTAB);
  const nameAt = values.get(DT_SONAME);
  if (stringTable === undefined || nameAt === undefined) return undefined;
  const segment = segments.find(
    ({ type, address, bytes }) => type === PT_LOAD && stringTable >= address && stringTable < address + bytes,
  );
  if (segment === undefined) return undefined;
  const text = await readAt(file, stringTable - segment.address + segment.offset + nameAt, MAX_NAME_BYTES);
  const [found = ''] = Buffer.from(text.buffer, 0, text.byteLength).toString('latin1').split('\0');
  return /^[\w.+-]+$/.test(found) ? found : undefined;
}

/** A library name that programs use, and its file on the node. */
interface LibraryLink {
  readonly source: string;
  readonly target: string;
}

type Hook = DeviceEdits['hooks'][number];

const IGNORED_HOOKS: readonly string[] = ['chmod', 'enable-cuda-compat', 'disable-device-node-modification'];

function valuesOf({ args }: Hook, flag: string): readonly string[] {
  return args.flatMap((word, index) => {
    if (word === flag) return args.slice(index + 1, index + 2);
    return word.startsWith(`${flag}=`) ? [word.slice(flag.length + 1)] : [];
  });
}

/**
 * Returns the library links and folders that CDI hooks would set up. Skep runs no hooks: it bind-mounts the libraries
 * under the link names and adds the folders to LD_LIBRARY_PATH. Throws FAILED_PRECONDITION for an unknown hook.
 */
function readHooks(hooks: readonly Hook[]): {
  readonly links: readonly LibraryLink[];
  readonly folders: readonly string[];
} {
  const links: LibraryLink[] = [];
  const folders: string[] = [];
  for (const hook of hooks) {
    const hasArgument = (word: string) => hook.args.includes(word);
    if (hasArgument('update-ldcache')) folders.push(...valuesOf(hook, '--folder'));
    else if (hasArgument('create-symlinks')) {
      for (const text of valuesOf(hook, '--link')) {
        const [source = '', target = ''] = text.split('::');
        links.push({
          source: source.startsWith('/') ? source : `${target.slice(0, target.lastIndexOf('/'))}/${source}`,
          target,
        });
      }
    } else if (!IGNORED_HOOKS.some(hasArgument)) {
      throw new SkepError('FAILED_PRECONDITION', `the device needs the unsupported hook ${hook.path}`, {
        help: 'remove the hook from the device file in /etc/cdi',
      });
    }
  }
  return { links, folders };
}

function withLibraryFolders(env: readonly string[], folders: readonly string[]): readonly string[] {
  if (folders.length === 0) return env;
  const name = 'LD_LIBRARY_PATH=';
  const current = env.find((entry) => entry.startsWith(name))?.slice(name.length);
  const all = [...(current === undefined || current === '' ? [] : [current]), ...new Set(folders)];
  return [...env.filter((entry) => !entry.startsWith(name)), `${name}${all.join(':')}`];
}

/** Applies CDI edits to a request. `sonameLinks` are the names by which programs load the libraries. */
export function applyEdits(
  request: ContainerRequest,
  edits: readonly DeviceEdits[],
  sonameLinks: readonly LibraryLink[],
  otherDevices: ContainerRequest['devices'] = [],
): ContainerRequest {
  const mounts = new Map<string, ContainerBind>();
  const bind = (source: string, target: string, readOnly: boolean) =>
    mounts.set(target, { source, target, readOnly, propagation: 'rprivate' });
  for (const { source, target, readOnly } of edits.flatMap((edit) => edit.mounts))
    bind(source, target, readOnly);
  const { links, folders } = readHooks(edits.flatMap(({ hooks }) => hooks));
  for (const { source, target } of sonameLinks) if (!mounts.has(target)) bind(source, target, true);
  for (const { source, target } of links) {
    const found = mounts.get(source);
    if (found !== undefined && !mounts.has(target)) bind(found.source, target, true);
  }
  const taken = new Set([...request.binds, ...request.tmpfs].map(({ target }) => target));
  const nodes = edits.flatMap((edit) => edit.nodes);
  const env = edits.flatMap((edit) => edit.env);
  const names = new Set(env.map((entry) => entry.split('=')[0]));
  const remainingEnv = request.env.filter((entry) => !names.has(entry.split('=')[0]));
  const groups = edits.flatMap((edit) => edit.groups).map(String);
  return {
    ...request,
    env: withLibraryFolders([...remainingEnv, ...env], folders),
    binds: [...request.binds, ...[...mounts.values()].filter(({ target }) => !taken.has(target))],
    devices: [...nodes, ...otherDevices],
    groups: [...new Set([...(request.groups ?? []), ...groups])],
  };
}

interface DeviceEdits {
  readonly env: readonly string[];
  readonly nodes: readonly DeviceMapping[];
  readonly mounts: readonly Pick<ContainerBind, 'source' | 'target' | 'readOnly'>[];
  /** Programs to run at the start of the container: path and arguments. */
  readonly hooks: readonly { readonly path: string; readonly args: readonly string[] }[];
  readonly groups: readonly number[];
}

interface DeviceFile {
  /** In the form `nvidia.com/gpu`. */
  readonly kind: string;
  readonly devices: ReadonlyMap<string, DeviceEdits>;
  /** Applied in addition to the edits of each requested device. */
  readonly edits: DeviceEdits;
}

type Fields = Readonly<Record<string, unknown>>;

function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Fields) : {};
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

function textsOf(value: unknown): readonly string[] {
  return listOf(value).filter((item) => typeof item === 'string');
}

function textOf(value: unknown, defaultText = ''): string {
  return typeof value === 'string' ? value : defaultText;
}

function editsOf(value: unknown): DeviceEdits {
  const edits = fieldsOf(value);
  return {
    env: textsOf(edits.env),
    nodes: listOf(edits.deviceNodes).map((item) => {
      const node = fieldsOf(item);
      const path = textOf(node.path);
      const permissions = textOf(node.permissions, 'rwm');
      return { pathOnHost: textOf(node.hostPath, path), pathInContainer: path, permissions };
    }),
    mounts: listOf(edits.mounts).map((item) => {
      const mount = fieldsOf(item);
      const readOnly = textsOf(mount.options).includes('ro');
      return { source: textOf(mount.hostPath), target: textOf(mount.containerPath), readOnly };
    }),
    hooks: listOf(edits.hooks).map((item) => {
      const hook = fieldsOf(item);
      return { path: textOf(hook.path), args: textsOf(hook.args) };
    }),
    groups: listOf(edits.additionalGids).filter((id): id is number => typeof id === 'number' && id > 0),
  };
}

/** Reads a vendor's parsed file. Throws FAILED_PRECONDITION, with the file's `name`, when it describes no devices. */
export function readDeviceFile(name: string, value: unknown): DeviceFile {
  const { kind, devices, containerEdits } = fieldsOf(value);
  const named = listOf(devices).map((item) => {
    const device = fieldsOf(item);
    return [textOf(device.name), editsOf(device.containerEdits)] as const;
  });
  if (typeof kind !== 'string' || named.length === 0 || named.some(([device]) => device === ''))
    throw new SkepError('FAILED_PRECONDITION', `${name} describes no devices`, {
      help: 'create it again with the vendor’s tool, or remove it',
    });
  return { kind, devices: new Map(named), edits: editsOf(containerEdits) };
}
