import type { Position } from './build-plan.ts';
import type { Syntax } from './source-text.ts';
import { MAX_EXPANSION_DEPTH, problem, quoted, tooLarge, type Word } from './syntax.ts';

export type TemplatePart =
  | {
      readonly kind: 'text';
      readonly text: string;
      /** True when quoted or escaped, so that its blanks do not separate words. */
      readonly isQuoted: boolean;
    }
  | {
      readonly kind: 'variable';
      readonly name: string;
      readonly isQuoted: boolean;
      readonly change: VariableChange;
    };

export type VariableChange =
  | { readonly kind: 'none' }
  /** `:-`, `-`, `:+`, `+`, `:?` or `?`; with the colon, an empty value counts as unset. */
  | {
      readonly kind: 'default' | 'alternative' | 'required';
      readonly emptyIsUnset: boolean;
      readonly word: readonly TemplatePart[];
    }
  | {
      readonly kind: 'cut';
      readonly end: 'front' | 'back';
      readonly isLongest: boolean;
      readonly pattern: readonly TemplatePart[];
    }
  | {
      readonly kind: 'replace';
      readonly isEvery: boolean;
      readonly pattern: readonly TemplatePart[];
      readonly replacement: readonly TemplatePart[];
    };

/** In words, quotes and escapes are syntax; in here-documents, quotes are text. */
export type TemplateMode = 'word' | 'document';

interface Reader {
  readonly text: string;
  readonly mode: TemplateMode;
  readonly escape: string;
  readonly fail: (at: number, message: string) => Error;
  readonly failDepth: (at: number) => Error;
  at: number;
}

const CHANGES: Readonly<Record<string, 'default' | 'alternative' | 'required'>> = {
  '-': 'default',
  '+': 'alternative',
  '?': 'required',
};
const EXPECTED_CHANGE = 'expected }, :-, -, :+, +, :?, ?, #, ##, %, %%, / or //';

