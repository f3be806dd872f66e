import { nearestWord } from '../text/user-text.ts';
import { TemplateFault } from './fault.ts';
import { type Segment, splitTemplate, type Token } from './tokens.ts';
import type { Choice, Command, Operand, Pipeline, Statement, Template } from './tree.ts';

/** How a block ended: with `end`, with `else`, or with the end of the text. `rest` has the tokens after the keyword. */
interface Ending {
  readonly word: 'end' | 'else' | 'text';
  readonly rest: TokenReader;
}

interface Block {
  readonly statements: readonly Statement[];
  readonly ending: Ending;
}

class TemplateParser {
  readonly #segments: readonly Segment[];
  readonly #functions: readonly string[];
  readonly defined = new Map<string, readonly Statement[]>();
  #next = 0;

  constructor(segments: readonly Segment[], functions: readonly string[]) {
    this.#segments = segments;
    this.#functions = functions;
  }

  /** Parses a block. `opening` is the offset of the action that opened it; undefined for the whole template. */
  readBlock(
    variables: readonly string[],
    opening: number | undefined,
    depth: number,
    isLoop: boolean,
  ): Block {
    if (depth > MAX_DEPTH)
      throw new TemplateFault(`blocks are nested more than ${MAX_DEPTH} deep`, opening ?? 0);
    const scope: Scope = { functions: this.#functions, variables: [...variables] };
    const statements: Statement[] = [];
    for (;;) {
      const segment = this.#segments[this.#next++];
      if (segment === undefined) {
        if (opening !== undefined)
          throw new TemplateFault('unexpected EOF: unclosed block', opening, 'close it with {{end}}');
        return { statements, ending: { word: 'text', rest: new TokenReader([], 0) } };
      }
      if (segment.kind === 'text') {
        statements.push(segment);
        continue;
      }
      const reader = new TokenReader(segment.tokens, segment.end - 2);
      const first = reader.peek();
      const word = first?.kind === 'word' ? first.text : '';
      if (word === 'end' || word === 'else') {
        if (opening === undefined)
          throw new TemplateFault(`unexpected {{${word}}}`, segment.at, 'no block is open');
        reader.take();
        return { statements, ending: { word, rest: reader } };
      }
      statements.push(...this.#readStatement(word, reader, scope, segment.at, depth, isLoop));
    }
  }

  #readStatement(
    word: string,
    reader: TokenReader,
    scope: Scope,
    at: number,
    depth: number,
    isLoop: boolean,
  ): readonly Statement[] {
    switch (word) {
      case 'if':
      case 'with':
      case 'range':
        reader.take();
        return [this.#readChoice(word, reader, scope, at, depth, isLoop)];
      case 'break':
      case 'continue':
        reader.take();
        if (!isLoop) throw new TemplateFault(`{{${word}}} outside {{range}}`, at);
        expectEnd(reader);
        return [{ kind: word, at }];
      case 'define':
      case 'block':
      case 'template':
        reader.take();
        return this.#readNamed(word, reader, scope, at, depth);
      default:
        return [{ kind: 'show', pipeline: wholePipeline(reader, scope) }];
    }
  }

  #readChoice(
    kind: Choice['kind'],
    reader: TokenReader,
    scope: Scope,
    at: number,
    depth: number,
    isLoop: boolean,
  ): Choice {
    // Variables of the condition are visible in both branches, but not after them.
    const inner: Scope = { functions: scope.functions, variables: [...scope.variables] };
    const pipeline = wholePipeline(reader, inner, kind === 'range');
    const body = this.readBlock(inner.variables, at, depth + 1, isLoop || kind === 'range');
    if (body.ending.word === 'end') {
      expectEnd(body.ending.rest);
      return { kind, pipeline, body: body.statements, otherwise: [] };
    }
    // The body ended with `else`. In `{{else if ...}}` and `{{else with ...}}`, another condition follows.
    const { rest } = body.ending;
    if (kind !== 'range' && rest.peek()?.text === kind) {
      rest.take();
      const choice = this.#readChoice(kind, rest, inner, at, depth + 1, isLoop);
      return { kind, pipeline, body: body.statements, otherwise: [choice] };
    }
    expectEnd(rest);
    const otherwise = this.readBlock(inner.variables, at, depth + 1, isLoop);
    if (otherwise.ending.word === 'else')
      throw new TemplateFault('unexpected {{else}}', at, 'the block already has an {{else}}');
    expectEnd(otherwise.ending.rest);
    return { kind, pipeline, body: body.statements, otherwise: otherwise.statements };
  }

  #readNamed(
    kind: 'define' | 'block' | 'template',
    reader: TokenReader,
    scope: Scope,
    at: number,
    depth: number,
  ): readonly Statement[] {
    const name = reader.take();
    if (name?.kind !== 'text')
      throw new TemplateFault(`{{${kind}}} needs a quoted name`, at, `write {{${kind} "name"}}`);
    let data: Pipeline | undefined;
    if (kind !== 'define' && reader.peek() !== undefined) data = readPipeline(reader, scope);
    if (kind === 'block' && data === undefined)
      throw new TemplateFault('{{block}} needs a value', at, 'write {{block "name" .}}');
    expectEnd(reader);
    if (kind !== 'template') {
      if (kind === 'define' && depth > 0) throw new TemplateFault('unexpected {{define}} within a block', at);
      const { statements, ending } = this.readBlock([], at, depth + 1, false);
      if (ending.word === 'else') throw new TemplateFault(`unexpected {{else}} in {{${kind}}}`, at);
      expectEnd(ending.rest);
      this.defined.set(name.text, statements);
    }
    return kind === 'define' ? [] : [{ kind: 'template', name: name.text, data, at }];
  }
}

