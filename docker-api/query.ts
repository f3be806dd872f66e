import { invalidArgument } from '../lib/errors.ts';

const NO: ReadonlySet<string> = new Set(['', '0', 'no', 'false', 'none']);

export interface Query {
  /** Returns an empty string when absent. */
  text(name: string): string;
  texts(name: string): readonly string[];
  has(name: string): boolean;
  /** As in Docker, every value is true except an empty one, `0`, `no`, `false` and `none`. */
  flag(name: string): boolean;
  /** Returns undefined when absent or empty. Throws INVALID_ARGUMENT unless it is an integer. */
  number(name: string): number | undefined;
}

export function queryOf(search: string): Query {
  const values = new URLSearchParams(search);
  const text = (name: string) => values.get(name) ?? '';
  return {
    text,
    texts: (name) => values.getAll(name),
    has: (name) => values.has(name),
    flag: (name) => !NO.has(text(name).trim().toLowerCase()),
    number: (name) => {
      const value = text(name).trim();
      if (value === '') return undefined;
      if (/^-?\d{1,15}$/.test(value)) return Number(value);
      throw invalidArgument(`${name} must be an integer, not ${JSON.stringify(value.slice(0, 60))}`);
    },
  };
}
