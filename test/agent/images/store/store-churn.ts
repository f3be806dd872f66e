import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { ImageExchange } from '../../../../agent/images/store/image-exchange.ts';
import type { Image, ImageStore } from '../../../../agent/images/store/image-store.ts';
import { inPieces, sha256, tarOf } from './tar-writer.ts';
import { NOW_MS, openStore } from './workspace.ts';

/** Runs random operations on an image store until the process is killed. Arguments: folder, seed. */

const NEVER = new AbortController().signal;
const LAYERS = 8;
const NAMES = 5;
const MAX_LAYERS = 3;

type Store = ImageStore & ImageExchange;

/** Returns a generator of random numbers below `limit` (mulberry32) for a seed. */
function numbers(seed: number): (limit: number) => number {
  let state = seed >>> 0;
  return (limit) => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) % limit;
  };
}

function layerTar(number: number): Buffer {
  return tarOf([
    { name: `d${number}/`, type: '5' },
    { name: `d${number}/file`, data: `${number}`.repeat(20_000 * (number + 1)) },
    { name: `d${number}/link`, type: '2', link: 'file' },
    { name: 'shared', data: `${number}` },
  ]);
}

/** Returns random layers, with the configuration and manifest of their image. */
function imageOf(pick: (limit: number) => number) {
  const tars = Array.from({ length: 1 + pick(MAX_LAYERS) }, () => layerTar(pick(LAYERS)));
  const rootfs = { type: 'layers', diff_ids: tars.map(sha256) };
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
  const document = Buffer.from(JSON.stringify({ architecture, os: 'linux', author: `${pick(3)}`, rootfs }));
  const manifest = Buffer.from(JSON.stringify({ config: { digest: sha256(document) } }));
  return { tars, document, manifest, reference: `image:${pick(NAMES)}` };
}

/** Adds an image like a pull, with layers from files and streams, and sometimes abandons it. */
async function addImage(store: Store, pick: (limit: number) => number): Promise<void> {
  const { tars, document, manifest, reference } = imageOf(pick);
  const intake = store.openIntake();
  const missing = intake.missing(tars.map(sha256));
  const wanted = tars.filter((tar) => missing.includes(sha256(tar)));
  await Promise.all(
    wanted.map(async (tar) => {
      const path = join(store.downloadFolder, `${pick(1_000_000)}.part`);
      const isFile = pick(2) === 0;
      if (isFile) writeFileSync(path, gzipSync(tar));
      const content = isFile
        ? ({ kind: 'file', path } as const)
        : ({ kind: 'stream', bytes: inPieces(tar, 10_000) } as const);
      await intake.add({ diffId: sha256(tar), content }, () => undefined, NEVER);
    }),
  );
  if (pick(5) === 0) return intake.abandon();
  await intake.finish({
    documentBytes: document,
    references: [reference],
    digests: [`image@${sha256(manifest)}`],
    manifests: [manifest],
    origin: pick(2) === 0 ? 'local' : 'registry',
  });
}

function loadOne(store: Store, pick: (limit: number) => number): Promise<readonly Image[]> {
  const { tars, document, reference } = imageOf(pick);
  const Layers = tars.map((_, place) => `${place}/layer.tar`);
  const manifest = JSON.stringify([{ Config: 'c.json', RepoTags: [reference], Layers }]);
  const members = tars.map((data, place) => ({ name: Layers[place] ?? '', data }));
  return store.load(
    inPieces(
      tarOf([{ name: 'c.json', data: document }, ...members, { name: 'manifest.json', data: manifest }]),
    ),
  );
}

async function step(store: Store, pick: (limit: number) => number): Promise<unknown> {
  const [first] = store.list();
  const notInUse = (): boolean => false;
  switch (pick(7)) {
    case 0:
    case 1:
      return addImage(store, pick);
    case 2:
      return loadOne(store, pick);
    case 3:
      return Promise.all([addImage(store, pick), loadOne(store, pick)]);
    case 4:
      return first && store.remove(first.id, { force: true, inUse: notInUse });
    case 5:
      return store.collect(
        { totalBytes: 100_000, freeBytes: 0 },
        { highPercent: 1, lowPercent: 1, minAgeMs: 0 },
        (id) => id === first?.id,
      );
    default:
      return store.prune({ all: pick(3) === 0, untilMs: 0, labels: [] }, notInUse);
  }
}

const [folder = '', seed = '0'] = process.argv.slice(2);
const pick = numbers(Number(seed));
let nowMs = NOW_MS;
const store = await openStore(folder, () => nowMs++);
process.stdout.write('open\n');
for (;;) {
  // Parallel operations can conflict, which is not a failure.
  await step(store, pick).catch((error: unknown) => process.stderr.write(`${String(error)}\n`));
}
