import {
  MAX_EXPOSED_PORTS,
  MAX_IMAGE_VOLUMES,
  MAX_TRIGGERS,
  namesHostPort,
  PORT_FORM,
  parsePortList,
} from '../store/image-config.ts';
import type { ImageConfig } from '../store/image-store.ts';
import type { Position } from './build-plan.ts';
import { createExpansionBudget, expandWord, expandWords, type Scope } from './expand.ts';
import { parseChanges } from './parse.ts';
import {
  type Command,
  type InstructionBody,
  MAX_ENVIRONMENT_LENGTH,
  MAX_LABELS,
  MAX_VARIABLES,
  type Pair,
  problem,
  quoted,
  tooLarge,
  type Word,
} from './syntax.ts';

export const DEFAULT_SHELL: readonly string[] = ['/bin/sh', '-c'];

export type ConfigBody = Exclude<InstructionBody, { kind: 'run' | 'copy' | 'arg' }>;

interface ConfigContext {
  readonly scope: Scope;
  readonly config: ImageConfig;
  readonly hasCmd: boolean;
  readonly position: Position;
}

interface ConfigChange {
  readonly config: ImageConfig;
  /** Variables from ENV for the following instructions. */
  readonly variables?: readonly (readonly [name: string, value: string])[];
  /** A warning for the user; the caller adds the position. */
  readonly warning?: string;
}

function expandPairs(context: ConfigContext, pairs: readonly Pair[]): readonly (readonly [string, string])[] {
  return pairs.map((pair) => {
    const name = expandWord(context.scope, pair.name);
    if (name === '' || /[=\0]/.test(name)) {
      throw problem(context.scope.syntax.file, pair.name.position, `${quoted(name)}: expected a name`);
    }
    return [name, expandWord(context.scope, pair.value)];
  });
}

function requireAtMost(context: ConfigContext, count: number, limit: number, what: string): void {
  if (count > limit)
    throw tooLarge(context.scope.syntax.file, context.position, `more than ${limit} ${what}`);
}

function changeEnv(context: ConfigContext, pairs: readonly Pair[]): ConfigChange {
  const expanded = expandPairs(context, pairs);
  // An existing variable keeps its position, as with Docker.
  const lines = new Map(context.config.env.map((line) => [line.split('=', 1)[0] ?? '', line]));
  for (const [name, value] of expanded) lines.set(name, `${name}=${value}`);
  const config = { ...context.config, env: [...lines.values()] };
  requireAtMost(context, config.env.length, MAX_VARIABLES, 'variables');
  const length = config.env.reduce((total, line) => total + line.length + 1, 0);
  if (length > MAX_ENVIRONMENT_LENGTH) {
    throw tooLarge(
      context.scope.syntax.file,
      context.position,
      `the environment is longer than ${MAX_ENVIRONMENT_LENGTH} characters`,
    );
  }
  return { config, variables: expanded };
}

function changeLabels(context: ConfigContext, pairs: readonly Pair[]): ConfigChange {
  const expanded = expandPairs(context, pairs);
  // An assignment to this name would change the prototype of the object instead of adding a label.
  const pair = pairs[expanded.findIndex(([name]) => name === '__proto__')];
  if (pair !== undefined)
    throw problem(
      context.scope.syntax.file,
      pair.name.position,
      'the label name "__proto__" is reserved: use another one',
    );
  const labels = { ...context.config.labels, ...Object.fromEntries(expanded) };
  requireAtMost(context, Object.keys(labels).length, MAX_LABELS, 'labels');
  return { config: { ...context.config, labels } };
}

function argvOf(context: ConfigContext, command: Command): readonly string[] {
  return command.kind === 'exec' ? command.argv : [...(context.config.shell ?? DEFAULT_SHELL), command.line];
}

/** ENTRYPOINT clears a CMD inherited from the base, but keeps a CMD that this stage has set. */
function changeEntrypoint(context: ConfigContext, command: Command): ConfigChange {
  const entrypoint = argvOf(context, command);
  const cmd = context.hasCmd ? context.config.cmd : [];
  return { config: { ...context.config, entrypoint, cmd } };
}

function changePorts(context: ConfigContext, words: readonly Word[]): ConfigChange {
  const { file } = context.scope.syntax;
  const texts = words.flatMap((word) => expandWords(context.scope, word).map((text) => ({ text, word })));
  const ports = parsePortList(
    texts.map(({ text }) => text),
    (text) => {
      const word = texts.find((expanded) => expanded.text === text)?.word;
      throw problem(
        file,
        word?.position ?? context.position,
        `EXPOSE ${quoted(text)}: expected ${PORT_FORM}`,
      );
    },
  );
  const exposedPorts = [...new Set([...context.config.exposedPorts, ...(ports ?? [])])];
  // parsePortList returns null when there are too many ports.
  const count = ports === null ? Number.POSITIVE_INFINITY : exposedPorts.length;
  requireAtMost(context, count, MAX_EXPOSED_PORTS, 'ports');
  const config = { ...context.config, exposedPorts };
  const published = texts.find(({ text }) => namesHostPort(text));
  if (published === undefined) return { config };
  const warning = `EXPOSE ${quoted(published.text)}: ignored the host port; publish ports with skep run --publish`;
  return { config, warning };
}