function readName(reader: Reader): string {
  const rest = reader.text.slice(reader.at, reader.at + 1_024);
  const name = /^(?:\d+|[@*#?\-$!]|[\p{L}_][\p{L}\p{Nd}_]*)/u.exec(rest)?.[0] ?? '';
  reader.at += name.length;
  return name;
}

function readChange(reader: Reader, start: number, depth: number): VariableChange {
  let sign = reader.text.charAt(reader.at++);
  if (sign === '}') return { kind: 'none' };
  const emptyIsUnset = sign === ':';
  if (emptyIsUnset) sign = reader.text.charAt(reader.at++);
  const kind = CHANGES[sign];
  if (kind !== undefined) return { kind, emptyIsUnset, word: readParts(reader, '}', depth + 1, false) };
  if (!emptyIsUnset && (sign === '#' || sign === '%')) {
    const isLongest = reader.text.charAt(reader.at) === sign;
    if (isLongest) reader.at++;
    const pattern = readParts(reader, '}', depth + 1, true);
    return { kind: 'cut', end: sign === '#' ? 'front' : 'back', isLongest, pattern };
  }
  if (!emptyIsUnset && sign === '/') {
    const isEvery = reader.text.charAt(reader.at) === '/';
    if (isEvery) reader.at++;
    const pattern = readParts(reader, '/', depth + 1, true);
    return { kind: 'replace', isEvery, pattern, replacement: readParts(reader, '}', depth + 1, true) };
  }
  if (sign === '') throw reader.fail(start, 'a variable has no closing brace: expected }');
  throw reader.fail(
    start,
    `unknown operator ${quoted(`${emptyIsUnset ? ':' : ''}${sign}`)} in \${: ${EXPECTED_CHANGE}`,
  );
}

/** Parses a variable at a dollar sign, or the sign itself when no name follows. */
function readVariable(reader: Reader, isQuoted: boolean, depth: number): TemplatePart {
  const start = reader.at++;
  if (reader.text.charAt(reader.at) !== '{') {
    const name = readName(reader);
    if (name === '') return { kind: 'text', text: '$', isQuoted: true };
    return { kind: 'variable', name, isQuoted, change: { kind: 'none' } };
  }
  if (depth >= MAX_EXPANSION_DEPTH) throw reader.failDepth(start);
  reader.at++;
  const name = readName(reader);
  if (name === '') throw reader.fail(start, `a variable in braces has no name: expected \${NAME}`);
  return { kind: 'variable', name, isQuoted, change: readChange(reader, start, depth) };
}

function readDoubleQuoted(reader: Reader, depth: number, keepsEscapes: boolean): readonly TemplatePart[] {
  const start = reader.at - 1;
  const parts: TemplatePart[] = [];
  let text = '';
  for (;;) {
    const character = reader.text.charAt(reader.at);
    if (character === '') throw reader.fail(start, 'missing closing "');
    if (character === '$') {
      parts.push({ kind: 'text', text, isQuoted: true });
      text = '';
      parts.push(readVariable(reader, true, depth));
      continue;
    }
    reader.at++;
    if (character === '"') break;
    const next = reader.text.charAt(reader.at);
    const isEscape = character === reader.escape && next !== '' && ['"', '$', reader.escape].includes(next);
    if (!isEscape || keepsEscapes) text += character;
    if (isEscape) {
      text += next;
      reader.at++;
    }
  }
  parts.push({ kind: 'text', text, isQuoted: true });
  return parts;
}

function readSingleQuoted(reader: Reader): TemplatePart {
  const end = reader.text.indexOf("'", reader.at);
  if (end < 0) throw reader.fail(reader.at - 1, "missing closing '");
  const text = reader.text.slice(reader.at, end);
  reader.at = end + 1;
  return { kind: 'text', text, isQuoted: true };
}

/** Parses up to `end` or the end of the text. `keepsEscapes` is for patterns, whose escapes are parsed later. */
function readParts(
  reader: Reader,
  end: '' | '}' | '/',
  depth: number,
  keepsEscapes: boolean,
): readonly TemplatePart[] {
  const start = reader.at;
  const parts: TemplatePart[] = [];
  let text = '';
  const flush = (): void => {
    if (text !== '') parts.push({ kind: 'text', text, isQuoted: false });
    text = '';
  };
  while (reader.at < reader.text.length) {
    const character = reader.text.charAt(reader.at);
    if (character === end) break;
    if (character === '$') {
      flush();
      parts.push(readVariable(reader, false, depth));
      continue;
    }
    reader.at++;
    if (reader.mode === 'word' && (character === '"' || character === "'")) {
      flush();
      if (character === "'") parts.push(readSingleQuoted(reader));
      else parts.push(...readDoubleQuoted(reader, depth, keepsEscapes));
    } else if (character === reader.escape) {
      flush();
      const next = reader.text.charAt(reader.at++);
      const escaped = keepsEscapes ? `${character}${next}` : next;
      if (escaped !== '') parts.push({ kind: 'text', text: escaped, isQuoted: true });
    } else {
      text += character;
    }
  }
  if (end !== '' && reader.at >= reader.text.length) {
    throw reader.fail(Math.max(0, start - 1), `a variable has no closing brace: expected ${end}`);
  }
  if (end !== '') reader.at++;
  flush();
  return parts;
}

/** Parses a word with variables, quotes and escapes like Docker's shell lexer. Throws INVALID_ARGUMENT. */
export function readTemplate(word: Word, syntax: Syntax, mode: TemplateMode): readonly TemplatePart[] {
  const positionOf = (at: number): Position => positionInWord(word, at);
  const reader: Reader = {
    text: word.text,
    mode,
    // Here-documents are shell text, so `# escape=` does not apply.
    escape: mode === 'document' ? '\\' : syntax.escape,
    fail: (at, message) => problem(syntax.file, positionOf(at), message),
    failDepth: (at) => tooLarge(syntax.file, positionOf(at), `more than ${MAX_EXPANSION_DEPTH} nested \${`),
    at: 0,
  };
  return readParts(reader, '', 0, false);
}

/** Returns the file position of an offset in a word, which may span several lines. */
function positionInWord(word: Word, at: number): Position {
  const before = word.text.slice(0, at);
  const lines = before.split('\n').length - 1;
  if (lines === 0) return { line: word.position.line, column: word.position.column + at };
  return { line: word.position.line + lines, column: at - before.lastIndexOf('\n') };
}
