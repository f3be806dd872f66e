import { linesOf } from '../../lib/text/user-text.ts';
import type { Findings } from '../text/findings.ts';
import type { Position } from '../text/position.ts';
import { type LookUp, SubstitutionError, substitute } from './substitute.ts';

/** A variable with its position; without a value it comes from the environment. */
export interface Variable {
  readonly name: string;
  readonly value: string | undefined;
  readonly place: Position;
}

const ASSIGNMENT = /^\s*(?:export\s+)?([^\s=:#'"]+)\s*(?:(=|:\s)\s*(.*))?$/s;
/** Escapes in double quotes. `\$` becomes `$$`, which the later substitution turns into a literal dollar sign. */
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\u0007',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '"': '"',
  '\\': '\\',
  $: '$$',
};
const MAX_OCTAL = 0o377;

/** Returns the end of a quoted value; -1 when it is not closed. */
function closingQuote(text: string, start: number, mark: string): number {
  for (let position = start; position < text.length; position++) {
    if (text[position] === '\\') position++;
    else if (text[position] === mark) return position;
  }
  return -1;
}

interface Statement {
  readonly line: number;
  readonly name: string;
  /** The value before escapes and variables are replaced; undefined if the line has only a name. */
  readonly source: string | undefined;
  readonly quote: '' | '"' | "'";
}

/** Splits a file into assignments; quoted values may span lines. */
function readStatements(file: string, text: string, findings: Findings): readonly Statement[] {
  const lines = linesOf(text);
  const statements: Statement[] = [];
  for (let index = 0; index < lines.length; index++) {
    const line = lines[index] ?? '';
    const number = index + 1;
    if (/^\s*(?:#|$)/.test(line)) continue;
    const [, name, sign, rest = ''] = ASSIGNMENT.exec(line) ?? [];
    if (name === undefined) {
      findings.error({ file, line: number, column: 1 }, 'expected KEY=value');
      continue;
    }
    const quote = rest.startsWith('"') ? '"' : rest.startsWith("'") ? "'" : '';
    if (sign === undefined || quote === '') {
      const plain = rest.replace(/(?:^|\s+)#.*$/s, '').trimEnd();
      statements.push({ line: number, name, source: sign === undefined ? undefined : plain, quote });
      continue;
    }
    const parts = [rest.slice(1)];
    let end = closingQuote(rest, 1, quote);
    while (end < 0 && index + 1 < lines.length) {
      index++;
      const more = lines[index] ?? '';
      parts.push(more);
      end = closingQuote(more, 0, quote);
      if (end >= 0) parts[parts.length - 1] = more.slice(0, end);
    }
    if (end < 0) {
      findings.error({ file, line: number, column: 1 }, `unclosed quotation mark ${quote} in ${name}`);
      return statements;
    }
    const source = parts.length === 1 ? rest.slice(1, end) : parts.join('\n');
    statements.push({ line: number, name, source, quote });
  }
  return statements;
}

function withoutEscapes(text: string): string {
  return text.replace(/\\(0[0-7]{3}|.)/gs, (match, letters: string) => {
    const code = letters.length > 1 ? Number.parseInt(letters, 8) : Number.POSITIVE_INFINITY;
    if (code <= MAX_OCTAL) return String.fromCharCode(code);
    return Object.hasOwn(ESCAPES, letters) ? (ESCAPES[letters] ?? match) : match;
  });
}

/** In single quotes, a backslash only escapes a quote. */
function withoutQuoteEscapes(text: string): string {
  return text.replace(/\\(.)/gs, (match, letter: string) => (letter === "'" ? "'" : match));
}

/**
 * Reads a variable file by Compose's rules: `KEY=value`, `export KEY=value`, quotes, comments, and variables in values,
 * including earlier ones of the file. `lookUp` returns existing variables.
 */
export function readEnvironmentText(
  file: string,
  text: string,
  lookUp: LookUp,
  findings: Findings,
  onUnset: 'warn' | 'error' = 'warn',
): readonly Variable[] {
  const outcome = onUnset === 'warn' ? ': using an empty string for that part' : '';
  const fileVariables = new Map<string, string>();
  const find: LookUp = (name) => lookUp(name) ?? fileVariables.get(name);
  return readStatements(file, text, findings).map(({ line, name, source, quote }) => {
    const place = { file, line, column: 1 };
    if (source === undefined) return { name, value: undefined, place };
    // The name of the missing variable is left out, because it is often the rest of a password.
    const report = () =>
      findings[onUnset](
        place,
        `${name}: the value contains a variable that is not set${outcome}`,
        `use single quotes to keep a dollar sign: ${name}='...'`,
      );
    try {
      const value =
        quote === "'"
          ? withoutQuoteEscapes(source)
          : substitute(quote === '"' ? withoutEscapes(source) : source, find, report);
      fileVariables.set(name, value);
      return { name, value, place };
    } catch (thrown) {
      if (!(thrown instanceof SubstitutionError)) throw thrown;
      findings.error(place, `${name}: ${thrown.message}`, thrown.help);
      return { name, value: '', place };
    }
  });
}
