import { rm } from 'node:fs/promises';
import { ensureError, SkepError, toSkepError } from '../../lib/errors.ts';
import { digestOf } from '../../lib/images/digest.ts';
import { ignorePatterns } from '../../lib/text/path-pattern.ts';
import type {
  BuildOperation,
  BuildPlan,
  FileSource as SourceName,
  StagePlan,
} from '../images/dockerfile/build-plan.ts';
import { operationKey } from '../images/dockerfile/cache-key.ts';
import { planBuild } from '../images/dockerfile/plan-build.ts';
import { planStage, SCRATCH_CONFIG, type StageOptions } from '../images/dockerfile/plan-stage.ts';
import { redactCredentials } from '../images/dockerfile/remote-source.ts';
import type { Dockerfile } from '../images/dockerfile/syntax.ts';
import { requireOrdinaryAction } from './build-bounds.ts';
import { type BuildSession, layerFolders } from './build-session.ts';
import { copyFiles, makeFolder } from './copy-step.ts';
import type { CacheRecord } from './core/cache-plan.ts';
import { imageState, type StageState, scratchState } from './core/stage-files.ts';
import { contextSource, type FileSource, layersSource, syntaxOfCopy } from './file-source.ts';
import { filesAfter, makeStepFolder, type StepFolder, storeLayer } from './layer-step.ts';
import { runCommand } from './run-step.ts';
import type { ReportedStep } from './step-reporter.ts';

/** Builds independent stages concurrently. The first failure cancels the others and is thrown at the end. */
export async function buildStages(
  session: BuildSession,
  dockerfile: Dockerfile,
  plan: BuildPlan,
  options: StageOptions,
): Promise<StageState> {
  const cancellation = new AbortController();
  const signal = AbortSignal.any([session.signal, cancellation.signal]);
  const done = new Map<number, StageState>();
  const phases = new Map<number, StagePhase>(plan.stages.map(({ index }) => [index, 'waiting']));
  const running = new Map<number, Promise<void>>();
  const start = (stage: StagePlan): void => {
    const { index } = stage;
    phases.set(index, 'running');
    const work = buildStage({ ...tools, usesCache: usesCache(session.header, stage) }, stage).then(
      (state) => {
        done.set(index, state);
        phases.set(index, 'done');
      },
      (thrown: unknown) => {
        phases.set(index, 'failed');
        cancellation.abort(thrown);
      },
    );
    running.set(
      index,
      work.finally(() => running.delete(index)),
    );
  };
  const buildOnDemand = async (target: number): Promise<void> => {
    // In the order of the file, so that dependencies come first.
    for (const stage of planBuild(dockerfile, { ...options, target: String(target) }).stages) {
      if ((phases.get(stage.index) ?? 'waiting') === 'waiting') start(stage);
      await running.get(stage.index);
      signal.throwIfAborted();
    }
  };
  const tools = { session: { ...session, signal }, dockerfile, plan, options, done, buildOnDemand };
  for (;;) {
    const next = stagesToStart(plan.stages, phases);
    for (const stage of plan.stages) if (next.includes(stage.index)) start(stage);
    if (running.size === 0) break;
    await Promise.race(running.values());
  }
  if (cancellation.signal.aborted) throw cancellation.signal.reason;
  const target = done.get(plan.target);
  if (target === undefined) throw new SkepError('INTERNAL', 'the stages of the build depend on each other');
  return target;
}

function usesCache({ noCache, noCacheStages }: BuildSession['header'], { name }: StagePlan): boolean {
  return !noCache || noCacheStages?.names.includes(name) === false;
}

/** More stages would only compete for the disk and the processors. */
export const MAX_STAGES_AT_ONCE = 4;

export type StagePhase = 'waiting' | 'running' | 'done' | 'failed';

/** Returns the waiting stages whose dependencies are finished, as many as may start now. After a failure: none. */
export function stagesToStart(
  stages: readonly StagePlan[],
  phases: ReadonlyMap<number, StagePhase>,
): readonly number[] {
  const allPhases = [...phases.values()];
  if (allPhases.includes('failed')) return [];
  const freeSlots = MAX_STAGES_AT_ONCE - allPhases.filter((phase) => phase === 'running').length;
  return stages
    .filter(({ index, dependsOn }) => {
      const isReady = dependsOn.every((needed) => phases.get(needed) === 'done');
      return phases.get(index) === 'waiting' && isReady;
    })
    .map(({ index }) => index)
    .slice(0, Math.max(0, freeSlots));
}

