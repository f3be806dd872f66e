// A Dockerfile that copies its whole context into the folder of nginx gives every file to the public. `skep deploy
// --init` writes such files, and earlier releases wrote them without a `.dockerignore`, so each build takes care itself.

import { readdir, realpath, writeFile } from 'node:fs/promises';
import { basename, join, posix, relative, resolve } from 'node:path';
import { tryOr } from '../../../lib/errors.ts';
import { ignorePatterns, isIgnored, parseIgnoreFile } from '../../../lib/text/path-pattern.ts';
import type { Context } from '../../context.ts';
import { readFileIfThere } from '../../user-file.ts';

const SITE_ROOT = '/usr/share/nginx/html/';
/** Captures the instruction with its flags, and the destination. */
const COPY_OF_CONTEXT = /^([ \t]*(?:COPY|ADD)(?:[ \t]+--(?!from=)\S+)*)[ \t]+\.\/?[ \t]+(\S+)[ \t]*$/i;

/** In the syntax of `.dockerignore`. */
export const PRIVATE_SITE_FILES: readonly string[] = [
  ...['**/.*', '!.well-known', '.well-known/**/.*', '**/*.env', '[Dd]ockerfile', 'Dockerfile.*'],
  ...['compose', 'docker-compose', 'stack', 'docker-stack'].map((name) => `${name}.*y*ml`),
];

function valuesOf(value: unknown): readonly unknown[] {
  return typeof value === 'object' && value !== null ? Object.values(value) : [];
}

function fieldOf(value: unknown, name: string): unknown {
  return (value as Readonly<Record<string, unknown>> | null | undefined)?.[name];
}

/** Returns the stack files in a folder, also those that are not deployed now, and their secrets and variables. */
async function stackFilesIn(folder: string): Promise<readonly string[]> {
  const found: unknown[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (!entry.isFile() || !/\.ya?ml$/i.test(entry.name)) continue;
    const { parse } = await import('yaml');
    // A file that is too large, or no YAML, is no stack file.
    const text = await readFileIfThere(join(folder, entry.name), entry.name).catch(() => undefined);
    const content: unknown = tryOr(() => parse(text ?? '', { merge: true, logLevel: 'error' }), undefined);
    const declared = fieldOf(content, 'services');
    const services = Array.isArray(declared) ? [] : valuesOf(declared);
    const named = [
      ...valuesOf(fieldOf(content, 'secrets')).flatMap((secret) => fieldOf(secret, 'file') ?? []),
      ...services
        .flatMap((service) => fieldOf(service, 'env_file') ?? [])
        .map((file) => fieldOf(file, 'path') ?? file),
    ];
    const hasTasks = services.some((service) =>
      ['image', 'build', 'environment'].some((key) => fieldOf(service, key)),
    );
    if (hasTasks || named.length > 0) found.push(entry.name, ...named);
  }
  return found.filter((name) => typeof name === 'string').map((name) => resolve(folder, name));
}

/** Characters that mean something in a Dockerfile or a pattern become `?`. */
function patternOf(path: string): string {
  return path.replaceAll(/[^\p{L}\p{N}_./-]/gu, '?');
}

export interface SiteFolder {
  /** Without symbolic links. */
  readonly folder: string;
  readonly ignoreText: string;
  /** The absolute paths of the files that the command has read as stack files, variables or secrets. */
  readonly privateFiles: readonly string[];
}

/**
 * Adds flags to the instructions that copy the context into the site. A folder without a start page may hold a program
 * that needs its hidden files, so there only the instruction that `--init` writes counts.
 */
function withSiteFlags(dockerfile: string, flags: readonly string[], hasStartPage: boolean): string {
  let directory = '/';
  const withFlags = (line: string) => {
    if (/^[ \t]*FROM\s/i.test(line)) directory = '/';
    directory = posix.resolve(directory, /^[ \t]*WORKDIR[ \t]+"?([^\s"]+)/i.exec(line)?.[1] ?? '.');
    const [, start, destination] = COPY_OF_CONTEXT.exec(line) ?? [];
    if (start === undefined || destination === undefined) return line;
    const isSite = hasStartPage
      ? `${posix.resolve(directory, destination)}/`.startsWith(SITE_ROOT)
      : posix.join(destination, '/') === SITE_ROOT;
    return isSite ? [start, ...flags, '.', destination].join(' ') : line;
  };
  return dockerfile.split(/\r?\n/).map(withFlags).join('\n');
}

