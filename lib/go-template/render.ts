import { nearestWord } from '../text/user-text.ts';
import { TemplateFault } from './fault.ts';
import { FUNCTIONS, type Functions } from './functions.ts';
import { Misuse } from './misuse.ts';
import type { Choice, Command, Operand, Pipeline, Statement, Template } from './tree.ts';
import {
  FormattedValue,
  isList,
  isTable,
  isTrue,
  NIL_TABLE,
  plain,
  shownText,
  sortedEntries,
  TemplateObject,
  typeName,
} from './values.ts';

/** The maximum depth of template calls. */
const MAX_CALLS = 100;

interface RenderState extends EvaluationState {
  readonly failsOnNil: boolean;
  readonly template: Template;
  readonly output: string[];
  readonly calls: number;
}

/** How a list of statements ended. `break` and `continue` apply to the enclosing loop. */
type Outcome = 'done' | 'break' | 'continue';

function setVariables(
  { variables, assigns }: Pipeline,
  values: readonly unknown[],
  state: RenderState,
): void {
  for (const [index, name] of variables.entries()) {
    const known = assigns ? state.variables.findLast((variable) => variable.name === name) : undefined;
    if (known === undefined) state.variables.push({ name, value: values[index] });
    else known.value = values[index];
  }
}

/** Returns the keys and items for `range`. */
function itemsOf(value: unknown, at: number): Iterable<readonly [place: unknown, item: unknown]> {
  const found = plain(value);
  if (found === undefined || found === null) return [];
  if (isList(found)) return found.entries();
  if (isTable(found)) return sortedEntries(found);
  if (typeof found === 'number' && Number.isInteger(found)) return numbersBelow(found);
  throw new TemplateFault(`range can't iterate over ${typeName(found)}`, at, 'range takes lists and objects');
}

function* numbersBelow(count: number): Iterable<readonly [number, number]> {
  for (let number = 0; number < count; number++) yield [number, number];
}

function runLoop({ pipeline, body, otherwise }: Choice, dot: unknown, state: RenderState): Outcome {
  const value = evaluate(pipeline, dot, state);
  let isEmpty = true;
  for (const [place, item] of itemsOf(value, pipeline.at)) {
    isEmpty = false;
    const outerCount = state.variables.length;
    setVariables(pipeline, pipeline.variables.length === 2 ? [place, item] : [item], state);
    const outcome = runAll(body, item, state);
    state.variables.length = outerCount;
    if (outcome === 'break') break;
  }
  return isEmpty ? runAll(otherwise, dot, state) : 'done';
}

function runChoice(choice: Choice, dot: unknown, state: RenderState): Outcome {
  const known = state.variables.length;
  let outcome: Outcome;
  if (choice.kind === 'range') {
    outcome = runLoop(choice, dot, state);
  } else {
    const value = evaluate(choice.pipeline, dot, state);
    setVariables(choice.pipeline, [value], state);
    const isChosen = isTrue(value);
    const inner = isChosen && choice.kind === 'with' ? value : dot;
    outcome = runAll(isChosen ? choice.body : choice.otherwise, inner, state);
  }
  state.variables.length = known;
  return outcome;
}

function callTemplate(
  { name, data, at }: Extract<Statement, { kind: 'template' }>,
  dot: unknown,
  state: RenderState,
): void {
  const body = state.template.defined.get(name);
  if (body === undefined)
    throw new TemplateFault(`template "${name}" not defined`, at, `write {{define "${name}"}}…{{end}}`);
  if (state.calls >= MAX_CALLS)
    throw new TemplateFault(`template calls are nested more than ${MAX_CALLS} deep`, at);
  const value = data === undefined ? undefined : evaluate(data, dot, state);
  runAll(body, value, { ...state, variables: [{ name: '$', value }], calls: state.calls + 1 });
}

function write(text: string, at: number, state: RenderState): void {
  spend(state, text.length, at);
  state.output.push(text);
}

function runOne(statement: Statement, dot: unknown, state: RenderState): Outcome {
  switch (statement.kind) {
    case 'text':
      write(statement.text, 0, state);
      return 'done';
    case 'show': {
      const { pipeline } = statement;
      const value = evaluate(pipeline, dot, state);
      setVariables(pipeline, [value], state);
      if (pipeline.variables.length > 0) return 'done';
      if (state.failsOnNil && (value === undefined || value === null))
        throw new TemplateFault('the value is nil', pipeline.at, 'check it first: {{with .A}}{{.}}{{end}}');
      write(shownText(value), pipeline.at, state);
      return 'done';
    }
    case 'if':
    case 'with':
    case 'range':
      return runChoice(statement, dot, state);
    case 'template':
      callTemplate(statement, dot, state);
      return 'done';
    default:
      return statement.kind;
  }
}

function runAll(statements: readonly Statement[], dot: unknown, state: RenderState): Outcome {
  for (const statement of statements) {
    spend(state, STEP_EFFORT, 0);
    const outcome = runOne(statement, dot, state);
    if (outcome !== 'done') return outcome;
  }
  return 'done';
}

export interface RenderOptions {
  /** The available functions; absent = those of the command line. */
  readonly functions?: Functions | undefined;
  /** The maximum number of steps and characters. */
  readonly maxEffort?: number;
  /** True when a missing value is an error; otherwise it prints as `<no value>`. */
  readonly failsOnNil?: boolean;
}

/** Throws TemplateFault. */
export function renderTemplate(
  template: Template,
  data: unknown,
  { functions = FUNCTIONS, maxEffort = MAX_EFFORT, failsOnNil = false }: RenderOptions = {},
): string {
  const output: string[] = [];
  const variables = [{ name: '$', value: data }];
  const state = { functions, variables, effort: { left: maxEffort } };
  runAll(template.body, data, { ...state, template, output, calls: 0, failsOnNil });
  return output.join('');
}

