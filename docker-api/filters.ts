import { invalidArgument } from '../lib/errors.ts';
import { isRecord } from '../lib/text/json-fields.ts';
import { negatedLabelTest } from '../lib/text/labels.ts';
import { parseJson } from './json/json-text.ts';

export interface Filters {
  /** Returns the values of a filter; an empty list if the filter is not set. */
  values(name: string): readonly string[];
  /** Returns a boolean filter; undefined if it is not set. Throws INVALID_ARGUMENT for other values. */
  flag(name: string): boolean | undefined;
}

const YES: ReadonlySet<string> = new Set(['1', 'true']);
const NO: ReadonlySet<string> = new Set(['0', 'false']);

/** Accepts both forms that clients send: `["a", "b"]` and `{"a": true, "b": true}`. */
function valuesOf(name: string, value: unknown): readonly string[] {
  if (Array.isArray(value) && value.every((item) => typeof item === 'string')) return value;
  if (isRecord(value) && Object.values(value).every((item) => typeof item === 'boolean'))
    return Object.entries(value).flatMap(([item, isWanted]) => (isWanted === true ? [item] : []));
  throw invalidArgument(`the filter ${name} must be a list of strings`);
}

/** Converts the `label` and `label!` filters to the node's syntax, where `key!=value` excludes that label. */
export function labelTests(filters: Filters): readonly string[] {
  return [...filters.values('label'), ...filters.values('label!').map(negatedLabelTest)];
}

/** Throws INVALID_ARGUMENT for names that are not in `known`. */
export function filtersOf(text: string, known: readonly string[]): Filters {
  const parsed = text.trim() === '' ? {} : parseJson(text, 'filters');
  if (!isRecord(parsed)) throw invalidArgument('filters must be an object of lists');
  const byName = new Map(Object.entries(parsed).map(([name, value]) => [name, valuesOf(name, value)]));
  for (const name of byName.keys()) {
    if (known.includes(name)) continue;
    throw invalidArgument(`invalid filter '${name.slice(0, 60)}'`, {
      help: `use ${known.filter((other) => !other.startsWith('_')).join(', ')}`,
    });
  }
  const values = (name: string) => byName.get(name) ?? [];
  return {
    values,
    flag: (name) => {
      const words = values(name).map((value) => value.toLowerCase());
      if (words.length === 0) return undefined;
      if (words.every((value) => YES.has(value))) return true;
      if (words.every((value) => NO.has(value))) return false;
      throw invalidArgument(`invalid filter '${name}=${words.join(',').slice(0, 60)}'`, {
        help: 'use true or false',
      });
    },
  };
}
