import type { Position } from './build-plan.ts';
import {
  type HereDocument,
  MAX_DOCKERFILE_LENGTH,
  MAX_DOCUMENT_LENGTH,
  MAX_DOCUMENTS,
  MAX_INSTRUCTION_LENGTH,
  problem,
  quoted,
  tooLarge,
  type Word,
} from './syntax.ts';

interface Segment {
  readonly offset: number;
  readonly position: Position;
}

/** A logical line that keeps the original position of its characters. */
export interface SourceText {
  readonly text: string;
  /** Sorted by offset; the first segment is at offset 0. */
  readonly segments: readonly Segment[];
}

/** Returns the position of a character, or of the end of the text. */
export function positionAt(source: SourceText, offset: number): Position {
  let low = 0;
  let high = source.segments.length - 1;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if ((source.segments[middle]?.offset ?? 0) > offset) high = middle - 1;
    else low = middle;
  }
  const found = source.segments[low] ?? { offset: 0, position: { line: 1, column: 1 } };
  return { line: found.position.line, column: found.position.column + offset - found.offset };
}

export function sliceSource(source: SourceText, start: number, end = source.text.length): SourceText {
  const inside = source.segments.filter((segment) => segment.offset > start && segment.offset < end);
  return {
    text: source.text.slice(start, end),
    segments: [
      { offset: 0, position: positionAt(source, start) },
      ...inside.map(({ offset, position }) => ({ offset: offset - start, position })),
    ],
  };
}

export function trimSource(source: SourceText): SourceText {
  const { text } = source;
  const start = text.length - text.trimStart().length;
  return sliceSource(source, start, Math.max(start, text.trimEnd().length));
}

export function wordOf(source: SourceText): Word {
  return { text: source.text, position: positionAt(source, 0) };
}

/** Splits at all whitespace, even inside quotes. */
export function splitAtBlanks(source: SourceText): readonly Word[] {
  return [...source.text.matchAll(/\S+/g)].map((match) => ({
    text: match[0],
    position: positionAt(source, match.index),
  }));
}

/** Splits at unquoted blanks; quotes and escapes stay. */
export function splitWords(source: SourceText, escapeSign: string): readonly Word[] {
  const { text } = source;
  const words: Word[] = [];
  let start = -1;
  let quote = '';
  for (let at = 0; at < text.length; at++) {
    const character = text.charAt(at);
    const isBlank = quote === '' && /\s/.test(character);
    if (isBlank && start >= 0)
      words.push({ text: text.slice(start, at), position: positionAt(source, start) });
    if (isBlank) start = -1;
    else if (start < 0) start = at;
    if (character === escapeSign && quote !== "'") at++;
    else if (quote !== '' && character === quote) quote = '';
    else if (quote === '' && (character === '"' || character === "'")) quote = character;
  }
  if (start >= 0) words.push({ text: text.slice(start), position: positionAt(source, start) });
  return words;
}

export interface Syntax {
  readonly file: string;
  readonly escape: string;
}

export interface LogicalLine {
  readonly source: SourceText;
  /** The index of the first line after this logical line. */
  readonly next: number;
  /** The first empty line between continued ones; null = none. */
  readonly emptyLine: Position | null;
}

/** Splits at line feeds. Carriage returns stay here; `readLogicalLine` removes them. */
export function splitLines(text: string, file: string): readonly string[] {
  if (text.length > MAX_DOCKERFILE_LENGTH) {
    throw tooLarge(
      file,
      { line: 1, column: 1 },
      `the file is longer than ${MAX_DOCKERFILE_LENGTH} characters`,
    );
  }
  return text.replace(/^\uFEFF/, '').split('\n');
}

/** Returns a continued line without the escape at its end; null when it is not continued. */
function stripContinuation(line: string, escapeSign: string): string | null {
  const text = line.trimEnd();
  if (!text.endsWith(escapeSign) || text.at(-2) === escapeSign) return null;
  return text.slice(0, -1);
}

function isSkipped(line: string): boolean {
  const text = line.trimStart();
  return text === '' || text.startsWith('#');
}

/** Returns the first instruction at or after line `start`, with continued lines joined; null at the end of the file. */
export function readLogicalLine(lines: readonly string[], start: number, syntax: Syntax): LogicalLine | null {
  let first = start;
  while (first < lines.length && isSkipped(lines[first] ?? '')) first++;
  if (first >= lines.length) return null;
  const segments: { offset: number; position: Position }[] = [];
  let text = '';
  let emptyLine: Position | null = null;
  let continues = true;
  let at = first;
  for (; continues && at < lines.length; at++) {
    const line = lines[at] ?? '';
    if (at > first && isSkipped(line)) {
      if (line.trim() === '') emptyLine ??= { line: at + 1, column: 1 };
      continue;
    }
    const indent = at === first ? line.length - line.trimStart().length : 0;
    const stripped = stripContinuation(line, syntax.escape);
    continues = stripped !== null;
    segments.push({ offset: text.length, position: { line: at + 1, column: indent + 1 } });
    text += (stripped ?? line.replace(/\r$/, '')).slice(indent);
    if (text.length > MAX_INSTRUCTION_LENGTH) {
      const position = { line: first + 1, column: 1 };
      throw tooLarge(
        syntax.file,
        position,
        `the instruction is longer than ${MAX_INSTRUCTION_LENGTH} characters`,
      );
    }
  }
  return { source: { text, segments }, next: at, emptyLine };
}

