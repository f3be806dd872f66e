import { createRequire } from 'node:module';
import type { Labels } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import {
  BLANK_INGRESS_SPEC,
  middlewareNameOf,
  middlewareNames,
  withoutMiddlewares,
} from '../../../lib/ingress/swarm-settings.ts';
import { middlewareProblems } from '../../../lib/ingress/traefik-middlewares.ts';
import { shortList } from '../../../lib/lists.ts';
import { invalid } from '../../../lib/text/requirements.ts';
import { requireMiddlewareName } from '../../../lib/validation/ingress-spec.ts';
import type { Context } from '../../context.ts';
import { type Flags, textFlag } from '../../flag-values.ts';
import { type Column, type FilterTests, filterRows, formatList, isTable } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readNamedFile, readUserText } from '../../user-file.ts';
import { addListCommand, type ListOptions } from '../options.ts';
import { requireStoredIngress } from '../swarm/ingress-flags.ts';
import { readMiddlewareFile } from './core/middleware-file.ts';

const LABEL_PREFIX = /^traefik\.http\.middlewares\./i;
const ADD_HELP =
  'name files of Traefik, a middleware with its options (NAME KEY=VALUE...), or --from-service';

/** Loads the parser only for a file that needs it. */
function parseToml(file: string, text: string): unknown {
  const { parse } = createRequire(import.meta.url)('smol-toml') as { parse(text: string): unknown };
  try {
    return parse(text);
  } catch (thrown) {
    const { message, line = 1, column = 1 } = thrown as Error & { line?: number; column?: number };
    // The later lines quote the file, which may contain passwords.
    throw invalid(`${file}:${line}:${column}`, message.split('\n')[0] ?? '');
  }
}

async function fromFiles({ terminal }: Context, files: readonly string[]): Promise<Labels> {
  const fileOf = new Map<string, string>();
  const options: (readonly [string, string])[] = [];
  for (const path of new Set(files)) {
    const file = path === '-' ? 'standard input' : path;
    const text = await (path === '-'
      ? readUserText(terminal.readInput(), file)
      : readNamedFile(path, 'file'));
    const { middlewares, skipped } = readMiddlewareFile(file, text, (toml) => parseToml(file, toml));
    for (const name of middlewareNames(middlewares)) {
      const other = fileOf.get(name);
      if (other !== undefined) throw invalid(file, `the middleware ${name} is also defined in ${other}`);
      fileOf.set(name, file);
    }
    options.push(...Object.entries(middlewares));
    if (skipped.length > 0)
      terminal.writeError(`Warning: ${file}: Skep only takes http.middlewares, not ${skipped.join(', ')}\n`);
  }
  if (options.length > 0) return Object.fromEntries(options);
  const help = "use the files of Traefik's file provider, with the key http.middlewares";
  throw invalid(shortList(files), 'there are no middlewares', help);
}

function fromWords(name: string, words: readonly string[]): Labels {
  requireMiddlewareName('ingress', name);
  const options = words.map((word) => {
    const [, key, value] = /^([^=]+)=(.*)$/s.exec(word) ?? [];
    if (key !== undefined && value !== undefined) return [`${name}.${key}`, value] as const;
    throw new UsageError(`the option "${word}" has no value`, 'use KEY=VALUE, such as compress=true');
  });
  for (const [key, same] of Map.groupBy(options, ([each]) => each.toLowerCase())) {
    if (same.length > 1)
      throw new UsageError(`the option ${key} is given twice`, 'separate the items of a list with commas');
  }
  return Object.fromEntries(options);
}

async function fromService(context: Context, reference: string): Promise<Labels> {
  const service = await context.control().getService({ reference });
  const options = Object.entries(service.spec.labels)
    .filter(([label]) => LABEL_PREFIX.test(label))
    .map(([label, value]) => [label.replace(LABEL_PREFIX, ''), value]);
  if (options.length > 0) return Object.fromEntries(options);
  throw new SkepError('NOT_FOUND', `service "${service.spec.name}" has no labels traefik.http.middlewares.*`);
}

function readSource(context: Context, words: readonly string[], flags: Flags): Promise<Labels> | Labels {
  const service = textFlag(flags, 'fromService');
  const [first, ...others] = words;
  if (service !== undefined && first === undefined) return fromService(context, service);
  if (service !== undefined) throw new UsageError('--from-service takes no arguments', ADD_HELP);
  if (first === undefined) throw new UsageError('no middlewares are given', ADD_HELP);
  return others.some((word) => word.includes('=')) ? fromWords(first, others) : fromFiles(context, words);
}

