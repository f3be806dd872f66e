import type { SourceFile } from './repository.ts';

/** Folders with code of the product, not of tests and so on. */
export const PRODUCT_FOLDERS = [
  'lib/',
  'platform/',
  'proto/',
  'registry/',
  'stack/',
  'docker-api/',
  'dashboard/',
  'metrics/',
  'manager/',
  'agent/',
  'runtime/',
  'daemon/',
  'cli/',
  'playground/',
  'demo/',
];

/** Has the format `path:line: description`. */
export type Problem = string;

/** Checks all files, and returns the problems that it finds. */
export type Rule = (files: readonly SourceFile[]) => readonly Problem[];

export function problem(file: SourceFile, line: number, text: string): Problem {
  return `${file.path}:${line}: ${text}`;
}

/** True when the path is one of the entries, or below one that ends with a slash. */
export function isUnder(filePath: string, entries: readonly string[]): boolean {
  return entries.some((entry) => (entry.endsWith('/') ? filePath.startsWith(entry) : filePath === entry));
}

export function typescriptOf(files: readonly SourceFile[]): readonly SourceFile[] {
  return files.filter((file) => /\.tsx?$/.test(file.path));
}
