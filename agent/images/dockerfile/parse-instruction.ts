import type { HealthCheck } from '../../../lib/domain/container-spec.ts';
import { NO_HEALTH_CHECK } from '../../../lib/services/health-check.ts';
import { parseDurationMs } from '../../../lib/text/units.ts';
import { nearestWord } from '../../../lib/text/user-text.ts';
import { checkWord } from './expand.ts';
import { type Flags, flagWord, type InstructionName, isFlagSet, readFlags } from './flags.ts';
import {
  readCommand,
  readDeclarations,
  readExecForm,
  readList,
  readOneWord,
  readPairs,
} from './read-arguments.ts';
import { isRemote } from './remote-source.ts';
import {
  findDocumentMarks,
  positionAt,
  type SourceText,
  type Syntax,
  sliceSource,
  splitAtBlanks,
  trimSource,
} from './source-text.ts';
import {
  type CopyInstruction,
  type HereDocument,
  type InstructionBody,
  type MountFlag,
  problem,
  quoted,
  type RunInstruction,
  type Word,
} from './syntax.ts';

const NETWORKS = ['default', 'none', 'host'] as const;
const SECURITY_MODES = ['sandbox', 'insecure'] as const;

function choiceOf<Choice extends string>(
  flags: Flags,
  name: string,
  choices: readonly Choice[],
  syntax: Syntax,
): Choice | null {
  const word = flagWord(flags, name);
  const found = choices.find((candidate) => candidate === word?.text);
  if (word === null || found !== undefined) return found ?? null;
  const expected = `expected ${choices.join(', ')}`;
  throw problem(syntax.file, word.position, `RUN --${name}=${quoted(word.text)}: ${expected}`);
}

function parseRun(flags: Flags, documents: readonly HereDocument[], syntax: Syntax): RunInstruction {
  const command = readCommand(flags.rest, syntax);
  const isEmpty = command.kind === 'shell' ? command.line === '' : command.argv.length === 0;
  if (isEmpty) throw problem(syntax.file, positionAt(flags.rest, 0), 'RUN: the command is missing');
  const network = choiceOf(flags, 'network', NETWORKS, syntax);
  const isInsecure = choiceOf(flags, 'security', SECURITY_MODES, syntax) === 'insecure';
  const insecure = isInsecure ? (flagWord(flags, 'security')?.position ?? null) : null;
  const mounts = flags.list.flatMap(({ name, value }) =>
    name === 'mount' && value !== null ? [readMountFlag(value, syntax)] : [],
  );
  return { kind: 'run', command, mounts, network, insecure, documents };
}

/** Returns the words other than markers such as `<<EOF`. `hasLastWord` is true if a word follows the last marker. */
function wordsWithoutMarks(rest: SourceText): {
  readonly words: readonly Word[];
  readonly hasLastWord: boolean;
} {
  const marks = findDocumentMarks(rest.text);
  const ends = [0, ...marks.map(({ end }) => end)];
  const pieces = ends.map((end, index) => splitAtBlanks(sliceSource(rest, end, marks[index]?.start)));
  return { words: pieces.flat(), hasLastWord: pieces.at(-1)?.length !== 0 };
}

function readCopyFrom(flags: Flags, documents: readonly HereDocument[], syntax: Syntax): Word | null {
  const from = flagWord(flags, 'from');
  if (from?.text.includes('$')) {
    throw problem(
      syntax.file,
      from.position,
      'COPY --from does not expand variables: expected a stage or an image; use FROM … AS with the variable',
    );
  }
  if (from !== null && documents.length > 0) {
    throw problem(syntax.file, from.position, 'COPY --from cannot be used with a here-document');
  }
  return from;
}

