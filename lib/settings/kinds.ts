import {
  type ReadValue,
  readBoolean,
  readCount,
  readDuration,
  readText,
  readWord,
} from '../specification/field.ts';
import { formatDuration } from '../text/units.ts';

/** The types of Skep's own keys in stack files. stack/compose/setting-schema.ts has a schema for each. */
export type YamlType =
  | 'string'
  | 'word'
  | 'boolean'
  | 'duration'
  | 'count'
  | 'positive count'
  | 'string or number'
  | 'boolean or string'
  | 'strings'
  | 'percentages'
  | 'command'
  | 'domains'
  | 'users'
  | 'headers';

/** How the text of a value is parsed and formatted, and its type in stack files. */
export interface Kind<Value> {
  /** Returns undefined for a text that removes the setting. */
  readonly read: ReadValue<Value | undefined>;
  format(value: Value): string;
  readonly yaml: YamlType;
}

export const text: Kind<string> = { read: readText, format: String, yaml: 'string' };
export const boolean: Kind<boolean> = { read: readBoolean, format: String, yaml: 'boolean' };
export const count: Kind<number> = { read: readCount, format: String, yaml: 'count' };
export const duration: Kind<number> = { read: readDuration, format: formatDuration, yaml: 'duration' };

export function word<const Word extends string>(words: readonly Word[]): Kind<Word> {
  return { read: readWord(words), format: String, yaml: 'word' };
}

const RATE_UNITS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, min: 60_000, h: 3_600_000 };

/** Requests per second, written as `100/s`, `30/m` or `100`. Zero removes the setting. */
export const rate: Kind<number> = {
  read: (typed, refuse) => {
    const [, number, unit = 's'] = /^\s*(\d{1,9}(?:\.\d+)?)\s*(?:\/\s*(s|m|min|h))?\s*$/i.exec(typed) ?? [];
    if (number === undefined) throw refuse('expected a number of requests such as 100/s or 30/m');
    const perSecond = (Number(number) * 1_000) / (RATE_UNITS_MS[unit.toLowerCase()] ?? 1_000);
    return perSecond === 0 ? undefined : perSecond;
  },
  format: (perSecond) => {
    if (Number.isInteger(perSecond)) return `${perSecond}/s`;
    const perMinute = Math.round(perSecond * 60 * 1e6) / 1e6;
    return Number.isInteger(perMinute) ? `${perMinute}/m` : `${Math.round(perSecond * 3_600 * 1e6) / 1e6}/h`;
  },
  yaml: 'string or number',
};

type Pair = readonly [name: string, value: string];

/** The parts of a row for a map such as labels. */
export const pairs = {
  items: (map: Readonly<Record<string, string>>): readonly Pair[] => Object.entries(map),
  format: ([name, value]: Pair) => `${name}=${value}`,
};

/** Returns the items of a message that only wraps a list. */
export function wrapped<Item>({ items }: { readonly items: readonly Item[] }): readonly Item[] {
  return items;
}
