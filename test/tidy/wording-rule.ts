import path from 'node:path/posix';
import type { SourceFile } from './repository.ts';
import { problem, type Rule, typescriptOf } from './rule.ts';
import type { Token } from './source-scanner.ts';

/** Describes the problem at a token, or returns undefined. */
type TokenCheck = (code: readonly Token[], at: number) => string | undefined;

const BANNED: readonly TokenCheck[] = [
  (code, at) =>
    isSequence(code, at, ['export', '*']) ? 'export * hides the exported names: list them' : undefined,
  (code, at) =>
    code[at]?.text === 'any' && isTypePlace(code, at) ? 'any disables type checks: use unknown' : undefined,
  (code, at) => (isSequence(code, at, ['.', 'only', '(']) ? '.only( skips all other tests' : undefined),
  (code, at) =>
    isSequence(code, at, ['fc', '.', 'assert', '(']) &&
    !['await', 'return', '=>'].includes(code[at - 1]?.text ?? '')
      ? 'a property that nothing waits for cannot fail its test: await it'
      : undefined,
  (code, at) =>
    isSequence(code, at, ['export', 'default']) || isSequence(code, at, ['as', 'default'])
      ? 'a default export can have a different name in every import'
      : undefined,
  (code, at) =>
    ['enum', 'namespace'].includes(code[at]?.text ?? '') &&
    code[at + 1]?.kind === 'word' &&
    code[at + 2]?.text === '{'
      ? `${code[at]?.text} is not erasable syntax`
      : undefined,
];

const BANNED_IN_COMMENTS: readonly (readonly [RegExp, string])[] = [
  [/@ts-(?:ignore|nocheck|expect-error)\b/, 'disables type checks'],
  [/\b(?:TODO|FIXME|XXX)\b/, 'marks unfinished work: complete it, or open an issue'],
];

/** Finds constructs and comments that this project does not use. */
export const bannedRule: Rule = (files) => [
  ...typescriptOf(files).flatMap((file) =>
    file.code.flatMap((token, at) =>
      BANNED.flatMap((check) => {
        const description = check(file.code, at);
        return description === undefined ? [] : [problem(file, token.line, description)];
      }),
    ),
  ),
  ...files.flatMap(commentProblems),
];

function commentProblems(file: SourceFile): readonly string[] {
  const comments = /\.tsx?$/.test(file.path) ? commentsOf(file.tokens) : plainLines(file);
  return comments.flatMap(({ line, text }) =>
    BANNED_IN_COMMENTS.filter(([pattern]) => pattern.test(text)).map(([pattern, reason]) =>
      problem(file, line, `"${pattern.exec(text)?.[0]}" ${reason}`),
    ),
  );
}

function commentsOf(tokens: readonly Token[]): readonly { line: number; text: string }[] {
  return tokens
    .filter((token) => token.kind === 'comment')
    .flatMap((token) => token.text.split('\n').map((text, place) => ({ line: token.line + place, text })));
}

/** Returns all lines of a file in another language, because the scanner only finds comments in TypeScript. */
function plainLines(file: SourceFile): readonly { line: number; text: string }[] {
  return file.lines.map((text, place) => ({ line: place + 1, text }));
}

function isSequence(code: readonly Token[], at: number, texts: readonly string[]): boolean {
  return texts.every((text, place) => code[at + place]?.text === text);
}

/** True if `any` is a type: after `:`, `as`, `<`, `|` and so on, or in `any[]`. */
function isTypePlace(code: readonly Token[], at: number): boolean {
  const before = code[at - 1]?.text ?? '';
  if (code[at]?.kind !== 'word') return false;
  if (['as', '<', '=>', '|', '&', 'satisfies'].includes(before)) return true;
  if (before === ':') return true;
  return isSequence(code, at + 1, ['[', ']']);
}

const BANNED_NAME = /(?:^|[-_.])(?:utils?|helpers?|misc|common|manager2)(?:[-_.]|$)/i;

/** Finds names of files and folders that do not describe their content. */
export function badNames(paths: readonly string[]): readonly string[] {
  return paths.flatMap((filePath) => {
    const bad = filePath.split('/').find((part) => BANNED_NAME.test(path.parse(part).name));
    return bad === undefined ? [] : [`${filePath}:1: "${bad}" says nothing about its content`];
  });
}
