import { TemplateFault } from './fault.ts';

/** A token between `{{` and `}}`. */
export interface Token {
  readonly kind: 'text' | 'number' | 'field' | 'variable' | 'word' | 'dot' | 'mark';
  /** The content of a string, the name of a field without its dot, or else the source text. */
  readonly text: string;
  readonly at: number;
  /** True if no space precedes the token: `.A.B` is one value, but `.A .B` is two. */
  readonly glued: boolean;
}

/** Literal text, or an action with its tokens. */
export type Segment =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'action'; readonly tokens: readonly Token[]; readonly at: number; readonly end: number };

const WHITESPACE = /[ \t\r\n]*/y;
const COMMENT = /\{\{(?:-[ \t\r\n])?\/\*/y;
const COMMENT_END = /\*\/(?:[ \t\r\n]-)?\}\}/y;
const ESCAPES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    a: '\x07',
    b: '\b',
    f: '\f',
    n: '\n',
    r: '\r',
    t: '\t',
    v: '\v',
    '\\': '\\',
    '"': '"',
    "'": "'",
  }),
);
const ESCAPE = /\\(?:x([\da-fA-F]{2})|u([\da-fA-F]{4})|U([\da-fA-F]{8})|([0-7]{3})|(.))/gs;

type TokenPattern = readonly [kind: Token['kind'] | 'quoted' | 'raw' | 'character', pattern: RegExp];

function makeTokenPatterns(): readonly TokenPattern[] {
  return [
    ['quoted', /"(?:[^"\\\n]|\\.)*"/y],
    ['raw', /`[^`]*`/y],
    ['character', /'(?:[^'\\\n]|\\.)+'/y],
    [
      'number',
      /[+-]?(?:0[xX][\da-fA-F_]+|0[bB][01_]+|0[oO][0-7_]+|(?:\d[\d_]*(?:\.[\d_]*)?|\.\d[\d_]*)(?:[eE][+-]?\d+)?)/y,
    ],
    ['field', /\.[\p{L}_][\p{L}\p{Nd}_]*/uy],
    ['variable', /\$[\p{L}\p{Nd}_]*/uy],
    ['word', /[\p{L}_][\p{L}\p{Nd}_]*/uy],
    ['mark', /:=|[=(),|]/y],
    ['dot', /\./y],
  ];
}

/** Created lazily, because compiling these patterns would slow down commands that use no template. */
let tokenPatterns: readonly TokenPattern[] | undefined;

function matchAt(pattern: RegExp, text: string, position: number): string | undefined {
  pattern.lastIndex = position;
  return pattern.exec(text)?.[0];
}

function unquote(constant: string, at: number): string {
  const unknownEscape = (sequence: string) =>
    new TemplateFault(`unknown escape sequence ${sequence}`, at, 'write \\\\ for a backslash');
  return constant
    .slice(1, -1)
    .replace(ESCAPE, (sequence, ...[x, u, U, octal, letter]: (string | undefined)[]) => {
      const hexadecimal = x ?? u ?? U;
      const code =
        hexadecimal === undefined ? Number.parseInt(octal ?? '', 8) : Number.parseInt(hexadecimal, 16);
      if (code > 0x10ffff) throw unknownEscape(sequence);
      const text = Number.isNaN(code) ? ESCAPES.get(letter ?? '') : String.fromCodePoint(code);
      if (text === undefined || sequence === (constant.startsWith('"') ? "\\'" : '\\"'))
        throw unknownEscape(sequence);
      return text;
    });
}

function readToken(
  text: string,
  position: number,
  glued: boolean,
): { readonly token: Token; readonly end: number } {
  tokenPatterns ??= makeTokenPatterns();
  for (const [kind, pattern] of tokenPatterns) {
    const found = matchAt(pattern, text, position);
    if (found === undefined) continue;
    const end = position + found.length;
    const common = { at: position, glued };
    if (kind === 'quoted') return { token: { kind: 'text', text: unquote(found, position), ...common }, end };
    if (kind === 'raw') return { token: { kind: 'text', text: found.slice(1, -1), ...common }, end };
    if (kind === 'character') {
      const character = unquote(found, position);
      if ([...character].length !== 1)
        throw new TemplateFault(
          `${found} is more than one character`,
          position,
          'write strings in double quotes',
        );
      return { token: { kind: 'number', text: String(character.codePointAt(0)), ...common }, end };
    }
    // `1a` and `.A$` are invalid.
    const isComplete =
      !['number', 'field', 'variable', 'word'].includes(kind) ||
      !/[\p{L}\p{Nd}_$"'`]/u.test(text.charAt(end));
    if (!isComplete) break;
    return { token: { kind, text: kind === 'field' ? found.slice(1) : found, ...common }, end };
  }
  const rest = text.slice(position).split('}}', 1)[0] ?? '';
  if (/^[{}]/.test(rest)) throw new TemplateFault('unclosed action', position, 'close it with "}}"');
  throw new TemplateFault(
    `unexpected ${JSON.stringify(rest.slice(0, 20))}`,
    position,
    'write strings in double quotes',
  );
}

