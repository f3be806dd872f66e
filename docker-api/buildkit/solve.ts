// Runs a build for buildx, and answers the questions of the builder with calls to the client.

import { hasCode, notFound, SkepError, toSkepError } from '../../lib/errors.ts';
import { parseIgnoreFile } from '../../lib/text/path-pattern.ts';
import { TAR_END } from '../../platform/archive/core/tar-codec.ts';
import { createMessageQueue } from '../../platform/message-queue.ts';
import { type Codec, messageCodec } from '../../proto/codec.ts';
import { skep } from '../../proto/generated/skep.js';
import type { BuildAnswer, BuildInput, BuildkitStatus, BuildQuestion } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import type { NodeCalls } from '../endpoint.ts';
import { type ClientFolder, type FolderRequest, openFolder } from './client-folder.ts';
import { passesLink, pathsToList } from './core/folder-listing.ts';
import type { Progress } from './core/progress.ts';
import type { OfferedFolder, SolveRequest } from './core/solve-request.ts';
import type { OpenCall } from './grpc.ts';

const names = messageCodec(skep.v1.BuildkitName);
const pieces = messageCodec(skep.v1.BuildkitBytes);
const logins = messageCodec(skep.v1.BuildkitLogin);
const NO_DATA = new Uint8Array();
const IGNORE_FILE = '.dockerignore';

export interface SolveTools {
  readonly images: NodeCalls['images'];
  /** Its signal aborts when the build ends. */
  readonly call: Call;
  /** Waits for a session of the client; without an ID, for that of the build. */
  readonly session: (id?: string) => Promise<OpenCall>;
  readonly progress: Progress;
  readonly report: (status: BuildkitStatus) => Promise<void>;
}

/** Returns the client's answer; undefined if it has none. */
async function lookUp<Found>(
  { session, call }: SolveTools,
  path: string,
  name: string,
  codec: Codec<Found>,
): Promise<Found | undefined> {
  const stream = (await session())(path, {}, call.signal);
  stream.send([names.encode({ name })]);
  stream.end();
  try {
    let found: Found | undefined;
    for await (const [message] of stream.responses) if (message !== undefined) found = codec.decode(message);
    return found;
  } catch (thrown) {
    if (hasCode(thrown, 'NOT_FOUND') || hasCode(thrown, 'UNIMPLEMENTED')) return undefined;
    throw thrown;
  }
}

async function secretOf(tools: SolveTools, id: string): Promise<BuildAnswer> {
  const found = await lookUp(tools, '/moby.buildkit.secrets.v1.Secrets/GetSecret', id, pieces);
  return found === undefined ? {} : { secret: found.data };
}

async function loginOf(tools: SolveTools, server: string): Promise<BuildAnswer> {
  const host = server === 'docker.io' ? 'registry-1.docker.io' : server;
  const found = await lookUp(tools, '/moby.filesync.v1.Auth/Credentials', host, logins);
  if (found === undefined || found.secret === '') return {};
  const { username, secret } = found;
  const [password, identityToken] = username === '' ? ['', secret] : [secret, ''];
  return { login: { server, username, password, identityToken } };
}

async function* uploaded({ session, call }: SolveTools, { host, pathname }: URL): AsyncGenerator<Uint8Array> {
  const headers = { urlhost: host, urlpath: pathname };
  const stream = (await session())('/moby.upload.v1.Upload/Pull', headers, call.signal);
  stream.end();
  for await (const messages of stream.responses)
    yield Buffer.concat(messages.map((message) => pieces.decode(message).data));
}

async function list(
  tools: SolveTools,
  { sessionId, name }: OfferedFolder,
  files: Omit<FolderRequest, 'name'>,
) {
  return openFolder(await tools.session(sessionId), { name, ...files }, tools.call.signal);
}

/** Returns the text of each file; null for a missing one. */
async function readTexts(tools: SolveTools, offered: OfferedFolder, paths: readonly string[]) {
  const folder = await list(tools, offered, { paths: pathsToList(paths), excluded: [] });
  const texts: (string | null)[] = [];
  for (const path of paths) texts.push(await folder.text(path));
  folder.close();
  return texts;
}

/** Reads the Dockerfile and its own ignore file, which replaces that of the context. */
async function readDockerfile(tools: SolveTools, { dockerfile, header }: SolveRequest) {
  const name = header.dockerfileName;
  // As in `skep build`, `Dockerfile.dockerignore` also applies to a lowercase `dockerfile`.
  const ignoreFiles = [name, ...(name === 'dockerfile' ? ['Dockerfile'] : [])].map(
    (file) => file + IGNORE_FILE,
  );
  const [text = null, ...ignored] = await readTexts(tools, dockerfile, [name, ...ignoreFiles]);
  if (text === null)
    throw notFound(`cannot find the Dockerfile ${name}`, { help: 'specify its path with --file' });
  return { text, ignored: ignored.find((found) => found !== null) ?? null };
}