/** Stores the changed middlewares, and returns the names of the earlier ones. */
async function change(context: Context, next: (stored: Labels) => Labels): Promise<readonly string[]> {
  const { version, spec } = await context.control().getCluster({ withoutTokens: true });
  const stored = spec.ingress ?? BLANK_INGRESS_SPEC;
  const ingress = { ...stored, middlewares: next(stored.middlewares) };
  const unrotated = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
  const updated = await context
    .control()
    .updateCluster({ version, spec: { ...spec, ingress }, ...unrotated });
  requireStoredIngress(ingress, updated);
  for (const warning of updated.warnings ?? []) context.terminal.writeError(`Warning: ${warning}\n`);
  return middlewareNames(stored.middlewares);
}

async function add(context: Context, words: readonly string[], flags: Flags): Promise<void> {
  const added = await readSource(context, words, flags);
  const names = middlewareNames(added);
  const earlier = await change(context, (stored) => ({ ...withoutMiddlewares(stored, names), ...added }));
  const replaced = names.filter((name) => earlier.includes(name));
  if (replaced.length > 0) context.terminal.writeError(`Replaced ${replaced.join(', ')}.\n`);
  context.terminal.writeOut(names.map((name) => `${name}\n`).join(''));
}

async function remove(context: Context, references: readonly string[]): Promise<void> {
  const names = references.map((name) => name.toLowerCase().replace(/@file$/, ''));
  await change(context, (stored) => {
    const present = middlewareNames(stored);
    const missing = names.find((name) => !present.includes(name));
    if (missing === undefined) return withoutMiddlewares(stored, names);
    const help = 'skep ingress middleware ls lists them';
    throw new SkepError('NOT_FOUND', `the swarm has no middleware ${missing}`, { help });
  });
  context.terminal.writeOut(references.map((name) => `${name}\n`).join(''));
}

interface Middleware {
  readonly name: string;
  readonly type: string;
  readonly options: Labels;
  readonly problem: string | undefined;
}

/** Keeps the names of users, and hides their hashes. */
function shownValue(key: string, value: string): string {
  return /\.users(?:\[\d+\])?$/i.test(key) ? value.replaceAll(/:[^,]*/g, ':***') : value;
}

function middlewaresOf(stored: Labels): readonly Middleware[] {
  const problems = new Map(
    middlewareProblems(stored).map(({ name, reason }) => [name.toLowerCase(), reason]),
  );
  const entries = Object.entries(stored).sort(([left], [right]) => left.localeCompare(right));
  return [...Map.groupBy(entries, ([key]) => middlewareNameOf(key))].map(([name, options]) => ({
    name,
    type: [...new Set(options.map(([key]) => key.split('.')[1]?.toLowerCase()))].join(', '),
    options: Object.fromEntries(
      options.map(([key, value]) => [key.slice(key.indexOf('.') + 1), shownValue(key, value)]),
    ),
    problem: problems.get(name),
  }));
}

const COLUMNS: readonly Column<Middleware>[] = [
  { title: 'NAME', field: 'Name', cell: ({ name }) => name },
  { title: 'TYPE', field: 'Type', cell: ({ type }) => type },
  { title: 'PROBLEM', field: 'Problem', cell: ({ problem = '' }) => problem },
];

const FIELDS: readonly Column<Middleware>[] = [
  ...COLUMNS,
  {
    title: 'OPTIONS',
    field: 'Options',
    cell: ({ options }) => JSON.stringify(options),
    value: ({ options }) => options,
  },
];

const FILTERS: FilterTests<Middleware> = {
  name: ({ name }, value) => name.includes(value.toLowerCase()),
  type: ({ type }, value) => type === value.toLowerCase(),
};

async function list(context: Context, options: ListOptions): Promise<void> {
  const { spec } = await context.control().getCluster({ withoutTokens: true });
  const rows = filterRows(middlewaresOf(spec.ingress?.middlewares ?? {}), options.filter ?? [], FILTERS);
  context.terminal.writeOut(
    formatList(isTable(options) ? COLUMNS : FIELDS, rows, options, ({ name }) => name),
  );
}

export function addMiddleware(ingress: SkepCommand, context: Context): void {
  const parent = ingress
    .command('middleware')
    .description('Manage the middlewares that Traefik labels of all services can use');
  parent
    .command('add')
    .description('Add or replace middlewares')
    .argument('[source...]', 'YAML or TOML files of Traefik (- for standard input), or NAME KEY=VALUE...')
    .option('--from-service <service>', 'Copy the middlewares in the labels of a service')
    .action((words: string[], flags: Flags) => add(context, words, flags));
  addListCommand(parent, 'List the middlewares of the swarm', (options) => list(context, options));
  parent
    .command('rm')
    .alias('remove')
    .description('Remove middlewares')
    .argument('<middleware...>')
    .action((names: string[]) => remove(context, names));
}
