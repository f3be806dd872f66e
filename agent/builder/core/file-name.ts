import { isUtf8 } from 'node:buffer';

/** A byte that is not valid UTF-8 is decoded as FIRST_SURROGATE + byte, a lone surrogate that no valid text has. */
const FIRST_SURROGATE = 0xdc00;
const SURROGATES = /([\udc80-\udcff])/u;
const LONGEST_CHARACTER_BYTES = 4;

function decodeInvalid(bytes: Buffer): string {
  let text = '';
  for (let at = 0; at < bytes.length;) {
    let length = 1;
    while (length <= LONGEST_CHARACTER_BYTES && !isUtf8(bytes.subarray(at, at + length))) length++;
    const isCharacter = length <= LONGEST_CHARACTER_BYTES && at + length <= bytes.length;
    text += isCharacter
      ? bytes.toString('utf8', at, at + length)
      : String.fromCharCode(FIRST_SURROGATE + (bytes[at] ?? 0));
    at += isCharacter ? length : 1;
  }
  return text;
}

/** Decodes NUL-separated file names. `encodeNames` restores the exact bytes, even of names that are not UTF-8. */
export function decodeNames(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString('utf8');
  const names: string[] = [];
  for (let start = 0; start <= bytes.length;) {
    const found = bytes.indexOf(0, start);
    const end = found === -1 ? bytes.length : found;
    const name = bytes.subarray(start, end);
    names.push(isUtf8(name) ? name.toString('utf8') : decodeInvalid(name));
    start = end + 1;
  }
  return names.join('\0');
}

export function encodeNames(text: string): Buffer {
  if (!SURROGATES.test(text)) return Buffer.from(text);
  return Buffer.concat(
    text
      .split(SURROGATES)
      .map((part, index) =>
        index % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - FIRST_SURROGATE),
      ),
  );
}

/** Encodes a path as an argument of the native helper (build.h); `%` and non-UTF-8 bytes become `%XX`. */
export function pathArgument(path: string): string {
  return path.replace(/%|[\udc80-\udcff]/gu, (character) => {
    const code = character.charCodeAt(0);
    return `%${(code === 0x25 ? code : code - FIRST_SURROGATE).toString(16).padStart(2, '0')}`;
  });
}
