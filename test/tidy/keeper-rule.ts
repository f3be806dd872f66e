import type { SourceFile } from './repository.ts';
import { isUnder, type Problem, problem, type Rule } from './rule.ts';

/** The protocol of the keeper (C) and the agent (TypeScript) consists of numbers that both define. */
const KEEPER_NUMBERS = 'agent/containers/keeper/protocol/';
const AGENT_NUMBERS = [
  'agent/containers/executor/protocol.ts',
  'agent/containers/executor/core/stream-frames.ts',
  'agent/containers/executor/core/step-flags.ts',
];
/** Tables of the agent, with the prefix of the corresponding names in the keeper. */
const TABLES = [
  ['MESSAGE_KINDS', 'MESSAGE_'],
  ['STEP_KINDS', 'DO_'],
  ['FIELDS', 'FIELD_'],
  ['STEP_FIELDS', 'STEP_'],
] as const;
/** Limits, which only one side may define. */
const ONE_SIDED = /^(MAX_|OLDEST_|[A-Z_]+_BYTES$)/;

interface SharedNumber {
  readonly file: SourceFile;
  readonly line: number;
  readonly value: bigint;
}
type Numbers = ReadonlyMap<string, SharedNumber>;

/** Evaluates an integer, product or shift. Returns undefined for other expressions. */
function evaluate(expression: string): bigint | undefined {
  const plain = expression.replace(/[()\s_]/g, '').replace(/(?<=[0-9a-f])(ull|u|n)(?![0-9a-z])/g, '');
  if (!/^(0x[0-9a-f]+|\d+)(\*\d+)*(<<\d+)?$/.test(plain)) return undefined;
  const [product = '', shift = '0'] = plain.split('<<');
  return product.split('*').reduce((value, factor) => value * BigInt(factor), 1n) << BigInt(shift);
}

function collect(file: SourceFile, nameAndValue: (text: string) => readonly [string, string] | undefined) {
  return file.lines.flatMap((text, at) => {
    const [name, expression] = nameAndValue(text) ?? [];
    const value = expression === undefined ? undefined : evaluate(expression);
    return name === undefined || value === undefined ? [] : [[name, { file, line: at + 1, value }] as const];
  });
}

/** Finds `#define NAME value`, and `NAME = value,` in enums. */
function numbersOfKeeper(files: readonly SourceFile[]): Numbers {
  const headers = files.filter((file) => file.path.startsWith(KEEPER_NUMBERS) && file.path.endsWith('.h'));
  return new Map(
    headers.flatMap((file) =>
      collect(file, (text) => {
        const found = /^#define (\w+) (.+)$/.exec(text) ?? /^ {2}([A-Z_0-9]+) = (.+),$/.exec(text);
        return found === null ? undefined : [found[1] ?? '', found[2] ?? ''];
      }),
    ),
  );
}

/** Finds `const NAME = value;`, and `name: value,` in the tables. */
function numbersOfAgent(files: readonly SourceFile[]): Numbers {
  return new Map(
    files
      .filter((file) => isUnder(file.path, AGENT_NUMBERS))
      .flatMap((file) => {
        let prefix: string | undefined;
        return collect(file, (text) => {
          const table = /^(?:export )?const (\w+) = \{$/.exec(text)?.[1];
          if (table !== undefined) prefix = TABLES.find(([name]) => name === table)?.[1];
          if (text.startsWith('}')) prefix = undefined;
          const constant = /^(?:export )?const (\w+) = (.+);$/.exec(text);
          if (constant !== null) return [constant[1] ?? '', constant[2] ?? ''];
          const entry = prefix === undefined ? null : /^ {2}(\w+): (.+),$/.exec(text);
          const words = entry?.[1]?.replace(/[A-Z]/g, '_$&').toUpperCase();
          return entry === null ? undefined : [`${prefix}${words}`, entry[2] ?? ''];
        });
      }),
  );
}

function missing(from: Numbers, others: Numbers, side: string): readonly Problem[] {
  return [...from]
    .filter(([name]) => !others.has(name) && !ONE_SIDED.test(name))
    .map(([name, { file, line }]) => problem(file, line, `${side} does not know ${name}`));
}

/** Finds names of the protocol that have different values in the keeper and the agent, or that one of them lacks. */
export const keeperNumbersRule: Rule = (files) => {
  const keeper = numbersOfKeeper(files);
  const agent = numbersOfAgent(files);
  const different = [...agent].flatMap(([name, { file, line, value }]) => {
    const other = keeper.get(name);
    if (other === undefined || other.value === value) return [];
    return [problem(file, line, `${name} is ${value} here, and ${other.value} in ${other.file.path}`)];
  });
  return [...different, ...missing(agent, keeper, 'the keeper'), ...missing(keeper, agent, 'the agent')];
};

const SOURCES = 'agent/containers/keeper/';
/** Code of child processes, which must not depend on the rest of the keeper. */
const CHILD = 'agent/containers/keeper/child/';
const OPEN_TO_CHILD = ['child/', 'protocol/', 'scope.h'];

function isDefined(name: string, source: SourceFile | undefined): boolean {
  return source?.lines.some((text) => /^[a-z]/.test(text) && text.includes(`${name}(`)) === true;
}

/** Finds functions in headers of the keeper that the source with the same name does not define. */
export const keeperHeaderRule: Rule = (files) => {
  const sources = new Map(files.map((file) => [file.path, file]));
  return files
    .filter((file) => file.path.startsWith(SOURCES))
    .flatMap((file) =>
      file.lines.flatMap((text, at) => {
        const include = /^#include "(.+)"$/.exec(text)?.[1];
        if (include !== undefined && file.path.startsWith(CHILD) && !isUnder(include, OPEN_TO_CHILD))
          return [problem(file, at + 1, `code of child processes cannot include ${include}`)];
        const name = /^(?!static\b|struct \w+ \{)[a-z][\w\s*]*?\b(\w+)\([^{]*$/.exec(text)?.[1];
        if (name === undefined || !file.path.endsWith('.h')) return [];
        const source = `${file.path.slice(0, -1)}c`;
        return isDefined(name, sources.get(source))
          ? []
          : [problem(file, at + 1, `${name} is not in ${source}`)];
      }),
    );
};