function expectEnd(reader: TokenReader): void {
  const rest = reader.peek();
  if (rest !== undefined)
    throw new TemplateFault(`unexpected "${rest.text}"`, rest.at, 'remove it, or move it into its own {{ }}');
}

function wholePipeline(reader: TokenReader, scope: Scope, isRange = false): Pipeline {
  const pipeline = readPipeline(reader, scope, 0, isRange);
  expectEnd(reader);
  return pipeline;
}

/** Parses a template of Go's text/template. `convertText` changes the text outside of actions. Throws TemplateFault. */
export function parseTemplate(
  text: string,
  functions: readonly string[],
  convertText?: (text: string) => string,
): Template {
  const parser = new TemplateParser(splitTemplate(text, convertText), functions);
  const { statements } = parser.readBlock([], undefined, 0, false);
  return { body: statements, defined: parser.defined };
}

/** The maximum nesting of parentheses and blocks. */
const MAX_DEPTH = 100;

/** A cursor over the tokens of one action. */
class TokenReader {
  readonly #tokens: readonly Token[];
  readonly #end: number;
  #next = 0;

  /** `end` is the end of the action, for errors about missing parts. */
  constructor(tokens: readonly Token[], end: number) {
    this.#tokens = tokens;
    this.#end = end;
  }

  peek(ahead = 0): Token | undefined {
    return this.#tokens[this.#next + ahead];
  }

  take(): Token | undefined {
    return this.#tokens[this.#next++];
  }

  takeMark(text: string): boolean {
    const isNext = this.peek()?.kind === 'mark' && this.peek()?.text === text;
    if (isNext) this.#next++;
    return isNext;
  }

  /** Returns the offset of the next token. */
  get at(): number {
    return this.peek()?.at ?? this.#end;
  }
}

/** The names that a pipeline can use. */
interface Scope {
  readonly functions: readonly string[];
  /** The visible variables, newest last. A pipeline appends the variables that it declares. */
  readonly variables: string[];
}

const CONSTANTS: ReadonlyMap<string, boolean | null> = new Map([
  ['true', true],
  ['false', false],
  ['nil', null],
]);

function numberOf({ text, at }: Token): number | bigint {
  const digits = text.replaceAll('_', '').replace(/^\+/, '');
  const isNegative = digits.startsWith('-');
  const unsigned = isNegative ? digits.slice(1) : digits;
  // Go reads 017 as octal.
  const value = /^0\d+$/.test(unsigned) ? Number.parseInt(unsigned, 8) : Number(unsigned);
  if (!Number.isFinite(value)) throw new TemplateFault(`bad number syntax: ${text}`, at);
  if (
    Number.isInteger(value) &&
    !Number.isSafeInteger(value) &&
    /^(?:0[xXbBoO][\da-fA-F]+|\d+)$/.test(unsigned)
  ) {
    const integer = isNegative ? -BigInt(unsigned) : BigInt(unsigned);
    if (BigInt.asIntN(64, integer) !== integer) throw new TemplateFault(`integer overflow: ${text}`, at);
    return integer;
  }
  return isNegative ? -value : value;
}

function unknownFunction({ text, at }: Token, { functions }: Scope): TemplateFault {
  const suggestion = nearestWord(text, functions);
  const help =
    suggestion === null ? `available functions: ${functions.join(', ')}` : `did you mean ${suggestion}?`;
  return new TemplateFault(`function "${text}" not defined`, at, help);
}

