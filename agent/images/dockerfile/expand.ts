import type { Syntax } from './source-text.ts';
import {
  MAX_EXPANDED_LENGTH,
  MAX_PATTERN_STEPS,
  MAX_VALUE_LENGTH,
  problem,
  tooLarge,
  type Word,
} from './syntax.ts';
import { readTemplate, type TemplateMode, type TemplatePart, type VariableChange } from './template.ts';

export interface ExpansionBudget extends StepBudget {
  charactersLeft: number;
}

export function createExpansionBudget(): ExpansionBudget {
  return { stepsLeft: MAX_PATTERN_STEPS, charactersLeft: MAX_EXPANDED_LENGTH };
}

export interface Scope {
  readonly syntax: Syntax;
  readonly values: ReadonlyMap<string, string>;
  readonly budget: ExpansionBudget;
}

interface Piece {
  readonly text: string;
  readonly isQuoted: boolean;
}

/** Counts an expanded text towards the limits, and returns it. */
function chargeBudget(scope: Scope, word: Word, text: string, limit: number): string {
  scope.budget.charactersLeft -= text.length;
  if (text.length > limit) {
    throw tooLarge(
      scope.syntax.file,
      word.position,
      `this text is longer than ${limit} characters after replacing variables`,
    );
  }
  if (scope.budget.charactersLeft < 0) {
    throw tooLarge(
      scope.syntax.file,
      word.position,
      `the instructions of this stage exceed ${MAX_EXPANDED_LENGTH} characters after replacing variables`,
    );
  }
  return text;
}

type Evaluate = (parts: readonly TemplatePart[]) => string;

/** Expands `${a#pattern}`, `${a/pattern/text}` and similar changes of a value. */
function changeByPattern(
  { syntax, budget }: Scope,
  word: Word,
  value: string,
  change: Extract<VariableChange, { kind: 'cut' | 'replace' }>,
  evaluate: Evaluate,
): string {
  const pattern = readShellPattern(evaluate(change.pattern));
  let result: string;
  if (change.kind === 'replace') {
    const replacement = evaluate(change.replacement).replace(/\\([}/])/g, '$1');
    result = replaceMatches(value, pattern, replacement, change.isEvery, budget);
  } else {
    const cut = change.end === 'front' ? cutFront : cutEnd;
    result = cut(value, pattern, change.isLongest, budget);
  }
  if (budget.stepsLeft >= 0) return result;
  throw tooLarge(syntax.file, word.position, 'the patterns of this stage take too long to match');
}

function changeValue(
  scope: Scope,
  word: Word,
  name: string,
  change: Exclude<VariableChange, { kind: 'none' }>,
): string {
  const value = scope.values.get(name);
  const evaluate: Evaluate = (parts) => joinParts(scope, word, parts, MAX_VALUE_LENGTH);
  if (change.kind === 'cut' || change.kind === 'replace')
    return changeByPattern(scope, word, value ?? '', change, evaluate);
  const isSet = value !== undefined && !(change.emptyIsUnset && value === '');
  if (change.kind === 'alternative') return isSet ? evaluate(change.word) : '';
  if (isSet) return value;
  const text = evaluate(change.word);
  if (change.kind === 'default') return text;
  const reason = value === undefined ? 'must not be unset' : 'must not be empty';
  throw problem(scope.syntax.file, word.position, `${name}: ${text === '' ? reason : text}`);
}

function evaluateParts(
  scope: Scope,
  word: Word,
  parts: readonly TemplatePart[],
  limit: number,
): readonly Piece[] {
  return parts.map((part) => {
    if (part.kind === 'text') return part;
    const text =
      part.change.kind === 'none'
        ? (scope.values.get(part.name) ?? '')
        : changeValue(scope, word, part.name, part.change);
    return { text: chargeBudget(scope, word, text, limit), isQuoted: part.isQuoted };
  });
}

function joinParts(scope: Scope, word: Word, parts: readonly TemplatePart[], limit: number): string {
  const pieces = evaluateParts(scope, word, parts, limit);
  return chargeBudget(scope, word, pieces.map((piece) => piece.text).join(''), limit);
}

/** Expands variables and removes quotes; blanks stay. */
export function expandWord(scope: Scope, word: Word): string {
  return joinParts(scope, word, readTemplate(word, scope.syntax, 'word'), MAX_VALUE_LENGTH);
}

/** Expands the variables of a here-document; quotes stay. */
export function expandDocument(scope: Scope, word: Word, limit: number): string {
  return joinParts(scope, word, readTemplate(word, scope.syntax, 'document'), limit);
}