/** Returns the paths that the patterns exclude and `.dockerignore` does not. Nobody misses the files of the build. */
async function pathsLeftOut(
  { folder, ignoreText }: SiteFolder,
  patterns: readonly string[],
): Promise<readonly string[]> {
  const [ignored, excluded] = [
    parseIgnoreFile(`${ignoreText}\n[Dd]ockerfile\n.dockerignore`),
    ignorePatterns(patterns),
  ];
  const found: string[] = [];
  const folders = [''];
  for (const parent of folders) {
    // A folder whose name is not UTF-8 cannot be opened by its decoded name.
    for (const entry of await readdir(join(folder, parent), { withFileTypes: true }).catch(() => [])) {
      const path = posix.join(parent, entry.name);
      if (isIgnored(ignored, path)) continue;
      if (isIgnored(excluded, path)) found.push(path);
      else if (entry.isDirectory()) folders.push(path);
    }
  }
  return found.sort();
}

const MAX_NAMED_PATHS = 10;

export function leftOutNotice(paths: readonly string[]): string {
  const names = paths.slice(0, MAX_NAMED_PATHS).map((path) => path.replaceAll(/\p{Cc}/gu, '?'));
  const rest = paths.length > names.length ? ` and ${paths.length - names.length} more` : '';
  return `Left out of the site: ${names.join(', ')}${rest} (to publish one, add !PATH to .dockerignore)\n`;
}

/** Returns a Dockerfile that keeps private files out of the site, unless a line `!PATH` of `.dockerignore` names them. */
export async function withoutPrivateFiles(
  dockerfile: string,
  site: SiteFolder,
): Promise<{ readonly dockerfile: string; readonly leftOut: readonly string[] }> {
  const { folder, ignoreText, privateFiles } = site;
  const hasStartPage = (await readdir(folder)).includes('index.html');
  const excluding = (patterns: readonly string[]) =>
    withSiteFlags(
      dockerfile,
      patterns.map((pattern) => `--exclude=${pattern}`),
      hasStartPage,
    );
  if (excluding(PRIVATE_SITE_FILES) === excluding([])) return { dockerfile, leftOut: [] };
  const files = [...privateFiles, ...(await stackFilesIn(folder))];
  const named = (await Promise.all(files.map((file) => realpath(file).catch(() => folder))))
    .map((file) => relative(folder, file))
    .filter((path) => path !== '' && !path.startsWith('../'));
  const excluded = [...PRIVATE_SITE_FILES, ...new Set(named.map(patternOf).sort())];
  const rules = ignorePatterns(excluded);
  const wanted = [...ignoreText.matchAll(/^[ \t]*!(?:\.?\/)?([\w./-]+?)\/?[ \t]*$/gm)]
    .map(([, path = '']) => path)
    .filter((path) => isIgnored(rules, path));
  const patterns = [...excluded, ...wanted.map((path) => `!${path}`)];
  return { dockerfile: excluding(patterns), leftOut: await pathsLeftOut(site, patterns) };
}

/**
 * Adds to the ignore file those of `files` that are only left out because this command names them, since the next one
 * need not. The checkout of a commit is always deployed by the same command.
 */
export async function keepLeftOut(
  { terminal, checkout }: Pick<Context, 'terminal' | 'checkout'>,
  folder: string,
  { leftOut = [], ignorePath }: { readonly leftOut?: readonly string[]; readonly ignorePath?: string },
  files: readonly string[],
): Promise<void> {
  if (ignorePath === undefined || checkout !== undefined) return;
  const [root = '', ...real] = await Promise.all(
    [folder, ...files].map((path) => realpath(path).catch(() => path)),
  );
  const always = ignorePatterns(PRIVATE_SITE_FILES);
  const paths = leftOut.filter((path) => real.includes(join(root, path)) && !isIgnored(always, path));
  if (paths.length === 0) return;
  const name = basename(ignorePath);
  const existing = await readFileIfThere(ignorePath, name);
  await writeFile(ignorePath, [existing?.trimEnd() ?? [], paths.map(patternOf), ''].flat().join('\n'));
  for (const path of paths)
    terminal.writeError(`Added ${path} to ${name}, so that later deploys do not publish it\n`);
}
