import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { ensureError, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { startLayerProgram } from './layer-program.ts';

const GUNZIP_CHUNK_BYTES = 256 * 1024;
const MAGIC_BYTES = 6;

/** Magic bytes in hexadecimal: of gzip, and of zstd, bzip2 and xz. */
const GZIP_MAGIC = '1f8b';
const OTHER_MAGIC: readonly string[] = ['28b52ffd', '425a68', 'fd377a585a00'];

async function* withStart(start: Buffer, rest: AsyncIterator<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    if (start.length > 0) yield start;
    for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield next.value;
  } finally {
    await rest.return?.();
  }
}

async function* decompressGzip(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const input = Readable.from(source, { objectMode: false });
  const gunzip = createGunzip({ chunkSize: GUNZIP_CHUNK_BYTES });
  // Pass the source's own error on to the reader.
  input.once('error', (error) => gunzip.destroy(error));
  input.pipe(gunzip);
  try {
    for await (const chunk of gunzip) yield chunk;
  } catch (error) {
    if (!systemCodeOf(error).startsWith('Z_')) throw error;
    throw new SkepError('INVALID_ARGUMENT', 'the gzip data is damaged or truncated', { cause: error });
  } finally {
    gunzip.destroy();
    input.destroy();
  }
}

/** Decompresses with skep-unpack, which supports all formats. */
async function* runDecoder(
  source: AsyncIterable<Uint8Array>,
  helperPath: string,
): AsyncGenerator<Uint8Array> {
  const stop = new AbortController();
  const program = startLayerProgram(helperPath, ['--decode'], {
    task: 'decompress the archive',
    signal: stop.signal,
    stdin: 'pipe',
    input: 'archive',
  });
  let sourceError: Error | null = null;
  const inputSent = pipeline(source, program.stdin).catch((thrown: unknown) => {
    // Ignore EPIPE: the program has ended. Other errors stop it, so that they do not look like the end of the input.
    if (systemCodeOf(thrown) === 'EPIPE') return;
    sourceError = ensureError(thrown);
    program.stop();
  });
  try {
    yield* program.stdout;
    const failure = await program.ended;
    await inputSent;
    if (sourceError !== null) throw sourceError;
    if (failure !== null) throw failure;
  } finally {
    stop.abort();
  }
}

/** Decompresses gzip, zstd, bzip2 and xz, detected by the first bytes; other streams are returned as they are. */
export async function* decompressed(
  source: AsyncIterable<Uint8Array>,
  helperPath: string,
): AsyncGenerator<Uint8Array> {
  const iterator = source[Symbol.asyncIterator]();
  let start: Buffer = Buffer.alloc(0);
  while (start.length < MAGIC_BYTES) {
    const next = await iterator.next();
    if (next.done === true) break;
    start = Buffer.concat([start, next.value]);
  }
  const archive = withStart(start, iterator);
  const signature = start.toString('hex');
  try {
    if (signature.startsWith(GZIP_MAGIC)) yield* decompressGzip(archive);
    else if (OTHER_MAGIC.some((magic) => signature.startsWith(magic))) yield* runDecoder(archive, helperPath);
    else yield* archive;
  } finally {
    await iterator.return?.();
  }
}
