import assert from 'node:assert/strict';
import type { BuildAction, BuildOperation } from '../../../../agent/images/dockerfile/build-plan.ts';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import {
  type PlannedStage,
  planStage,
  SCRATCH_CONFIG,
  type StageStart,
} from '../../../../agent/images/dockerfile/plan-stage.ts';
import type { StageOptions } from '../../../../agent/images/dockerfile/syntax.ts';
import type { ImageConfig } from '../../../../agent/images/store/image-store.ts';

/** The default options of a stage. */
export const OPTIONS: StageOptions = {
  buildArgs: {},
  target: '',
  platform: 'linux/amd64',
  hostPlatform: 'linux/amd64',
  network: 'default',
};
/** The PATH of a stage from scratch. */
export const PATH = SCRATCH_CONFIG.env[0] ?? '';

/** Replacements for the default inputs of a stage plan. */
export interface PlanInputs {
  readonly config?: Partial<ImageConfig>;
  readonly arguments?: StageStart['arguments'];
  readonly options?: Partial<StageOptions>;
  readonly index?: number;
}

/** Plans one stage of a Dockerfile, by default the first. */
export function planFile(text: string, given: PlanInputs = {}): PlannedStage {
  const start = { config: { ...SCRATCH_CONFIG, ...given.config }, arguments: given.arguments ?? [] };
  const file = parseDockerfile(text, 'Dockerfile');
  return planStage(file, given.index ?? 0, start, { ...OPTIONS, ...given.options });
}

/** Plans instructions after `FROM base`. */
export function plan(text: string, given: PlanInputs = {}): PlannedStage {
  return planFile(`FROM base\n${text}`, given);
}

/** Returns the last operation of the instructions. */
export function lastOf(text: string, given: PlanInputs = {}): BuildOperation {
  const operation = plan(text, given).operations.at(-1);
  assert.ok(operation, 'expected an operation');
  return operation;
}

/** Returns the action of the last instruction. */
export function actionOf<K extends BuildAction['kind']>(
  kind: K,
  text: string,
  given: PlanInputs = {},
): Extract<BuildAction, { kind: K }> {
  const { action } = lastOf(text, given);
  assert.equal(action.kind, kind);
  return action as Extract<BuildAction, { kind: K }>;
}
