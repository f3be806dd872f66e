import { DEFAULT_PATH, EMPTY_IMAGE_CONFIG } from '../store/image-config.ts';
import type { ImageConfig } from '../store/image-store.ts';
import type { BuildOperation, FileSource, Position } from './build-plan.ts';
import { type ConfigBody, planConfigChange, variablesOf } from './config-change.ts';
import { planCopy } from './copy-action.ts';
import { createExpansionBudget, type ExpansionBudget, expandWord, type Scope } from './expand.ts';
import { parseTrigger, triggerSyntax } from './parse.ts';
import {
  evaluateGlobals,
  findStageAbove,
  requireAllowed,
  resolveSource,
  syntaxOf,
  userArgument,
} from './plan-build.ts';
import { planRun } from './run-action.ts';
import type { Syntax } from './source-text.ts';
import {
  type ArgumentDeclaration,
  type Dockerfile,
  formatPosition,
  type Instruction,
  MAX_ARGUMENTS,
  MAX_EXPANDED_LENGTH,
  MAX_WARNINGS,
  problem,
  quoted,
  type Stage,
  type StageArgument,
  type StageOptions,
  tooLarge,
  type Word,
} from './syntax.ts';

export type { StageArgument, StageOptions } from './syntax.ts';

export interface StageStart {
  /** The base's configuration, or SCRATCH_CONFIG. Its `onBuild` runs first and is not inherited. */
  readonly config: ImageConfig;
  /** The arguments of the base stage; empty for an image. */
  readonly arguments: readonly StageArgument[];
}

export interface PlannedStage {
  /** In order, beginning with the ONBUILD instructions of the base. */
  readonly operations: readonly BuildOperation[];
  readonly config: ImageConfig;
  /** The build arguments that stages based on this one inherit. */
  readonly arguments: readonly StageArgument[];
  /** From MAINTAINER; usually empty. */
  readonly author: string;
  readonly warnings: readonly string[];
}

/** BuildKit's configuration of an image from scratch. */
export const SCRATCH_CONFIG: ImageConfig = {
  ...EMPTY_IMAGE_CONFIG,
  env: [DEFAULT_PATH],
  workingDir: '/',
};

interface PlanState {
  readonly dockerfile: Dockerfile;
  readonly stage: Stage;
  readonly options: StageOptions;
  readonly globals: ReadonlyMap<string, string>;
  readonly budget: ExpansionBudget;
  readonly operations: BuildOperation[];
  /** In the order of their first declaration. */
  readonly args: Map<string, string | null>;
  readonly warnings: string[];
  config: ImageConfig;
  author: string;
  /** The ARG and ENV variables that instructions expand; the later definition wins. The image stores only ENV. */
  readonly variables: Map<string, string>;
  /** True when this stage has a CMD, which ENTRYPOINT then keeps. */
  hasCmd: boolean;
}

/** Returns the initial variables: the arguments of the base stage, overridden by the variables of its image. */
function initialVariables({ config, arguments: args }: StageStart): Map<string, string> {
  const inherited = args.flatMap(({ name, value }) => (value === null ? [] : [[name, value] as const]));
  return new Map([...inherited, ...variablesOf(config)]);
}

function scopeOf({ variables, budget }: PlanState, syntax: Syntax): Scope {
  return { syntax, values: variables, budget };
}

function stageArguments(state: PlanState): readonly StageArgument[] {
  return [...state.args].map(([name, value]) => ({ name, value }));
}

/** Declares an argument with the user's value, its default, or the value of the ARG before the first FROM. */
function declare(state: PlanState, declaration: ArgumentDeclaration, syntax: Syntax): void {
  const name = declaration.name.text;
  const scope = scopeOf(state, syntax);
  const value =
    userArgument(state.options, name) ??
    (declaration.value === null ? (state.globals.get(name) ?? null) : expandWord(scope, declaration.value));
  // A declaration without a value keeps the value from the base stage.
  if (value !== null || !state.args.has(name)) state.args.set(name, value);
  if (value !== null) state.variables.set(name, value);
  if (state.args.size > MAX_ARGUMENTS) {
    throw tooLarge(
      syntax.file,
      declaration.name.position,
      `more than ${MAX_ARGUMENTS} build arguments in a stage`,
    );
  }
}

/** Returns a resolver for `--from`. As in BuildKit, a base image's ONBUILD may name stages of the current file. */
function sourceResolver(
  { dockerfile, stage, options }: PlanState,
  syntax: Syntax,
): (word: Word) => FileSource {
  const file = { ...dockerfile, name: syntax.file };
  return (word) => resolveSource(file, word, stage.index, options);
}

/** Returns the environment of a RUN as `NAME=value` lines: the image's variables first, then the build arguments. */
function environmentOf({ config, args, variables }: PlanState): readonly string[] {
  const names = new Set(config.env.map((line) => line.split('=', 1)[0] ?? ''));
  for (const [name, value] of args) if (value !== null) names.add(name);
  return [...names].map((name) => `${name}=${variables.get(name) ?? ''}`);
}

