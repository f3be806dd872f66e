import { createHash } from 'node:crypto';
import { mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SkepError } from '../../lib/errors.ts';
import { pathExists } from '../../platform/files.ts';
import { runUntilExit } from '../../platform/run-program.ts';
import { trustOf } from '../../registry/core/endpoints.ts';
import { isRedirect, isSameOrigin, MAX_REDIRECTS, redirectTarget } from '../../registry/core/redirect.ts';
import type { RegistrySettings } from '../../registry/registry-client.ts';
import { createTransport, type HttpAnswer, NoAnswer, type Transport } from '../../registry/transport.ts';
import { type RemoteSource, redactCredentials } from '../images/dockerfile/remote-source.ts';
import type { BuildCache } from './build-cache.ts';
import type { BuildInputs } from './build-inputs.ts';

const STALL_TIMEOUT_MS = 30_000;
export const FETCHED_FILE = 'file';
const CHECKSUM_HELP = 'if the new content is intended, change --checksum in the Dockerfile';

export interface RemoteFilesDependencies extends GitTools {
  readonly settings: RegistrySettings;
  readonly cache: Pick<BuildCache, 'note' | 'addNote'>;
  /** Created for the first download; the caller removes it. */
  readonly folder: string;
}

interface Remote {
  readonly digest: () => Promise<string>;
  readonly fetch: () => Promise<void>;
}

function runOnce<Result>(work: () => Promise<Result>): () => Promise<Result> {
  let result: Promise<Result> | null = null;
  return () => {
    result ??= work();
    return result;
  };
}

function isNote(value: unknown): value is RemoteNote {
  return typeof value === 'object' && value !== null && 'tag' in value && 'digest' in value;
}

function openFile(
  source: Extract<RemoteSource, { kind: 'file' }>,
  folder: string,
  dependencies: RemoteFilesDependencies,
  transport: ReturnType<typeof createTransport>,
): Remote {
  const { cache } = dependencies;
  const path = join(folder, FETCHED_FILE);
  const subject = `file at ${source.address}`;
  const download = async (cachedNote: RemoteNote | null): Promise<string> => {
    const note = await downloadFile(source.address, path, cachedNote, { ...dependencies, transport });
    if (note.tag !== '') await cache.addNote(subject, note);
    if (source.checksum === '' || source.checksum === note.digest) return note.digest;
    const address = redactCredentials(source.address);
    throw new SkepError(
      'CONFLICT',
      `the file at ${address} has checksum ${note.digest}, expected ${source.checksum}`,
      { help: CHECKSUM_HELP },
    );
  };
  const findDigest = runOnce(async () => {
    if (source.checksum !== '') return source.checksum;
    const note = await cache.note(subject);
    return download(isNote(note) ? note : null);
  });
  return {
    digest: findDigest,
    fetch: runOnce(async () => {
      const expected = await findDigest();
      if ((await pathExists(path)) || (await download(null)) === expected) return;
      throw new SkepError('CONFLICT', `${redactCredentials(source.address)} changed during the build`, {
        help: 'build again',
      });
    }),
  };
}

function openRepository(
  source: Extract<RemoteSource, { kind: 'git' }>,
  folder: string,
  tools: GitTools,
): Remote {
  const find = runOnce(() => findCommit(source, tools, folder));
  return {
    digest: async () => `${(await find()).commit}:${source.folder}`,
    fetch: runOnce(async () => checkOut(source, await find(), tools, folder)),
  };
}

/** The remote sources of ADD, each fetched once per build, and only when its result is not cached. */
export type RemoteFiles = ReturnType<typeof openRemoteFiles>;

