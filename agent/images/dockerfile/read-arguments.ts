import { tryOr } from '../../../lib/errors.ts';
import { checkWord } from './expand.ts';
import {
  positionAt,
  type SourceText,
  type Syntax,
  splitAtBlanks,
  splitWords,
  wordOf,
} from './source-text.ts';
import { type ArgumentDeclaration, type Command, type Pair, problem, quoted, type Word } from './syntax.ts';

/** Parses `["a", "b"]`; null when it is not JSON. Throws INVALID_ARGUMENT for a list with anything but strings. */
export function readExecForm(source: SourceText, syntax: Syntax): readonly string[] | null {
  if (!source.text.startsWith('[')) return null;
  const value: unknown = tryOr(() => JSON.parse(source.text), null);
  if (!Array.isArray(value)) return null;
  const texts = value.filter((item) => typeof item === 'string');
  if (texts.length !== value.length) {
    const place = positionAt(source, 0);
    throw problem(syntax.file, place, 'invalid list: expected ["…", "…"]');
  }
  if (texts.some((text) => text.includes('\0'))) {
    throw problem(syntax.file, positionAt(source, 0), 'an argument contains a zero byte');
  }
  return texts;
}

export function readCommand(source: SourceText, syntax: Syntax): Command {
  const argv = readExecForm(source, syntax);
  return argv === null ? { kind: 'shell', line: source.text } : { kind: 'exec', argv };
}

export function readList(source: SourceText, syntax: Syntax): readonly Word[] {
  const list = readExecForm(source, syntax);
  if (list === null) {
    const words = splitAtBlanks(source);
    for (const word of words) checkWord(word, syntax);
    return words;
  }
  // JSON parsing has removed one level of quotes. As in Docker, expansion later removes another.
  const position = positionAt(source, 0);
  const words = list.map((text) => ({ text, position }));
  for (const word of words) checkWord(word, syntax);
  return words;
}

export function readOneWord(source: SourceText, what: string, syntax: Syntax): Word {
  const word = wordOf(source);
  if (word.text === '') throw problem(syntax.file, word.position, `${what} is missing`);
  checkWord(word, syntax);
  return word;
}

function shifted(word: Word, by: number): Word['position'] {
  return { line: word.position.line, column: word.position.column + by };
}

function splitPair(word: Word, name: string, syntax: Syntax): Pair {
  const equals = word.text.indexOf('=');
  if (equals < 0) {
    throw problem(syntax.file, word.position, `${name} ${quoted(word.text)}: expected name=value`);
  }
  if (equals === 0)
    throw problem(syntax.file, word.position, `${name} ${quoted(word.text)}: the name is missing`);
  return {
    name: { text: word.text.slice(0, equals), position: word.position },
    value: { text: word.text.slice(equals + 1), position: shifted(word, equals + 1) },
  };
}

/** Parses `a=1 b="two words"`, or the old form `a the rest of the line`. */
export function readPairs(source: SourceText, name: string, syntax: Syntax): readonly Pair[] {
  const words = splitWords(source, syntax.escape);
  const [first] = words;
  if (first === undefined) throw problem(syntax.file, positionAt(source, 0), `${name}: expected name=value`);
  const pairs: Pair[] = [];
  if (first.text.includes('=')) {
    pairs.push(...words.map((word) => splitPair(word, name, syntax)));
  } else {
    const rest = source.text.slice(first.text.length);
    const value = rest.trim();
    if (value === '') {
      throw problem(
        syntax.file,
        first.position,
        `${name} ${quoted(first.text)} has no value: expected name=value`,
      );
    }
    const start = source.text.length - rest.trimStart().length;
    pairs.push({ name: first, value: { text: value, position: positionAt(source, start) } });
  }
  for (const pair of pairs) {
    checkWord(pair.name, syntax);
    checkWord(pair.value, syntax);
  }
  return pairs;
}

/** Parses the declarations of an ARG instruction, such as `a b=1`. */
export function readDeclarations(source: SourceText, syntax: Syntax): readonly ArgumentDeclaration[] {
  const words = splitWords(source, syntax.escape);
  if (words.length === 0) {
    throw problem(syntax.file, positionAt(source, 0), 'ARG: expected NAME or NAME=DEFAULT');
  }
  return words.map((word) => {
    const isPair = word.text.includes('=');
    const { name, value } = isPair ? splitPair(word, 'ARG', syntax) : { name: word, value: null };
    if (!/^[A-Za-z_][\w.-]*$/.test(name.text)) {
      throw problem(
        syntax.file,
        name.position,
        `ARG ${quoted(name.text)}: expected a name of letters, digits and underscores`,
      );
    }
    if (value !== null) checkWord(value, syntax);
    return { name, value };
  });
}
