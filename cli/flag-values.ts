import type { Labels } from '../lib/domain/objects.ts';
import {
  type Refuse,
  readBoolean,
  readBytes,
  readCount,
  readDuration,
  readInteger,
  readLabel,
  readWord,
} from '../lib/specification/field.ts';
import { UsageError } from './usage.ts';

/** Flags by camel-case name, as parsed by commander. */
export type Flags = Readonly<Record<string, string | boolean | readonly string[] | undefined>>;

/** Returns the flag for a key: `limitCpu` is `--limit-cpu`. */
export function flagName(key: string): string {
  return `--${key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

export function refuseValue(key: string, text: string): Refuse {
  return (why, help) =>
    new UsageError(`invalid value "${text}" for ${flagName(key)}${why === '' ? '' : `: ${why}`}`, help);
}

export function textFlag(flags: Flags, key: string): string | undefined {
  const value = flags[key];
  return typeof value === 'string' ? value : undefined;
}

export function listFlag(flags: Flags, key: string): readonly string[] {
  const value = flags[key];
  return Array.isArray(value) ? value : [];
}

export function booleanFlag(flags: Flags, key: string): boolean | undefined {
  const value = flags[key];
  return typeof value === 'boolean' ? value : undefined;
}

/** Returns the value of a flag declared with `addSwitchOption`; undefined if it was not given. Throws UsageError. */
export function switchFlag(flags: Flags, key: string): boolean | undefined {
  return readFlag(flags, key, readBoolean) ?? booleanFlag(flags, key);
}

function readFlag<Value>(
  flags: Flags,
  key: string,
  read: (text: string, refuse: Refuse) => Value,
): Value | undefined {
  const text = textFlag(flags, key);
  return text === undefined ? undefined : read(text, refuseValue(key, text));
}

export function durationFlag(flags: Flags, key: string): number | undefined {
  return readFlag(flags, key, readDuration);
}

export function byteFlag(flags: Flags, key: string): number | undefined {
  return readFlag(flags, key, readBytes);
}

/** Returns a non-negative integer. */
export function countFlag(flags: Flags, key: string): number | undefined {
  return readFlag(flags, key, readCount);
}

/** Returns an integer, which may be negative. */
export function integerFlag(flags: Flags, key: string): number | undefined {
  return readFlag(flags, key, readInteger);
}

export function wordFlag<const Word extends string>(
  flags: Flags,
  key: string,
  words: readonly Word[],
): Word | undefined {
  return readFlag(flags, key, readWord(words));
}

/** Parses lines of `key=value`; a key alone gets an empty value. */
export function parseLabels(key: string, lines: readonly string[]): Labels {
  return Object.fromEntries(lines.map((line) => readLabel(line, refuseValue(key, line))));
}
