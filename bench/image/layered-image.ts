import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { lstat, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Folders of this machine with typical files of images. */
const SOURCES = ['/usr/lib', '/usr/share', '/usr/bin', '/usr/include'];

export interface ImageShape {
  readonly layers: number;
  readonly totalBytes: number;
  /** Changes all layers, so that two images of the same shape do not share any. */
  readonly salt: string;
}

async function* filesBelow(
  folder: string,
): AsyncGenerator<{ readonly path: string; readonly bytes: number }> {
  for (const name of (await readdir(folder)).sort()) {
    const path = join(folder, name);
    const facts = await lstat(path);
    if (facts.isDirectory()) yield* filesBelow(path);
    else if (facts.isFile() && facts.size > 0 && !/[\n\\]/.test(path)) yield { path, bytes: facts.size };
  }
}

/** Selects files for each layer, with about the same total size. */
async function selectFiles({ layers, totalBytes }: ImageShape): Promise<readonly (readonly string[])[]> {
  const share = totalBytes / layers;
  const lists: string[][] = [[]];
  let bytes = 0;
  for (const source of SOURCES) {
    for await (const file of filesBelow(source)) {
      // Layers must have many entries, so large files are skipped.
      if (file.bytes > share / 4) continue;
      if (bytes + file.bytes > share) {
        if (lists.length === layers) return lists;
        lists.push([]);
        bytes = 0;
      }
      lists.at(-1)?.push(file.path);
      bytes += file.bytes;
    }
  }
  throw new Error(`this machine has too few files for an image of ${totalBytes} bytes`);
}

async function digestOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const bytes of createReadStream(path, { highWaterMark: 1 << 20 })) hash.update(bytes);
  return hash.digest('hex');
}

/** Writes a docker-archive with an image of this shape, from files of this machine. */
export async function writeLayeredImage(
  folder: string,
  archive: string,
  name: string,
  shape: ImageShape,
): Promise<void> {
  const parts = join(folder, 'parts');
  await mkdir(parts, { recursive: true });
  const diffIds: string[] = [];
  for (const [index, files] of (await selectFiles(shape)).entries()) {
    const list = join(parts, 'list');
    await writeFile(list, `${files.map((path) => path.slice(1)).join('\n')}\n`);
    const tar = join(parts, 'layer.tar');
    const salted = ['--transform', `s,^,${shape.salt}-${index}/,`];
    execFileSync('tar', ['--create', '--file', tar, '--directory', '/', ...salted, '--files-from', list]);
    const hex = await digestOf(tar);
    await rename(tar, join(parts, `${hex}.tar`));
    diffIds.push(hex);
  }
  const busybox = join(parts, 'busybox');
  await mkdir(join(busybox, 'bin'), { recursive: true });
  execFileSync('cp', ['/bin/busybox', join(busybox, 'bin', 'sleep')]);
  const last = join(parts, 'last.tar');
  // The program is added to the last layer, to keep the number of layers.
  const hex = diffIds.pop() ?? '';
  await rename(join(parts, `${hex}.tar`), last);
  execFileSync('tar', ['--append', '--file', last, '--directory', busybox, 'bin']);
  const lastHex = await digestOf(last);
  await rename(last, join(parts, `${lastHex}.tar`));
  diffIds.push(lastHex);
  const config = JSON.stringify({
    architecture: process.arch === 'x64' ? 'amd64' : process.arch,
    os: 'linux',
    config: { Cmd: ['/bin/sleep', '1000000'] },
    rootfs: { type: 'layers', diff_ids: diffIds.map((digest) => `sha256:${digest}`) },
    history: diffIds.map(() => ({ created_by: 'a benchmark' })),
  });
  const configName = `${createHash('sha256').update(config).digest('hex')}.json`;
  await writeFile(join(parts, configName), config);
  const layers = diffIds.map((digest) => `${digest}.tar`);
  const manifest = [{ Config: configName, RepoTags: [name], Layers: layers }];
  await writeFile(join(parts, 'manifest.json'), JSON.stringify(manifest));
  execFileSync('tar', [
    ...['--create', '--file', archive, '--directory', parts],
    ...['manifest.json', configName, ...layers],
  ]);
  await rm(parts, { recursive: true });
}
