import { nearestWord } from '../../../lib/text/user-text.ts';
import type { Position } from './build-plan.ts';
import { positionAt, type SourceText, type Syntax, sliceSource, trimSource } from './source-text.ts';
import { problem, quoted, type Word } from './syntax.ts';

type FlagRule = 'value' | 'values' | 'switch' | { readonly refused: string };

export type InstructionName = keyof typeof FLAGS;

const NO_FLAGS = {};

const COPY_FLAGS = {
  chown: 'value',
  chmod: 'value',
  exclude: 'values',
  link: 'switch',
} as const;

const FLAGS = {
  ADD: {
    ...COPY_FLAGS,
    checksum: 'value',
    'keep-git-dir': 'switch',
    unpack: 'switch',
  },
  ARG: NO_FLAGS,
  CMD: NO_FLAGS,
  COPY: { ...COPY_FLAGS, from: 'value', parents: 'switch' },
  ENTRYPOINT: NO_FLAGS,
  ENV: NO_FLAGS,
  EXPOSE: NO_FLAGS,
  FROM: { platform: 'value' },
  HEALTHCHECK: {
    interval: 'value',
    timeout: 'value',
    'start-period': 'value',
    'start-interval': 'value',
    retries: 'value',
  },
  LABEL: NO_FLAGS,
  MAINTAINER: NO_FLAGS,
  ONBUILD: NO_FLAGS,
  RUN: {
    mount: 'values',
    network: 'value',
    security: 'value',
    device: { refused: 'devices are not available in builds' },
  },
  SHELL: NO_FLAGS,
  STOPSIGNAL: NO_FLAGS,
  USER: NO_FLAGS,
  VOLUME: NO_FLAGS,
  WORKDIR: NO_FLAGS,
} as const satisfies Readonly<Record<string, Readonly<Record<string, FlagRule>>>>;

export const INSTRUCTION_NAMES: readonly InstructionName[] = Object.keys(FLAGS) as InstructionName[];

export interface Flag {
  readonly name: string;
  readonly value: Word | null;
  readonly position: Position;
}

export interface Flags {
  readonly list: readonly Flag[];
  readonly rest: SourceText;
}

function checkFlag(flag: Flag, name: InstructionName, seen: ReadonlySet<string>, syntax: Syntax): void {
  const rules: Readonly<Record<string, FlagRule>> = FLAGS[name];
  const shown = `${name} --${flag.name}`;
  const rule = Object.hasOwn(rules, flag.name) ? rules[flag.name] : undefined;
  if (rule === undefined) {
    const supported = Object.keys(rules).filter((name) => typeof rules[name] === 'string');
    const suggestion = nearestWord(flag.name, supported);
    const expected =
      supported.length === 0 ? 'no flags' : `one of ${supported.map((item) => `--${item}`).join(', ')}`;
    const hint = suggestion === null ? '' : `; did you mean --${suggestion}?`;
    throw problem(syntax.file, flag.position, `${shown} is not supported: expected ${expected}${hint}`);
  }
  if (typeof rule === 'object') {
    throw problem(syntax.file, flag.position, `${shown} is not supported: ${rule.refused}`);
  }
  if (rule !== 'values' && seen.has(flag.name)) {
    throw problem(syntax.file, flag.position, `duplicate flag ${shown}`);
  }
  if (rule === 'switch' && !['true', 'false', undefined].includes(flag.value?.text)) {
    throw problem(
      syntax.file,
      flag.position,
      `${shown}=${quoted(flag.value?.text ?? '')}: expected true or false`,
    );
  }
  if (rule !== 'switch' && (flag.value?.text ?? '') === '') {
    throw problem(syntax.file, flag.position, `${shown} has no value: expected --${flag.name}=VALUE`);
  }
}

/** Returns the first word with its quotes removed, and the `length` that the word has in the source. */
function readFlagWord(
  source: SourceText,
  syntax: Syntax,
): { readonly word: string; readonly length: number } {
  const { text } = source;
  let word = '';
  let quote = '';
  let at = 0;
  for (; at < text.length; at++) {
    const character = text.charAt(at);
    if (quote === '' && /\s/.test(character)) break;
    // As in BuildKit, remove escape characters. Variables get no special treatment here.
    if (character === syntax.escape && quote !== "'" && at + 1 < text.length) word += text.charAt(++at);
    else if (quote !== '' && character === quote) quote = '';
    else if (quote === '' && (character === '"' || character === "'")) quote = character;
    else word += character;
  }
  if (quote !== '') throw problem(syntax.file, positionAt(source, 0), `missing closing ${quote}`);
  return { word, length: at };
}

/** Parses `--name` and `--name=value` before the arguments; `--` ends the flags. */
export function readFlags(source: SourceText, name: InstructionName, syntax: Syntax): Flags {
  const list: Flag[] = [];
  const seen = new Set<string>();
  let rest = trimSource(source);
  while (rest.text.startsWith('--')) {
    const { word, length } = readFlagWord(rest, syntax);
    const position = positionAt(rest, 0);
    const valuePosition = positionAt(rest, Math.max(0, rest.text.indexOf('=') + 1));
    rest = trimSource(sliceSource(rest, length));
    if (word === '--') break;
    const equals = word.indexOf('=');
    const flag: Flag = {
      name: word.slice(2, equals < 0 ? undefined : equals),
      value: equals < 0 ? null : { text: word.slice(equals + 1), position: valuePosition },
      position,
    };
    checkFlag(flag, name, seen, syntax);
    seen.add(flag.name);
    list.push(flag);
  }
  return { list, rest };
}

export function flagWord(flags: Flags, name: string): Word | null {
  return flags.list.find((flag) => flag.name === name)?.value ?? null;
}

export function isFlagSet(flags: Flags, name: string): boolean {
  const flag = flags.list.find((candidate) => candidate.name === name);
  return flag !== undefined && flag.value?.text !== 'false';
}
