import { createReadStream } from 'node:fs';
import { SkepError } from '../lib/errors.ts';
import { createByteGatherer, decodeUserText } from '../lib/text/user-text.ts';
import type { Terminal } from './context.ts';

/** Reads a file or standard input. Throws RESOURCE_EXHAUSTED when it is too large; `what` names it. */
export async function readUserBytes(
  pieces: AsyncIterable<Uint8Array>,
  what: string,
  maxBytes?: number,
): Promise<Uint8Array> {
  const gatherer = createByteGatherer(what, maxBytes);
  for await (const piece of pieces) gatherer.add(piece);
  return gatherer.bytes();
}

/** Reads text in any supported encoding: see `decodeUserText`. */
export async function readUserText(
  pieces: AsyncIterable<Uint8Array>,
  what: string,
  maxBytes?: number,
): Promise<string> {
  return decodeUserText(await readUserBytes(pieces, what, maxBytes), what);
}

const MAX_PASSWORD_BYTES = 64 * 1024;

/** Reads a password or token from standard input, without the line ending after it. */
export async function readPasswordInput({ readInput }: Pick<Terminal, 'readInput'>): Promise<string> {
  const text = await readUserText(readInput(), 'the password on standard input', MAX_PASSWORD_BYTES);
  return text.replace(/\r?\n$/, '');
}

/** Reads a text file; undefined when it does not exist. `what` names the file in errors. */
export async function readFileIfThere(path: string, what: string): Promise<string | undefined> {
  try {
    return await readUserText(createReadStream(path), what);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    if (cause instanceof SkepError) throw cause;
    throw new SkepError('FAILED_PRECONDITION', `cannot read ${what}`, { cause });
  }
}

/** Reads the file of a flag, which may be a pipe such as `<(command)`. */
export async function readNamedFile(path: string, kind: string): Promise<string> {
  const text = await readFileIfThere(path, `the ${kind} ${path}`);
  if (text === undefined) throw new SkepError('NOT_FOUND', `cannot read the ${kind} ${path}: no such file`);
  return text;
}
