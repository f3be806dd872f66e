import { UsageError } from '../errors.ts';

/** Ctrl-P Ctrl-Q, as in Docker. */
export const DEFAULT_DETACH_KEYS: readonly number[] = [16, 17];

const CONTROL_MASK = 0x1f;

function keyCode(text: string, key: string): number {
  const control = /^ctrl-([a-z@[\\\]^_])$/.exec(key)?.[1];
  if (control !== undefined) return control.toUpperCase().charCodeAt(0) & CONTROL_MASK;
  if (/^[\x21-\x7e]$/.test(key)) return key.charCodeAt(0);
  throw new UsageError(
    `invalid value "${text}" for --detach-keys: unknown key "${key}"`,
    'use single characters, or ctrl- followed by a letter or one of @ [ \\ ] ^ _, separated by commas',
  );
}

/**
 * Returns the bytes of a sequence such as `ctrl-a,d`; none for an empty text, which disables detaching. Throws
 * UsageError.
 */
export function parseDetachKeys(text: string | undefined): readonly number[] {
  if (text === undefined) return DEFAULT_DETACH_KEYS;
  return text === '' ? [] : text.split(',').map((key) => keyCode(text, key));
}

export interface DetachScan {
  /** The number of bytes at the end of the input that may begin the sequence. They are held back. */
  readonly matched: number;
  /** The bytes for the container. */
  readonly passed: Uint8Array;
  /** True when the whole sequence was typed; the bytes after it are dropped. */
  readonly detached: boolean;
}

/** Returns the length of the longest suffix of `held` plus `byte` that is a prefix of the detach sequence. */
function matchedWith(keys: readonly number[], held: readonly number[], byte: number): number {
  const typed = [...held, byte];
  for (let length = Math.min(typed.length, keys.length); length > 0; length--) {
    if (typed.slice(typed.length - length).every((value, index) => value === keys[index])) return length;
  }
  return 0;
}

/**
 * Searches the typed bytes for the detach sequence, which may span several reads. `matchedBefore` is `matched` from the
 * previous scan, or 0.
 */
export function scanForDetach(keys: readonly number[], matchedBefore: number, typed: Uint8Array): DetachScan {
  if (keys.length === 0) return { matched: 0, passed: typed, detached: false };
  const passed: number[] = [];
  let matched = matchedBefore;
  for (const byte of typed) {
    const held = keys.slice(0, matched);
    matched = matchedWith(keys, held, byte);
    passed.push(...[...held, byte].slice(0, held.length + 1 - matched));
    if (matched === keys.length) return { matched: 0, passed: Uint8Array.from(passed), detached: true };
  }
  return { matched, passed: Uint8Array.from(passed), detached: false };
}
