import { mkdir, readFile, rm } from 'node:fs/promises';
import { join, posix } from 'node:path';
import type { RegistryLogin } from '../../lib/domain/image.ts';
import { invalidArgument, notFound, SkepError } from '../../lib/errors.ts';
import { isIgnored, parseIgnoreFile } from '../../lib/text/path-pattern.ts';
import { decodeUserText, MAX_USER_TEXT_BYTES, withLineFeeds } from '../../lib/text/user-text.ts';
import type { BuildAnswer, BuildHeader, BuildQuestion } from '../../proto/messages.ts';
import { type BuildContext, type ContextTools, receiveContext } from './build-context.ts';
import { encodeNames } from './core/file-name.ts';
import { followPath, type SourceEntry } from './core/source-tree.ts';

/** The client of a build. Only a build with `onDemand` in its header asks questions. */
export interface BuildClient {
  /** The whole context as a tar archive, compressed or not. */
  readonly context: AsyncIterable<Uint8Array>;
  ask(question: BuildQuestion): Promise<BuildAnswer>;
  /** Asks for an archive as soon as the result is read. */
  archive(question: BuildQuestion): AsyncIterable<Uint8Array>;
}

/** What a build reads from its client, whether that was sent at once or has to be asked for. */
export interface BuildInputs {
  readonly dockerfile: { readonly text: string; readonly name: string };
  /** Returns a context with at least the files that match `patterns`. The main context has an empty name. */
  context(name: string, patterns: readonly string[]): Promise<BuildContext>;
  secret(id: string): Promise<Uint8Array | undefined>;
  login(server: string): Promise<RegistryLogin | undefined>;
  /** Caches what is known about the contexts, for the next build. */
  remember(): Promise<void>;
}

/** Reads the Dockerfile. `work` is an empty folder. Throws NOT_FOUND if the context should have it and does not. */
export async function openBuildInputs(
  header: BuildHeader,
  client: BuildClient,
  work: string,
  tools: ContextTools,
): Promise<BuildInputs> {
  const { dockerfilePath = '' } = header;
  const asks = header.onDemand !== undefined;
  const contexts = new Map<string, Promise<BuildContext>>();
  const receiveWhole = () => receiveContext(client.context, header.contextKey, work, tools);
  const fromContext =
    dockerfilePath === '' ? null : await readContextDockerfile(await receiveWhole(), dockerfilePath);
  if (fromContext !== null && header.onDemand?.refusesPolicy === true) await refusePolicy(fromContext);
  if (fromContext !== null) contexts.set('', Promise.resolve(fromContext.context));
  const receivePart = async (name: string, patterns: readonly string[]): Promise<BuildContext> => {
    const folder = join(work, `context-${contexts.size}`);
    await mkdir(folder, { mode: 0o700 });
    return receiveContext(client.archive({ kind: 'archive', name, patterns }), '', folder, tools);
  };
  return {
    dockerfile: fromContext ?? { text: header.dockerfile, name: header.dockerfileName || DEFAULT_NAME },
    async context(name, patterns) {
      const isWhole = name === '' && (!asks || fromContext !== null);
      const key = isWhole ? '' : JSON.stringify([name, patterns]);
      const context = contexts.get(key) ?? (isWhole ? receiveWhole() : receivePart(name, patterns));
      contexts.set(key, context);
      return context;
    },
    secret: async (name) =>
      asks
        ? (await client.ask({ kind: 'secret', name, patterns: [] })).secret
        : header.secrets.find(({ id }) => id === name)?.value,
    login: async (name) =>
      asks
        ? (await client.ask({ kind: 'login', name, patterns: [] })).login
        : header.logins.find(({ server }) => server === name),
    async remember() {
      for (const context of contexts.values()) await (await context).remember();
    },
  };
}

const IGNORE_FILE = '.dockerignore';
const DEFAULT_NAME = 'Dockerfile';

interface ContextDockerfile {
  readonly text: string;
  readonly name: string;
  /** The context without the Dockerfile and `.dockerignore`, if `.dockerignore` excludes them. */
  readonly context: BuildContext;
}

/** Reads a text file of the context; null if it is missing. Symbolic links cannot lead out of the context. */
async function readContextFile(
  context: BuildContext,
  tree: ReadonlyMap<string, SourceEntry>,
  path: string,
): Promise<string | null> {
  const entry = followPath(tree, path);
  if (entry?.kind !== 'file') return null;
  if (entry.sizeBytes > MAX_USER_TEXT_BYTES) {
    throw invalidArgument(`${path} is larger than ${MAX_USER_TEXT_BYTES} bytes`);
  }
  const bytes = await readFile(encodeNames(join(await context.folder(), entry.realPath)));
  return withLineFeeds(decodeUserText(bytes, path));
}

function withoutFiles(context: BuildContext, paths: readonly string[]): BuildContext {
  if (paths.length === 0) return context;
  let removed: Promise<string> | null = null;
  const remove = async (): Promise<string> => {
    // List the files before the removal, so that the cached list is complete.
    await context.entries();
    const folder = await context.folder();
    for (const path of paths) await rm(encodeNames(join(folder, path)), { force: true });
    return folder;
  };
  return {
    ...context,
    entries: async () => (await context.entries()).filter(({ path }) => !paths.includes(path)),
    folder: () => {
      removed ??= remove();
      return removed;
    },
  };
}

/**
 * Reads the Dockerfile from the context. As in Docker, the default name falls back to `dockerfile`. The client sends
 * the Dockerfile and `.dockerignore` even if they are excluded, so they are removed here. Throws NOT_FOUND.
 */
async function readContextDockerfile(
  context: BuildContext,
  dockerfilePath: string,
): Promise<ContextDockerfile> {
  const tree = new Map((await context.entries()).map((entry) => [entry.path, entry]));
  const path = posix.join('/', dockerfilePath).slice(1);
  for (const name of path === DEFAULT_NAME ? [path, path.toLowerCase()] : [path]) {
    const text = await readContextFile(context, tree, name);
    if (text === null) continue;
    const patterns = parseIgnoreFile((await readContextFile(context, tree, IGNORE_FILE)) ?? '');
    // A path that is not in the tree passes a link, which the kernel would follow out of the context.
    const excluded = [name, IGNORE_FILE].filter((file) => tree.has(file) && isIgnored(patterns, file));
    return { text, name, context: withoutFiles(context, excluded) };
  }
  throw notFound(`the build context has no file ${path}`, {
    help: 'add the Dockerfile to the context, or give the path of another one',
  });
}

async function refusePolicy({ name, context }: ContextDockerfile): Promise<void> {
  const policy = `${name}.rego`;
  if (!(await context.entries()).some(({ path }) => path === policy)) return;
  throw new SkepError('UNIMPLEMENTED', `Skep's builder does not support build policies`, {
    help: `remove ${policy} from the archive`,
  });
}