/** Opens the remote sources; nothing is requested until it is needed. */
export function openRemoteFiles(dependencies: RemoteFilesDependencies) {
  const transport = createTransport(dependencies.settings, STALL_TIMEOUT_MS);
  const remotes = new Map<string, { readonly folder: string; readonly remote: Promise<Remote> }>();
  const open = (source: RemoteSource) => {
    const key = createHash('sha256').update(JSON.stringify(source)).digest('hex');
    const folder = join(dependencies.folder, key);
    const make = async (): Promise<Remote> => {
      await mkdir(folder, { recursive: true, mode: 0o755 });
      return source.kind === 'file'
        ? openFile(source, folder, dependencies, transport)
        : openRepository(source, folder, dependencies);
    };
    const found = remotes.get(key) ?? { folder, remote: make() };
    remotes.set(key, found);
    return found;
  };
  return {
    digest: async (source: RemoteSource): Promise<string> => (await open(source).remote).digest(),
    /** Returns the folder with FETCHED_FILE or the files of a repository. */
    async folder(source: RemoteSource): Promise<string> {
      const { folder, remote } = open(source);
      await (await remote).fetch();
      return folder;
    },
    async close() {
      await transport.close();
      await rm(dependencies.folder, { recursive: true, force: true });
    },
  };
}

/** The timeout of a git command; fetching a large repository takes minutes. */
const GIT_TIMEOUT_MS = 1_800_000;
const MAX_REASON_CHARACTERS = 4_096;
const MAX_LISTING_CHARACTERS = 1 << 20;
const PROXIES = ['http_proxy', 'https_proxy', 'no_proxy', 'HTTP_PROXY', 'HTTPS_PROXY', 'NO_PROXY'];

interface GitTools {
  readonly secret: BuildInputs['secret'];
  readonly signal: AbortSignal;
}

/** Ignores the node's git settings, disables prompts, and allows no protocol that reads the node's files. */
async function environment(
  source: GitSource,
  { secret }: GitTools,
  home: string,
): Promise<NodeJS.ProcessEnv> {
  const authorization = await authorizationOf(source.address, secret);
  const config =
    authorization === null
      ? {}
      : {
          GIT_CONFIG_COUNT: '1',
          GIT_CONFIG_KEY_0: `http.${new URL(source.address).origin}/.extraheader`,
          GIT_CONFIG_VALUE_0: authorization,
        };
  return {
    PATH: process.env.PATH,
    HOME: home,
    LC_ALL: 'C',
    GIT_CONFIG_NOSYSTEM: '1',
    GIT_TERMINAL_PROMPT: '0',
    GIT_ALLOW_PROTOCOL: 'http:https:git',
    GIT_HTTP_LOW_SPEED_LIMIT: '1',
    GIT_HTTP_LOW_SPEED_TIME: '30',
    ...Object.fromEntries(PROXIES.map((name) => [name, process.env[name]])),
    ...config,
  };
}

async function runGit(
  source: GitSource,
  tools: GitTools,
  folder: string,
  args: readonly string[],
): Promise<string> {
  // The shell resets the umask, because the daemon's umask would change the file modes.
  const { code, signal, stdout, stderr } = await runUntilExit(
    'sh',
    ['-c', 'umask 022 && exec git "$@"', 'git', ...args],
    {
      cwd: folder,
      env: await environment(source, tools, folder),
      signal: tools.signal,
      timeoutMs: GIT_TIMEOUT_MS,
      maxCharacters: MAX_LISTING_CHARACTERS,
    },
  );
  if (code === 0) return stdout;
  if (code === 127) {
    const help = 'install git on that node, for example with apt-get install git';
    throw new SkepError('FAILED_PRECONDITION', 'git is not installed on the node of the build', { help });
  }
  const lines = stderr.slice(-MAX_REASON_CHARACTERS).trim().split('\n');
  const reason = lines.find((line) => /^(?:fatal|error): /.test(line)) ?? lines[0] ?? '';
  const text = redactCredentials(
    reason === '' ? `git ended with ${code ?? signal}` : reason.replace(/^\w+: /, ''),
  );
  throw new SkepError('UNAVAILABLE', `cannot fetch ${redactCredentials(source.address)}: ${text}`);
}

