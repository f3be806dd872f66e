import type { ContainerSpec } from '../domain/container-spec.ts';
import { UsageError } from '../errors.ts';
import { shortList } from '../lists.ts';
import { ownEntry } from '../same-data.ts';
import { linesOf } from '../text/user-text.ts';
import { type AppendableField, type ListField, lensesOf, listField } from './field.ts';
import type { Inputs } from './inputs.ts';

const SHELL_WORD = /^(export|declare|set|setenv)\s/;

interface FileLine {
  readonly number: number;
  /** The line without leading spaces. */
  readonly text: string;
}

/** Returns the lines of an environment or label file as Docker does: without comments and empty lines. */
export function valueLines(content: string): readonly FileLine[] {
  return linesOf(content)
    .map((line, index) => ({ number: index + 1, text: line.trimStart() }))
    .filter(({ text }) => text !== '' && !text.startsWith('#'));
}

/** Returns the error for an invalid line, without the value, which may be a password. */
function invalidLine(name: string, { number, text }: FileLine): UsageError {
  const place = `line ${number} of ${name}`;
  const word = SHELL_WORD.exec(text)?.[1];
  if (word !== undefined) {
    return new UsageError(`${place} starts with "${word}", as in a shell script`, 'write only KEY=value');
  }
  if (/^[^\s=]+\s+=/.test(text)) {
    return new UsageError(`${place} has a space before the equals sign`, 'write KEY=value');
  }
  return new UsageError(`${place} is not of the form KEY=value`);
}

/**
 * Parses an environment file with lines of `KEY=value` or `KEY`. As in Docker, quotes and spaces after the equals sign
 * are part of the value. Throws UsageError with the line and the reason.
 */
function readEnvironmentFile(name: string, content: string): readonly string[] {
  return valueLines(content).map((line) => {
    const written = line.text.includes('=') ? line.text : line.text.trimEnd();
    const key = written.split('=', 1)[0] ?? '';
    if (key === '' || /\s/.test(key)) throw invalidLine(name, line);
    return written;
  });
}

function splitLine({ text, number }: FileLine): { readonly shown: string; readonly value: string } {
  const equals = text.indexOf('=');
  if (equals < 0) return { shown: '', value: '' };
  return { shown: `${text.slice(0, equals)} (line ${number})`, value: text.slice(equals + 1) };
}

/** Returns warnings about valid lines that may surprise users. */
export function environmentWarnings(name: string, content: string): readonly string[] {
  const lines = valueLines(content).map(splitLine);
  const withSpaces = lines.filter(({ value }) => value !== value.trim()).map(({ shown }) => shown);
  const unclosed = lines.find(({ value }) => /^(?:"[^"]*|'[^']*)$/.test(value));
  return [
    ...(withSpaces.length > 0
      ? [`in ${name}, the spaces around a value are part of it: ${shortList(withSpaces)}`]
      : []),
    ...(unclosed === undefined
      ? []
      : [`in ${name}, ${unclosed.shown} has an unclosed quote: a value cannot span lines`]),
  ];
}

/** Returns `KEY=value` unchanged. A bare `KEY` gets its value from the caller's environment, or is dropped if unset. */
function completeLine(line: string, inputs: Inputs): readonly string[] {
  if (line.includes('=')) return [line];
  const value = ownEntry(inputs.environment, line);
  return value === undefined ? [] : [`${line}=${value}`];
}

function readVariable(line: string, inputs: Inputs): readonly string[] {
  if (line.startsWith('=') || line === '')
    throw new UsageError(`invalid environment variable "${line}"`, 'use KEY=value');
  return completeLine(line, inputs);
}

function readVariableFile(name: string, inputs: Inputs): readonly string[] {
  return readEnvironmentFile(name, inputs.files[name] ?? '').flatMap((line) => completeLine(line, inputs));
}

function keyOf(line: string): string {
  return line.split('=', 1)[0] ?? '';
}

/** Removes duplicate variables. Each keeps the position of its first line and the value of its last line. */
function merge(lines: readonly string[]): readonly string[] {
  return [...new Map(lines.map((line) => [keyOf(line), line])).values()];
}

const lens = lensesOf<ContainerSpec>()('env');

export const environment: ListField<ContainerSpec, string> = listField(
  lens,
  (line, _refuse, inputs) => readVariable(line, inputs),
  { keyOf },
);

/** The field for `--env-file`. Variables set by `--env` win, even if the file comes later on the command line. */
export const environmentFiles: AppendableField<ContainerSpec, string> = {
  read: (name, _refuse, inputs) => readVariableFile(name, inputs),
  add: (spec, lines) => lens.put(spec, merge([...lines, ...spec.env])),
};

/** Reads the environment from `--env-file` and `--env`; later lines win, and flags win over files. */
export function readEnvironment(
  fileNames: readonly string[],
  lines: readonly string[],
  inputs: Inputs,
): readonly string[] {
  return merge([
    ...fileNames.flatMap((name) => readVariableFile(name, inputs)),
    ...lines.flatMap((line) => readVariable(line, inputs)),
  ]);
}
