import { createHash, randomUUID } from 'node:crypto';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError, invalidArgument, SkepError } from '../../lib/errors.ts';
import { isDigest } from '../../lib/images/image-reference.ts';
import { formatPlatform } from '../../lib/images/platform.ts';
import { clearWorkFolder } from '../../platform/files.ts';
import { createKeyLocks, createSlots } from '../../platform/slots.ts';
import type { BuildHeader } from '../../proto/messages.ts';
import { isBuildContainerId } from '../containers/core/container-ids.ts';
import { parseDockerfile } from '../images/dockerfile/parse.ts';
import { planBuild } from '../images/dockerfile/plan-build.ts';
import type { StageOptions } from '../images/dockerfile/plan-stage.ts';
import { machinePlatform } from '../images/pull/machine-platform.ts';
import type { Image } from '../images/store/image-store.ts';
import { createFileHelper } from '../standalone/unpack-process.ts';
import { boundedSupply, scopedTools } from './build-bounds.ts';
import { type BuildCache, openBuildCache, type PrunedCache } from './build-cache.ts';
import { EMPTY_TAR } from './build-context.ts';
import { type BuildClient, openBuildInputs } from './build-inputs.ts';
import type { BuildBounds, BuildDependencies, BuilderTools, BuildSession } from './build-session.ts';
import { builtDocument } from './built-document.ts';
import { openCacheMounts } from './cache-mounts.ts';
import { clearContainer } from './clear-container.ts';
import type { StageState } from './core/stage-files.ts';
import { openRemoteFiles } from './remote-files.ts';
import { buildStages } from './stages.ts';
import { createStepReporter, type Emit } from './step-reporter.ts';

/** Maximum number of concurrent RUN steps on this node; a compiler can use several processors. */
const MAX_RUNS_AT_ONCE = 2;
const MAX_BUILDS = 8;
/** Compose starts the builds of all its services at once. */
const MAX_WAITING_BUILDS = 200;

export interface Builder {
  /**
   * Builds an image from a Dockerfile. A context is not read if the data cached for its key is enough. Throws
   * INVALID_ARGUMENT with file, line and column; FAILED_PRECONDITION with the failed instruction; CANCELLED when
   * `signal` aborts. `chooseBase` returns the reference to use for one that the Dockerfile names.
   */
  build(
    header: BuildHeader,
    client: BuildClient,
    emit: Emit,
    signal: AbortSignal,
    bounds?: BuildBounds,
    chooseBase?: (reference: string) => Promise<string>,
  ): Promise<Image>;
  /** Removes cached steps over the limits or last used before `untilMs`; all caches if `all` and `untilMs` is 0. */
  prune(all: boolean, untilMs: number): Promise<PrunedCache>;
  readonly usage: () => { readonly bytes: number; readonly entries: number };
  readonly cachedSteps: BuildCache['records'];
}

function epochOf({ sourceDateEpoch, buildArgs }: BuildHeader): number | null {
  if (sourceDateEpoch !== undefined) return sourceDateEpoch;
  const text = buildArgs.SOURCE_DATE_EPOCH;
  if (text === undefined || text === '') return null;
  if (/^\d{1,11}$/.test(text)) return Number(text);
  throw invalidArgument(
    `invalid SOURCE_DATE_EPOCH ${JSON.stringify(text)}: expected the number of seconds since 1970`,
  );
}

function networkOf(header: BuildHeader): StageOptions['network'] {
  const { network } = header;
  if (network === 'none' || network === 'host') return network;
  if (network === '' || network === 'default') return 'default';
  throw invalidArgument(`a build cannot use network ${JSON.stringify(network)}`, {
    help: 'use default, none or host',
  });
}

function stageOptionsOf(header: BuildHeader): StageOptions {
  const hostPlatform = formatPlatform(machinePlatform());
  return {
    buildArgs: header.buildArgs,
    target: header.target,
    platform: header.platform === undefined ? hostPlatform : formatPlatform(header.platform),
    hostPlatform,
    network: networkOf(header),
    allow: header.allow,
    namedContexts: header.onDemand?.namedContexts ?? {},
  };
}