/** Resolves the reference to a commit. `folder` is empty. Throws NOT_FOUND, or CONFLICT for an unexpected commit. */
async function findCommit(source: GitSource, tools: GitTools, folder: string): Promise<FoundCommit> {
  const address = redactCredentials(source.address);
  const patterns = namePatterns(source);
  let found: FoundCommit | null = { commit: source.reference, name: '' };
  if (patterns !== null) {
    const listing = await runGit(source, tools, folder, ['ls-remote', '--', source.address, ...patterns]);
    found = pickCommit(source, listing);
  }
  if (found === null) {
    throw new SkepError('NOT_FOUND', `${address} has no branch or tag ${source.reference || 'HEAD'}`);
  }
  if (found.commit.startsWith(source.commit)) return found;
  throw new SkepError('CONFLICT', `${address} has commit ${found.commit}, expected ${source.commit}`, {
    help: CHECKSUM_HELP,
  });
}

/** Checks out a commit with its submodules into an empty folder, and leaves `.git` there. */
async function checkOut(
  source: GitSource,
  { commit, name }: FoundCommit,
  tools: GitTools,
  folder: string,
): Promise<void> {
  const git = (...args: readonly string[]) => runGit(source, tools, folder, args);
  await git('init', '--quiet');
  await git('remote', 'add', 'origin', source.address);
  try {
    await git('fetch', '--quiet', '--depth=1', 'origin', name === '' ? commit : name);
  } catch (thrown) {
    tools.signal.throwIfAborted();
    // Some servers support neither shallow fetches nor fetches by commit ID.
    await git('fetch', '--quiet', '--tags', 'origin', '+refs/heads/*:refs/remotes/origin/*').catch(() => {
      throw thrown;
    });
  }
  await git('checkout', '--quiet', '--detach', commit);
  await git('submodule', '--quiet', 'update', '--init', '--recursive', '--depth=1');
}

export type GitSource = Extract<RemoteSource, { kind: 'git' }>;

/** A commit and the branch or tag that points to it; `name` is empty if the commit was requested by ID. */
interface FoundCommit {
  readonly commit: string;
  readonly name: string;
}

const FULL_COMMIT_ID = /^(?:[0-9a-f]{40}|[0-9a-f]{64})$/;

/** Returns the patterns for `git ls-remote`; null = the reference is a commit ID. */
function namePatterns({ reference }: GitSource): readonly string[] | null {
  if (FULL_COMMIT_ID.test(reference)) return null;
  return reference === '' ? ['HEAD'] : [reference, `${reference}^{}`];
}

/** Finds the commit in `<commit><tab><name>` lines: a branch before a tag, as in `git checkout`; null if missing. */
export function pickCommit({ reference }: GitSource, listing: string): FoundCommit | null {
  const commits = new Map<string, string>();
  for (const line of listing.split('\n')) {
    const [commit = '', name = ''] = line.split('\t');
    commits.set(name, commit);
  }
  const names =
    reference === '' ? ['HEAD'] : [reference, `refs/heads/${reference}`, `refs/tags/${reference}`];
  for (const name of names) {
    const commit = commits.get(`${name}^{}`) ?? commits.get(name);
    if (commit !== undefined) return { commit, name };
  }
  return null;
}

/**
 * Returns the authorization header from BuildKit's secret `GIT_AUTH_HEADER` or `GIT_AUTH_TOKEN`. A secret can be
 * limited to one host: `GIT_AUTH_TOKEN.example.org`. Returns null without a secret, or if the address is not HTTPS.
 */
export async function authorizationOf(address: string, secret: GitTools['secret']): Promise<string | null> {
  const url = new URL(address);
  if (url.protocol !== 'https:') return null;
  const find = async (name: string): Promise<string | null> => {
    const value = (await secret(`${name}.${url.host}`)) ?? (await secret(name));
    return value === undefined ? null : Buffer.from(value).toString().trim();
  };
  const header = await find('GIT_AUTH_HEADER');
  if (header !== null) return `Authorization: ${header}`;
  const token = await find('GIT_AUTH_TOKEN');
  if (token === null) return null;
  return `Authorization: Basic ${Buffer.from(`x-access-token:${token}`).toString('base64')}`;
}

