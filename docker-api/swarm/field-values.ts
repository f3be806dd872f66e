import { invalidArgument, type SkepError } from '../../lib/errors.ts';
import { type Fields, wrongKind } from '../json/fields.ts';

/** Adds a warning about an unsupported part of a request. */
export type Warn = (sentence: string) => void;

/** Returns the path of a field in the body: `TaskTemplate.ContainerSpec.Image`. */
export function fieldPath({ path }: Fields, name: string): string {
  return path === '' ? name : `${path}.${name}`;
}

export function invalidField(fields: Fields, name: string, reason: string, help = ''): SkepError {
  return invalidArgument(`${fieldPath(fields, name)}: ${reason}`, { help });
}

export function partOf(fields: Fields, name: string): Fields | undefined {
  return fields.has(name) ? fields.fields(name) : undefined;
}

/** Returns a non-negative integer; undefined when absent. */
export function countOf(fields: Fields, name: string): number | undefined {
  const count = fields.number(name);
  if (count !== undefined && count < 0) throw invalidField(fields, name, `must not be negative: ${count}`);
  return count;
}

/** Converts nanoseconds to milliseconds; undefined when absent. */
export function durationOf(fields: Fields, name: string): number | undefined {
  const durationMs = fields.durationMs(name);
  if (durationMs !== undefined && durationMs < 0)
    throw invalidField(fields, name, `must not be negative: ${durationMs} ms`);
  return durationMs;
}

/** Returns a number; 0 when absent. */
export function ratioOf(fields: Fields, name: string): number {
  const ratio = fields.raw(name) ?? 0;
  if (typeof ratio !== 'number') throw wrongKind(fieldPath(fields, name), 'a number', ratio);
  return ratio;
}

export function wordOf<Word extends string>(
  fields: Fields,
  name: string,
  words: readonly Word[],
  defaultWord: Word,
): Word {
  const value = fields.text(name);
  if (value === '') return defaultWord;
  const word = words.find((known) => known === value);
  if (word !== undefined) return word;
  throw invalidField(fields, name, `unknown value "${value}"`, `use ${words.join(', ')}`);
}