/** Returns a function that lists the files of a context for a question of the builder. */
function contextLister(tools: SolveTools, { folders }: SolveRequest, ignoredByDockerfile: string | null) {
  const ignored = new Map(ignoredByDockerfile === null ? [] : [['', ignoredByDockerfile]]);
  return async ({ name, patterns }: BuildQuestion): Promise<ClientFolder> => {
    const offered = folders.get(name);
    if (offered === undefined) throw new SkepError('INTERNAL', `the client offers no context ${name}`);
    const text = ignored.get(name) ?? (await readTexts(tools, offered, [IGNORE_FILE]))[0] ?? '';
    ignored.set(name, text);
    const excluded = parseIgnoreFile(text).rules.map((rule) => rule.text);
    const paths = pathsToList(patterns);
    let folder = await list(tools, offered, { paths, excluded });
    if (paths.some((path) => passesLink(folder.listing, path))) {
      folder.close();
      folder = await list(tools, offered, { paths: [], excluded });
    }
    const warnings = folder.skipped.map((path) => `skipped ${path}: it is a device or pipe`);
    if (warnings.length > 0) await tools.report(tools.progress.warn(warnings));
    return folder;
  };
}

/** Sends an archive to the builder, as a step in the progress. */
async function* transfer(
  { progress, report }: SolveTools,
  key: string,
  name: string,
  archive: AsyncIterable<Uint8Array>,
): AsyncGenerator<BuildInput> {
  await report(progress.start(key, `[internal] load build context ${name}`.trim()));
  let bytes = 0;
  for await (const data of archive) {
    bytes += data.length;
    await report(progress.transfer(key, 'transferring context:', bytes, false));
    yield { data, end: false };
  }
  await report(progress.transfer(key, 'transferring context:', bytes, true));
  await report(progress.end(key));
  yield { data: NO_DATA, end: true };
}

async function* answersTo(
  questions: AsyncIterable<BuildQuestion>,
  tools: SolveTools,
  listContext: ReturnType<typeof contextLister>,
): AsyncGenerator<BuildInput> {
  const answer = (value: BuildAnswer): BuildInput => ({ answer: value, data: NO_DATA, end: false });
  for await (const question of questions) {
    const { kind, name, patterns } = question;
    if (kind === 'secret') yield answer(await secretOf(tools, name));
    else if (kind === 'login') yield answer(await loginOf(tools, name));
    else if (patterns.length === 0) yield { data: TAR_END, end: true };
    else {
      const folder = await listContext(question);
      yield* transfer(tools, JSON.stringify([name, patterns]), name, folder.archive());
      folder.close();
    }
  }
}

async function build(tools: SolveTools, request: SolveRequest): Promise<string> {
  const { progress, report, call } = tools;
  const { header, upload, warnings } = request;
  await report(
    progress.start('dockerfile', `[internal] load build definition from ${header.dockerfileName}`),
  );
  const { text, ignored } =
    upload === null ? await readDockerfile(tools, request) : { text: '', ignored: null };
  await report({ ...progress.end('dockerfile'), warnings: progress.warn(warnings).warnings });
  const questions = createMessageQueue<BuildQuestion>();
  call.signal.addEventListener('abort', () => questions.end());
  async function* inputs(): AsyncGenerator<BuildInput> {
    yield { header: { ...header, dockerfile: text }, data: NO_DATA, end: false };
    if (upload !== null) yield* transfer(tools, 'upload', '', uploaded(tools, upload));
    yield* answersTo(questions.read(), tools, contextLister(tools, request, ignored));
  }
  let imageId: string | undefined;
  // The call ends only when the managers know the names.
  for await (const message of tools.images.build(inputs(), call)) {
    if (message.result !== undefined) imageId = message.result.imageId;
    else if (message.question === undefined) await report(progress.translate(message));
    else await questions.push(message.question);
  }
  if (imageId !== undefined) return imageId;
  throw new SkepError('INTERNAL', 'the build finished without a result');
}

/** Builds and names the image, and returns its ID. */
export async function solve(tools: SolveTools, request: SolveRequest): Promise<string> {
  const { progress, report } = tools;
  try {
    const imageId = await build(tools, request);
    const lines = [
      `writing image ${imageId}`,
      ...request.header.references.map((name) => `naming to ${name}`),
    ];
    await report(progress.start('export', 'exporting to image'));
    for (const line of lines) await report(progress.transfer('export', line, 0, true));
    await report(progress.end('export'));
    return imageId;
  } catch (thrown) {
    await report(progress.fail(toSkepError(thrown)));
    throw thrown;
  }
}
