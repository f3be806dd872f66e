import { parseByteCount } from '../../../lib/text/units.ts';
import { DEFAULT_PATH } from '../store/image-config.ts';
import type { ImageConfig } from '../store/image-store.ts';
import type { BuildAction, FileSource, InlineFile, RunMount } from './build-plan.ts';
import { DEFAULT_SHELL, resolveFolder } from './config-change.ts';
import { expandWord, type Scope } from './expand.ts';
import { proxyLines } from './plan-build.ts';
import { findDocumentMarks } from './source-text.ts';
import { type MountFlag, problem, quoted, type RunInstruction, type Word } from './syntax.ts';

/** The folder in a RUN container for here-documents that start with `#!`. */
export const SCRIPT_FOLDER = '/dev/pipes';
const MAX_ID = 2 ** 32 - 2;

type Resolve = (word: Word) => FileSource;

interface MountReader {
  readonly scope: Scope;
  readonly mount: MountFlag;
  readonly workdir: string;
  readonly resolve: Resolve;
}

function option(reader: MountReader, name: string): string {
  const word = reader.mount.options[name];
  return word === undefined ? '' : expandWord(reader.scope, word);
}

function refuse(reader: MountReader, name: string, expected: string): Error {
  const position = reader.mount.options[name]?.position ?? reader.mount.position;
  const { type } = reader.mount;
  const value = quoted(option(reader, name));
  return problem(
    reader.scope.syntax.file,
    position,
    `RUN --mount=type=${type}: ${name}=${value}: expected ${expected}`,
  );
}

function readSwitch(reader: MountReader, name: string): boolean {
  const text = option(reader, name).toLowerCase();
  if (['true', '1', 't'].includes(text)) return true;
  if (['', 'false', '0', 'f'].includes(text)) return false;
  throw refuse(reader, name, 'true or false');
}

function numberOf(reader: MountReader, name: string): number {
  const text = option(reader, name);
  if (text === '') return 0;
  if (!/^\d{1,10}$/.test(text) || Number(text) > MAX_ID)
    throw refuse(reader, name, `a number up to ${MAX_ID}`);
  return Number(text);
}

function modeOf(reader: MountReader, fallback: number): number {
  const text = option(reader, 'mode');
  if (text === '') return fallback;
  if (!/^[0-7]{1,5}$/.test(text) || Number.parseInt(text, 8) > 0o7777)
    throw refuse(reader, 'mode', 'an octal number such as 0755');
  return Number.parseInt(text, 8);
}

function targetOf(reader: MountReader): string {
  const text = option(reader, 'target');
  if (text === '') throw refuse(reader, 'target', 'a path');
  const target = resolveFolder(reader.workdir, text);
  if (target === '/') throw refuse(reader, 'target', 'a path other than the root');
  return target;
}

function isReadOnly(reader: MountReader, fallback: boolean): boolean {
  const { options } = reader.mount;
  if (options.readwrite !== undefined) return !readSwitch(reader, 'readwrite');
  return options.readonly === undefined ? fallback : readSwitch(reader, 'readonly');
}

function fromOf(reader: MountReader): FileSource | null {
  const word = reader.mount.options.from;
  return word === undefined || word.text === '' ? null : reader.resolve(word);
}

/** Returns a path without a leading slash; empty = everything. */
function sourceOf(reader: MountReader): string {
  return resolveFolder('/', option(reader, 'source')).slice(1);
}

function secretMount(reader: MountReader): RunMount {
  const environment = option(reader, 'env');
  const targetText = option(reader, 'target');
  const names = [option(reader, 'id'), option(reader, 'source')].filter((text) => text !== '');
  if (names.length > 1) throw refuse(reader, 'source', 'id= or source=, not both');
  // Without id= and source=, the secret has the name of the target file, or else of the variable.
  const defaultName = targetText === '' ? environment : targetText.split('/').at(-1);
  const id = names[0] ?? defaultName ?? '';
  if (!/^[^\s\0]{1,200}$/.test(id) || id.endsWith('/')) throw refuse(reader, 'id', 'the name of a secret');
  if (environment !== '' && !/^[A-Za-z_]\w*$/.test(environment))
    throw refuse(reader, 'env', 'the name of a variable');
  const isInFile = targetText !== '' || environment === '';
  const target = targetText === '' ? `/run/secrets/${id.split('/').at(-1)}` : targetOf(reader);
  return {
    kind: 'secret',
    id,
    target: isInFile ? target : '',
    environment,
    required: readSwitch(reader, 'required'),
    mode: modeOf(reader, 0o400),
    uid: numberOf(reader, 'uid'),
    gid: numberOf(reader, 'gid'),
  };
}