/** Equal to the maximum size of a layer. */
const MAX_REMOTE_FILE_BYTES = 64 * 2 ** 30;

interface RemoteNote {
  /** The ETag of the response; empty = none. */
  readonly tag: string;
  readonly digest: string;
}

interface DownloadTools {
  readonly transport: Pick<Transport, 'send'>;
  readonly settings: RegistrySettings;
  readonly signal: AbortSignal;
}

function unavailable(address: string, reason: string, cause?: unknown): SkepError {
  return new SkepError('UNAVAILABLE', `cannot fetch ${redactCredentials(address)}: ${reason}`, { cause });
}

/** Returns the authorization header for the user name and password in a URL; no header if it has neither. */
function credentialsOf(url: URL): Readonly<Record<string, string>> {
  if (url.username === '' && url.password === '') return {};
  const pair = `${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`;
  return { authorization: `Basic ${Buffer.from(pair).toString('base64')}` };
}

async function request(address: string, tag: string, tools: DownloadTools): Promise<HttpAnswer> {
  const start = new URL(address);
  const credentials = credentialsOf(start);
  start.username = '';
  start.password = '';
  start.hash = '';
  let url = start;
  for (let hops = 0; hops <= MAX_REDIRECTS; hops++) {
    const answer = await tools.transport
      .send({
        method: 'GET',
        url,
        trust: url.protocol === 'http:' ? 'plain' : trustOf(url, tools.settings),
        headers: {
          ...(isSameOrigin(url, start) ? credentials : {}),
          ...(tag === '' ? {} : { 'if-none-match': tag }),
        },
        signal: tools.signal,
      })
      .catch((thrown: unknown) => {
        throw thrown instanceof NoAnswer ? unavailable(address, thrown.message, thrown) : thrown;
      });
    if (!isRedirect(answer.status)) return answer;
    await answer.discard();
    url = redirectTarget(url, answer.header('location'));
  }
  throw unavailable(address, `more than ${MAX_REDIRECTS} redirects`);
}

async function save(address: string, answer: HttpAnswer, path: string): Promise<string> {
  const file = await open(path, 'wx', 0o600);
  const hash = createHash('sha256');
  let length = 0;
  try {
    for await (const piece of answer.stream) {
      length += piece.length;
      if (length > MAX_REMOTE_FILE_BYTES) {
        throw new SkepError('RESOURCE_EXHAUSTED', `${redactCredentials(address)} is larger than 64 GiB`);
      }
      hash.update(piece);
      await file.writeFile(piece);
    }
    const modifiedAtMs = Date.parse(answer.header('last-modified') ?? '');
    const seconds = Number.isNaN(modifiedAtMs) ? 0 : modifiedAtMs / 1_000;
    await file.utimes(seconds, seconds);
  } catch (thrown) {
    throw thrown instanceof SkepError ? thrown : unavailable(address, 'the download was interrupted', thrown);
  } finally {
    await file.close();
  }
  return `sha256:${hash.digest('hex')}`;
}

/** Downloads a file, or returns `cachedNote` when it is unchanged. Throws NOT_FOUND or UNAVAILABLE. */
async function downloadFile(
  address: string,
  path: string,
  cachedNote: RemoteNote | null,
  tools: DownloadTools,
): Promise<RemoteNote> {
  const answer = await request(address, cachedNote?.tag ?? '', tools);
  if (answer.status === 200) {
    return { digest: await save(address, answer, path), tag: answer.header('etag') ?? '' };
  }
  await answer.discard();
  if (answer.status === 304 && cachedNote !== null) return cachedNote;
  if (answer.status === 404 || answer.status === 410) {
    throw new SkepError('NOT_FOUND', `${redactCredentials(address)} does not exist`);
  }
  throw unavailable(address, `the server answered with status ${answer.status}`);
}