/** The default limit of steps and characters for rendering one object. */
const MAX_EFFORT = 50_000_000;
/** The cost of a step in characters. */
const STEP_EFFORT = 25;

/** A variable hides earlier ones with the same name. */
interface Variable {
  readonly name: string;
  value: unknown;
}

interface EvaluationState {
  readonly functions: Functions;
  readonly variables: Variable[];
  /** The remaining steps and characters, in characters. */
  readonly effort: { left: number };
}

/** Throws when a template runs too long or writes too much. */
function spend({ effort }: EvaluationState, cost: number, at: number): void {
  effort.left -= cost;
  if (effort.left < 0)
    throw new TemplateFault('the output of the template is too large', at, 'use shorter loops and strings');
}

function unknownField(name: string, owner: TemplateObject, at: number): TemplateFault {
  const names = owner.names();
  const near = nearestWord(name, names);
  const help =
    near === null
      ? `available fields: ${names.map((known) => `.${known}`).join(' ')}`
      : `did you mean .${near}?`;
  return new TemplateFault(`unknown field .${name}`, at, help);
}

function fieldOf(owner: unknown, name: string, at: number): unknown {
  // Fields of a missing value are missing too.
  if (owner === undefined || (owner instanceof FormattedValue && owner.value === undefined)) return owner;
  if (owner === NIL_TABLE) return undefined;
  if (owner === null || (owner instanceof FormattedValue && owner.value === null)) {
    throw new TemplateFault(`cannot read .${name} of nil`, at, 'check it first: {{with .A}}{{.B}}{{end}}');
  }
  if (owner instanceof TemplateObject) {
    const value = owner.field(name);
    if (value === undefined) throw unknownField(name, owner, at);
    return value;
  }
  if (!isTable(owner)) {
    throw new TemplateFault(
      `cannot read .${name} of ${typeName(owner)}`,
      at,
      'use index or range to read lists',
    );
  }
  return Object.hasOwn(owner, name) ? owner[name] : undefined;
}

function call(state: EvaluationState, at: number, name: string, work: () => unknown): unknown {
  try {
    const value = work();
    if (typeof value === 'string') spend(state, value.length, at);
    return value;
  } catch (thrown) {
    if (thrown instanceof Misuse) throw new TemplateFault(`error calling ${name}: ${thrown.message}`, at);
    throw thrown;
  }
}

function startOf(operand: Operand, dot: unknown, state: EvaluationState): unknown {
  switch (operand.kind) {
    case 'constant':
      return operand.value;
    case 'dot':
      return dot;
    case 'variable':
      return state.variables.findLast(({ name }) => name === operand.name)?.value;
    case 'pipeline':
      return evaluate(operand.pipeline, dot, state);
    case 'function':
      return callFunction(operand.name, [], operand.at, state);
  }
}

/** If the value is a function, it is called with these arguments. */
function operandValue(
  operand: Operand,
  dot: unknown,
  state: EvaluationState,
  callArguments: readonly unknown[] = [],
): unknown {
  spend(state, STEP_EFFORT, operand.at);
  let value = startOf(operand, dot, state);
  for (const [index, name] of operand.fields.entries()) {
    value = fieldOf(value, name, operand.at);
    if (typeof value !== 'function') continue;
    const method = value;
    const values = index === operand.fields.length - 1 ? callArguments : [];
    value = call(state, operand.at, name, () => method(...values));
    if (index === operand.fields.length - 1) return value;
  }
  if (callArguments.length > 0) {
    const what = operand.fields.length === 0 ? 'a value' : `.${operand.fields.join('.')}`;
    throw new TemplateFault(
      `${what} is not a function and takes no arguments`,
      operand.at,
      'to print several values, write print .A " " .B',
    );
  }
  return value;
}

function callFunction(name: string, values: readonly unknown[], at: number, state: EvaluationState): unknown {
  return call(state, at, name, () =>
    state.functions.get(name)?.(values, (length) => spend(state, length, at)),
  );
}

/** Evaluates `and` and `or`: returns the deciding value and skips the rest. */
function callLogic(name: string, values: readonly (() => unknown)[], at: number): unknown {
  if (values.length === 0) throw new TemplateFault(`${name} takes at least one argument`, at);
  let value: unknown;
  for (const next of values) {
    value = next();
    if (isTrue(value) === (name === 'or')) break;
  }
  return value;
}

/** The last argument of the command is `before`, the result of the previous command, if there is one. */
function runCommand(
  { first, values }: Command,
  dot: unknown,
  state: EvaluationState,
  before: readonly unknown[],
): unknown {
  if (first.kind !== 'function') {
    const argumentValues = values.map((value) => operandValue(value, dot, state));
    return operandValue(first, dot, state, [...argumentValues, ...before]);
  }
  spend(state, STEP_EFFORT, first.at);
  if (first.name === 'and' || first.name === 'or') {
    const later = [
      ...values.map((value) => () => operandValue(value, dot, state)),
      ...before.map((value) => () => value),
    ];
    return callLogic(first.name, later, first.at);
  }
  const argumentValues = values.map((value) => operandValue(value, dot, state));
  return callFunction(first.name, [...argumentValues, ...before], first.at, state);
}

/** Returns the result of a pipeline; the caller sets its variables. Throws TemplateFault. */
function evaluate({ commands }: Pipeline, dot: unknown, state: EvaluationState): unknown {
  let before: readonly unknown[] = [];
  for (const command of commands) before = [runCommand(command, dot, state, before)];
  return before[0];
}
