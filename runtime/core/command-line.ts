import { invalidArgument } from '../../lib/errors.ts';

/**
 * Parses the command line like runc: options before the arguments, as `-name value`, `--name value` or `--name=value`.
 */

export interface OptionDefinition {
  readonly name: string;
  readonly short?: string;
  readonly kind: 'flag' | 'text' | 'list';
}

export interface ReadOptions {
  readonly flags: ReadonlySet<string>;
  readonly values: ReadonlyMap<string, readonly string[]>;
  readonly rest: readonly string[];
}

/** Throws INVALID_ARGUMENT for an unknown option or a missing value. */
export function readOptions(args: readonly string[], definitions: readonly OptionDefinition[]): ReadOptions {
  const flags = new Set<string>();
  const values = new Map<string, readonly string[]>();
  let index = 0;
  for (; index < args.length; index++) {
    const word = args[index] ?? '';
    if (word === '--') return { flags, values, rest: args.slice(index + 1) };
    if (!word.startsWith('-') || word === '-') break;
    const [, name = '', inline] = /^--?([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    const definition = definitions.find((known) => known.name === name || known.short === name);
    if (definition === undefined) throw invalidArgument(`flag provided but not defined: ${word}`);
    if (definition.kind === 'flag') {
      if (inline === 'false') flags.delete(definition.name);
      else flags.add(definition.name);
      continue;
    }
    const value = inline ?? args[++index];
    if (value === undefined) throw invalidArgument(`flag needs an argument: ${word}`);
    values.set(
      definition.name,
      definition.kind === 'list' ? [...(values.get(definition.name) ?? []), value] : [value],
    );
  }
  return { flags, values, rest: args.slice(index) };
}

export function flag(name: string, short?: string): OptionDefinition {
  return short === undefined ? { name, kind: 'flag' } : { name, short, kind: 'flag' };
}

export function text(name: string, short?: string): OptionDefinition {
  return short === undefined ? { name, kind: 'text' } : { name, short, kind: 'text' };
}

export function textOption({ values }: ReadOptions, name: string): string | undefined {
  return values.get(name)?.at(-1);
}

/** Throws INVALID_ARGUMENT for text that is not a whole number. */
export function numberOption(options: ReadOptions, name: string): number | undefined {
  const text = textOption(options, name);
  if (text === undefined) return undefined;
  if (!/^-?\d{1,15}$/.test(text)) throw invalidArgument(`--${name}: ${text} is not a number`);
  return Number(text);
}

/** Returns the number of a signal: 15 for `SIGTERM`, `term` or `15`. `numbers` are the node's signals by name. */
export function readSignal(text: string, numbers: Readonly<Record<string, number>>): number {
  if (/^\d{1,2}$/.test(text) && Number(text) > 0 && Number(text) < 65) return Number(text);
  const upper = text.toUpperCase();
  const number = numbers[upper.startsWith('SIG') ? upper : `SIG${upper}`];
  if (number === undefined) throw invalidArgument(`unknown signal "${text}"`);
  return number;
}
