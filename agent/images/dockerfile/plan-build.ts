import { describeError, notFound, SkepError } from '../../../lib/errors.ts';
import {
  formatReference,
  parseReference,
  parseReferenceOrNull,
} from '../../../lib/images/image-reference.ts';
import { formatPlatform, parsePlatform } from '../../../lib/images/platform.ts';
import type { BuildPlan, FileSource, StageBase, StagePlan } from './build-plan.ts';
import { createExpansionBudget, expandWord, type Scope } from './expand.ts';
import type { Syntax } from './source-text.ts';
import {
  type Dockerfile,
  type Instruction,
  type InstructionBody,
  type PlanOptions,
  problem,
  quoted,
  type Stage,
  type Word,
} from './syntax.ts';

export type { PlanOptions } from './syntax.ts';

function expandPlatform(stage: Stage, scope: Scope, options: PlanOptions): string {
  if (stage.platform === null) return options.platform;
  const written = expandWord(scope, stage.platform);
  const [os = '', architecture = '', variant = ''] = options.hostPlatform.split('/');
  try {
    return formatPlatform(parsePlatform(written, { os, architecture, variant }));
  } catch (thrown) {
    const reason = `FROM --platform=${quoted(written)}: ${describeError(thrown)}`;
    throw problem(scope.syntax.file, stage.platform.position, reason);
  }
}

function planBase(dockerfile: Dockerfile, stage: Stage, scope: Scope, options: PlanOptions): StageBase {
  const platform = expandPlatform(stage, scope, options);
  const reference = expandWord(scope, stage.base);
  const word = { text: reference, position: stage.base.position };
  if (reference === '') {
    const hint = 'expected an image; add a default to an ARG before the first FROM';
    throw problem(
      dockerfile.name,
      word.position,
      `FROM ${quoted(stage.base.text)} is empty after expansion: ${hint}`,
    );
  }
  // Only earlier stages count: `FROM debian AS debian` uses the image.
  const index = findStageAbove(dockerfile, reference, stage.index);
  if (index === null && reference === 'scratch') return { kind: 'scratch' };
  const named = findNamedContext(reference, options);
  if (named?.kind === 'image') return { ...named, platform };
  if (named !== null) {
    const reason = `FROM ${quoted(reference)}: a folder cannot be the base of a stage`;
    throw problem(dockerfile.name, word.position, `${reason}: use FROM scratch and COPY --from=${reference}`);
  }
  if (index !== null) return { kind: 'stage', index };
  checkReference(word, dockerfile.name);
  return { kind: 'image', reference, platform };
}

function sourceWords(body: InstructionBody): readonly Word[] {
  if (body.kind === 'copy') return body.from === null ? [] : [body.from];
  if (body.kind === 'run') return body.mounts.flatMap((mount) => mount.options.from ?? []);
  return [];
}

/** Returns the instructions of a stage, after the ONBUILD instructions of its base stage. */
function instructionsOf(dockerfile: Dockerfile, stage: Stage, base: StageBase): readonly Instruction[] {
  const baseInstructions = base.kind === 'stage' ? (dockerfile.stages[base.index]?.instructions ?? []) : [];
  const triggers = baseInstructions.flatMap(({ body }) => (body.kind === 'onbuild' ? [body.trigger] : []));
  return [...triggers, ...stage.instructions];
}

function planDependencies(
  dockerfile: Dockerfile,
  stage: Stage,
  scope: Scope,
  options: PlanOptions,
): StagePlan {
  const base = planBase(dockerfile, stage, scope, options);
  const instructions = instructionsOf(dockerfile, stage, base);
  for (const { body } of instructions) requireAllowed(body, options.allow, scope.syntax);
  const sources: readonly FileSource[] = instructions.flatMap(({ body }) =>
    sourceWords(body).map((word) => resolveSource(dockerfile, word, stage.index, options)),
  );
  const stages = sources.flatMap((source) => (source.kind === 'stage' ? [source.index] : []));
  if (base.kind === 'stage') stages.push(base.index);
  return {
    index: stage.index,
    name: stage.name,
    base,
    dependsOn: [...new Set(stages)].sort((left, right) => left - right),
    position: stage.position,
  };
}

function findTarget(dockerfile: Dockerfile, target: string): number {
  if (target === '') return dockerfile.stages.length - 1;
  const index = findStage(dockerfile, target);
  if (index !== null) return index;
  const names = dockerfile.stages.map((stage) => (stage.name === '' ? String(stage.index) : stage.name));
  throw notFound(`${dockerfile.name} has no stage ${quoted(target)}: expected one of ${names.join(', ')}`);
}