function parseCopy(
  name: 'ADD' | 'COPY',
  flags: Flags,
  documents: readonly HereDocument[],
  syntax: Syntax,
): CopyInstruction {
  const { words, hasLastWord } =
    documents.length > 0
      ? wordsWithoutMarks(flags.rest)
      : { words: readList(flags.rest, syntax), hasLastWord: true };
  const destination = words.at(-1);
  if (destination === undefined || words.length + documents.length < 2 || !hasLastWord) {
    throw problem(
      syntax.file,
      positionAt(flags.rest, 0),
      `${name}: expected one or more sources and a destination`,
    );
  }
  const sources = words.slice(0, -1);
  const remote = name === 'COPY' ? sources.find((word) => isRemote(word.text)) : undefined;
  if (remote !== undefined) throw remoteProblem(remote, syntax);
  const from = readCopyFrom(flags, documents, syntax);
  const exclude = flags.list.flatMap((flag) =>
    flag.name === 'exclude' && flag.value !== null ? [flag.value] : [],
  );
  const owner = flagWord(flags, 'chown');
  const mode = flagWord(flags, 'chmod');
  const checksum = flagWord(flags, 'checksum');
  for (const word of [...words, ...exclude, owner, mode, checksum])
    if (word !== null) checkWord(word, syntax);
  for (const document of documents) {
    const { position } = document;
    const word = { text: document.content, position: { line: position.line + 1, column: 1 } };
    if (document.expands) checkWord(word, syntax, 'document');
  }
  return {
    kind: 'copy',
    name,
    sources,
    documents,
    destination,
    from,
    owner,
    mode,
    exclude,
    keepsParents: isFlagSet(flags, 'parents'),
    checksum,
    keepsGitFolder: isFlagSet(flags, 'keep-git-dir'),
    unpacks: flags.list.some((flag) => flag.name === 'unpack') ? isFlagSet(flags, 'unpack') : null,
  };
}

export function remoteProblem(word: Word, syntax: Syntax): Error {
  return problem(
    syntax.file,
    word.position,
    `${quoted(word.text)} is an address: expected files of the context; use ADD for addresses`,
  );
}

function parseShell(rest: SourceText, syntax: Syntax): InstructionBody {
  const argv = readExecForm(rest, syntax);
  if (argv === null || argv.length === 0) {
    throw problem(syntax.file, positionAt(rest, 0), 'SHELL: expected a list such as ["/bin/bash", "-c"]');
  }
  return { kind: 'shell', argv };
}

function parseCommandBody(kind: 'cmd' | 'entrypoint', rest: SourceText, syntax: Syntax): InstructionBody {
  const command = readCommand(rest, syntax);
  if (command.kind === 'shell' && command.line === '') {
    throw problem(syntax.file, positionAt(rest, 0), `${kind.toUpperCase()}: the command is missing`);
  }
  return { kind, command };
}

function parseWords(kind: 'expose' | 'volume', rest: SourceText, syntax: Syntax): InstructionBody {
  const words = readList(rest, syntax);
  if (words.length === 0 || words.some((word) => word.text === '')) {
    const message =
      kind === 'expose' ? 'EXPOSE: expected PORT[-PORT][/tcp|udp|sctp]' : 'VOLUME: expected absolute paths';
    throw problem(syntax.file, positionAt(rest, 0), message);
  }
  return { kind, words };
}