interface StageTools {
  readonly session: BuildSession;
  readonly dockerfile: Dockerfile;
  readonly plan: BuildPlan;
  readonly options: StageOptions;
  readonly done: ReadonlyMap<number, StageState>;
  /** Builds a stage that the plan did not include as a dependency, and waits for it. */
  readonly buildOnDemand: (index: number) => Promise<void>;
  readonly usesCache: boolean;
}

type SourcesOf = (name: SourceName) => Promise<FileSource>;

const ALL_FILES = { keepsParents: false, exclude: ignorePatterns([]) };

function doneStage({ done }: StageTools, index: number): StageState {
  const state = done.get(index);
  if (state === undefined) throw new SkepError('INTERNAL', `stage ${index} is not finished`);
  return state;
}

/** Returns the paths that a step reads from a context. */
function contextPatterns({ action }: BuildOperation, name: string | undefined): readonly string[] {
  if (action.kind === 'copy') return action.sources;
  if (action.kind !== 'run') return [];
  return action.mounts.flatMap((mount) =>
    'from' in mount && mount.from?.kind === 'context' && mount.from.name === name ? [mount.source] : [],
  );
}

/** Returns a function that opens the file sources of a step. Image downloads report their progress to `step`. */
function sourcesOf(tools: StageTools, operation: BuildOperation, step: ReportedStep): SourcesOf {
  const { session } = tools;
  return async (name) => {
    if (name.kind === 'context') {
      const context = await session.inputs.context(name.name ?? '', contextPatterns(operation, name.name));
      return contextSource(context, name.name);
    }
    if (name.kind === 'stage') {
      const { files } = doneStage(tools, name.index);
      const stage = tools.dockerfile.stages[name.index]?.name || `stage ${name.index}`;
      return layersSource(session, stage, files.layers, () => layerFolders(session, files));
    }
    const image = await session.image(name.reference, session.platform, step.progress);
    const folders = () => session.images.resolve(image.id).layerFolders;
    return layersSource(session, name.reference, image.layers, folders);
  };
}

function sourceStages(operations: readonly BuildOperation[]): ReadonlySet<number> {
  const sources = operations.flatMap(({ action }) => {
    if (action.kind === 'copy') return [action.from];
    return action.kind === 'run' ? action.mounts.map((mount) => ('from' in mount ? mount.from : null)) : [];
  });
  return new Set(sources.flatMap((source) => (source?.kind === 'stage' ? [source.index] : [])));
}

async function inputDigests(
  session: BuildSession,
  { action }: BuildOperation,
  sources: SourcesOf,
): Promise<readonly string[]> {
  if (action.kind === 'copy') {
    const fetched: string[] = [];
    for (const remote of action.remotes) fetched.push(await session.remotes.digest(remote));
    if (action.sources.length === 0) return fetched;
    const source = await sources(action.from);
    const { sources: patterns, keepsParents, exclude } = action;
    const filter = { keepsParents, exclude: ignorePatterns(exclude) };
    const digest = await source.digest(patterns, syntaxOfCopy(filter), filter);
    return [digest, ...fetched];
  }
  if (action.kind !== 'run') return [];
  const inputs: string[] = [];
  for (const mount of action.mounts) {
    if (mount.kind !== 'bind') continue;
    inputs.push(await (await sources(mount.from)).digest([mount.source], 'literal', ALL_FILES));
  }
  return inputs;
}

/** Removes credentials from URLs, because anyone with the image can read its history. */
function historyText({ action, text }: BuildOperation): string {
  return action.kind === 'copy' && action.remotes.length > 0 ? redactCredentials(text) : text;
}

interface StepInput {
  readonly tools: StageTools;
  readonly state: StageState;
  readonly operation: BuildOperation;
  readonly sources: SourcesOf;
  readonly step: ReportedStep;
}

async function runInFolder(input: StepInput, key: string): Promise<CacheRecord> {
  const folder = await makeStepFolder(input.tools.session.work, `step-${input.step.number}`);
  try {
    return await createLayer(folder, input, key);
  } finally {
    await rm(folder.path, { recursive: true, force: true });
  }
}

