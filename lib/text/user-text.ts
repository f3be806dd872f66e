import { invalidArgument, SkepError } from '../errors.ts';
import { joinBytes } from './units.ts';

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

const BYTE_ORDER_MARKS: readonly (readonly [mark: readonly number[], encoding: Encoding])[] = [
  [[0xef, 0xbb, 0xbf], 'utf-8'],
  [[0xff, 0xfe], 'utf-16le'],
  [[0xfe, 0xff], 'utf-16be'],
];
const LINE_FEED = 0x0a;

function markedEncoding(bytes: Uint8Array): Encoding | undefined {
  return BYTE_ORDER_MARKS.find(([mark]) => mark.every((byte, index) => bytes[index] === byte))?.[1];
}

/** Detects UTF-16 without a byte-order mark: Latin text has a zero in every other byte. */
function unmarkedEncoding(bytes: Uint8Array): Encoding {
  if (bytes.length < 2 || bytes.length % 2 !== 0) return 'utf-8';
  if (bytes[0] !== 0 && bytes[1] === 0) return 'utf-16le';
  return bytes[0] === 0 && bytes[1] !== 0 ? 'utf-16be' : 'utf-8';
}

function firstBadLine(bytes: Uint8Array): number {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  let start = 0;
  for (let line = 1; ; line++) {
    const end = bytes.indexOf(LINE_FEED, start);
    try {
      decoder.decode(bytes.subarray(start, end === -1 ? bytes.length : end));
    } catch {
      return line;
    }
    if (end === -1) return line;
    start = end + 1;
  }
}

/**
 * Decodes a file saved by a user, in UTF-8 or (as on Windows) UTF-16, and drops the byte-order mark. Line endings are
 * unchanged. Throws INVALID_ARGUMENT for other encodings and binary files; `what` names the file in the message.
 */
export function decodeUserText(bytes: Uint8Array, what: string): string {
  const encoding = markedEncoding(bytes) ?? unmarkedEncoding(bytes);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (cause) {
    const place = encoding === 'utf-8' ? `line ${firstBadLine(bytes)} of ${what}` : what;
    throw invalidArgument(`${place} is not valid ${encoding.toUpperCase()}`, {
      cause,
      help: 'the file may use an older encoding such as Latin-1: save it as UTF-8',
    });
  }
  const zero = text.indexOf('\0');
  if (zero === -1) return text;
  const line = text.slice(0, zero).split('\n').length;
  throw invalidArgument(`line ${line} of ${what} contains a NUL character`, {
    help: 'save it as UTF-8',
  });
}

/**
 * The size limit for environment files, Dockerfiles, profiles and logins. A file of this size fits in one gRPC message.
 */
export const MAX_USER_TEXT_BYTES = 4 * 1024 * 1024;

/** Collects at most `maxBytes` of a file or of standard input; `what` names the file in errors. */
export function createByteGatherer(what: string, maxBytes = MAX_USER_TEXT_BYTES) {
  const pieces: Uint8Array[] = [];
  let length = 0;
  return {
    /** Throws RESOURCE_EXHAUSTED as soon as the limit is exceeded, to stop endless input. */
    add: (piece: Uint8Array) => {
      length += piece.length;
      if (length > maxBytes)
        throw new SkepError('RESOURCE_EXHAUSTED', `${what} is larger than ${maxBytes} bytes`);
      pieces.push(piece);
    },
    bytes: (): Uint8Array => joinBytes(pieces),
  };
}

/** Converts the carriage returns of old Mac files to line feeds; other text is unchanged. */
export function withLineFeeds(text: string): string {
  return text.includes('\n') ? text : text.replaceAll('\r', '\n');
}

/** Splits text into lines, with the line endings of Unix, Windows or old Macs. */
export function linesOf(text: string): readonly string[] {
  return withLineFeeds(text)
    .split('\n')
    .map((line) => line.replace(/\r$/, ''));
}

/** Words with a larger distance are not typos of each other. */
const MAX_DISTANCE = 2;
/** Longer words are not compared. */
const MAX_LENGTH = 40;

/** Returns the number of insertions, deletions, replacements and swaps between two words (optimal string alignment). */
function distance(left: string, right: string): number {
  let previousRow: readonly number[] = [];
  let row: readonly number[] = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (let i = 1; i <= left.length; i++) {
    const next = [i];
    for (let j = 1; j <= right.length; j++) {
      const replaced = (row[j - 1] ?? 0) + (left[i - 1] === right[j - 1] ? 0 : 1);
      const isSwap = i > 1 && j > 1 && left[i - 1] === right[j - 2] && left[i - 2] === right[j - 1];
      const swapped = isSwap ? (previousRow[j - 2] ?? 0) + 1 : replaced;
      next.push(Math.min(replaced, swapped, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1));
    }
    previousRow = row;
    row = next;
  }
  return row[right.length] ?? 0;
}

/** Returns the known word that was probably meant; null if none is similar. */
export function nearestWord(
  word: string,
  known: readonly string[],
  maxDistance = MAX_DISTANCE,
): string | null {
  if (word.length > MAX_LENGTH) return null;
  let best: string | null = null;
  let bestDistance = maxDistance + 1;
  for (const candidate of known) {
    const found = distance(word.toLowerCase(), candidate.toLowerCase());
    // Fewer than half of the letters may differ, or a short word would match nearly every other short word.
    if (found < bestDistance && found < candidate.length / 2) {
      best = candidate;
      bestDistance = found;
    }
  }
  return best;
}