interface Action {
  readonly tokens: readonly Token[];
  readonly end: number;
  readonly trimsAfter: boolean;
}

/** Returns the tokens from `position` to the closing braces. */
function readAction(text: string, start: number, position: number): Action {
  const tokens: Token[] = [];
  for (let at = position; ;) {
    const whitespace = matchAt(WHITESPACE, text, at) ?? '';
    at += whitespace.length;
    if (text.startsWith('}}', at)) return { tokens, end: at + 2, trimsAfter: false };
    if (whitespace !== '' && text.startsWith('-}}', at)) return { tokens, end: at + 3, trimsAfter: true };
    if (at >= text.length) throw new TemplateFault('unclosed action', start, 'close it with "}}"');
    const { token, end } = readToken(text, at, whitespace === '');
    tokens.push(token);
    at = end;
  }
}

function readComment(text: string, start: number, position: number): Action {
  const end = text.indexOf('*/', position);
  if (end < 0) throw new TemplateFault('unclosed comment', start, 'close it with "*/}}"');
  const closing = matchAt(COMMENT_END, text, end);
  if (closing === undefined) throw new TemplateFault('a comment must be alone between "{{" and "}}"', start);
  return { tokens: [], end: end + closing.length, trimsAfter: closing.includes('-') };
}

/**
 * Splits a template into text and actions. `{{- ` and ` -}}` trim the adjacent whitespace; comments are dropped.
 * `convertText` changes the text outside of actions. Throws TemplateFault.
 */
export function splitTemplate(
  text: string,
  convertText: (text: string) => string = (plain) => plain,
): readonly Segment[] {
  const segments: Segment[] = [];
  let position = 0;
  let isTrimming = false;
  while (position < text.length) {
    const start = text.indexOf('{{', position);
    const between = convertText(text.slice(position, start < 0 ? text.length : start));
    const startTrimmed = isTrimming ? between.replace(/^[ \t\r\n]+/, '') : between;
    const trimsBefore = start >= 0 && /^-[ \t\r\n]/.test(text.slice(start + 2, start + 4));
    const literal = trimsBefore ? trimEnd(startTrimmed) : startTrimmed;
    if (literal !== '') segments.push({ kind: 'text', text: literal });
    if (start < 0) break;
    const comment = matchAt(COMMENT, text, start);
    const action =
      comment === undefined
        ? readAction(text, start, start + (trimsBefore ? 3 : 2))
        : readComment(text, start, start + comment.length);
    if (comment === undefined)
      segments.push({ kind: 'action', tokens: action.tokens, at: start, end: action.end });
    isTrimming = action.trimsAfter;
    position = action.end;
  }
  return segments;
}

/** Removes trailing whitespace. Uses a loop, because a regular expression would take quadratic time. */
function trimEnd(text: string): string {
  let end = text.length;
  while (end > 0 && ' \t\r\n'.includes(text.charAt(end - 1))) end--;
  return text.slice(0, end);
}
