import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { createImageStore } from '../../../../agent/images/store/create-image-store.ts';
import type { ImageExchange } from '../../../../agent/images/store/image-exchange.ts';
import type { ImageStore } from '../../../../agent/images/store/image-store.ts';
import { projectRoot } from '../../../../platform/project.ts';
import { makeFolder } from '../../../harness/folder.ts';

const PROJECT_ROOT = projectRoot();
export const UNPACK_BINARY = join(PROJECT_ROOT, 'build/skep-unpack');

/** Builds skep-unpack if it is missing, and returns why these tests cannot run, or false. */
export function reasonToSkip(): string | false {
  if (process.getuid?.() !== 0) return 'unpacking layers needs root';
  if (!existsSync(UNPACK_BINARY)) {
    execFileSync('make', ['-C', join(PROJECT_ROOT, 'agent/images/store/unpack')], { stdio: 'ignore' });
  }
  return false;
}

export const NOW_MS = 1_800_000_000_000;

export function openStore(folder: string, nowMs = () => NOW_MS): Promise<ImageStore & ImageExchange> {
  return createImageStore({
    folder: join(folder, 'images'),
    unpackBinaryPath: UNPACK_BINARY,
    nowMs,
    lateSyncMs: 0,
    log: () => undefined,
  });
}

/** Creates a store in a temporary folder. */
export async function newStore(test: TestContext) {
  const folder = makeFolder(test);
  return { folder, store: await openStore(folder) };
}

/** Returns the tar of a layer. */
export async function layerTar(store: ImageExchange, diffId: string): Promise<Buffer> {
  const parts = await store.openParts(diffId, 'none', new AbortController().signal);
  try {
    const { position, byteLength } = await parts.make(0, store.layer(diffId)?.tarBytes ?? 0);
    const bytes = Buffer.alloc(byteLength);
    await parts.read(bytes, position);
    return bytes;
  } finally {
    await parts.close();
  }
}

/** Returns all paths in a folder, without following links. */
export function listAll(folder: string): readonly string[] {
  return readdirSync(folder, { withFileTypes: true })
    .flatMap((entry) => [
      entry.name,
      ...(entry.isDirectory() ? listAll(join(folder, entry.name)).map((name) => join(entry.name, name)) : []),
    ])
    .sort();
}
