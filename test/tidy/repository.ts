import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { codeOf, scanSource, type Token } from './source-scanner.ts';

/** Folders that are skipped everywhere. */
const SKIPPED_FOLDERS = new Set(['node_modules', 'dist', '.git', 'coverage']);
/** Folders with generated files. */
const SKIPPED_PATHS = new Set(['proto/generated', 'lib/domain/generated', 'build']);
const TEXT_SUFFIXES = new Set([
  '.ts',
  '.tsx',
  '.css',
  '.c',
  '.conf',
  '.h',
  '.md',
  '.json',
  '.proto',
  '.sh',
  '.mjs',
  '.js',
  '.yml',
  '.yaml',
]);

export interface SourceFile {
  /** Relative to the root of the repository, with slashes. */
  readonly path: string;
  readonly text: string;
  readonly lines: readonly string[];
  /** Includes comments; empty for other languages than TypeScript. */
  readonly tokens: readonly Token[];
  /** The tokens without comments. */
  readonly code: readonly Token[];
}

/** Finds the folder with package.json above this file, which can be a source or a built file. */
export function repositoryRoot(): string {
  let folder = import.meta.dirname;
  while (!existsSync(path.join(folder, 'package.json'))) {
    const parent = path.dirname(folder);
    if (parent === folder) throw new Error('there is no package.json above the tidy tests');
    folder = parent;
  }
  return folder;
}

/** Lists all files that are not generated. */
export function listFiles(root: string): readonly string[] {
  const found: string[] = [];
  const walk = (folder: string): void => {
    for (const entry of readdirSync(path.join(root, folder), { withFileTypes: true })) {
      const entryPath = folder === '' ? entry.name : `${folder}/${entry.name}`;
      if (entry.isDirectory()) {
        if (!SKIPPED_FOLDERS.has(entry.name) && !SKIPPED_PATHS.has(entryPath)) walk(entryPath);
      } else if (entry.isFile()) found.push(entryPath);
    }
  };
  walk('');
  return found.sort();
}

/** Creates the input of rules for a file. */
export function sourceFile(filePath: string, text: string): SourceFile {
  const tokens = /\.tsx?$/.test(filePath) ? scanSource(text) : [];
  return { path: filePath, text, lines: text.split('\n'), tokens, code: codeOf(tokens) };
}

/** Reads every text file of the repository. */
export function readSources(root: string): readonly SourceFile[] {
  return listFiles(root)
    .filter((file) => TEXT_SUFFIXES.has(path.extname(file)) || file.startsWith('packaging/debian/'))
    .filter((file) => path.basename(file) !== 'package-lock.json')
    .map((file) => sourceFile(file, readFileSync(path.join(root, file), 'utf8')));
}