export function parseBody(
  name: Exclude<InstructionName, 'FROM' | 'ONBUILD'>,
  source: SourceText,
  documents: readonly HereDocument[],
  syntax: Syntax,
): InstructionBody {
  const flags = readFlags(source, name, syntax);
  const { rest } = flags;
  switch (name) {
    case 'RUN':
      return parseRun(flags, documents, syntax);
    case 'ADD':
    case 'COPY':
      return parseCopy(name, flags, documents, syntax);
    case 'ARG':
      return { kind: 'arg', declarations: readDeclarations(rest, syntax) };
    case 'ENV':
      return { kind: 'env', pairs: readPairs(rest, name, syntax) };
    case 'LABEL':
      return { kind: 'label', pairs: readPairs(rest, name, syntax) };
    case 'CMD':
      return parseCommandBody('cmd', rest, syntax);
    case 'ENTRYPOINT':
      return parseCommandBody('entrypoint', rest, syntax);
    case 'EXPOSE':
      return parseWords('expose', rest, syntax);
    case 'VOLUME':
      return parseWords('volume', rest, syntax);
    case 'WORKDIR':
      return { kind: 'workdir', word: readOneWord(rest, 'WORKDIR: the folder', syntax) };
    case 'USER':
      return { kind: 'user', word: readOneWord(rest, 'USER: the user', syntax) };
    case 'STOPSIGNAL':
      return { kind: 'stopsignal', word: readOneWord(rest, 'STOPSIGNAL: the signal', syntax) };
    case 'SHELL':
      return parseShell(rest, syntax);
    case 'HEALTHCHECK':
      return { kind: 'healthcheck', health: readHealthCheck(flags, syntax) };
    case 'MAINTAINER':
      // Variables are not expanded here, so O'Brien is a valid name.
      if (rest.text === '')
        throw problem(syntax.file, positionAt(rest, 0), 'MAINTAINER: the name is missing');
      return { kind: 'maintainer', author: rest.text };
  }
}

/** Parses `1m30s` to milliseconds; null if it is invalid, or too large to store in nanoseconds. */
function readDurationMs(text: string): number | null {
  const durationMs = parseDurationMs(text);
  if (durationMs === undefined || durationMs > Number.MAX_SAFE_INTEGER / 1_000_000) return null;
  return Math.round(durationMs);
}

function readDuration(flags: Flags, name: string, fallbackMs: number, syntax: Syntax): number {
  const word = flagWord(flags, name);
  if (word === null) return fallbackMs;
  const durationMs = readDurationMs(word.text);
  if (durationMs === null) {
    throw problem(
      syntax.file,
      word.position,
      `HEALTHCHECK --${name}=${quoted(word.text)}: expected a duration such as 30s or 1m30s`,
    );
  }
  return durationMs === 0 ? fallbackMs : durationMs;
}

function readRetries(flags: Flags, syntax: Syntax): number {
  const word = flagWord(flags, 'retries');
  if (word === null) return NO_HEALTH_CHECK.retries;
  if (!/^\d{1,6}$/.test(word.text)) {
    throw problem(
      syntax.file,
      word.position,
      `HEALTHCHECK --retries=${quoted(word.text)}: expected a number`,
    );
  }
  return Number(word.text) || NO_HEALTH_CHECK.retries;
}

/** Parses `HEALTHCHECK [flags] CMD …` and `HEALTHCHECK NONE`. */
function readHealthCheck(flags: Flags, syntax: Syntax): HealthCheck {
  const { rest } = flags;
  const times = {
    intervalMs: readDuration(flags, 'interval', NO_HEALTH_CHECK.intervalMs, syntax),
    timeoutMs: readDuration(flags, 'timeout', NO_HEALTH_CHECK.timeoutMs, syntax),
    retries: readRetries(flags, syntax),
    startPeriodMs: readDuration(flags, 'start-period', 0, syntax),
    startIntervalMs: readDuration(flags, 'start-interval', NO_HEALTH_CHECK.startIntervalMs, syntax),
  };
  if (/^none$/i.test(rest.text)) {
    const [flag] = flags.list;
    if (flag !== undefined) {
      throw problem(syntax.file, flag.position, `HEALTHCHECK NONE: expected no --${flag.name}`);
    }
    return { test: ['NONE'], ...times };
  }
  const hasCmd = /^cmd(?:\s|$)/i.test(rest.text);
  const text = trimSource(sliceSource(rest, hasCmd ? 3 : 0));
  const command = readCommand(text, syntax);
  const isEmpty = command.kind === 'shell' ? command.line === '' : command.argv.length === 0;
  if (!hasCmd || isEmpty) {
    throw problem(syntax.file, positionAt(rest, 0), 'HEALTHCHECK: expected CMD and a command, or NONE');
  }
  const test = command.kind === 'shell' ? ['CMD-SHELL', command.line] : ['CMD', ...command.argv];
  return { test, ...times };
}