const EMPTY_LAYER = `sha256:${createHash('sha256').update(EMPTY_TAR).digest('hex')}`;

/** Adds an empty layer to an image without files, such as one from `FROM scratch` and labels. */
function withEmptyLayer(state: StageState): StageState {
  const last = state.history.at(-1);
  if (state.files.layers.length > 0 || last === undefined) return state;
  const history = [...state.history.slice(0, -1), { ...last, isEmpty: false }];
  return { ...state, history, files: { ...state.files, layers: [EMPTY_LAYER] } };
}

async function finishImage(session: BuildSession, built: StageState): Promise<Image> {
  const { images, header, work, signal } = session;
  const state = withEmptyLayer(built);
  const { labels } = state.config;
  const documentBytes = builtDocument({
    ...state,
    config: { ...state.config, labels: { ...labels, ...header.labels } },
    layers: state.files.layers,
  });
  const intake = images.openIntake();
  try {
    if (intake.missing(state.files.layers).includes(EMPTY_LAYER)) {
      const path = join(work, 'empty.tar');
      await writeFile(path, EMPTY_TAR);
      await intake.add({ diffId: EMPTY_LAYER, content: { kind: 'file', path } }, () => undefined, signal);
    }
    return await intake.finish({
      documentBytes,
      references: header.references,
      digests: [],
      manifests: [],
      origin: 'local',
    });
  } catch (thrown) {
    await intake.abandon();
    throw thrown;
  }
}

/** Returns a function that supplies each image once per build. */
function suppliedImages(
  dependencies: BuildDependencies,
  { header, inputs, reporter, signal }: Pick<BuildSession, 'header' | 'inputs' | 'reporter' | 'signal'>,
  hold: (imageId: string) => void,
): BuildSession['image'] {
  const supplied = new Map<string, Promise<Image>>();
  return (reference, platform, onProgress) => {
    const key = `${platform} ${reference}`;
    const options = { platform, pull: header.pull, login: inputs.login, onProgress, signal };
    const warnIfNotPulled = (found: Image): Image => {
      if (header.pull && found.digests.length === 0 && !isDigest(reference))
        reporter.warn([
          `--pull skips ${reference}, which was built or loaded on this node; to replace it: skep pull ${reference}`,
        ]);
      return found;
    };
    const image = supplied.get(key) ?? dependencies.supplyImage(reference, options).then(warnIfNotPulled);
    supplied.set(key, image);
    return image.then((found) => {
      hold(found.id);
      return found;
    });
  };
}

interface BuildCall {
  readonly header: BuildHeader;
  readonly client: BuildClient;
  readonly emit: Emit;
  readonly bounds: BuildBounds | undefined;
  readonly signal: AbortSignal;
}

async function runBuild(
  dependencies: BuildDependencies,
  tools: BuilderTools,
  call: BuildCall,
  work: string,
): Promise<Image> {
  const { header, signal } = call;
  const reporter = createStepReporter(call.emit, dependencies.clock);
  const contextTools = { ...tools, signal, helperPath: dependencies.unpackBinaryPath };
  const inputs = await openBuildInputs(header, call.client, work, contextTools);
  const { text, name } = inputs.dockerfile;
  const dockerfile = parseDockerfile(text, name, header.buildArgs.BUILDKIT_SYNTAX);
  const options = stageOptionsOf(header);
  const plan = planBuild(dockerfile, options);
  reporter.warn(plan.warnings);
  // A client that is not asked sends its context now, even if no step needs it.
  if (header.onDemand === undefined) await inputs.context('', []);
  const holds = new Map<string, () => void>();
  const hold = (imageId: string): void => {
    if (!holds.has(imageId)) holds.set(imageId, dependencies.images.hold(imageId));
  };
  const remotes = openRemoteFiles({
    settings: dependencies.registrySettings,
    cache: tools.cache,
    folder: join(work, 'fetched'),
    secret: inputs.secret,
    signal,
  });
  const session: BuildSession = {
    ...dependencies,
    ...tools,
    header,
    bounds: call.bounds,
    dockerfileName: name,
    inputs,
    remotes,
    reporter,
    work,
    epoch: epochOf(header),
    platform: options.platform,
    signal,
    hold,
    image: suppliedImages(dependencies, { header, inputs, reporter, signal }, hold),
  };
  try {
    const state = await buildStages(session, dockerfile, plan, options);
    const image = await finishImage(session, state);
    await inputs.remember();
    return image;
  } finally {
    reporter.cancelAll();
    await remotes.close();
    for (const release of holds.values()) release();
  }
}

