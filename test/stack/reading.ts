import { formatStack } from '../../stack/compose/compose-stack.ts';
import type { DesiredStack } from '../../stack/desired/objects.ts';
import type { ProjectService } from '../../stack/desired/project-objects.ts';
import { readComposed, readProject, readStack, type StackAnswer } from '../../stack/read-stack.ts';
import { formatFinding } from '../../stack/text/findings.ts';
import { toData } from '../../stack/text/tree.ts';
import { answerWith } from './docker-cases.ts';

/** The content of files by name, in the folder of a stack. */
export type Files = Readonly<Record<string, string | Uint8Array>>;

export interface Options {
  /** Absent = only `stack.yml`. */
  readonly files?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly environmentFiles?: readonly string[];
  readonly profiles?: readonly string[];
}

const FOLDER = '/project';

function requestOf({ files = ['stack.yml'], environment = {}, ...others }: Options) {
  return { files, folder: FOLDER, home: '/home/somebody', environment, ...others };
}

function readerOf(files: Files): (path: string) => Uint8Array | null {
  return (path) => {
    const name = path.startsWith(`${FOLDER}/`) ? path.slice(FOLDER.length + 1) : path;
    const content = Object.hasOwn(files, name) ? files[name] : undefined;
    return content === undefined ? null : typeof content === 'string' ? Buffer.from(content) : content;
  };
}

function filesOf(files: Files | string): Files {
  return typeof files === 'string' ? { 'stack.yml': files } : files;
}

/** Merges the files of a stack. Throws if they contain errors. */
export function composed(files: Files | string, options: Options = {}): Readonly<Record<string, unknown>> {
  const answer = answerWith(
    (contents) => readComposed(requestOf(options), contents),
    readerOf(filesOf(files)),
  );
  if (answer.result === undefined) throw new Error(answer.findings.map(formatFinding).join('\n'));
  return toData(answer.result.content) as Readonly<Record<string, unknown>>;
}

/** Returns the service `web` of the merged files. */
export function composedWeb(files: Files | string, options: Options = {}): Readonly<Record<string, unknown>> {
  const { services } = composed(files, options) as { services: { web: Readonly<Record<string, unknown>> } };
  return services.web;
}

/** Reads the services, networks and so on of a stack named `shop`. */
export function desired(files: Files | string, options: Options = {}): StackAnswer<DesiredStack> {
  return answerWith((contents) => readStack('shop', requestOf(options), contents), readerOf(filesOf(files)));
}

/** Reads the services of the project `shop` as standalone containers. */
export function projectServices(files: Files | string, options: Options = {}): readonly ProjectService[] {
  const answer = answerWith(
    (contents) => readProject('shop', requestOf(options), contents),
    readerOf(filesOf(files)),
  );
  if (answer.result === undefined) throw new Error(answer.findings.map(formatFinding).join('\n'));
  return answer.result.services;
}

/** Returns errors and warnings in the format for users. */
export function findingsOf(files: Files | string, options: Options = {}): readonly string[] {
  return desired(files, options).findings.map(formatFinding);
}

/** Prints the merged files as one file. */
export function printed(files: Files | string, options: Options = {}): string | undefined {
  const { result } = answerWith(
    (contents) => readComposed(requestOf(options), contents),
    readerOf(filesOf(files)),
  );
  return result === undefined ? undefined : formatStack(result);
}
