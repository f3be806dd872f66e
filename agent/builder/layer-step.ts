import { createHash } from 'node:crypto';
import { mkdir, open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { BuildSession, StageFiles } from './build-session.ts';
import type { CacheRecord } from './core/cache-plan.ts';

const NO_PROGRESS = () => undefined;

/** The folder of a step; `upper` gets its changes. */
export interface StepFolder {
  readonly path: string;
  readonly upper: string;
}

export async function makeStepFolder(work: string, name: string): Promise<StepFolder> {
  const path = join(work, name);
  await mkdir(join(path, 'upper'), { recursive: true, mode: 0o755 });
  await mkdir(join(path, 'work'), { mode: 0o755 });
  return { path, upper: join(path, 'upper') };
}

async function writeLayer(
  { fileHelper, epoch, signal }: BuildSession,
  { path, upper }: StepFolder,
  mountPoints: readonly string[],
): Promise<{ readonly tar: string; readonly diffId: string; readonly sizeBytes: number }> {
  const args = epoch === null ? ['--layer', upper, '0'] : ['--layer-until', String(epoch), upper];
  const tar = join(path, 'layer.tar');
  const file = await open(tar, 'wx', 0o600);
  const hash = createHash('sha256');
  let sizeBytes = 0;
  try {
    for await (const piece of fileHelper.read([...args, ...mountPoints], 'make a layer', signal)) {
      hash.update(piece);
      sizeBytes += piece.length;
      await file.writeFile(piece);
    }
  } finally {
    await file.close();
  }
  return { tar, diffId: `sha256:${hash.digest('hex')}`, sizeBytes };
}

/** Stores the changes of a step as a layer. The builder created `mountPoints`, so empty ones are omitted. */
export async function storeLayer(
  session: BuildSession,
  before: StageFiles,
  key: string,
  folder: StepFolder,
  mountPoints: readonly string[],
): Promise<CacheRecord> {
  const createdMs = session.epoch === null ? session.clock.nowMs() : session.epoch * 1_000;
  const times = { createdAtMs: createdMs, lastUsedAtMs: session.clock.nowMs() };
  if ((await readdir(folder.upper)).length === 0) {
    return { key, diffId: null, imageId: before.image, ...times, sizeBytes: 0 };
  }
  const { tar, diffId, sizeBytes } = await writeLayer(session, folder, mountPoints);
  const layers = [...before.layers, diffId];
  const [os = '', architecture = ''] = session.platform.split('/');
  const intake = session.images.openIntake();
  try {
    if (intake.missing(layers).includes(diffId)) {
      await intake.add({ diffId, content: { kind: 'file', path: tar } }, NO_PROGRESS, session.signal);
    }
    const image = await intake.finish({
      documentBytes: cacheDocument(layers, { os, architecture }),
      references: [],
      digests: [],
      manifests: [],
      origin: 'local',
      isIntermediate: true,
      canBeFetchedAgain: true,
    });
    session.hold(image.id);
    return { key, diffId, imageId: image.id, ...times, sizeBytes };
  } catch (thrown) {
    await intake.abandon();
    throw thrown;
  }
}

export function filesAfter(before: StageFiles, record: CacheRecord): StageFiles {
  const { key, diffId } = record;
  if (diffId === null) return { ...before, key };
  return { layers: [...before.layers, diffId], image: record.imageId, key };
}

/** Returns the document of the image that keeps a step's files in the store; equal files give the same image. */
export function cacheDocument(
  layers: readonly string[],
  platform: { readonly os: string; readonly architecture: string },
): Uint8Array {
  const document = {
    architecture: platform.architecture,
    os: platform.os,
    config: {},
    rootfs: { type: 'layers', diff_ids: layers },
    history: [{ comment: 'step of a build' }],
  };
  return new TextEncoder().encode(JSON.stringify(document));
}