/** Counts the build arguments towards the stage's size limit, once per RUN, because each RUN gets a copy. */
function countArguments({ args, budget, dockerfile }: PlanState, { position }: Instruction): void {
  for (const value of args.values()) budget.charactersLeft -= value?.length ?? 0;
  if (budget.charactersLeft >= 0) return;
  const reason = `the build arguments of all RUN instructions of this stage have more than ${MAX_EXPANDED_LENGTH} characters`;
  throw tooLarge(dockerfile.name, position, reason);
}

function addOperation(state: PlanState, instruction: Instruction, action: BuildOperation['action']): void {
  const [text = ''] = instruction.text.split('\n', 1);
  state.operations.push({ action, config: state.config, text, position: instruction.position });
}

function planInstruction(state: PlanState, instruction: Instruction, syntax: Syntax): void {
  const { body } = instruction;
  const scope = scopeOf(state, syntax);
  const resolve = sourceResolver(state, syntax);
  if (body.kind === 'run') {
    const { config, options } = state;
    requireAllowed(body, options.allow, syntax);
    countArguments(state, instruction);
    const action = planRun(body, {
      scope,
      config,
      environment: environmentOf(state),
      buildArgs: options.buildArgs,
      network: options.network,
      resolve,
    });
    addOperation(state, instruction, action);
  } else if (body.kind === 'copy') {
    addOperation(state, instruction, planCopy(body, scope, state.config.workingDir, resolve));
  } else if (body.kind === 'arg') {
    for (const declaration of body.declarations) declare(state, declaration, syntax);
    addOperation(state, instruction, { kind: 'config' });
  } else {
    changeConfig(state, body, instruction.position, syntax);
    const { workingDir: path, user } = state.config;
    const action =
      body.kind === 'workdir' ? ({ kind: 'folder', path, user } as const) : ({ kind: 'config' } as const);
    addOperation(state, instruction, action);
  }
}

function changeConfig(state: PlanState, body: ConfigBody, position: Position, syntax: Syntax): void {
  const scope = scopeOf(state, syntax);
  const change = planConfigChange(body, { scope, config: state.config, hasCmd: state.hasCmd, position });
  state.config = change.config;
  for (const [name, value] of change.variables ?? []) state.variables.set(name, value);
  if (change.warning !== undefined && state.warnings.length < MAX_WARNINGS)
    state.warnings.push(`${formatPosition(syntax.file, position)}: ${change.warning}`);
  if (body.kind === 'cmd') state.hasCmd = true;
  if (body.kind === 'maintainer') state.author = body.author;
}

/** Plans the ONBUILD instructions of the base, which is either a stage of this file or an image (`texts`). */
function planTriggers(state: PlanState, texts: readonly string[], syntax: Syntax): void {
  const { stage, dockerfile, globals, budget } = state;
  const base = baseStageOf(dockerfile, stage, { syntax, values: globals, budget });
  if (base !== null) {
    for (const { body } of base.instructions) {
      if (body.kind === 'onbuild') planInstruction(state, body.trigger, syntax);
    }
    return;
  }
  const imageSyntax = triggerSyntax(stage.base.text);
  for (const text of texts)
    planInstruction(state, parseTrigger(text, imageSyntax, stage.position), imageSyntax);
}

function baseStageOf(dockerfile: Dockerfile, stage: Stage, scope: Scope): Stage | null {
  const index = findStageAbove(dockerfile, expandWord(scope, stage.base), stage.index);
  return index === null ? null : (dockerfile.stages[index] ?? null);
}

/** Turns the instructions of a stage into operations. Throws the same errors as parseDockerfile. */
export function planStage(
  dockerfile: Dockerfile,
  index: number,
  start: StageStart,
  options: StageOptions,
): PlannedStage {
  const stage = dockerfile.stages[index];
  if (stage === undefined) {
    throw problem(dockerfile.name, { line: 1, column: 1 }, `unknown stage ${quoted(String(index))}`);
  }
  const { onBuild, ...config } = start.config;
  const state: PlanState = {
    dockerfile,
    stage,
    options,
    globals: evaluateGlobals(dockerfile, options),
    budget: createExpansionBudget(),
    operations: [],
    args: new Map(start.arguments.map(({ name, value }) => [name, value])),
    config,
    author: '',
    warnings: [],
    variables: initialVariables(start),
    hasCmd: false,
  };
  const syntax = syntaxOf(dockerfile);
  planTriggers(state, onBuild ?? [], syntax);
  for (const instruction of stage.instructions) planInstruction(state, instruction, syntax);
  return {
    operations: state.operations,
    config: state.config,
    arguments: stageArguments(state),
    author: state.author,
    warnings: state.warnings,
  };
}
