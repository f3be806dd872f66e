import { invalidArgument } from '../../lib/errors.ts';
import { exportArchive } from '../../platform/archive/export-filter.ts';
import { dataOf, uploadMessages } from '../../proto/data-messages.ts';
import type { FileChange, PathStat } from '../../proto/messages.ts';
import { durationText } from '../containers/rows.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import type { Fields } from '../json/fields.ts';
import { jsonText } from '../json/json-text.ts';
import { timeText } from '../json/time-text.ts';
import { containerOf } from './container-routes.ts';

const TAR = 'application/x-tar';
const STAT_HEADER = 'X-Docker-Container-Path-Stat';
const CHANGE_NUMBERS: Readonly<Record<FileChange['kind'], number>> = { changed: 0, added: 1, deleted: 2 };

function pathOf({ query }: DockerRequest): string {
  const path = query.text('path');
  if (path !== '') return path;
  throw invalidArgument('bad parameter: path cannot be empty');
}

async function statHeaders(request: DockerRequest, { containers }: NodeCalls) {
  const reference = request.parameters.id ?? '';
  const stat = await containers.statPath({ reference, path: pathOf(request) }, request.call);
  return { [STAT_HEADER]: pathStatHeader(stat) };
}

async function stat(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  return { kind: 'empty', status: 200, headers: await statHeaders(request, node) };
}

async function copyFrom(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const headers = await statHeaders(request, node);
  const copied = { reference: request.parameters.id ?? '', path: pathOf(request) };
  const parts = dataOf(node.containers.copyFrom(copied, request.call));
  return { kind: 'stream', contentType: TAR, head: 'with the first part', parts, headers };
}

/** Implements `docker export`: returns the files of a container as an archive that `docker import` can read. */
async function exportFiles(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { id, spec } = await containerOf(request, node);
  const files = dataOf(node.containers.copyFrom({ reference: id, path: '/' }, request.call));
  const targets = spec.container.mounts.map(({ target }) => target);
  const parts = dataOf(exportArchive(files, targets));
  return { kind: 'stream', contentType: 'application/octet-stream', head: 'with the first part', parts };
}

async function copyTo(request: DockerRequest, { containers }: NodeCalls): Promise<Answer> {
  const toUser = request.query.flag('copyUIDGID');
  const header = {
    reference: request.parameters.id ?? '',
    path: pathOf(request),
    keepOwner: !toUser,
    toUser,
  };
  await containers.copyTo(uploadMessages(header, request.input), request.call);
  return { kind: 'empty', status: 200 };
}

async function changes({ parameters, call }: DockerRequest, { containers }: NodeCalls): Promise<Answer> {
  const found = await containers.diff({ reference: parameters.id ?? '' }, call);
  const value = found.changes.map(({ kind, path }) => ({ Path: path, Kind: CHANGE_NUMBERS[kind] }));
  return { kind: 'json', value: value.length === 0 ? null : value };
}

async function top({ parameters, query, call }: DockerRequest, { containers }: NodeCalls): Promise<Answer> {
  const psArguments = query
    .text('ps_args')
    .split(/\s+/)
    .filter((word) => word !== '');
  const { titles, processes } = await containers.top({ reference: parameters.id ?? '', psArguments }, call);
  return { kind: 'json', value: { Titles: titles, Processes: processes.map(({ fields }) => fields) } };
}

async function commit(commitRequest: DockerRequest, { containers }: NodeCalls): Promise<Answer> {
  const { query, call } = commitRequest;
  const repo = query.text('repo');
  const tag = query.text('tag');
  const request = {
    reference: query.text('container'),
    image: tag === '' ? repo : `${repo}:${tag}`,
    message: query.text('comment'),
    author: query.text('author'),
    changes: [...configInstructions(await commitRequest.body()), ...query.texts('changes')],
    pause: !query.has('pause') || query.flag('pause'),
  };
  const { imageId } = await containers.commit(request, call);
  return { kind: 'json', status: 201, value: { Id: imageId } };
}

export const CONTAINER_FILE_ROUTES: readonly Route[] = [
  { method: 'HEAD', path: '/containers/{id}/archive', answer: stat },
  { method: 'GET', path: '/containers/{id}/archive', answer: copyFrom },
  {
    method: 'PUT',
    path: '/containers/{id}/archive',
    answer: copyTo,
    missing: 'replacing directories by files and files by directories, even without `noOverwriteDirNonDir`',
  },
  { method: 'GET', path: '/containers/{id}/export', answer: exportFiles },
  { method: 'GET', path: '/containers/{id}/changes', answer: changes },
  { method: 'GET', path: '/containers/{id}/top', answer: top },
  { method: 'POST', path: '/commit', answer: commit },
];

