import childProcess from 'node:child_process';
import fs from 'node:fs';
import { importsOf } from './imports.ts';
import { PURE_EXCEPTIONS, PURE_NODE_IMPORTS, PURE_PATHS } from './pure-paths.ts';
import type { SourceFile } from './repository.ts';
import { isUnder, PRODUCT_FOLDERS, problem, type Rule, typescriptOf } from './rule.ts';
import type { Token } from './source-scanner.ts';

const IMPURE_WORDS = new Set([
  'await',
  'async',
  'Date',
  'process',
  'performance',
  'console',
  'setTimeout',
  'setInterval',
  'setImmediate',
  'queueMicrotask',
  'fetch',
]);

/** True if the token is a global name, not a property, a key, or a type member. */
function isGlobalUse(code: readonly Token[], at: number): boolean {
  const before = code[at - 1]?.text;
  const after = code[at + 1]?.text;
  return before !== '.' && before !== '?.' && after !== ':' && !(after === '?' && code[at + 2]?.text === ':');
}

/** True for `new Date(number)` and `Date.parse(text)`, which do not read the clock. */
function isPureDate(code: readonly Token[], at: number): boolean {
  const [word, next, afterNext] = code.slice(at, at + 3).map(({ text }) => text);
  if (word !== 'Date') return false;
  return next === '(' ? code[at - 1]?.text === 'new' && afterNext !== ')' : afterNext === 'parse';
}

function isPureFile({ path }: SourceFile): boolean {
  if (isUnder(path, PURE_EXCEPTIONS)) return path.includes('/core/');
  return isUnder(path, PURE_PATHS) || (isUnder(path, PRODUCT_FOLDERS) && path.includes('/core/'));
}

/** Finds clocks, random numbers, disks, networks and waiting in pure files, which get such values as arguments. */
export const purityRule: Rule = (files) =>
  typescriptOf(files)
    .filter(isPureFile)
    .flatMap((file) => {
      const problems = importsOf(file)
        .filter(
          ({ specifier, target }) =>
            specifier.startsWith('node:') || (target?.startsWith('platform/') && !target.includes('/core/')),
        )
        .filter(({ specifier }) => !PURE_NODE_IMPORTS.includes(`${file.path} ${specifier}`))
        .map(({ line, specifier }) => problem(file, line, `a pure file imports ${specifier}`));
      for (const [at, token] of file.code.entries()) {
        if (token.kind !== 'word') continue;
        const isRandom = token.text === 'Math' && file.code[at + 2]?.text === 'random';
        if (isRandom) problems.push(problem(file, token.line, 'a pure file uses Math.random'));
        if (IMPURE_WORDS.has(token.text) && !isPureDate(file.code, at) && isGlobalUse(file.code, at)) {
          problems.push(problem(file, token.line, `a pure file uses ${token.text}`));
        }
      }
      return problems;
    });

/** Finds entries of pure-paths.ts without a file, because a renamed file would no longer be checked. */
export const pureListRule: Rule = (files) =>
  [...PURE_PATHS, ...PURE_EXCEPTIONS]
    .filter((entry) => !files.some((file) => isUnder(file.path, [entry])))
    .map((entry) => `test/tidy/pure-paths.ts:1: ${entry} does not exist`);

const DAEMON_PATHS = ['daemon/', 'manager/', 'agent/', 'platform/', 'dashboard/server/'];
/** Code that runs in separate threads, before the daemon starts, only in other programs, or on files in memory. */
const NOT_BLOCKING = [
  'agent/network/dns/table-file.ts',
  'agent/standalone/open-file-cache.ts',
  'agent/standalone/usage-thread.ts',
  'daemon/engine/daemon-log.ts',
  'platform/host-facts/text-or-null.ts',
  'platform/project.ts',
];
const SYNC_CALLS = new Set(
  [...Object.keys(fs), ...Object.keys(childProcess)].filter((name) => name.endsWith('Sync')),
);

/** Finds synchronous calls, during which a daemon cannot do anything else. */
export const synchronousCallRule: Rule = (files) =>
  typescriptOf(files)
    .filter((file) => isUnder(file.path, DAEMON_PATHS) && !isUnder(file.path, NOT_BLOCKING))
    .flatMap((file) =>
      file.code
        .filter((token) => token.kind === 'word' && SYNC_CALLS.has(token.text))
        .map((token) => problem(file, token.line, `uses ${token.text} in a daemon`)),
    );
