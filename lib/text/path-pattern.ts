import { invalidArgument, SkepError } from '../errors.ts';

/**
 * A token of a pattern. `one` is `?` and `run` is `*`; neither matches a slash. `deep` and `folders` come from `**`.
 */
export type PathToken =
  | { readonly kind: 'character'; readonly character: string }
  | { readonly kind: 'one' }
  | { readonly kind: 'run' }
  /** Anything, including slashes. */
  | { readonly kind: 'deep' }
  /** With the `inside` token after it, matches zero or more directories. Skipping both tokens matches zero. */
  | { readonly kind: 'folders' }
  /** Always follows `folders`, and matches any text that ends with a slash. */
  | { readonly kind: 'inside' }
  | {
      readonly kind: 'class';
      readonly isNegated: boolean;
      readonly ranges: readonly (readonly [low: string, high: string])[];
    };

export type PathPattern = readonly PathToken[];

/** A longer pattern is a mistake, and slow to match. */
const MAX_PATTERN_LENGTH = 4_096;

interface ClassAt {
  readonly token: PathToken;
  readonly next: number;
}

/** Parses `[a-z]` or `[^a-z]` with escapes, after the opening bracket; null when it is malformed. */
function readClass(characters: readonly string[], start: number): ClassAt | null {
  let at = start;
  const isNegated = characters[at] === '^';
  if (isNegated) at++;
  const ranges: (readonly [string, string])[] = [];
  const readOne = (): string | null => {
    const character = characters[at++];
    if (character === '\\') return characters[at++] ?? null;
    // Go rejects both characters unescaped in a class.
    return character === undefined || character === ']' || character === '-' ? null : character;
  };
  while (ranges.length === 0 || characters[at] !== ']') {
    const low = readOne();
    if (low === null) return null;
    let high: string | null = low;
    if (characters[at] === '-') {
      at++;
      high = readOne();
    }
    if (high === null) return null;
    ranges.push([low, high]);
  }
  return { token: { kind: 'class', isNegated, ranges }, next: at + 1 };
}

/** Parses `**`. As in Docker, a leading `**` followed by plain text matches any path that ends with that text. */
function readDeep(
  characters: readonly string[],
  at: number,
): { readonly tokens: PathPattern; readonly next: number } {
  const hasSlash = characters[at + 2] === '/';
  const next = at + (hasSlash ? 3 : 2);
  if (next >= characters.length) return { tokens: [{ kind: 'deep' }], next };
  const isPlain = characters.slice(next).every((character) => !'*?[]\\'.includes(character));
  if (at === 0 && !hasSlash && isPlain) return { tokens: [{ kind: 'deep' }], next };
  return { tokens: [{ kind: 'folders' }, { kind: 'inside' }], next };
}

/**
 * Parses a pattern of Go's `filepath.Match`, plus Docker's `**` if `isDeep`; null if it is malformed. Matching uses no
 * regular expressions, so its time is at most proportional to the pattern's length times the path's length.
 */
export function readPathPattern(text: string, isDeep: boolean): PathPattern | null {
  if (text.length > MAX_PATTERN_LENGTH) return null;
  const characters = Array.from(text);
  const tokens: PathToken[] = [];
  let at = 0;
  while (at < characters.length) {
    const character = characters[at] ?? '';
    if (character === '*' && isDeep && characters[at + 1] === '*') {
      const deep = readDeep(characters, at);
      tokens.push(...deep.tokens);
      at = deep.next;
      continue;
    }
    if (character === '[') {
      const found = readClass(characters, at + 1);
      if (found === null) return null;
      tokens.push(found.token);
      at = found.next;
      continue;
    }
    if (character === '*') tokens.push({ kind: 'run' });
    else if (character === '?') tokens.push({ kind: 'one' });
    else if (character !== '\\') tokens.push({ kind: 'character', character });
    else if (at + 1 < characters.length)
      tokens.push({ kind: 'character', character: characters[++at] ?? '' });
    else return null;
    at++;
  }
  return tokens;
}

/** Adds an NFA state (an index in the pattern), and all states reachable from it without consuming a character. */
function enter(pattern: PathPattern, state: number, into: Set<number>): void {
  let at = state;
  while (!into.has(at)) {
    into.add(at);
    const kind = pattern[at]?.kind;
    if (kind === 'folders') {
      into.add(at + 1);
      at += 2;
    } else if (kind === 'run' || kind === 'deep') {
      at++;
    }
  }
}

function isInClass(token: Extract<PathToken, { kind: 'class' }>, character: string): boolean {
  if (character === '/') return false;
  return token.ranges.some(([low, high]) => low <= character && character <= high) !== token.isNegated;
}