/** Expands a word, and splits it where the value of an unquoted variable contains whitespace. */
export function expandWords(scope: Scope, word: Word): readonly string[] {
  const pieces = evaluateParts(scope, word, readTemplate(word, scope.syntax, 'word'), MAX_VALUE_LENGTH);
  const words: string[] = [];
  let current = '';
  for (const piece of pieces) {
    const parts = piece.isQuoted ? [piece.text] : piece.text.split(/\s+/);
    for (const [index, part] of parts.entries()) {
      if (index > 0 && current !== '') {
        words.push(current);
        current = '';
      }
      current += part;
    }
  }
  if (current !== '') words.push(current);
  return words;
}

/** Checks the syntax of a word without expanding its variables. Throws if it is invalid. */
export function checkWord(word: Word, syntax: Syntax, mode: TemplateMode = 'word'): void {
  readTemplate(word, syntax, mode);
}

/** A pattern element: any number of characters, any character, or this character. */
type PatternToken =
  | { readonly kind: 'run' }
  | { readonly kind: 'one' }
  | { readonly kind: 'character'; readonly character: string };

/** The remaining number of pattern-matching steps. Once it is negative, nothing matches. */
interface StepBudget {
  stepsLeft: number;
}

/** Parses `*`, `?` and text; a backslash escapes the next character. Like BuildKit, does not support `[…]`. */
function readShellPattern(text: string): readonly PatternToken[] {
  const tokens: PatternToken[] = [];
  const characters = Array.from(text);
  for (let at = 0; at < characters.length; at++) {
    let character = characters[at] ?? '';
    if (character === '*') {
      if (tokens.at(-1)?.kind !== 'run') tokens.push({ kind: 'run' });
    } else if (character === '?') {
      tokens.push({ kind: 'one' });
    } else {
      if (character === '\\' && at + 1 < characters.length) character = characters[++at] ?? '';
      tokens.push({ kind: 'character', character });
    }
  }
  return tokens;
}

/**
 * Returns the length of the shortest or longest match at a position; -1 = none. Reads each character only once, by
 * tracking in `states` every position in the pattern that the text so far can reach.
 */
function matchLength(
  value: readonly string[],
  from: number,
  pattern: readonly PatternToken[],
  isLongest: boolean,
  budget: StepBudget,
): number {
  let states = new Set<number>();
  const enter = (state: number, into: Set<number>): void => {
    into.add(state);
    if (pattern[state]?.kind === 'run') into.add(state + 1);
  };
  enter(0, states);
  let found = -1;
  for (let at = from; ; at++) {
    if (states.has(pattern.length)) {
      found = at - from;
      if (!isLongest) return found;
    }
    const character = value[at];
    budget.stepsLeft -= states.size + 1;
    if (character === undefined || states.size === 0 || budget.stepsLeft < 0) return found;
    const next = new Set<number>();
    for (const state of states) {
      const token = pattern[state];
      if (token?.kind === 'run') enter(state, next);
      else if (token?.kind === 'one' || token?.character === character) enter(state + 1, next);
    }
    states = next;
  }
}

/** Expands `${a#pattern}` and `${a##pattern}`. */
function cutFront(
  value: string,
  pattern: readonly PatternToken[],
  isLongest: boolean,
  budget: StepBudget,
): string {
  const characters = Array.from(value);
  return characters.slice(Math.max(0, matchLength(characters, 0, pattern, isLongest, budget))).join('');
}

/** Expands `${a%pattern}` and `${a%%pattern}`. */
function cutEnd(
  value: string,
  pattern: readonly PatternToken[],
  isLongest: boolean,
  budget: StepBudget,
): string {
  const characters = Array.from(value).reverse();
  const length = matchLength(characters, 0, [...pattern].reverse(), isLongest, budget);
  return characters.slice(Math.max(0, length)).reverse().join('');
}

/** Expands `${a/pattern/text}` and `${a//pattern/text}`: the longest match at the first matching position. */
function replaceMatches(
  value: string,
  pattern: readonly PatternToken[],
  replacement: string,
  isEvery: boolean,
  budget: StepBudget,
): string {
  const characters = Array.from(value);
  let result = '';
  let lastEnd = -1;
  for (let at = 0; at <= characters.length;) {
    const length = budget.stepsLeft < 0 ? -1 : matchLength(characters, at, pattern, true, budget);
    // An empty match directly after another match is part of that one.
    const isMatch = length > 0 || (length === 0 && at !== lastEnd);
    if (isMatch) {
      result += replacement;
      lastEnd = at + length;
      if (!isEvery) return result + characters.slice(at + length).join('');
    }
    if (isMatch && length > 0) {
      at += length;
    } else {
      result += characters[at] ?? '';
      at++;
    }
    // The caller checks the length only after this loop, so stop a huge result by exhausting the budget.
    if (result.length > 1 << 21) budget.stepsLeft = -1;
  }
  return result;
}
