import { SkepError } from '../../../lib/errors.ts';
import { parseBoolean } from '../../../lib/text/units.ts';
import type { FoundRepository } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { countFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { type Column, type FilterTests, filterRows, formatList } from '../../format/list.ts';
import { ellipsis } from '../../format/table.ts';
import { DEFAULT_REGISTRY, registryHost } from '../../registry/core/docker-config.ts';
import { loginFor } from '../../registry/credentials.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addListOption } from '../options.ts';

/** Docker's default and limits. */
const DEFAULT_LIMIT = 25;
const MAX_LIMIT = 100;
const DESCRIPTION_LENGTH = 45;
/** The timeout is long, because a large registry returns its repositories in many pages. */
const SEARCH_TIMEOUT_MS = 60_000;

function columnsOf(noTrunc: boolean): readonly Column<FoundRepository>[] {
  const singleLine = (text: string) => text.replaceAll(/\s+/g, ' ').trim();
  return [
    { title: 'NAME', field: 'Name', cell: ({ name }) => name },
    {
      title: 'DESCRIPTION',
      field: 'Description',
      cell: ({ description }) =>
        noTrunc ? singleLine(description) : ellipsis(singleLine(description), DESCRIPTION_LENGTH),
    },
    { title: 'STARS', field: 'StarCount', cell: ({ stars }) => String(stars) },
    { title: 'OFFICIAL', field: 'IsOfficial', cell: ({ isOfficial }) => (isOfficial ? '[OK]' : '') },
  ];
}

const FILTERS: FilterTests<FoundRepository> = {
  stars: ({ stars }, value) => stars >= Number(value),
  'is-official': ({ isOfficial }, value) => isOfficial === parseBoolean(value),
  // No image matches `is-automated=true`, because Docker Hub no longer reports automated builds.
  'is-automated': (_, value) => parseBoolean(value) === false,
};

/** Splits `registry.example:5000/web` into the registry and the term. */
function splitTerm(text: string): { readonly domain: string; readonly term: string } {
  const slash = text.indexOf('/');
  const first = slash < 0 ? '' : text.slice(0, slash);
  if (!/[.:]/.test(first) && first !== 'localhost') return { domain: DEFAULT_REGISTRY, term: text };
  return { domain: registryHost(first), term: text.slice(slash + 1) };
}

async function search(context: Context, text: string, flags: Flags): Promise<void> {
  const limit = countFlag(flags, 'limit') ?? DEFAULT_LIMIT;
  if (limit < 1 || limit > MAX_LIMIT)
    throw new UsageError(`invalid value "${limit}" for --limit: expected 1 to ${MAX_LIMIT}`);
  const filters = listFlag(flags, 'filter');
  const invalid = filters.find((filter) => !/^(?:stars=\d+|is-(?:official|automated)=\w+)$/.test(filter));
  if (invalid !== undefined)
    throw new UsageError(`invalid filter "${invalid}"`, 'use stars=3 or is-official=true');
  const { domain, term } = splitTerm(text);
  if (term === '' && domain === DEFAULT_REGISTRY) throw new UsageError('the search term is empty');
  const login = domain === DEFAULT_REGISTRY ? null : await loginFor(domain, context.terminal.environment);
  const request = { domain, term, limit, ...(login === null ? {} : { login }) };
  const settings = { timeoutMs: SEARCH_TIMEOUT_MS };
  const { repositories } = await context.images().search(request, settings);
  if (repositories.some(({ name }) => name === ''))
    throw new SkepError('INTERNAL', `the response of registry ${domain} contains repositories without names`);
  const rows = filterRows(repositories, filters, FILTERS);
  const choices = { format: textFlag(flags, 'format') };
  context.terminal.writeOut(formatList(columnsOf(flags.trunc === false), rows, choices, ({ name }) => name));
}

export function addSearch(program: SkepCommand, context: Context): void {
  const command = program.command('search').description('Search a registry for images');
  command
    .argument(
      '<term>',
      'term in names and descriptions; REGISTRY/TERM searches the names in another registry',
    )
    .option('--limit <count>', `Maximum number of results, 1 to ${MAX_LIMIT} (default ${DEFAULT_LIMIT})`)
    .option('--no-trunc', 'Do not truncate output')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.Name}}');
  addListOption(
    command,
    '-f, --filter <key=value>',
    'Filter results: stars=3 (or more), or is-official=true',
  );
  command.action((term: string, flags: Flags) => search(context, term, flags));
}