async function createLayer(
  folder: StepFolder,
  { tools, state, operation, sources, step }: StepInput,
  key: string,
): Promise<CacheRecord> {
  const { session } = tools;
  const layers = layerFolders(session, state.files);
  const target = { session, layers, folder };
  const { action } = operation;
  let mountPoints: readonly string[] = [];
  if (action.kind === 'copy') await copyFiles(target, action, await sources(action.from));
  else if (action.kind === 'folder') await makeFolder(target, action);
  else if (action.kind === 'run') {
    const run = { session, action, layers, folder, sources, step };
    const endWait = step.waits('other RUN steps on this node');
    mountPoints = await session.runSlots.run(() => {
      endWait();
      return runCommand(run);
    }, session.signal);
  }
  return storeLayer(session, state.files, key, folder, mountPoints);
}

/** Adds the position of the instruction to an error that has none. */
function withPosition(
  thrown: unknown,
  { dockerfileName }: BuildSession,
  { position, text }: BuildOperation,
): SkepError {
  const error = toSkepError(thrown);
  if (error.code === 'CANCELLED' || error.message.startsWith(`${dockerfileName}:`)) return error;
  const [line = ''] = text.split('\n');
  const where = `${dockerfileName}:${position.line}:${position.column}: ${line}`;
  return new SkepError(error.code, `${where}: ${error.message}`, { help: error.help, cause: error.cause });
}

function reuseStep({ tools: { session }, state, step }: StepInput, key: string): CacheRecord | null {
  const record = session.cache.find(key, state.files.layers);
  if (record === null) return null;
  if (record.imageId !== '') session.hold(record.imageId);
  session.cache.use(key);
  step.cached(record.imageId);
  return record;
}

async function executeStep(input: StepInput, key: string): Promise<CacheRecord> {
  const record = await runInFolder(input, key);
  await input.tools.session.cache.add(record);
  input.step.done(record.imageId);
  return record;
}

/** Runs a step once, also if several stages or builds need it at the same time. */
function reuseOrExecute(input: StepInput, key: string): Promise<CacheRecord> {
  const { stepLocks, signal } = input.tools.session;
  const endWait = input.step.waits('the same step of another build or stage');
  const work = async () => {
    endWait();
    return reuseStep(input, key) ?? executeStep(input, key);
  };
  return stepLocks(key, work, signal);
}

/** The result of a step can contain secrets and the content of cache mounts, which are not part of its key. */
function keyInScope({ bounds }: BuildSession, key: string): string {
  return bounds === undefined ? key : digestOf(Buffer.from(JSON.stringify([bounds.scope, key])));
}

async function runStep(input: StepInput): Promise<StageState> {
  const { tools, state, operation, sources, step } = input;
  const { session } = tools;
  try {
    session.signal.throwIfAborted();
    if (session.bounds !== undefined) requireOrdinaryAction(session.bounds, operation.action);
    const inputs = await inputDigests(session, operation, sources);
    const key = keyInScope(session, operationKey(state.files.key, operation, inputs));
    const record = tools.usesCache ? await reuseOrExecute(input, key) : await executeStep(input, key);
    const isEmpty = record.diffId === null;
    const createdAtMs = session.epoch === null ? record.createdAtMs : session.epoch * 1_000;
    const line = { createdAtMs, createdBy: historyText(operation), isEmpty };
    return {
      ...state,
      files: filesAfter(state.files, record),
      config: operation.config,
      history: [...state.history, line],
      createdAtMs,
    };
  } catch (thrown) {
    if (!session.signal.aborted) step.failed();
    throw withPosition(thrown, session, operation);
  }
}

/** Reports an instruction that creates no files as a step. */
async function reportInstruction({
  tools,
  state,
  operation,
  step,
}: Omit<StepInput, 'sources'>): Promise<void> {
  const { cache, clock } = tools.session;
  const { files } = state;
  const instruction = JSON.stringify([files.key, operation.text, operation.config]);
  const key = keyInScope(tools.session, digestOf(Buffer.from(instruction)));
  if (tools.usesCache && cache.find(key, files.layers) !== null) {
    cache.use(key);
    step.cached(files.image);
    return;
  }
  const nowMs = clock.nowMs();
  const times = { createdAtMs: nowMs, lastUsedAtMs: nowMs };
  await cache.add({ key, diffId: null, imageId: files.image, ...times, sizeBytes: 0 });
  step.done(files.image);
}

