import type { YAMLError } from 'yaml';
import type { Findings } from './findings.ts';
import type { Position } from './position.ts';

/** Later syntax errors are usually consequences of the first ones. */
const MAX_SYNTAX_ERRORS = 5;

/** Common in text copied from web pages. */
export const NO_BREAK_SPACE = '\u00a0';

interface Explanation {
  readonly message: string;
  readonly help?: string;
}

const QUOTES = 'put text that contains ": " or starts with one of { [ & * ! | > % @ ` in quotes';

const BY_CODE: Readonly<Record<string, Explanation>> = {
  TAB_AS_INDENT: { message: 'the line starts with a tab', help: 'use spaces for indentation' },
  BLOCK_AS_IMPLICIT_KEY: { message: 'a second ": " on one line', help: QUOTES },
  BAD_INDENT: {
    message: 'wrong indentation',
    help: 'align the keys of a mapping',
  },
  RESOURCE_EXHAUSTION: { message: 'lists and mappings are nested too deep' },
  MULTILINE_IMPLICIT_KEY: { message: 'missing ":" after a key', help: 'use KEY: VALUE' },
};

/** Returns a likely cause that is visible in the line, which is clearer than the parser's error. */
function causeIn(line: string): Explanation | undefined {
  if (line.startsWith('```'))
    return { message: 'the line starts with ```', help: 'remove it: it does not belong to the file' };
  if (!line.includes(NO_BREAK_SPACE)) return undefined;
  return {
    message: 'the line contains a no-break space, which looks like a space',
    help: 'retype the spaces',
  };
}

function explain({ code, message }: YAMLError, line: string): Explanation {
  const cause = causeIn(line);
  if (cause !== undefined) return cause;
  const known = Object.hasOwn(BY_CODE, code) ? BY_CODE[code] : undefined;
  if (known !== undefined) return known;
  if (/^Missing closing ["']/.test(message)) {
    return { message: 'unclosed quotation mark', help: 'it starts in this line or an earlier one' };
  }
  const [first = ''] = message.split('\n', 1);
  return { message: `invalid YAML: ${first.slice(0, 200)}`, help: QUOTES };
}

/** Reports errors of the YAML parser with their likely cause. */
export function reportSyntax(
  errors: readonly YAMLError[],
  text: string,
  placeAt: (offset: number) => Position,
  findings: Findings,
): void {
  const lines = new Set<number>();
  // A tab causes many other errors, so only the first tab is reported.
  const firstTab = errors.find(({ code }) => code === 'TAB_AS_INDENT');
  for (const error of errors) {
    const place = placeAt(error.pos[0]);
    if (lines.has(place.line) || (firstTab !== undefined && error !== firstTab)) continue;
    lines.add(place.line);
    const start = text.lastIndexOf('\n', error.pos[0] - 1) + 1;
    const end = text.indexOf('\n', start);
    const { message, help } = explain(error, text.slice(start, end < 0 ? text.length : end));
    findings.error(place, message, help);
    if (lines.size === MAX_SYNTAX_ERRORS) return;
  }
}
