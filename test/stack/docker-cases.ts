import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import type { ComposeRequest } from '../../stack/compose/compose-stack.ts';
import type { Contents, WantedFile } from '../../stack/compose/sources.ts';
import { repositoryRoot } from '../tidy/repository.ts';

/** Published stack files with the output of Docker's command line, in a folder next to the repository. */
const FOLDER = path.resolve(repositoryRoot(), '..', 'shared', 'stacks');
/** The folder of the files when Docker read them. It is replaced with "./" in Docker's output. */
const HOME = '/home/somebody';

/** The content that Docker read for files that are not published with their stack. */
const PLACEHOLDER = Buffer.from('A=placeholder\n');

/** A stack with Docker's output. */
export interface DockerCase {
  readonly name: string;
  readonly request: ComposeRequest;
  readonly read: (path: string) => Uint8Array | null;
  /** The output of `docker stack config`; undefined if it refused the stack. */
  readonly printed: string | undefined;
  /** The API requests of `docker stack deploy`; undefined if it refused the stack. */
  readonly requests: readonly ApiRequest[] | undefined;
  /** Replacements for the start of paths in Skep's output. */
  readonly prefixes: readonly (readonly [from: string, to: string])[];
}

export interface ApiRequest {
  readonly path: string;
  readonly body: Readonly<Record<string, unknown>>;
}

function readRequests(name: string): readonly ApiRequest[] | undefined {
  const output = readFileSync(path.join(FOLDER, 'api', `${name}.txt`), 'utf8');
  if (!output.trimEnd().endsWith('rc=0')) return undefined;
  return JSON.parse(readFileSync(path.join(FOLDER, 'api', `${name}.json`), 'utf8'));
}

function readEnvironment(file: string): Readonly<Record<string, string>> {
  if (!existsSync(file)) return {};
  const lines = readFileSync(file, 'utf8').split('\n');
  return Object.fromEntries(
    lines
      .filter((line) => /^\w+=/.test(line))
      .map((line) => [line.split('=', 1)[0], line.slice(line.indexOf('=') + 1)]),
  );
}

function fileCase(name: string): DockerCase {
  const folder = `${HOME}/run/${name}`;
  const shared = path.join(FOLDER, 'files');
  const isRefused = readFileSync(path.join(FOLDER, 'golden', `${name}.rc`), 'utf8').trim() !== '0';
  return {
    name,
    request: {
      files: [`${name}.yml`],
      folder,
      home: HOME,
      environment: readEnvironment(path.join(FOLDER, 'env', `${name}.env`)),
    },
    read: (wanted) => {
      const inner = path.relative(folder, wanted);
      const file = path.join(shared, inner === `${name}.yml` ? inner : path.join(`${name}.files`, inner));
      if (existsSync(file) && statSync(file).isFile()) return readFileSync(file);
      return isRefused || inner === '.env' ? null : PLACEHOLDER;
    },
    printed: isRefused ? undefined : readFileSync(path.join(FOLDER, 'golden', `${name}.out.yml`), 'utf8'),
    requests: readRequests(name),
    prefixes: [
      [`${folder}/`, './'],
      [HOME, '.'],
    ],
  };
}

interface Probe {
  readonly name: string;
  readonly file: string;
  readonly rc: number;
  readonly stdout: string;
}

function probeCase({ name, file, rc, stdout }: Probe): DockerCase {
  const folder = `${HOME}/probes`;
  const files = file.split('# --- second -c\n');
  return {
    name,
    request: {
      files: files.map((_, index) => `${index}.yml`),
      folder,
      home: HOME,
      environment: { SET: 'val', EMPTY: '' },
    },
    read: (wanted) => {
      const index = /\/(\d)\.yml$/.exec(wanted)?.[1];
      return index === undefined ? null : Buffer.from(files[Number(index)] ?? '');
    },
    printed: rc === 0 ? stdout : undefined,
    requests: undefined,
    prefixes: [[HOME, '.']],
  };
}

/** Returns all cases of a kind, or undefined if the folder does not exist. */
export function dockerCases(kind: 'files' | 'probes'): readonly DockerCase[] | undefined {
  if (!existsSync(FOLDER)) return undefined;
  if (kind === 'probes') {
    const probes: readonly Probe[] = JSON.parse(
      readFileSync(path.join(FOLDER, 'probes/probes.json'), 'utf8'),
    );
    return probes.map(probeCase);
  }
  const names = readdirSync(path.join(FOLDER, 'files')).filter((file) => file.endsWith('.yml'));
  return names.map((name) => fileCase(name.slice(0, -'.yml'.length)));
}

/** Calls `ask` with the files that it wants, until it wants no more files. */
export function answerWith<Answer extends { readonly wanted: readonly WantedFile[] }>(
  ask: (contents: Contents) => Answer,
  read: DockerCase['read'],
): Answer {
  const contents = new Map<string, Uint8Array | null>();
  for (;;) {
    const answer = ask(contents);
    if (answer.wanted.length === 0) return answer;
    for (const { path: wanted } of answer.wanted) contents.set(wanted, read(wanted));
  }
}
