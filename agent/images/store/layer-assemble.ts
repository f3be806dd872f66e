import type { Writable } from 'node:stream';
import { ensureError, hasCode } from '../../../lib/errors.ts';
import {
  asList,
  asRecord,
  asText,
  countOrZero,
  type JsonRecord,
  parseJson,
} from '../../../lib/text/json-fields.ts';
import type { LayerBlob } from './image-intake.ts';
import { abortReason, resultOf, runLayerProgram, startLayerProgram } from './layer-program.ts';

/** An unpacked layer: its files (the tree), and a record from which its tar can be rebuilt (unpack/record.h). */
export interface RecordedLayer {
  readonly treeFolder: string;
  readonly recordFolder: string;
  /** Absolute path of skep-unpack. */
  readonly binaryPath: string;
}

/** The result of comparing a layer on disk with its tar. */
export interface LayerVerification {
  /** `sha256:…` of the tar from the current files; null when a file is missing or has another size. */
  readonly diffId: string | null;
  /** The number of all differences. `differences` describes the first few, each with its path. */
  readonly differenceCount: number;
  readonly differences: readonly string[];
}

const MAX_REPORTED_DIFFERENCES = 20;

function parseResult(line: string): JsonRecord {
  return asRecord(parseJson(Buffer.from(line), 'the result of skep-unpack'), 'the result');
}

/**
 * Returns the layer's original tar, byte for byte. Fails with DATA_LOSS and the file's name when a file is missing or
 * has another size. Other changes are found only by checking the digest.
 */
export async function* assembleLayer(layer: RecordedLayer, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const task = 'read the layer';
  if (signal.aborted) throw abortReason(signal, task);
  const args = ['--assemble', layer.treeFolder, layer.recordFolder];
  const program = startLayerProgram(layer.binaryPath, args, { task, signal, stdin: 'ignore' });
  try {
    for await (const chunk of program.stdout) yield chunk as Uint8Array;
    const error = await program.ended;
    if (error !== null) throw error;
  } catch (error) {
    throw (await program.ended) ?? error;
  } finally {
    program.stop();
    await program.ended;
  }
}

/**
 * Writes the layer's tar to a new file (absolute path) with gzip. Throws DATA_LOSS when it differs from the unpacked
 * tar. The same layer always gives the same bytes. After a failure the file is incomplete.
 */
export async function assembleLayerToFile(
  layer: RecordedLayer,
  path: string,
  signal: AbortSignal,
): Promise<{ readonly digest: string; readonly sizeBytes: number }> {
  const args = ['--assemble', layer.treeFolder, layer.recordFolder, '--output', path, '--gzip'];
  const record = parseResult(
    await runLayerProgram(layer.binaryPath, args, 'write the layer to a file', signal),
  );
  return { digest: asText(record.digest, 'digest'), sizeBytes: countOrZero(record.bytes, 'bytes') };
}

/**
 * Checks the whole layer: file content by the digest of the tar; type, mode, owner, time, extended attributes, link
 * target and device of each entry against the tar's headers; and whether the tree has extra names.
 */
export async function verifyLayer(layer: RecordedLayer, signal: AbortSignal): Promise<LayerVerification> {
  const args = ['--verify', layer.treeFolder, layer.recordFolder, String(MAX_REPORTED_DIFFERENCES)];
  try {
    const record = parseResult(await runLayerProgram(layer.binaryPath, args, 'verify the layer', signal));
    return {
      diffId: asText(record.diffId, 'diffId'),
      differenceCount: countOrZero(record.differenceCount, 'differenceCount'),
      differences: asList(record.differences, 'differences').map((text) => asText(text, 'a difference')),
    };
  } catch (error) {
    if (!hasCode(error, 'DATA_LOSS')) throw error;
    return { diffId: null, differenceCount: 1, differences: [error.message] };
  }
}

/** Syncs the whole file system of `folder` to disk, so one call after an image's last layer is enough. */
export async function syncFileSystem(folder: string, binaryPath: string, signal: AbortSignal): Promise<void> {
  await runLayerProgram(binaryPath, ['--sync', folder], 'sync the image to disk', signal);
}

export interface LayerFacts {
  readonly entries: number;
  readonly contentBytes: number;
  /** True when the layer hides everything below it. */
  readonly opaqueRoot: boolean;
}

/** Parses the output of skep-unpack, which is also the format on disk. */
export function parseLayerFacts(bytes: Uint8Array): LayerFacts {
  const record = asRecord(parseJson(bytes, 'the facts of a layer'), 'the facts of a layer');
  return {
    entries: countOrZero(record.entries, 'entries'),
    contentBytes: countOrZero(record.contentBytes, 'contentBytes'),
    opaqueRoot: record.opaqueRoot === true,
  };
}