/** Returns the stages that the target needs. Throws like parseDockerfile, or NOT_FOUND for the target. */
export function planBuild(dockerfile: Dockerfile, options: PlanOptions): BuildPlan {
  const target = findTarget(dockerfile, options.target);
  const last = dockerfile.stages[target];
  if (last !== undefined && findNamedContext(last.name, options) !== null) {
    const reason = `a named context replaces the stage ${quoted(last.name)}, which is the target`;
    throw problem(dockerfile.name, last.position, `${reason}: expected a stage that others use`);
  }
  const values = evaluateGlobals(dockerfile, options);
  const scope: Scope = { syntax: syntaxOf(dockerfile), values, budget: createExpansionBudget() };
  const needed = new Set([target]);
  const stages: StagePlan[] = [];
  // Stages depend only on earlier ones, so one reverse pass finds all dependencies.
  for (const stage of [...dockerfile.stages].reverse()) {
    if (!needed.has(stage.index)) continue;
    const plan = planDependencies(dockerfile, stage, scope, options);
    for (const index of plan.dependsOn) needed.add(index);
    stages.unshift(plan);
  }
  const unused = unusedArguments(dockerfile, options);
  return {
    stages,
    target,
    warnings: unused === null ? dockerfile.warnings : [...dockerfile.warnings, unused],
  };
}

/** The value of `--allow` for `RUN --security=insecure`. */
const INSECURE = 'security.insecure';

export function requireAllowed(body: InstructionBody, allow: PlanOptions['allow'], syntax: Syntax): void {
  if (body.kind !== 'run' || body.insecure === null || allow?.includes(INSECURE)) return;
  const reason = 'it gives the step full privileges on this node';
  throw problem(
    syntax.file,
    body.insecure,
    `RUN --security=insecure is not allowed: ${reason}; build with --allow ${INSECURE} to allow it`,
  );
}

const PROXY_NAMES = ['HTTP_PROXY', 'HTTPS_PROXY', 'FTP_PROXY', 'NO_PROXY', 'ALL_PROXY'];

/** The proxy arguments. They need no ARG and are not part of the cache key, as they describe the builder's network. */
export const PROXY_ARGS: readonly string[] = PROXY_NAMES.flatMap((name) => [name, name.toLowerCase()]);

/** Returns the user's proxy settings as `NAME=value`, in both lower and upper case, because programs read either. */
export function proxyLines({ buildArgs }: Pick<PlanOptions, 'buildArgs'>): readonly string[] {
  return PROXY_NAMES.flatMap((name) => {
    const lower = name.toLowerCase();
    const value = userArgument({ buildArgs }, lower) ?? userArgument({ buildArgs }, name) ?? '';
    return value === '' ? [] : [`${name}=${value}`, `${lower}=${value}`];
  });
}

const BUILDER_ARGS = /^(?:SOURCE_DATE_EPOCH|BUILDKIT_\w+)$/;

export function syntaxOf(dockerfile: Dockerfile): Syntax {
  return { file: dockerfile.name, escape: dockerfile.escape };
}

function platformArgs(prefix: string, platform: string): readonly (readonly [string, string])[] {
  const [os = '', architecture = '', variant = ''] = platform.split('/');
  return [
    [`${prefix}PLATFORM`, platform],
    [`${prefix}OS`, os],
    [`${prefix}ARCH`, architecture],
    [`${prefix}VARIANT`, variant],
  ];
}

/** Returns the platform variables and global ARGs. FROM can use them, and so can a stage that redeclares them. */
export function evaluateGlobals(dockerfile: Dockerfile, options: PlanOptions): ReadonlyMap<string, string> {
  const values = new Map([
    ...platformArgs('TARGET', options.platform),
    ...platformArgs('BUILD', options.hostPlatform),
    ['TARGETSTAGE', options.target || dockerfile.stages.at(-1)?.name || 'default'],
  ] as const);
  const variables = new Map<string, string>(values);
  for (const name of values.keys()) {
    const fromUser = userArgument(options, name);
    if (fromUser !== null) variables.set(name, fromUser);
  }
  const scope: Scope = { syntax: syntaxOf(dockerfile), values: variables, budget: createExpansionBudget() };
  for (const { name, value } of dockerfile.globals) {
    const fromUser = userArgument(options, name.text);
    if (fromUser !== null) variables.set(name.text, fromUser);
    else if (value !== null) variables.set(name.text, expandWord(scope, value));
  }
  return variables;
}

