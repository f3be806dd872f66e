import path from 'node:path/posix';
import { findFunctions } from './function-length.ts';
import type { SourceFile } from './repository.ts';
import { isUnder, PRODUCT_FOLDERS, problem, type Rule } from './rule.ts';

/** Files must have fewer lines. */
export const FILE_LINES = 500;
/** Functions with this number of lines cause a warning. */
export const FUNCTION_LINES_GOAL = 70;
/** Functions must have fewer lines, without nested functions. */
export const FUNCTION_LINES = 100;
/** Functions must have fewer lines, with nested functions. */
export const FUNCTION_LINES_IN_ALL = 150;
/** Functions that may be longer: `file function`. */
const LONG_CLOSURES: ReadonlySet<string> = new Set(['manager/store/memory-store.ts createStore']);

const CODE_SUFFIXES = new Set(['.ts', '.tsx', '.css', '.c', '.h']);
/** Folders with limited functions. Tests are not limited, because a suite is one long function. */
const COUNTED = [...PRODUCT_FOLDERS, 'bench/', 'packaging/', 'scripts/'];

/** Finds files that are too long. */
export const fileSizeRule: Rule = (files) =>
  files.flatMap((file) => {
    if (!CODE_SUFFIXES.has(path.extname(file.path))) return [];
    const lines = file.text.endsWith('\n') ? file.lines.length - 1 : file.lines.length;
    return lines < FILE_LINES ? [] : [problem(file, lines, `${lines} lines, the limit is ${FILE_LINES - 1}`)];
  });

/** Finds functions with at least `limit` lines, without nested functions. */
export function longFunctions(files: readonly SourceFile[], limit: number): readonly string[] {
  return problemsOf(files, ({ name, ownLines }) =>
    ownLines < limit ? undefined : `${name} has ${ownLines} lines`,
  );
}

/** Finds functions that are too long with their nested functions. */
export const closureSizeRule: Rule = (files) =>
  problemsOf(files, ({ name, allLines }, { path: file }) =>
    allLines < FUNCTION_LINES_IN_ALL || LONG_CLOSURES.has(`${file} ${name}`)
      ? undefined
      : `${name} has ${allLines} lines with nested functions, the limit is ${FUNCTION_LINES_IN_ALL - 1}`,
  );

interface CountedFunction {
  readonly name: string;
  readonly line: number;
  readonly ownLines: number;
  readonly allLines: number;
}

function problemsOf(
  files: readonly SourceFile[],
  describe: (counted: CountedFunction, file: SourceFile) => string | undefined,
): readonly string[] {
  return files
    .filter((file) => isUnder(file.path, COUNTED))
    .flatMap((file) =>
      functionsOf(file).flatMap((counted) => {
        const description = describe(counted, file);
        return description === undefined ? [] : [problem(file, counted.line, description)];
      }),
    );
}

function functionsOf(file: SourceFile): readonly CountedFunction[] {
  if (/\.tsx?$/.test(file.path)) {
    return findFunctions(file.tokens).map(({ name, firstLine, lastLine, ownLines }) => ({
      name,
      line: firstLine,
      ownLines,
      allLines: lastLine - firstLine + 1,
    }));
  }
  return file.path.endsWith('.c') ? functionsOfC(file) : [];
}

/** Finds functions in C, which end with `}` in the first column. */
function functionsOfC(file: SourceFile): readonly CountedFunction[] {
  const found: CountedFunction[] = [];
  let start: { name: string; line: number } | undefined;
  for (const [place, text] of file.lines.entries()) {
    const name = /^[A-Za-z_][\w\s*]*?\b(\w+)\(/.exec(text)?.[1];
    if (name !== undefined && !text.trimEnd().endsWith(';')) start = { name, line: place + 1 };
    if (!text.startsWith('}') || start === undefined) continue;
    const lines = place + 2 - start.line;
    found.push({ ...start, ownLines: lines, allLines: lines });
    start = undefined;
  }
  return found;
}
