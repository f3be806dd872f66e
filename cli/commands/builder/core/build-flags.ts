import type { Platform } from '../../../../lib/domain/image.ts';
import { formatReference, parseReference } from '../../../../lib/images/image-reference.ts';
import { ownEntry } from '../../../../lib/same-data.ts';
import { type Flags, listFlag, parseLabels, textFlag } from '../../../flag-values.ts';
import { UsageError } from '../../../usage.ts';
import { platformFlag } from '../../image/core/platform.ts';

type Environment = Readonly<Record<string, string | undefined>>;

export interface SecretSource {
  readonly id: string;
  readonly kind: 'file' | 'environment';
  /** The name of the file or variable. */
  readonly name: string;
}

export type BuildProgress = 'auto' | 'plain' | 'tty' | 'quiet';

/** The parsed flags of a build. The files that they name have not been read yet. */
export interface BuildSettings {
  /** The stack whose deploy builds the image. */
  readonly stack?: string;
  readonly references: readonly string[];
  readonly buildArgs: Readonly<Record<string, string>>;
  readonly target: string;
  readonly noCache: boolean;
  readonly pull: boolean;
  readonly labels: Readonly<Record<string, string>>;
  readonly secrets: readonly SecretSource[];
  readonly network: string;
  readonly sourceDateEpoch: number | undefined;
  readonly addHosts: readonly string[];
  readonly allow: readonly string[];
  readonly platform: Platform | undefined;
  readonly progress: BuildProgress;
}

const EPOCH_NAME = 'SOURCE_DATE_EPOCH';
const NETWORKS: readonly string[] = ['default', 'none', 'host'];
/** The permissions of Docker's `--allow`. Skep always allows the host network. */
const PERMISSIONS: readonly string[] = ['security.insecure', 'network.host'];
const PROGRESS_MODES: readonly BuildProgress[] = ['auto', 'plain', 'tty', 'quiet'];

/** Parses `--build-arg`. `NAME` without a value takes the value of that environment variable, if it is set. */
function buildArguments(flags: Flags, environment: Environment): Readonly<Record<string, string>> {
  const epoch = environment[EPOCH_NAME];
  const args: Record<string, string> = epoch === undefined || epoch === '' ? {} : { [EPOCH_NAME]: epoch };
  for (const line of listFlag(flags, 'buildArg')) {
    const equals = line.indexOf('=');
    const name = equals < 0 ? line : line.slice(0, equals);
    if (name === '') throw new UsageError(`invalid value "${line}" for --build-arg`, 'use NAME=value');
    const value = equals < 0 ? ownEntry(environment, name) : line.slice(equals + 1);
    if (value === undefined) delete args[name];
    else args[name] = value;
  }
  return args;
}

function epochOf(args: Readonly<Record<string, string>>): number | undefined {
  const text = args[EPOCH_NAME];
  if (text === undefined || text === '') return undefined;
  if (!/^\d{1,12}$/.test(text)) {
    throw new UsageError(`invalid value "${text}" for ${EPOCH_NAME}`, 'use whole seconds since 1970');
  }
  return Number(text);
}

/** Parses `id=ID[,type=file|env][,src=FILE][,env=VARIABLE]`. */
export function parseSecret(text: string, environment: Environment): SecretSource {
  const fields = new Map<string, string>();
  for (const part of text.split(',')) {
    const equals = part.indexOf('=');
    if (equals < 1)
      throw new UsageError(`invalid value "${text}" for --secret`, 'use id=ID,src=FILE or id=ID,env=NAME');
    fields.set(part.slice(0, equals).toLowerCase(), part.slice(equals + 1));
  }
  const known = ['id', 'type', 'src', 'source', 'env'];
  const unknownKey = [...fields.keys()].find((key) => !known.includes(key));
  if (unknownKey !== undefined)
    throw new UsageError(`unknown key "${unknownKey}" in --secret`, `use ${known.join(', ')}`);
  const source = fields.get('src') ?? fields.get('source');
  const variable = fields.get('env');
  const id = fields.get('id') ?? source?.split('/').at(-1) ?? '';
  if (id === '') throw new UsageError(`--secret "${text}" has no id`, 'use id=ID,src=FILE');
  if (source !== undefined && variable !== undefined) {
    throw new UsageError(`--secret "${text}" has both a file and a variable`, 'use only one of them');
  }
  const type = fields.get('type');
  if (type !== undefined && type !== 'file' && type !== 'env') {
    throw new UsageError(`unknown type "${type}" in --secret`, 'use file or env');
  }
  if (variable !== undefined) return { id, kind: 'environment', name: variable };
  const isVariable =
    type === 'env' || (type === undefined && source === undefined && ownEntry(environment, id) !== undefined);
  return { id, kind: isVariable ? 'environment' : 'file', name: source ?? id };
}

function oneOf<Word extends string>(flag: string, word: string, words: readonly Word[]): Word {
  const found = words.find((known) => known === word);
  if (found !== undefined) return found;
  throw new UsageError(`invalid value "${word}" for --${flag}`, `use ${words.join(', ')}`);
}

/** Parses the flags of `build`. Throws UsageError for invalid values. */
export function parseBuildFlags(
  flags: Flags,
  environment: Environment,
  nodePlatform: Platform,
): BuildSettings {
  const buildArgs = buildArguments(flags, environment);

  const references = listFlag(flags, 'tag').map((text) => {
    const reference = parseReference(text);
    if (reference.digest !== null)
      throw new UsageError(`invalid tag "${text}": it contains a digest`, 'use NAME:TAG');
    return formatReference(reference);
  });
  return {
    references: [...new Set(references)],
    buildArgs,
    target: (textFlag(flags, 'target') ?? '').toLowerCase(),
    noCache: flags.cache === false,
    pull: flags.pull === true,
    labels: parseLabels('label', listFlag(flags, 'label')),
    secrets: listFlag(flags, 'secret').map((text) => parseSecret(text, environment)),
    network: oneOf('network', textFlag(flags, 'network') ?? 'default', NETWORKS),
    sourceDateEpoch: epochOf(buildArgs),
    addHosts: listFlag(flags, 'addHost'),
    allow: listFlag(flags, 'allow').map((permission) => oneOf('allow', permission, PERMISSIONS)),
    platform: platformFlag(flags, nodePlatform),
    progress:
      flags.quiet === true
        ? 'quiet'
        : oneOf('progress', textFlag(flags, 'progress') ?? 'auto', PROGRESS_MODES),
  };
}