function changeVolumes(context: ConfigContext, words: readonly Word[]): ConfigChange {
  const { file } = context.scope.syntax;
  let warning: string | undefined;
  const paths = words.map((word) => {
    const path = expandWord(context.scope, word);
    if (path === '') throw problem(file, word.position, 'VOLUME "": expected a path');
    if (path.startsWith('/')) return path;
    // Docker mounts such a volume relative to the root and ignores WORKDIR.
    const absolute = resolveFolder('/', path);
    warning = `VOLUME ${quoted(path)} means ${absolute}: use an absolute path`;
    return absolute;
  });
  const volumes = [...new Set([...context.config.volumes, ...paths])];
  requireAtMost(context, volumes.length, MAX_IMAGE_VOLUMES, 'volumes');
  const config = { ...context.config, volumes };
  return warning === undefined ? { config } : { config, warning };
}

function changeFolder(context: ConfigContext, word: Word): ConfigChange {
  const text = expandWord(context.scope, word);
  if (text === '')
    throw problem(context.scope.syntax.file, word.position, 'WORKDIR is empty: expected a path');
  const workingDir = resolveFolder(context.config.workingDir, text);
  return { config: { ...context.config, workingDir } };
}

function changeUser(context: ConfigContext, word: Word): ConfigChange {
  const user = expandWord(context.scope, word);
  if (/[\s/]/.test(user)) {
    throw problem(context.scope.syntax.file, word.position, `USER ${quoted(user)}: expected USER[:GROUP]`);
  }
  const config = { ...context.config, user };
  if (user !== '') return { config };
  return { config, warning: `USER ${quoted(word.text)} is empty after expansion and means root` };
}

function changeSignal(context: ConfigContext, word: Word): ConfigChange {
  const stopSignal = expandWord(context.scope, word).toUpperCase();
  if (!/^(?:SIG)?[A-Z][A-Z0-9+-]*$|^\d{1,2}$/.test(stopSignal)) {
    throw problem(
      context.scope.syntax.file,
      word.position,
      `STOPSIGNAL ${quoted(stopSignal)}: expected a signal such as SIGTERM or 15`,
    );
  }
  return { config: { ...context.config, stopSignal } };
}

function addTrigger(context: ConfigContext, text: string): ConfigChange {
  const onBuild = [...(context.config.onBuild ?? []), text];
  requireAtMost(context, onBuild.length, MAX_TRIGGERS, 'ONBUILD instructions');
  return { config: { ...context.config, onBuild } };
}

export function planConfigChange(body: ConfigBody, context: ConfigContext): ConfigChange {
  const { config } = context;
  switch (body.kind) {
    case 'env':
      return changeEnv(context, body.pairs);
    case 'label':
      return changeLabels(context, body.pairs);
    case 'cmd':
      return { config: { ...config, cmd: argvOf(context, body.command) } };
    case 'entrypoint':
      return changeEntrypoint(context, body.command);
    case 'expose':
      return changePorts(context, body.words);
    case 'volume':
      return changeVolumes(context, body.words);
    case 'workdir':
      return changeFolder(context, body.word);
    case 'user':
      return changeUser(context, body.word);
    case 'stopsignal':
      return changeSignal(context, body.word);
    case 'shell':
      return { config: { ...config, shell: body.argv } };
    case 'healthcheck':
      return { config: { ...config, health: body.health } };
    case 'onbuild':
      return addTrigger(context, body.trigger.text);
    case 'maintainer':
      return { config };
  }
}

export function variablesOf({ env }: ImageConfig): Map<string, string> {
  const pairs = env.map((line): [string, string] => {
    const [name = ''] = line.split('=', 1);
    return [name, line.slice(name.length + 1)];
  });
  return new Map(pairs);
}

/** Applies the instructions of `--change`, as Docker does: like a Dockerfile that only changes the configuration. */
export function applyChanges(start: ImageConfig, changes: readonly string[]): ImageConfig {
  const syntax = { file: '--change', escape: '\\' };
  const values = variablesOf(start);
  const scope: Scope = { syntax, values, budget: createExpansionBudget() };
  let config = start;
  let hasCmd = false;
  for (const { body, position, text } of parseChanges(changes, syntax)) {
    if (body.kind === 'run' || body.kind === 'copy' || body.kind === 'arg' || body.kind === 'maintainer') {
      const [name = ''] = text.split(' ', 1);
      throw problem(syntax.file, position, `${name} is not supported here: use skep build`);
    }
    const change = planConfigChange(body, { scope, config, hasCmd, position });
    config = change.config;
    for (const [name, value] of change.variables ?? []) values.set(name, value);
    if (body.kind === 'cmd') hasCmd = true;
  }
  return config;
}

/** Resolves `folder` against `from`, to an absolute path without `.`, `..` or doubled slashes. */
export function resolveFolder(from: string, folder: string): string {
  const parts: string[] = [];
  for (const part of (folder.startsWith('/') ? folder : `${from}/${folder}`).split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}
