// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
import { MAX_TEXT_LENGTH } from '../bounds.ts';

export type LookUp = (name: string) => string | undefined;

export class SubstitutionError extends Error {
  readonly help: string;
  constructor(message: string, help = '') {
    super(message);
    this.help = help;
  }
}

const NAME = /[A-Za-z_][A-Za-z0-9_]*/y;
const OPERATOR = /:?[-?+]/y;
/** The maximum nesting of defaults. */
const MAX_NESTING = 20;
const DOLLAR_HELP = 'write $$ for a literal dollar sign';

function matchAt(pattern: RegExp, text: string, position: number): string | undefined {
  pattern.lastIndex = position;
  return pattern.exec(text)?.[0];
}

/** Returns the index of the `}` that closes `${NAME:-word}`, skipping nested variables and templates; -1 if none. */
function endOfWord(text: string, start: number): number {
  for (let position = start, depth = 0; position < text.length; position++) {
    if (text.startsWith('{{', position)) {
      const end = text.indexOf('}}', position);
      if (end >= 0) position = end + 1;
    } else if (text.startsWith('${', position)) {
      depth++;
      position++;
    } else if (text[position] === '}') {
      if (depth === 0) return position;
      depth--;
    }
  }
  return -1;
}

interface Filled {
  readonly text: string;
  readonly end: number;
}

/** Replaces the variables in a text; calls `onUnset` for unset variables without a default. */
class Substitution {
  readonly #lookUp: LookUp;
  readonly #onUnset: (name: string) => void;

  constructor(lookUp: LookUp, onUnset: (name: string) => void) {
    this.#lookUp = lookUp;
    this.#onUnset = onUnset;
  }

  fill(text: string, level = 0): string {
    if (level > MAX_NESTING) throw new SubstitutionError(`defaults are nested more than ${MAX_NESTING} deep`);
    const parts: string[] = [];
    let length = 0;
    const add = (part: string): void => {
      length += part.length;
      if (length > MAX_TEXT_LENGTH) {
        throw new SubstitutionError(
          `the text is longer than ${MAX_TEXT_LENGTH} characters after replacing variables`,
        );
      }
      parts.push(part);
    };
    let position = 0;
    for (let dollar = text.indexOf('$'); dollar >= 0; dollar = text.indexOf('$', position)) {
      add(text.slice(position, dollar));
      const filled = this.#variable(text, dollar, level);
      add(filled.text);
      position = filled.end;
    }
    add(text.slice(position));
    return parts.join('');
  }

  #plain(name: string): string {
    const value = this.#lookUp(name);
    if (value === undefined) this.#onUnset(name);
    return value ?? '';
  }

  /** Replaces a variable without braces. Inside a default value, an unset variable is left unchanged. */
  #bare(text: string, dollar: number, level: number): Filled {
    const name = matchAt(NAME, text, dollar + 1);
    const end = dollar + 1 + (name ?? '').length;
    if (level > 0 && (name === undefined || this.#lookUp(name) === undefined)) {
      return { text: text.slice(dollar, end), end };
    }
    if (name !== undefined) return { text: this.#plain(name), end };
    throw new SubstitutionError(
      `invalid variable ${JSON.stringify(text.slice(dollar, dollar + 20))}`,
      DOLLAR_HELP,
    );
  }

  #variable(text: string, dollar: number, level: number): Filled {
    const next = dollar + 1;
    if (text[next] === '$') return { text: '$', end: next + 1 };
    if (text[next] !== '{') return this.#bare(text, dollar, level);
    const shown = JSON.stringify(text.slice(dollar, dollar + 20));
    const name = matchAt(NAME, text, next + 1);
    if (name === undefined) throw new SubstitutionError(`${shown} has no variable name`, DOLLAR_HELP);
    const afterName = next + 1 + name.length;
    if (text[afterName] === '}') return { text: this.#plain(name), end: afterName + 1 };
    const operator = matchAt(OPERATOR, text, afterName);
    const end = operator === undefined ? -1 : endOfWord(text, afterName + operator.length);
    if (operator === undefined || end < 0) {
      throw new SubstitutionError(
        `${shown} is not closed`,
        'write ${NAME}, ${NAME:-default}, ${NAME:?message} or ${NAME:+other}',
      );
    }
    const word = text.slice(afterName + operator.length, end);
    return { text: this.#choose(name, operator, word, level), end: end + 1 };
  }

  /** Expands a default value. A password hash such as `$2y$05$…`, recognized by a `$` without a name, is kept as is. */
  #fillDefault(word: string, level: number): string {
    const isHash = /\$(?![{A-Za-z_])/.test(word.replaceAll('$$', ''));
    return this.fill(isHash ? word.replace(/\$(?![${])/g, '$$$$') : word, level + 1);
  }

  #choose(name: string, operator: string, word: string, level: number): string {
    const value = this.#lookUp(name);
    // With a colon, an empty variable counts as not set.
    const isSet = value !== undefined && !(operator.startsWith(':') && value === '');
    if (operator.endsWith('+')) return isSet ? this.fill(word, level + 1) : '';
    if (isSet) return value;
    if (operator.endsWith('-')) return this.#fillDefault(word, level);
    const why = this.fill(word, level + 1);
    throw new SubstitutionError(
      `the variable ${name} is ${value === undefined ? 'not set' : 'empty'}${why === '' ? '' : `: ${why}`}`,
      `set ${name} in the environment or in .env`,
    );
  }
}

/**
 * Replaces variables: `$V`, `${V}`, `${V:-default}`, `${V-default}`, `${V:?message}`, `${V:+other}`, and `$$` for a
 * dollar sign. Templates (`{{…}}`) are unchanged. Throws SubstitutionError.
 */
export function substitute(text: string, lookUp: LookUp, onUnset: (name: string) => void = () => {}): string {
  return text.includes('$') ? new Substitution(lookUp, onUnset).fill(text) : text;
}