export function userArgument(options: Pick<PlanOptions, 'buildArgs'>, name: string): string | null {
  return Object.hasOwn(options.buildArgs, name) ? (options.buildArgs[name] ?? null) : null;
}

/** Returns Docker's warning about `--build-arg` without an ARG; null = none. */
function unusedArguments(dockerfile: Dockerfile, options: PlanOptions): string | null {
  const declared = new Set(dockerfile.globals.map(({ name }) => name.text));
  for (const { body } of dockerfile.stages.flatMap((stage) => stage.instructions)) {
    const inner = body.kind === 'onbuild' ? body.trigger.body : body;
    if (inner.kind === 'arg') for (const { name } of inner.declarations) declared.add(name.text);
  }
  for (const prefix of ['TARGET', 'BUILD']) for (const [name] of platformArgs(prefix, '')) declared.add(name);
  const unused = Object.keys(options.buildArgs).filter(
    (name) => !declared.has(name) && !PROXY_ARGS.includes(name) && !BUILDER_ARGS.test(name),
  );
  return unused.length === 0
    ? null
    : `[Warning] One or more build-args [${unused.sort().join(' ')}] were not consumed`;
}

function checkReference(word: Word, file: string): void {
  try {
    parseReference(word.text);
  } catch (error) {
    if (!(error instanceof SkepError)) throw error;
    throw problem(
      file,
      word.position,
      `${quoted(word.text)} is neither an earlier stage nor an image: ${error.message}`,
    );
  }
}

/** Returns the index of the last stage before `index` that has this name, as in BuildKit; null if there is none. */
export function findStageAbove(dockerfile: Dockerfile, text: string, index: number): number | null {
  const name = text.toLowerCase();
  const found = dockerfile.stages.findLast(
    (stage) => stage.index < index && stage.name !== '' && stage.name === name,
  );
  return found?.index ?? null;
}

/** Returns the index of a stage by name or number; null when there is none. */
function findStage(dockerfile: Dockerfile, text: string): number | null {
  const found = findStageAbove(dockerfile, text, dockerfile.stages.length);
  if (found !== null) return found;
  return /^\d{1,6}$/.test(text) && Number(text) < dockerfile.stages.length ? Number(text) : null;
}

/** Returns one text for `alpine`, `alpine:latest` and other spellings of a name. */
function contextNameOf(text: string): string {
  const reference = parseReferenceOrNull(text) ?? parseReferenceOrNull(text.toLowerCase());
  return reference === null ? text : formatReference(reference);
}

/** Returns the named context that replaces a stage or an image; null if there is none. */
function findNamedContext(
  text: string,
  { namedContexts = {} }: PlanOptions,
): Exclude<FileSource, { kind: 'stage' }> | null {
  const found = Object.entries(namedContexts).find(([name]) => contextNameOf(name) === contextNameOf(text));
  if (found === undefined) return null;
  const [name, reference] = found;
  return reference === '' ? { kind: 'context', name } : { kind: 'image', reference };
}

/** Resolves `--from` or `from=` in a stage to a named context, an earlier stage or an image. */
export function resolveSource(
  dockerfile: Dockerfile,
  word: Word,
  inStage: number,
  options: PlanOptions,
): FileSource {
  const index = findStageAbove(dockerfile, word.text, inStage) ?? findStage(dockerfile, word.text);
  const named = findNamedContext(
    index === null ? word.text : (dockerfile.stages[index]?.name ?? ''),
    options,
  );
  if (named !== null) return named;
  if (index !== null && index >= inStage) {
    const description = index === inStage ? 'the stage itself' : 'a later stage';
    throw problem(
      dockerfile.name,
      word.position,
      `${quoted(word.text)} is ${description}: expected an earlier stage, or an image`,
    );
  }
  if (index !== null) return { kind: 'stage', index };
  if (/^\d+$/.test(word.text)) {
    const expected =
      inStage === 0 ? 'the first stage cannot refer to another stage' : `expected 0 to ${inStage - 1}`;
    throw problem(dockerfile.name, word.position, `unknown stage ${word.text.slice(0, 20)}: ${expected}`);
  }
  if (word.text.toLowerCase() === 'scratch') {
    throw problem(dockerfile.name, word.position, 'scratch has no files: expected a stage or an image');
  }
  checkReference(word, dockerfile.name);
  return { kind: 'image', reference: word.text };
}
