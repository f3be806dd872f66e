import { codeOf, type Token } from './source-scanner.ts';

export interface FunctionSpan {
  readonly name: string;
  readonly firstLine: number;
  readonly lastLine: number;
  /** The number of lines without those of longer nested functions. */
  readonly ownLines: number;
}

/** Nested functions with fewer lines are counted as lines of the outer function. */
const SHORT_LINES = 4;

const BLOCK_WORDS = new Set(['if', 'for', 'while', 'switch', 'catch', 'with', 'await']);
const TYPE_CONTINUES = new Set([
  ':',
  '|',
  '&',
  '<',
  ',',
  '=>',
  '(',
  '[',
  'is',
  'extends',
  'keyof',
  'readonly',
]);

interface OpenBrace {
  /** Undefined if the brace does not start a function body. */
  readonly functionName: string | undefined;
  readonly firstLine: number;
}

/** Finds all functions with a body in braces, in the order of their ends. */
export function findFunctions(tokens: readonly Token[]): readonly FunctionSpan[] {
  const code = codeOf(tokens);
  const bodies = findBodies(code);
  const spans: Omit<FunctionSpan, 'ownLines'>[] = [];
  const open: OpenBrace[] = [];
  for (const [at, token] of code.entries()) {
    const isTemplate = token.kind === 'template';
    if (token.text === '{') {
      const body = bodies.get(at);
      open.push({ functionName: body?.name, firstLine: body?.line ?? token.line });
    } else if (token.text === '}' && !isTemplate) {
      const brace = open.pop();
      if (brace?.functionName === undefined) continue;
      spans.push({ name: brace.functionName, firstLine: brace.firstLine, lastLine: token.line });
    }
  }
  return spans.map((span) => ({ ...span, ownLines: ownLinesOf(span, spans) }));
}

function ownLinesOf(
  span: Omit<FunctionSpan, 'ownLines'>,
  all: readonly Omit<FunctionSpan, 'ownLines'>[],
): number {
  const inner = new Set<number>();
  for (const other of all) {
    const isInside =
      other !== span &&
      other.firstLine >= span.firstLine &&
      other.lastLine <= span.lastLine &&
      other.lastLine - other.firstLine < span.lastLine - span.firstLine;
    if (!isInside || other.lastLine - other.firstLine < SHORT_LINES) continue;
    for (let line = other.firstLine; line <= other.lastLine; line++) inner.add(line);
  }
  return span.lastLine - span.firstLine + 1 - inner.size;
}

/** Finds the braces that start function bodies, with the name and first line of each function. */
function findBodies(code: readonly Token[]): ReadonlyMap<number, { name: string; line: number }> {
  const bodies = new Map<number, { name: string; line: number }>();
  const parentheses: number[] = [];
  for (const [at, token] of code.entries()) {
    if (token.kind !== 'punctuation') continue;
    if (token.text === '(') parentheses.push(at);
    if (token.text === '=>' && code[at + 1]?.text === '{') {
      bodies.set(at + 1, { name: arrowName(code, at), line: token.line });
    }
    if (token.text !== ')') continue;
    const opening = parentheses.pop();
    if (opening === undefined) continue;
    const before = code[opening - 1];
    if (before?.kind !== 'word' || BLOCK_WORDS.has(before.text)) {
      // There can be type parameters between the name and the parenthesis.
      if (before?.text !== '>') continue;
    }
    const body = bodyAfter(code, at + 1);
    if (body !== undefined && !bodies.has(body)) {
      bodies.set(body, { name: before.text, line: before.line });
    }
  }
  return bodies;
}

/** Finds the name of an arrow function: the last `name =` in its line or the three lines before it. */
function arrowName(code: readonly Token[], arrow: number): string {
  const line = code[arrow]?.line;
  for (let at = arrow - 1; at > 0 && (code[at]?.line ?? 0) >= (line ?? 0) - 3; at--) {
    const isAssigned = code[at]?.text === '=' && code[at - 1]?.kind === 'word';
    if (isAssigned) return code[at - 1]?.text ?? '(arrow)';
  }
  return '(arrow)';
}

/** Finds the start of a function body after the parameter list and return type. */
function bodyAfter(code: readonly Token[], start: number): number | undefined {
  if (code[start]?.text === '{') return start;
  if (code[start]?.text !== ':') return undefined;
  let depth = 0;
  for (let at = start; at < code.length; at++) {
    const text = code[at]?.text ?? '';
    if (text === ';' || text === '=' || (depth === 0 && at > start && (text === ',' || text === '?'))) {
      return undefined;
    }
    if (text === '{') {
      if (depth === 0 && !TYPE_CONTINUES.has(code[at - 1]?.text ?? '')) return at;
      depth++;
    }
    if (text === '(' || text === '[' || text === '<') depth++;
    if (text === ')' || text === ']' || text === '>' || text === '}') depth--;
    if (depth < 0) return undefined;
  }
  return undefined;
}