/** Maps the file types of stat(2) to the bits of Go's os.FileMode. */
const TYPE_MASK = 0o170000;
const TYPE_BITS: ReadonlyMap<number, number> = new Map([
  [0o040000, 2 ** 31],
  [0o120000, 2 ** 27],
  [0o060000, 2 ** 26],
  [0o020000, 2 ** 26 + 2 ** 21],
  [0o010000, 2 ** 25],
  [0o140000, 2 ** 24],
]);
const SPECIAL_BITS: readonly (readonly [unix: number, go: number])[] = [
  [0o4000, 2 ** 23],
  [0o2000, 2 ** 22],
  [0o1000, 2 ** 20],
];
const PERMISSIONS = 0o777;

function goFileMode(mode: number): number {
  const special = SPECIAL_BITS.reduce((sum, [unix, go]) => sum + ((mode & unix) === 0 ? 0 : go), 0);
  return (TYPE_BITS.get(mode & TYPE_MASK) ?? 0) + special + (mode & PERMISSIONS);
}

function pathStatHeader({ name, sizeBytes, mode, modifiedAtMs, linkTarget }: PathStat): string {
  const mtime = timeText(modifiedAtMs);
  const value = { name, size: sizeBytes, mode: goFileMode(mode), mtime, linkTarget };
  return Buffer.from(jsonText(value)).toString('base64');
}

function quoted(text: string): string {
  return `"${text.replace(/["\\$]/g, '\\$&')}"`;
}

function quotedPair(pair: string): string {
  const [name = ''] = pair.split('=', 1);
  return `${quoted(name)}=${quoted(pair.slice(name.length + 1))}`;
}

function healthCheck(check: Fields): readonly string[] {
  const [kind, ...words] = check.texts('Test');
  if (kind === undefined) return [];
  if (kind === 'NONE') return ['HEALTHCHECK NONE'];
  const options = [
    ['interval', durationText(check, 'Interval')],
    ['timeout', durationText(check, 'Timeout')],
    ['start-period', durationText(check, 'StartPeriod')],
    ['start-interval', durationText(check, 'StartInterval')],
    ['retries', check.number('Retries') || undefined],
  ].flatMap(([name, value]) => (value === undefined ? [] : [`--${name}=${value}`]));
  const command = kind === 'CMD-SHELL' ? words.join(' ') : JSON.stringify(words);
  return [['HEALTHCHECK', ...options, 'CMD', command].join(' ')];
}

/** Converts the configuration of a commit to Dockerfile instructions. Missing fields are unchanged. */
export function configInstructions(config: Fields): readonly string[] {
  const entrypoint = config.texts('Entrypoint');
  const command = config.texts('Cmd');
  const instructionFor = (name: string, instruction: string) => {
    const text = config.text(name);
    return text === '' ? [] : [`${instruction} ${text.replace(/["'\\$]/g, '\\$&')}`];
  };
  const keysOf = (name: string) =>
    config
      .fields(name)
      .entries()
      .map(([key]) => key);
  const volumes = keysOf('Volumes');
  return [
    ...config.texts('Env').flatMap((line) => (line.includes('=') ? [`ENV ${quotedPair(line)}`] : [])),
    ...Object.entries(config.textMap('Labels')).map(
      ([key, value]) => `LABEL ${quoted(key)}=${quoted(value)}`,
    ),
    ...(entrypoint.length === 0 ? [] : [`ENTRYPOINT ${JSON.stringify(entrypoint)}`]),
    // A new entrypoint also resets CMD, which held the arguments of the old entrypoint.
    ...(entrypoint.length + command.length === 0 ? [] : [`CMD ${JSON.stringify(command)}`]),
    ...instructionFor('User', 'USER'),
    ...instructionFor('WorkingDir', 'WORKDIR'),
    ...instructionFor('StopSignal', 'STOPSIGNAL'),
    ...keysOf('ExposedPorts').map((port) => `EXPOSE ${port}`),
    ...(volumes.length === 0 ? [] : [`VOLUME ${JSON.stringify(volumes)}`]),
    ...healthCheck(config.fields('Healthcheck')),
  ];
}