function step(pattern: PathPattern, states: ReadonlySet<number>, character: string): Set<number> {
  const next = new Set<number>();
  for (const state of states) {
    const token = pattern[state];
    switch (token?.kind) {
      case 'character':
        if (token.character === character) enter(pattern, state + 1, next);
        break;
      case 'one':
        if (character !== '/') enter(pattern, state + 1, next);
        break;
      case 'class':
        if (isInClass(token, character)) enter(pattern, state + 1, next);
        break;
      case 'run':
        if (character !== '/') enter(pattern, state, next);
        break;
      case 'deep':
        enter(pattern, state, next);
        break;
      case 'inside':
        next.add(state);
        if (character === '/') enter(pattern, state + 1, next);
        break;
      default:
        break;
    }
  }
  return next;
}

/** Returns the states of the pattern after the path. */
function follow(pattern: PathPattern, path: string): ReadonlySet<number> {
  let states = new Set<number>();
  enter(pattern, 0, states);
  for (const character of path) {
    if (states.size === 0) break;
    states = step(pattern, states, character);
  }
  return states;
}

export function matchesPathPattern(pattern: PathPattern, path: string): boolean {
  return follow(pattern, path).has(pattern.length);
}

/** Reports whether the pattern matches the path or one of its parent directories, in a single pass. */
function matchesPathOrFolder(pattern: PathPattern, path: string): boolean {
  let states = new Set<number>();
  enter(pattern, 0, states);
  let isFirst = true;
  for (const character of path) {
    if (states.size === 0) return false;
    if (character === '/' && !isFirst && states.has(pattern.length)) return true;
    states = step(pattern, states, character);
    isFirst = false;
  }
  return states.has(pattern.length);
}

function mayMatchBelow(pattern: PathPattern, folder: string): boolean {
  const states = follow(pattern, `${folder}/`);
  return [...states].some((state) => state < pattern.length);
}

/** A line of a `.dockerignore`. */
interface IgnoreRule {
  /** True for `!`, which keeps the matching files. */
  readonly keeps: boolean;
  readonly pattern: PathPattern;
  /** The line in its shortest form, with the `!`. */
  readonly text: string;
}

export interface IgnorePatterns {
  readonly rules: readonly IgnoreRule[];
}

/** More lines would make every file of a build context slow to check. */
const MAX_RULES = 1_000;

/** Cleans a path like Go's `filepath.Clean`, and removes the leading slash: patterns are relative to the context. */
function cleanPattern(text: string): string {
  const parts: string[] = [];
  const isRooted = text.startsWith('/');
  for (const part of text.split('/')) {
    if (part === '' || part === '.') continue;
    if (part !== '..') parts.push(part);
    else if (parts.length > 0 && parts.at(-1) !== '..') parts.pop();
    else if (!isRooted) parts.push(part);
  }
  return parts.length === 0 ? '.' : parts.join('/');
}

function readRule(text: string, place: string): IgnoreRule {
  const keeps = text.startsWith('!');
  const written = keeps ? text.slice(1).trim() : text;
  const pattern = written === '' ? null : readPathPattern(cleanPattern(written), true);
  if (pattern === null) {
    const shown = JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}…` : text);
    throw invalidArgument(
      `${place}: invalid pattern ${shown}: expected closed brackets and at most ${MAX_PATTERN_LENGTH} characters`,
    );
  }
  return { keeps, pattern, text: `${keeps ? '!' : ''}${cleanPattern(written)}` };
}

function readRules(lines: readonly string[], name: string): IgnorePatterns {
  const rules: IgnoreRule[] = [];
  for (const [index, line] of lines.entries()) {
    const text = line.trim();
    if (text === '') continue;
    if (rules.length === MAX_RULES) {
      throw new SkepError('RESOURCE_EXHAUSTED', `${name}:${index + 1}: more than ${MAX_RULES} patterns`);
    }
    rules.push(readRule(text, `${name}:${index + 1}`));
  }
  return { rules };
}

/**
 * Parses a `.dockerignore` like Docker: `#` starts a comment at the beginning of a line, spaces and slashes around a
 * pattern are ignored, `**` is any number of directories, `!` keeps files. Throws INVALID_ARGUMENT with the malformed
 * line.
 */
export function parseIgnoreFile(text: string): IgnorePatterns {
  const lines = text.replace(/^\uFEFF/, '').split('\n');
  return readRules(
    lines.map((line) => (line.startsWith('#') ? '' : line)),
    '.dockerignore',
  );
}

/** Returns the rules for patterns of `COPY --exclude`. */
export function ignorePatterns(patterns: readonly string[]): IgnorePatterns {
  return readRules(patterns, '--exclude');
}

/** Reports whether a relative path is ignored: the last line that matches it, or a parent directory, decides. */
export function isIgnored(patterns: IgnorePatterns, path: string): boolean {
  let ignored = false;
  for (const { keeps, pattern } of patterns.rules) {
    if (keeps === ignored && matchesPathOrFolder(pattern, path)) ignored = !keeps;
  }
  return ignored;
}

/** Reports whether something below an ignored directory may be kept, so that it must be read. */
export function mayContainIncluded(patterns: IgnorePatterns, folder: string): boolean {
  return patterns.rules.some((rule) => rule.keeps && mayMatchBelow(rule.pattern, folder));
}