function readPrimary(reader: TokenReader, scope: Scope, depth: number): Operand {
  const token = reader.take();
  if (token === undefined) throw new TemplateFault('missing value', reader.at, 'use a field such as .ID');
  const common = { fields: [], at: token.at };
  switch (token.kind) {
    case 'text':
      return { kind: 'constant', value: token.text, ...common };
    case 'number':
      return { kind: 'constant', value: numberOf(token), ...common };
    case 'dot':
      return { kind: 'dot', ...common };
    case 'field':
      return { kind: 'dot', fields: [token.text], at: token.at };
    case 'variable':
      if (token.text !== '$' && !scope.variables.includes(token.text)) {
        throw new TemplateFault(
          `undefined variable "${token.text}"`,
          token.at,
          `declare it first: {{${token.text} := …}}`,
        );
      }
      return { kind: 'variable', name: token.text, ...common };
    case 'word': {
      const value = CONSTANTS.get(token.text);
      if (value !== undefined) return { kind: 'constant', value, ...common };
      if (!scope.functions.includes(token.text)) throw unknownFunction(token, scope);
      return { kind: 'function', name: token.text, ...common };
    }
    case 'mark': {
      if (token.text !== '(')
        throw new TemplateFault(`unexpected "${token.text}"`, token.at, 'missing value before the pipe');
      const pipeline = readPipeline(reader, scope, depth + 1);
      if (!reader.takeMark(')'))
        throw new TemplateFault('unclosed left parenthesis', token.at, 'close it with ")"');
      return { kind: 'pipeline', pipeline, ...common };
    }
  }
}

/** Parses `.A.B`, `$x.A`, `(…).A` or a constant. */
function readOperand(reader: TokenReader, scope: Scope, depth: number): Operand {
  const start = readPrimary(reader, scope, depth);
  const fields = [...start.fields];
  for (let next = reader.peek(); next?.kind === 'field' && next.glued; next = reader.peek()) {
    const isDot = start.kind === 'dot' && start.fields.length === 0;
    if (start.kind === 'constant' || start.kind === 'function' || isDot) {
      throw new TemplateFault(`unexpected .${next.text}`, next.at, 'only objects have fields');
    }
    fields.push(next.text);
    reader.take();
  }
  const after = reader.peek();
  if (after?.glued === true && !(after.kind === 'mark' && after.text !== '(')) {
    throw new TemplateFault(`unexpected "${after.text}"`, after.at, 'separate values with a space');
  }
  return { ...start, fields };
}

function isEnd(token: Token | undefined): boolean {
  return token === undefined || (token.kind === 'mark' && token.text !== '(');
}

function readCommand(reader: TokenReader, scope: Scope, depth: number): Command {
  const first = readOperand(reader, scope, depth);
  if (first.kind === 'constant' && first.value === null)
    throw new TemplateFault('nil is not a command', first.at);
  const values: Operand[] = [];
  while (!isEnd(reader.peek())) values.push(readOperand(reader, scope, depth));
  return { first, values };
}

/** Parses `$x :=`, `$x =` or, for a range, `$i, $x :=`. */
function readVariables(
  reader: TokenReader,
  isRange: boolean,
): { readonly variables: readonly string[]; readonly assigns: boolean } {
  const variables: string[] = [];
  const isMark = (ahead: number, ...marks: readonly string[]) => {
    const token = reader.peek(ahead);
    return token?.kind === 'mark' && marks.includes(token.text);
  };
  const hasTwo = reader.peek(2)?.kind === 'variable' && isMark(1, ',') && isMark(3, ':=', '=');
  const isDeclaration = reader.peek()?.kind === 'variable' && (isMark(1, ':=', '=') || hasTwo);
  if (!isDeclaration) return { variables, assigns: false };
  if (hasTwo && !isRange) throw new TemplateFault('only range can declare two variables', reader.at);
  for (let count = hasTwo ? 2 : 1; count > 0; count--) {
    variables.push(reader.take()?.text ?? '');
    if (count > 1) reader.take();
  }
  return { variables, assigns: reader.take()?.text === '=' };
}

/** Parses `$x := a b | c d` up to a closing parenthesis or the end. Throws TemplateFault. */
function readPipeline(reader: TokenReader, scope: Scope, depth = 0, isRange = false): Pipeline {
  const { at } = reader;
  if (depth > MAX_DEPTH) throw new TemplateFault(`parentheses are nested more than ${MAX_DEPTH} deep`, at);
  const { variables, assigns } = readVariables(reader, isRange);
  const commands = [readCommand(reader, scope, depth)];
  while (reader.takeMark('|')) {
    const command = readCommand(reader, scope, depth);
    if (
      command.first.kind === 'constant' ||
      (command.first.kind === 'dot' && command.first.fields.length === 0)
    ) {
      throw new TemplateFault('expected a function after "|"', command.first.at);
    }
    commands.push(command);
  }
  const unknown = assigns ? variables.find((name) => !scope.variables.includes(name)) : undefined;
  if (unknown !== undefined)
    throw new TemplateFault(`undefined variable "${unknown}"`, at, `declare it with {{${unknown} := …}}`);
  if (!assigns) scope.variables.push(...variables);
  return { commands, variables, assigns, at };
}