function cacheMount(reader: MountReader): RunMount {
  const target = targetOf(reader);
  const sharing = option(reader, 'sharing').toLowerCase() || 'shared';
  if (sharing !== 'shared' && sharing !== 'private' && sharing !== 'locked') {
    throw refuse(reader, 'sharing', 'shared, private or locked');
  }
  return {
    kind: 'cache',
    id: option(reader, 'id') || target,
    target,
    readOnly: isReadOnly(reader, false),
    sharing,
    from: fromOf(reader),
    source: sourceOf(reader),
    mode: modeOf(reader, 0o755),
    uid: numberOf(reader, 'uid'),
    gid: numberOf(reader, 'gid'),
  };
}

function planMount(reader: MountReader): RunMount {
  switch (reader.mount.type) {
    case 'secret':
      return secretMount(reader);
    case 'cache':
      return cacheMount(reader);
    case 'tmpfs': {
      const text = option(reader, 'size');
      const sizeBytes = parseByteCount(text) ?? 0;
      if (text !== '' && sizeBytes === 0) throw refuse(reader, 'size', 'a size such as 64m');
      return { kind: 'tmpfs', target: targetOf(reader), sizeBytes: text === '' ? null : sizeBytes };
    }
    case 'bind':
      return {
        kind: 'bind',
        target: targetOf(reader),
        from: fromOf(reader) ?? { kind: 'context' },
        source: sourceOf(reader),
        readOnly: isReadOnly(reader, true),
      };
  }
}

/** Returns the program's arguments. Here-documents become the shell's script, or a file if they have `#!`. */
function planCommand(
  body: RunInstruction,
  shell: readonly string[],
): { readonly argv: readonly string[]; readonly script: InlineFile | null } {
  const { command, documents } = body;
  if (command.kind === 'exec') return { argv: command.argv, script: null };
  const [document] = documents;
  if (document === undefined) return { argv: [...shell, command.line], script: null };
  const line = command.line.trim();
  const [mark] = findDocumentMarks(line);
  const isAlone = mark?.start === 0 && mark.end === line.length;
  if (isAlone && document.content.startsWith('#!')) {
    const name = document.name.replaceAll('/', '_');
    return { argv: [`${SCRIPT_FOLDER}/${name}`], script: { name, content: document.content } };
  }
  if (isAlone) return { argv: [...shell, document.content], script: null };
  const parts = [command.line, ...documents.map((document) => `${document.content}${document.name}`)];
  return { argv: [...shell, parts.join('\n')], script: null };
}

export interface RunContext {
  readonly scope: Scope;
  readonly config: ImageConfig;
  readonly environment: readonly string[];
  readonly buildArgs: Readonly<Record<string, string>>;
  readonly network: 'default' | 'none' | 'host';
  readonly resolve: Resolve;
}

function environmentOf(context: RunContext): readonly string[] {
  const lines = [...context.environment];
  const names = new Set(lines.map((line) => line.split('=', 1)[0]));
  lines.push(...proxyLines(context).filter((line) => !names.has(line.split('=', 1)[0])));
  if (!names.has('PATH')) lines.push(DEFAULT_PATH);
  return lines;
}

export function planRun(body: RunInstruction, context: RunContext): Extract<BuildAction, { kind: 'run' }> {
  const { argv, script } = planCommand(body, context.config.shell ?? DEFAULT_SHELL);
  const workdir = context.config.workingDir === '' ? '/' : context.config.workingDir;
  const { scope, resolve } = context;
  return {
    kind: 'run',
    argv,
    env: environmentOf(context),
    workdir,
    user: context.config.user,
    mounts: body.mounts.map((mount) => planMount({ scope, mount, workdir, resolve })),
    network: body.network ?? context.network,
    isPrivileged: body.insecure !== null,
    script,
  };
}