interface LayerUnpackRequest {
  readonly source: LayerBlob['content'];
  /** An empty folder for the files of the layer. */
  readonly treeFolder: string;
  /**
   * An existing folder outside the tree, on the same file system; null = write no record. It receives the file `record`
   * and the folder `kept`, which contain the parts of the tar that are not in the tree (see unpack/record.h).
   */
  readonly recordFolder: string | null;
  /** Accepts a tar without the end marker, which some tools omit. Safe only if the caller checks the digest. */
  readonly allowsMissingEnd?: boolean;
  /** Also computes the digest of the input before decompression. */
  readonly hashesInput: boolean;
  readonly binaryPath: string;
}

export interface UnpackedBlob extends LayerFacts {
  /** `sha256:…` of the uncompressed tar. */
  readonly diffId: string;
  readonly tarBytes: number;
  readonly inputBytes: number;
  /** `sha256:…` of the input before decompression; null when not requested. */
  readonly inputDigest: string | null;
}

const UNPACK_TASK = 'unpack the layer';

function parseUnpacked(line: string): UnpackedBlob {
  const record = parseResult(line);
  return {
    ...parseLayerFacts(Buffer.from(line)),
    diffId: asText(record.diffId, 'diffId'),
    tarBytes: countOrZero(record.tarBytes, 'tarBytes'),
    inputBytes: countOrZero(record.inputBytes, 'inputBytes'),
    inputDigest: record.inputDigest === undefined ? null : asText(record.inputDigest, 'inputDigest'),
  };
}

/**
 * Unpacks a layer with skep-unpack, which reads files directly. The layer is on disk only after `syncFileSystem`. `onBytes`
 * regularly gets the number of input bytes read. Throws INVALID_ARGUMENT with the name of the invalid entry, and the
 * errors of the stream. After a failure the folders contain part of the layer. The caller compares the digests.
 */
export async function unpackBlob(
  request: LayerUnpackRequest,
  onBytes: (bytes: number) => void,
  signal: AbortSignal,
): Promise<UnpackedBlob> {
  const { source } = request;
  const args = ['--unpack', request.treeFolder, '--progress'];
  if (source.kind === 'file') args.push('--input', source.path);
  if (request.recordFolder !== null) args.push('--record', request.recordFolder);
  if (request.allowsMissingEnd === true) args.push('--open-end');
  if (request.hashesInput) args.push('--input-digest');
  if (signal.aborted) throw abortReason(signal, UNPACK_TASK);
  const program = startLayerProgram(request.binaryPath, args, {
    task: UNPACK_TASK,
    signal,
    stdin: source.kind === 'file' ? 'ignore' : 'pipe',
  });
  const sourceFailure: { error: Error | null } = { error: null };
  if (source.kind === 'stream') {
    // Do not wait for the rest of a stream when the layer was refused; the program reports the problem.
    void pipeToProgram(source.bytes, program.stdin, sourceFailure, program.stop).catch(() => undefined);
  }
  const outcome = resultOf(program, (line) => {
    const read = /^{"read":(\d+)}$/.exec(line)?.[1];
    if (read !== undefined) onBytes(Number(read));
  });
  try {
    const unpacked = parseUnpacked(await outcome);
    onBytes(unpacked.inputBytes);
    return unpacked;
  } catch (error) {
    // When the source failed, the program saw a truncated archive, so report the source's error.
    throw sourceFailure.error ?? error;
  }
}

/**
 * Writes a stream to the program. Each chunk is written before the next is requested, so that buffers can be reused. If
 * the stream fails, stores the error in `failure` and stops the program, which would otherwise take the failure for the
 * end of the archive.
 */
async function pipeToProgram(
  bytes: AsyncIterable<Uint8Array>,
  stdin: Writable,
  failure: { error: Error | null },
  stop: () => void,
): Promise<void> {
  const iterator = bytes[Symbol.asyncIterator]();
  const endSource = (): void => {
    Promise.resolve(iterator.return?.()).catch(() => undefined);
  };
  stdin.once('close', endSource);
  for (;;) {
    const next = await iterator.next().catch((error: unknown) => {
      failure.error = ensureError(error);
      stop();
      throw error;
    });
    if (next.done === true) break;
    await new Promise<void>((resolve, reject) => {
      stdin.write(next.value, (error) => (error ? reject(error) : resolve()));
    });
  }
  stdin.end();
}
