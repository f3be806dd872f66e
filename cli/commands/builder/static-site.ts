// A Dockerfile that copies its whole context into the folder of nginx gives every file to the public. `skep deploy
// --init` writes such files, and earlier releases wrote them without a `.dockerignore`, so each build takes care itself.

import { readdir, realpath } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { tryOr } from '../../../lib/errors.ts';
import { ignorePatterns, isIgnored } from '../../../lib/text/path-pattern.ts';
import { readFileIfThere } from '../../user-file.ts';

/** Matches the instruction and its flags. */
const COPY_TO_SITE =
  /^[ \t]*(?:COPY|ADD)(?:[ \t]+--(?!from=)\S+)*(?=[ \t]+\.\/?[ \t]+\/usr\/share\/nginx\/html\/?[ \t]*$)/gim;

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

/** Returns a Dockerfile that keeps private files out of the site, unless a line `!PATH` of `.dockerignore` names them. */
export async function withoutPrivateFiles(
  dockerfile: string,
  { folder, ignoreText, privateFiles }: SiteFolder,
): Promise<string> {
  if (dockerfile.search(COPY_TO_SITE) < 0) return dockerfile;
  const files = [...privateFiles, ...(await stackFilesIn(folder))];
  const named = (await Promise.all(files.map((file) => realpath(file).catch(() => folder))))
    .map((file) => relative(folder, file))
    .filter((path) => path !== '' && !path.startsWith('../'));
  const excluded = [...PRIVATE_SITE_FILES, ...new Set(named.map(patternOf).sort())];
  const rules = ignorePatterns(excluded);
  const wanted = [...ignoreText.matchAll(/^[ \t]*!(?:\.?\/)?([\w./-]+?)\/?[ \t]*$/gm)]
    .map(([, path = '']) => path)
    .filter((path) => isIgnored(rules, path));
  const flags = [...excluded, ...wanted.map((path) => `!${path}`)].map((pattern) => `--exclude=${pattern}`);
  return dockerfile.replaceAll(COPY_TO_SITE, (start) => [start, ...flags].join(' '));
}
