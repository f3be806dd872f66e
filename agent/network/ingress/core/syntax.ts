// How text is written in a configuration of HAProxy.

/** Quotes a text as one word of a configuration. Line ends cannot be written, so they become spaces. */
export function quoted(text: string): string {
  return `'${text.replaceAll(/[\r\n\0]/g, ' ').replaceAll("'", "'\\''")}'`;
}

/** Quotes a text for a format string of HAProxy, in which `%` begins a variable. */
export function quotedFormat(text: string): string {
  return quoted(text.replaceAll('%', '%%'));
}

export function section(head: string, lines: readonly string[]): string {
  return [head, ...lines.map((line) => `  ${line}`), ''].join('\n');
}

/** Returns the bytes of a text as HAProxy's converter `hex` writes them, each after `prefix`. */
export function hexOf(text: string, prefix = ''): string {
  const bytes = [...new TextEncoder().encode(text)];
  return bytes.map((byte) => `${prefix}${byte.toString(16).toUpperCase().padStart(2, '0')}`).join('');
}

/** Returns the line that names a comparison with any text. */
export function textAcl(name: string, sample: string, test: 'equals' | 'prefix', text: string): string {
  if (text === '') return `acl ${name} ${quoted(sample)} -m ${test === 'equals' ? 'len 0' : 'found'}`;
  return `acl ${name} ${quoted(`${sample},hex`)} -m ${test === 'equals' ? 'str' : 'beg'} ${hexOf(text)}`;
}

export function isSet(variable: string): string {
  return `{ var(${variable}) -m found }`;
}

/** HAProxy rejects numbers from 2^31 on, also for times in milliseconds. */
const LARGEST_NUMBER = 2_000_000_000;

/** Returns the nearest positive whole number that HAProxy accepts. */
export function wholeNumber(value: number): number {
  return Math.min(LARGEST_NUMBER, Math.max(1, Math.round(value) || 1));
}

/** Returns the line that removes a header of the request in all spellings. Many programs read `_` in its name as `-`. */
export function withoutHeaderLine(name: string): string {
  const pattern = name
    .toLowerCase()
    .replaceAll(/[^a-z0-9]/g, (sign) => ('-_'.includes(sign) ? '[-_]' : hexOf(sign, '\\x')));
  return `http-request del-header ${quoted(`^${pattern}$`)} -m reg`;
}
