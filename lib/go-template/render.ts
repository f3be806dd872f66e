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
const MAX_DEPTH = 100;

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
    const existing = assigns ? state.variables.findLast((variable) => variable.name === name) : undefined;
    if (existing === undefined) state.variables.push({ name, value: values[index] });
    else existing.value = values[index];
  }
}

/** Returns the keys and items for `range`. */
function itemsOf(value: unknown, at: number): Iterable<readonly [key: unknown, item: unknown]> {
  const collection = plain(value);
  if (collection === undefined || collection === null) return [];
  if (isList(collection)) return collection.entries();
  if (isTable(collection)) return sortedEntries(collection);
  if (typeof collection === 'number' && Number.isInteger(collection)) return numbersBelow(collection);
  throw new TemplateFault(
    `range can't iterate over ${typeName(collection)}`,
    at,
    'range takes lists and objects',
  );
}

function* numbersBelow(count: number): Iterable<readonly [number, number]> {
  for (let number = 0; number < count; number++) yield [number, number];
}

function runLoop({ pipeline, body, otherwise }: Choice, dot: unknown, state: RenderState): Outcome {
  const value = evaluate(pipeline, dot, state);
  let isEmpty = true;
  for (const [key, item] of itemsOf(value, pipeline.at)) {
    isEmpty = false;
    const outerCount = state.variables.length;
    setVariables(pipeline, pipeline.variables.length === 2 ? [key, item] : [item], state);
    const outcome = runStatements(body, item, state);
    state.variables.length = outerCount;
    if (outcome === 'break') break;
  }
  return isEmpty ? runStatements(otherwise, dot, state) : 'done';
}

function runChoice(choice: Choice, dot: unknown, state: RenderState): Outcome {
  const outerCount = state.variables.length;
  let outcome: Outcome;
  if (choice.kind === 'range') {
    outcome = runLoop(choice, dot, state);
  } else {
    const value = evaluate(choice.pipeline, dot, state);
    setVariables(choice.pipeline, [value], state);
    const isChosen = isTrue(value);
    const inner = isChosen && choice.kind === 'with' ? value : dot;
    outcome = runStatements(isChosen ? choice.body : choice.otherwise, inner, state);
  }
  state.variables.length = outerCount;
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
  if (state.calls >= MAX_DEPTH)
    throw new TemplateFault(`template calls are nested more than ${MAX_DEPTH} deep`, at);
  const value = data === undefined ? undefined : evaluate(data, dot, state);
  runStatements(body, value, { ...state, variables: [{ name: '$', value }], calls: state.calls + 1 });
}

function write(text: string, at: number, state: RenderState): void {
  spend(state, text.length, at);
  state.output.push(text);
}

function runStatement(statement: Statement, dot: unknown, state: RenderState): Outcome {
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

function runStatements(statements: readonly Statement[], dot: unknown, state: RenderState): Outcome {
  for (const statement of statements) {
    spend(state, STEP_EFFORT, 0);
    const outcome = runStatement(statement, dot, state);
    if (outcome !== 'done') return outcome;
  }
  return 'done';
}

export interface RenderOptions {
  /** The available functions; absent = those of the command line. */
  readonly functions?: Functions | undefined;
  /** The work limit: each character of output costs 1, and each evaluation step costs `STEP_EFFORT`. */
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
  runStatements(template.body, data, { ...state, template, output, calls: 0, failsOnNil });
  return output.join('');
}

/** The default work limit for rendering one object. */
const MAX_EFFORT = 50_000_000;
/** The cost of one evaluation step; one character of output costs 1. */
const STEP_EFFORT = 25;

/** A variable hides earlier ones with the same name. */
interface Variable {
  readonly name: string;
  value: unknown;
}

interface EvaluationState {
  readonly functions: Functions;
  readonly variables: Variable[];
  /** The remaining part of the work limit. */
  readonly effort: { left: number };
}

/** Deducts `cost` from the work limit. Throws when a template runs too long or writes too much. */
function spend({ effort }: EvaluationState, cost: number, at: number): void {
  effort.left -= cost;
  if (effort.left < 0)
    throw new TemplateFault('the output of the template is too large', at, 'use shorter loops and strings');
}

function unknownField(name: string, owner: TemplateObject, at: number): TemplateFault {
  const names = owner.names();
  const suggestion = nearestWord(name, names);
  const help =
    suggestion === null
      ? `available fields: ${names.map((field) => `.${field}`).join(' ')}`
      : `did you mean .${suggestion}?`;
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

function primaryValue(operand: Operand, dot: unknown, state: EvaluationState): unknown {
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

/** Evaluates an operand. If its value is a function, calls the function with `callArguments`. */
function operandValue(
  operand: Operand,
  dot: unknown,
  state: EvaluationState,
  callArguments: readonly unknown[] = [],
): unknown {
  spend(state, STEP_EFFORT, operand.at);
  let value = primaryValue(operand, dot, state);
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

/** Runs a command. `piped` holds the result of the previous command, if any, which becomes the last argument. */
function runCommand(
  { first, values }: Command,
  dot: unknown,
  state: EvaluationState,
  piped: readonly unknown[],
): unknown {
  if (first.kind !== 'function') {
    const argumentValues = values.map((value) => operandValue(value, dot, state));
    return operandValue(first, dot, state, [...argumentValues, ...piped]);
  }
  spend(state, STEP_EFFORT, first.at);
  if (first.name === 'and' || first.name === 'or') {
    const lazyArguments = [
      ...values.map((value) => () => operandValue(value, dot, state)),
      ...piped.map((value) => () => value),
    ];
    return callLogic(first.name, lazyArguments, first.at);
  }
  const argumentValues = values.map((value) => operandValue(value, dot, state));
  return callFunction(first.name, [...argumentValues, ...piped], first.at, state);
}

/** Returns the result of a pipeline; the caller sets its variables. Throws TemplateFault. */
function evaluate({ commands }: Pipeline, dot: unknown, state: EvaluationState): unknown {
  let piped: readonly unknown[] = [];
  for (const command of commands) piped = [runCommand(command, dot, state, piped)];
  return piped[0];
}
