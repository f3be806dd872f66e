// For which processor the program of an image was compiled. A cross-compiled image often declares that of its builder.

import { lstat, open, readlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { DEFAULT_PATH } from './image-config.ts';
import type { ContainerImage, Startup } from './image-store.ts';

const HEADER_BYTES = 4_096;
const MAX_INTERPRETERS = 5;
/** The words of a command that may name programs. */
const MAX_WORDS = 8;
const MAX_PATH_FOLDERS = 32;
/** The parts of a path, including those of its links. */
const MAX_PATH_STEPS = 64;
const PT_INTERP = 3;

/** Architectures by the class, byte order and machine in the header of their programs (elf(5)), in hexadecimal. */
const ELF_ARCHITECTURES: ReadonlyMap<string, string> = new Map([
  ['0101 0300', '386'],
  ['0201 3e00', 'amd64'],
  ['0101 2800', 'arm'],
  ['0201 b700', 'arm64'],
  ['0201 0201', 'loong64'],
  ['0102 0008', 'mips'],
  ['0101 0800', 'mipsle'],
  ['0202 0008', 'mips64'],
  ['0201 0800', 'mips64le'],
  ['0202 0015', 'ppc64'],
  ['0201 1500', 'ppc64le'],
  ['0201 f300', 'riscv64'],
  ['0202 0016', 's390x'],
]);

/** Returns undefined unless this is the start of an ELF file for a known processor. */
export function platformOfHeader(header: Buffer): string | undefined {
  const [, layout, machine] = /^7f454c46(\w{4})\w{24}(\w{4})/.exec(header.toString('hex', 0, 20)) ?? [];
  const architecture = ELF_ARCHITECTURES.get(`${layout} ${machine}`);
  return architecture && `linux/${architecture}`;
}

/**
 * Returns where the layers, highest first, have a regular file. It follows links itself, so that none leads out of the
 * image. It does not see that a folder is opaque, and so may find a file that a container lacks.
 */
async function findFile(layers: readonly string[], path: string): Promise<string | undefined> {
  const rest = path.split('/');
  // For each level of the path so far, the folders that are merged there.
  const levels: (readonly string[])[] = [];
  for (let step = 0; step < MAX_PATH_STEPS && rest.length > 0; step++) {
    const name = rest.shift() ?? '';
    if (name === '..') levels.pop();
    if (['', '.', '..'].includes(name)) continue;
    const lookups = (levels.at(-1) ?? layers).map(async (folder) => {
      const place = join(folder, name);
      const status = await lstat(place).catch(() => undefined);
      return status === undefined ? [] : [{ place, status }];
    });
    const entries = (await Promise.all(lookups)).flat();
    const [top] = entries;
    if (top?.status.isSymbolicLink()) {
      const target = await readlink(top.place);
      if (target.startsWith('/')) levels.length = 0;
      rest.unshift(...target.split('/'));
    } else if (top?.status.isDirectory()) {
      const hidden = entries.findIndex(({ status }) => !status.isDirectory());
      levels.push(entries.slice(0, hidden < 0 ? undefined : hidden).map(({ place }) => place));
    } else return top?.status.isFile() && rest.length === 0 ? top.place : undefined;
  }
  return undefined;
}

async function readAt(file: string, position: number): Promise<Buffer> {
  const bytes = Buffer.alloc(HEADER_BYTES);
  const handle = await open(file, 'r');
  try {
    return bytes.subarray(0, (await handle.read(bytes, 0, bytes.length, position)).bytesRead);
  } finally {
    await handle.close();
  }
}

/** Returns the dynamic loader that a program names. Only reads 64-bit little-endian ones, as those of nodes are. */
async function loaderOf(file: string, header: Buffer): Promise<string | undefined> {
  if (header.toString('hex', 4, 6) !== '0201') return undefined;
  const segments = await readAt(file, Number(header.readBigUInt64LE(32)));
  const [segmentBytes, count] = [header.readUInt16LE(54), header.readUInt16LE(56)];
  for (let offset = 0; offset < count * segmentBytes; offset += segmentBytes) {
    if (segments.readUInt32LE(offset) !== PT_INTERP) continue;
    const name = await readAt(file, Number(segments.readBigUInt64LE(offset + 8)));
    return name.toString().split('\0')[0];
  }
  return undefined;
}

async function platformOfFile(
  layers: readonly string[],
  path: string,
  depth = 0,
): Promise<string | undefined> {
  const file = await findFile(layers, path);
  if (file === undefined || depth > MAX_INTERPRETERS) return undefined;
  const header = await readAt(file, 0);
  const interpreter = /^#![ \t]*(\S+)/.exec(header.toString())?.[1];
  if (interpreter !== undefined) return platformOfFile(layers, interpreter, depth + 1);
  const platform = platformOfHeader(header);
  const loader = platform && (await loaderOf(file, header));
  return loader === undefined || (await platformOfFile(layers, loader, depth + 1)) === platform
    ? platform
    : undefined;
}

/**
 * Returns the platform on which the command of a container runs; undefined if the image does not show it. The first
 * program may be a wrapper such as tini, so those that later words name have to agree.
 */
export async function programPlatform(
  { image: { config }, layerFolders }: ContainerImage,
  { command = [], args = [], env = [], workdir = config.workingDir }: Startup = {},
): Promise<string | undefined> {
  const words =
    command.length > 0
      ? [...command, ...args]
      : [...config.entrypoint, ...(args.length > 0 ? args : config.cmd)];
  const variable = [...config.env, ...env].findLast((line) => line.startsWith('PATH=')) ?? DEFAULT_PATH;
  const layers = layerFolders.toReversed();
  const platformOfWord = async (word: string): Promise<string | undefined> => {
    const folders = word.includes('/') ? [''] : variable.slice('PATH='.length).split(':', MAX_PATH_FOLDERS);
    for (const path of folders.map((folder) => resolve('/', workdir, folder, word)))
      if ((await findFile(layers, path)) !== undefined) return platformOfFile(layers, path);
    return undefined;
  };
  try {
    const [first, ...later] = await Promise.all(words.slice(0, MAX_WORDS).map(platformOfWord));
    return later.every((platform) => platform === undefined || platform === first) ? first : undefined;
  } catch {
    // The headers are damaged, or the image was removed meanwhile.
    return undefined;
  }
}