const TYPES = ['cache', 'bind', 'tmpfs', 'secret'] as const;

/** Alternative names of options, with their name in the tables below. */
const ALIASES: Readonly<Record<string, string>> = {
  src: 'source',
  dst: 'target',
  destination: 'target',
  ro: 'readonly',
  rw: 'readwrite',
};

const OPTIONS: Readonly<Record<MountFlag['type'], readonly string[]>> = {
  cache: ['id', 'target', 'readonly', 'readwrite', 'sharing', 'from', 'source', 'mode', 'uid', 'gid'],
  bind: ['target', 'source', 'from', 'readonly', 'readwrite'],
  tmpfs: ['target', 'size', 'readwrite'],
  secret: ['id', 'source', 'target', 'env', 'required', 'mode', 'uid', 'gid', 'readonly'],
};

/** Options that are true without a value. */
const SWITCHES = ['readonly', 'readwrite', 'required'];

/** Splits at commas; a quoted field may contain commas, and two quotes mean one (RFC 4180). */
function splitFields(word: Word): readonly Word[] {
  const fields: Word[] = [];
  const { line, column } = word.position;
  let text = '';
  let start = 0;
  let isQuoted = false;
  for (let at = 0; at <= word.text.length; at++) {
    const character = word.text.charAt(at);
    if (at === word.text.length || (character === ',' && !isQuoted)) {
      fields.push({ text, position: { line, column: column + start } });
      text = '';
      start = at + 1;
    } else if (character === '"' && isQuoted && word.text.charAt(at + 1) === '"') {
      text += character;
      at++;
    } else if (character === '"' && (isQuoted || at === start)) {
      isQuoted = !isQuoted;
    } else {
      text += character;
    }
  }
  return fields;
}

function readType(fields: readonly Word[], syntax: Syntax): MountFlag['type'] {
  const field = fields.findLast((candidate) => /^type=/i.test(candidate.text));
  if (field === undefined) return 'bind';
  const text = field.text.slice(5).toLowerCase();
  const type = TYPES.find((candidate) => candidate === text);
  if (type === undefined) {
    const suggestion = nearestWord(text, TYPES);
    throw problem(
      syntax.file,
      field.position,
      `RUN --mount=type=${text.slice(0, 40)} is not supported: expected one of ${TYPES.join(', ')}${suggestion === null ? '' : `; did you mean ${suggestion}?`}`,
    );
  }
  return type;
}

/** Parses `--mount=` and checks the names of its options. Their values are checked later, during planning. */
function readMountFlag(word: Word, syntax: Syntax): MountFlag {
  const fields = splitFields(word);
  const type = readType(fields, syntax);
  const options: Record<string, Word> = {};
  for (const field of fields) {
    const equals = field.text.indexOf('=');
    const written = (equals < 0 ? field.text : field.text.slice(0, equals)).toLowerCase();
    const name = Object.hasOwn(ALIASES, written) ? (ALIASES[written] ?? '') : written;
    if (name === 'type') continue;
    if (!OPTIONS[type].includes(name)) {
      const suggestion = nearestWord(written, OPTIONS[type]);
      throw problem(
        syntax.file,
        field.position,
        `RUN --mount=type=${type} has no option ${quoted(written)}: expected ${OPTIONS[type].join(', ')}${suggestion === null ? '' : `; did you mean ${suggestion}?`}`,
      );
    }
    if (equals < 0 && !SWITCHES.includes(name)) {
      throw problem(syntax.file, field.position, `${quoted(field.text)}: expected ${written}=VALUE`);
    }
    const { line, column } = field.position;
    const text = equals < 0 ? 'true' : field.text.slice(equals + 1);
    const value = { text, position: { line, column: column + equals + 1 } };
    if (name === 'from' && text.includes('$')) {
      throw problem(
        syntax.file,
        value.position,
        'from= does not expand variables: expected a stage or an image; use FROM … AS with the variable',
      );
    }
    checkWord(value, syntax);
    options[name] = value;
  }
  return { type, options, position: word.position };
}