async function stateOfBase(tools: StageTools, stage: StagePlan, step: ReportedStep): Promise<StageState> {
  const { session } = tools;
  const { base, position } = stage;
  if (base.kind === 'stage') return doneStage(tools, base.index);
  if (base.kind === 'scratch') return scratchState(SCRATCH_CONFIG, session.platform, session.epoch);
  try {
    const image = await session.image(base.reference, base.platform, (progress) => step.progress(progress));
    const { documentBytes } = await session.images.documents(image.id);
    return imageState(image, documentBytes, session.epoch);
  } catch (thrown) {
    step.failed();
    const error = toSkepError(thrown);
    const where = `${session.dockerfileName}:${position.line}:${position.column}: FROM ${base.reference}`;
    const sameName = tools.dockerfile.stages.find(({ name }) => name === base.reference);
    const isBelow = sameName !== undefined && sameName.index > stage.index;
    throw new SkepError(error.code, `${where}: ${error.message}`, {
      help: isBelow ? `to use the stage ${sameName.name}, move it above this line` : error.help,
      cause: ensureError(thrown),
    });
  }
}

function baseText(tools: StageTools, { base }: StagePlan): string {
  if (base.kind === 'stage')
    return `FROM ${tools.dockerfile.stages[base.index]?.name || `stage ${base.index}`}`;
  return `FROM ${base.kind === 'scratch' ? 'scratch' : base.reference}`;
}

async function runInstruction(
  tools: StageTools,
  state: StageState,
  operation: BuildOperation,
  startStep: (operation: BuildOperation) => ReportedStep,
): Promise<StageState> {
  if (makesFiles(operation)) {
    const step = startStep(operation);
    return runStep({ tools, state, operation, sources: sourcesOf(tools, operation, step), step });
  }
  if (tools.session.header.everyInstruction === true)
    await reportInstruction({ tools, state, operation, step: startStep(operation) });
  const line = { createdAtMs: state.createdAtMs, createdBy: historyText(operation), isEmpty: true };
  return { ...state, config: operation.config, history: [...state.history, line] };
}

/** Builds one stage after its dependencies. Errors contain the position in the file. */
async function buildStage(tools: StageTools, stage: StagePlan): Promise<StageState> {
  const { session, dockerfile, plan, options } = tools;
  const { reporter } = session;
  const isOnlyStage = plan.stages.length === 1;
  const reportsAll = session.header.everyInstruction === true;
  // An estimate: the ONBUILD instructions of the base are still unknown.
  const instructionCount = dockerfile.stages[stage.index]?.instructions.filter(
    ({ body }) => reportsAll || ['run', 'copy', 'workdir'].includes(body.kind),
  ).length;
  const estimate = { number: 1, total: 1 + (instructionCount ?? 0), isOnlyStage };
  const fromStep = reporter.start(stepName(stage, estimate, baseText(tools, stage)));
  let state = await stateOfBase(tools, stage, fromStep);
  const planned = planStage(
    dockerfile,
    stage.index,
    { config: state.config, arguments: state.arguments },
    options,
  );
  const isStep = (operation: BuildOperation) => reportsAll || makesFiles(operation);
  const total = 1 + planned.operations.filter(isStep).length;
  fromStep.done(state.files.image);
  reporter.expect(total);
  reporter.warn(planned.warnings);
  // The sources of ONBUILD instructions are known only now.
  for (const index of sourceStages(planned.operations))
    if (!tools.done.has(index)) await tools.buildOnDemand(index);
  let number = 1;
  const startStep = ({ text }: BuildOperation) =>
    reporter.start(stepName(stage, { number: ++number, total, isOnlyStage }, text));
  for (const operation of planned.operations)
    state = await runInstruction(tools, state, operation, startStep);
  return {
    ...state,
    config: planned.config,
    arguments: planned.arguments,
    author: planned.author || state.author,
  };
}

const MAX_TEXT_CHARACTERS = 200;

/** Reports whether an instruction creates files; the others change only the configuration. */
function makesFiles({ action }: BuildOperation): boolean {
  return action.kind !== 'config';
}

function oneLine(text: string): string {
  const [line = ''] = text.split('\n');
  return line.length > MAX_TEXT_CHARACTERS ? `${line.slice(0, MAX_TEXT_CHARACTERS - 1)}…` : line;
}

/** Returns the name of a step as in BuildKit: `[build 2/5] RUN make`, without `build` for a single unnamed stage. */
export function stepName(
  stage: Pick<StagePlan, 'index' | 'name'>,
  place: { readonly number: number; readonly total: number; readonly isOnlyStage: boolean },
  text: string,
): string {
  const unnamed = place.isOnlyStage ? '' : `stage-${stage.index} `;
  const stageName = stage.name === '' ? unnamed : `${stage.name} `;
  return `[${stageName}${place.number}/${place.total}] ${oneLine(text)}`;
}
