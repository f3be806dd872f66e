/** Terminal control sequences for colours, titles and cursor movement, which are removed. */
const CONTROL =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern matches control characters
  /\u001b\[[0-?]*[ -/]*[@-~]|\u001b\][^\u0007\u001b]*(?:\u0007|\u001b\\)|\u001b[@-_]|[\u0000-\u0008\u000b-\u001f\u007f]/g;

export function plainLine(text: string): string {
  return text.replace(/\r?\n$/, '').replace(CONTROL, '');
}

/** Appends lines, and removes the oldest ones above `limit`. */
export function withLines<Line>(
  lines: readonly Line[],
  more: readonly Line[],
  limit: number,
): readonly Line[] {
  const all = [...lines, ...more];
  return all.length > limit ? all.slice(all.length - limit) : all;
}

export function bytesOf(base64: string): Uint8Array {
  const binary = atob(base64);
  return Uint8Array.from(binary, (character) => character.charCodeAt(0));
}

/** Returns the text of the bytes; undefined if they are not UTF-8, because saving the text would then change them. */
export function editableText(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

export function base64Of(bytes: Uint8Array): string {
  let binary = '';
  for (const byte of bytes) binary += String.fromCharCode(byte);
  return btoa(binary);
}