/** Removes the build containers and files that a killed daemon left behind. */
async function clearLeftovers({ executor, clock, folder, secretFolder }: BuildDependencies): Promise<void> {
  for (const { id } of await executor.list()) {
    if (isBuildContainerId(id)) await clearContainer(executor, clock, id);
  }
  for (const path of [join(folder, 'work'), secretFolder]) await clearWorkFolder(path);
}

async function openTools(dependencies: BuildDependencies): Promise<BuilderTools> {
  const { folder, images, clock, log, unpackBinaryPath } = dependencies;
  const emptyFolder = join(folder, 'empty');
  await mkdir(emptyFolder, { recursive: true, mode: 0o755 });
  return {
    fileHelper: createFileHelper(unpackBinaryPath),
    cache: await openBuildCache({ folder: join(folder, 'steps'), images, nowMs: clock.nowMs, log }),
    cacheMounts: await openCacheMounts(join(folder, 'cache')),
    runSlots: createSlots(MAX_RUNS_AT_ONCE),
    stepLocks: createKeyLocks(),
    emptyFolder,
  };
}

function usageOf(cache: BuildCache): { readonly bytes: number; readonly entries: number } {
  const records = cache.records();
  return { bytes: records.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0), entries: records.length };
}

/** Opens the builder of a node and removes the leftovers of earlier builds. */
export async function createBuilder(dependencies: BuildDependencies): Promise<Builder> {
  const { log, folder } = dependencies;
  await clearLeftovers(dependencies);
  const tools = await openTools(dependencies);
  const buildSlots = createSlots(MAX_BUILDS, MAX_WAITING_BUILDS);
  /** Includes those that wait. */
  let builds = 0;
  const maintainCache = async (): Promise<void> => {
    await tools.cache.flush();
    await tools.cache.prune(false, 0);
    await tools.cache.sweep(() => builds === 0);
  };
  return {
    async build(header, client, emit, signal, bounds, chooseBase) {
      if (builds >= MAX_BUILDS) {
        const reason = `waiting for one of the ${MAX_BUILDS} builds that run on this node`;
        void emit({ totalSteps: 0, progress: [], warnings: [reason] });
      }
      builds++;
      const work = join(folder, 'work', randomUUID());
      try {
        return await buildSlots.run(async () => {
          await mkdir(work, { mode: 0o700 });
          const call = { header, client, emit, signal, bounds };
          const supply = bounds ? boundedSupply(dependencies, bounds) : dependencies.supplyImage;
          const supplyImage: typeof supply = async (reference, options) =>
            supply((await chooseBase?.(reference)) ?? reference, options);
          return runBuild(
            { ...dependencies, supplyImage },
            bounds ? scopedTools(tools, bounds) : tools,
            call,
            work,
          );
        }, signal);
      } catch (thrown) {
        throw signal.aborted
          ? new SkepError('CANCELLED', 'the build was cancelled', { cause: thrown })
          : thrown;
      } finally {
        builds--;
        await rm(work, { recursive: true, force: true });
        void maintainCache().catch((thrown: unknown) => {
          log('warn', 'Cannot clean up the build cache.', { error: describeError(thrown) });
        });
      }
    },
    async prune(all, untilMs) {
      const pruned = await tools.cache.prune(all, untilMs);
      if (all && untilMs === 0) await tools.cacheMounts.clear();
      return pruned;
    },
    usage: () => usageOf(tools.cache),
    cachedSteps: tools.cache.records,
  };
}
