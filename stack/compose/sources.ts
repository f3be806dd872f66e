import { SkepError } from '../../lib/errors.ts';
import { decodeUserText, withLineFeeds } from '../../lib/text/user-text.ts';
import { MAX_FILE_BYTES, MAX_FILES, MAX_STACK_BYTES } from '../bounds.ts';
import type { Findings } from '../text/findings.ts';
import type { Position } from '../text/position.ts';

export interface WantedFile {
  /** Absolute, or `-` for standard input. */
  readonly path: string;
  /** The size limit. Reading one more byte is enough to detect a file that is too large. */
  readonly maxBytes: number;
}

/** Why a file may not be read. */
export interface RefusedFile {
  readonly message: string;
  readonly help: string;
}

/** The contents of files by path; null when a file does not exist. */
export type Contents = ReadonlyMap<string, Uint8Array | RefusedFile | null>;

export interface SourceOptions {
  readonly isOptional?: boolean;
  readonly maxBytes?: number;
  /** Replaces invalid UTF-8 by U+FFFD, so that the parser can report the position. */
  readonly allowsBadBytes?: boolean;
}

/**
 * Access to the files of a stack, without I/O. A file that has not been read yet is returned as undefined and added to
 * `wanted`; the caller then reads the wanted files and parses the stack again.
 */
export interface Sources {
  bytes(path: string, place: Position, options?: SourceOptions): Uint8Array | undefined;
  text(path: string, place: Position, options?: SourceOptions): string | undefined;
  wanted(): readonly WantedFile[];
}

function decode(bytes: Uint8Array, path: string, allowsBadBytes = false): string {
  if (!allowsBadBytes) return decodeUserText(bytes, path);
  try {
    return decodeUserText(bytes, path);
  } catch (thrown) {
    const text = new TextDecoder('utf-8').decode(bytes);
    if (thrown instanceof SkepError && text.includes('\ufffd') && !text.includes('\0')) return text;
    throw thrown;
  }
}

/** Returns files from `contents` and collects the missing ones. */
export function createSources(contents: Contents, findings: Findings): Sources {
  const wanted = new Map<string, WantedFile>();
  const used = new Set<string>();
  let textBytes = 0;
  const bytes: Sources['bytes'] = (path, place, { isOptional = false, maxBytes = MAX_FILE_BYTES } = {}) => {
    used.add(path);
    if (used.size > MAX_FILES) {
      findings.error(place, `the stack uses more than ${MAX_FILES} files`);
      return undefined;
    }
    const content = contents.get(path);
    if (content === undefined) wanted.set(path, { path, maxBytes });
    else if (content !== null && 'help' in content) findings.error(place, content.message, content.help);
    else if (content === null && !isOptional) findings.error(place, `${path}: no such file`);
    else if (content !== null && content.length > maxBytes) {
      findings.error(place, `${path} is larger than ${maxBytes} bytes`);
    } else return content ?? undefined;
    return undefined;
  };
  const text: Sources['text'] = (path, place, options) => {
    const content = bytes(path, place, options);
    if (content === undefined) return undefined;
    textBytes += content.length;
    if (textBytes > MAX_STACK_BYTES) {
      findings.error(place, `the stack is larger than ${MAX_STACK_BYTES} bytes, including all its files`);
      return undefined;
    }
    try {
      return withLineFeeds(decode(content, path, options?.allowsBadBytes));
    } catch (thrown) {
      if (!(thrown instanceof SkepError)) throw thrown;
      findings.error(place, thrown.message, thrown.help);
      return undefined;
    }
  };
  return { bytes, text, wanted: () => [...wanted.values()] };
}