/** A mark such as `<<EOF`, `<<-EOF`, `3<<"EOF"` or `<< EOF`. */
interface DocumentMark {
  /** The end marker without quotes. */
  readonly name: string;
  readonly expands: boolean;
  readonly dropsTabs: boolean;
  readonly start: number;
  readonly end: number;
}

interface ShellWord {
  readonly text: string;
  readonly start: number;
  /** True inside `$((…))`, where `<<` shifts bits. */
  readonly isArithmetic: boolean;
}

/** Splits a line into words, keeping quotes and backslashes. Like BuildKit, leaves an unclosed quote to the shell. */
function shellWords(text: string): readonly ShellWord[] {
  const words: ShellWord[] = [];
  let start = -1;
  let quote = '';
  let depth = 0;
  let isArithmetic = false;
  for (let at = 0; at <= text.length; at++) {
    const character = text.charAt(at);
    if (quote === '' && (character === '' || /\s/.test(character))) {
      if (start >= 0) words.push({ text: text.slice(start, at), start, isArithmetic });
      start = -1;
      continue;
    }
    if (start < 0) {
      start = at;
      isArithmetic = depth > 0;
    }
    if (character === '\\' && quote !== "'") at++;
    else if (quote !== '') quote = character === quote ? '' : quote;
    else if (character === '"' || character === "'") quote = character;
    else if (character === '(' && (depth > 0 || text.charAt(at + 1) === '(')) depth++;
    else if (character === ')' && depth > 0) depth--;
  }
  return quote === '' ? words : [];
}

function unquote(written: string): string {
  return written.replace(
    /'([^']*)'|"((?:\\.|[^"\\])*)"|\\(.?)/gs,
    (_, single?: string, double?: string, escaped?: string) =>
      single ?? double?.replace(/\\(["$\\])/g, '$1') ?? escaped ?? '',
  );
}

/** Returns the mark that begins with a word; its name may be the next word. */
function readMark(word: ShellWord, nextWord: ShellWord | undefined): DocumentMark | null {
  const match = /^\d*<<(-?)([^<]*)$/s.exec(word.text);
  if (match === null || word.isArithmetic) return null;
  let written = match[2] ?? '';
  let last = word;
  if (written === '') {
    // A number after a blank is not a name: `1 << 3` shifts bits.
    if (nextWord === undefined || /^\d|</.test(nextWord.text)) return null;
    written = nextWord.text;
    last = nextWord;
  }
  const name = unquote(written);
  if (name === '') return null;
  return {
    name,
    // As in BuildKit, quotes disable the expansion of the document, but a backslash does not.
    expands: !/["']/.test(written.replace(/\\./gs, '')),
    dropsTabs: match[1] === '-',
    start: word.start,
    end: last.start + last.text.length,
  };
}

/** Returns the here-document marks of a line, ignoring `<<<`, `$((1 << 3))` and quoted text. */
export function findDocumentMarks(text: string): readonly DocumentMark[] {
  if (!text.includes('<<')) return [];
  const words = shellWords(text);
  return words.flatMap((word, index) => readMark(word, words[index + 1]) ?? []);
}

function readDocument(
  lines: readonly string[],
  start: number,
  mark: DocumentMark,
  source: SourceText,
  syntax: Syntax,
): { readonly document: HereDocument; readonly next: number } {
  const { name, expands, dropsTabs } = mark;
  const position = positionAt(source, mark.start);
  const content: string[] = [];
  let length = 0;
  for (let at = start; ; at++) {
    const raw = lines[at];
    if (raw === undefined) {
      const indentedEnd = lines.findIndex((line, index) => index >= start && line.trim() === name);
      const cause = indentedEnd < 0 ? '' : ` without the blanks in line ${indentedEnd + 1}`;
      const reason = `the here-document has no end: expected a line ${quoted(name)}${cause}`;
      throw problem(syntax.file, position, reason);
    }
    const line = dropsTabs ? raw.replace(/^\t+/, '') : raw;
    if (line.replace(/\r$/, '') === name) {
      return { document: { name, content: content.join(''), expands, position }, next: at + 1 };
    }
    content.push(`${line}\n`);
    length += line.length + 1;
    if (length > MAX_DOCUMENT_LENGTH) {
      const reason = `the here-document is longer than ${MAX_DOCUMENT_LENGTH} characters`;
      throw tooLarge(syntax.file, position, reason);
    }
  }
}

export function readDocuments(
  lines: readonly string[],
  start: number,
  source: SourceText,
  syntax: Syntax,
): { readonly documents: readonly HereDocument[]; readonly next: number } {
  const documents: HereDocument[] = [];
  let next = start;
  for (const mark of findDocumentMarks(source.text)) {
    if (documents.length === MAX_DOCUMENTS) {
      const reason = `more than ${MAX_DOCUMENTS} here-documents in one instruction`;
      throw tooLarge(syntax.file, positionAt(source, mark.start), reason);
    }
    const found = readDocument(lines, next, mark, source, syntax);
    documents.push(found.document);
    next = found.next;
  }
  return { documents, next };
}
