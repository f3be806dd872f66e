import type { Repository } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags, textFlag, wordFlag } from '../../flag-values.ts';
import { filterRows, formatList, isTable } from '../../format/list.ts';
import {
  repositoryColumns,
  repositoryFields,
  repositoryFilters,
  stateOfRepository,
  warningsOfRepository,
} from '../../format/repository-list.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitDone } from '../await-done.ts';
import { forEachReference } from '../each.ts';
import { requireOfManagers } from '../earlier-releases/managers.ts';
import { addListCommand, type ListOptions } from '../options.ts';
import { CHANGES_EXIT_CODE, TROUBLE_EXIT_CODE } from '../print-plan.ts';
import { waitForStack } from '../stack/wait.ts';

const DEFAULT_INTERVAL_MS = 60_000;

/** Returns the name of a repository from its address: `shop` for `git@example.com:acme/shop.git`. */
export function nameOfUrl(url: string): string {
  const last = url
    .replace(/\/+$/, '')
    .replace(/\.git$/, '')
    .split(/[/:]/)
    .at(-1);
  return (last ?? '')
    .toLowerCase()
    .replaceAll(/[^a-z0-9_-]+/g, '-')
    .replaceAll(/^[-_]+|[-_]+$/g, '');
}

async function find(context: Context, reference: string): Promise<Repository> {
  const { repositories } = await context.control().listRepositories({});
  const found = repositories.find(({ id, spec }) => id === reference || isSameName(spec.name, reference));
  if (found !== undefined) return found;
  const help = 'skep gitops ls lists the repositories';
  throw new SkepError('NOT_FOUND', `No such repository: ${reference}`, { help });
}

function printWarnings({ terminal }: Context, repository: Repository): void {
  for (const warning of warningsOfRepository(repository)) {
    terminal.writeError(`Warning: stack ${repository.spec.name}: ${warning}\n`);
  }
}

/** Waits until the leader has deployed the repository and the services run. Throws when the deploy failed. */
async function awaitSync(context: Context, { spec, syncRequests }: Repository): Promise<void> {
  let current: Repository | undefined;
  const check = async () => {
    current = await find(context, spec.name);
    const { status } = current;
    const isDone = status.state !== 'new' && status.syncAnswers >= syncRequests;
    const isUpdating = status.state !== 'failed' && (status.attempt?.updating.length ?? 0) > 0;
    const line = isDone
      ? `${spec.name}: ${isUpdating ? 'updating its services' : stateOfRepository(current)}`
      : `${spec.name}: reading the repository`;
    return { line, isDone };
  };
  if (!(await awaitDone(context, { name: 'deploy', check }))) return;
  if (current !== undefined) printWarnings(context, current);
  if (current?.status.state !== 'failed') return waitForStack(context, spec.name, {});
  throw new SkepError('FAILED_PRECONDITION', `stack ${spec.name}: ${current.status.message}`);
}

async function add(context: Context, url: string, flags: Flags): Promise<void> {
  const name = textFlag(flags, 'name') ?? nameOfUrl(url);
  const role = wordFlag(flags, 'role', ['deployer', 'admin']);
  if (role === 'deployer') await requireOfManagers(context, 'roles', 'repositories with a role');
  const repository = await context.control().followRepository({
    ...(role === undefined ? {} : { role }),
    name,
    url,
    branch: textFlag(flags, 'branch') ?? '',
    path: (textFlag(flags, 'path') ?? '').replace(/^(?:\.\/)+|\/+$/g, ''),
    intervalMs: durationFlag(flags, 'interval') ?? DEFAULT_INTERVAL_MS,
    secret: textFlag(flags, 'secret') ?? '',
    selfHeal: booleanFlag(flags, 'selfHeal') === true,
    prune: booleanFlag(flags, 'prune') === true,
    suspended: false,
  });
  if (booleanFlag(flags, 'detach') === true || repository.spec.suspended) {
    context.terminal.writeOut(`${name}: ${stateOfRepository(repository)}\n`);
    return;
  }
  await awaitSync(context, repository);
}

async function list(context: Context, options: ListOptions): Promise<void> {
  const { repositories } = await context.control().listRepositories({});
  const matching = filterRows(repositories, options.filter ?? [], repositoryFilters);
  const columns = (isTable(options) ? repositoryColumns : repositoryFields)(context.terminal.nowMs());
  context.terminal.writeOut(formatList(columns, matching, options, ({ spec }) => spec.name));
  if (isTable(options)) for (const repository of matching) printWarnings(context, repository);
}

async function diff(context: Context, name: string): Promise<void> {
  const repository = await find(context, name);
  const { differences, message, state } = repository.status;
  printWarnings(context, repository);
  const { suspended } = repository.spec;
  context.terminal.writeError(
    suspended
      ? 'Warning: the repository is suspended, so later changes are missing here; skep stack diff shows them\n'
      : 'As of the last check; skep stack diff compares with the stack as it is now\n',
  );
  // A check that fails compares nothing.
  if (state === 'failed' && differences === '') {
    context.terminal.writeError(`Error: cannot compare ${name} with its repository: ${message}\n`);
    return context.exitWith(TROUBLE_EXIT_CODE);
  }
  if (state === 'failed') context.terminal.writeError(`Warning: ${message}\n`);
  context.terminal.writeOut(differences === '' ? 'No changes.\n' : differences);
  if (differences !== '') context.exitWith(CHANGES_EXIT_CODE);
}

const EXAMPLES = `
Examples:
  skep gitops add https://github.com/acme/shop.git --path deploy/
  skep gitops add git@github.com:acme/shop.git --secret deploy-key --branch production
`;

function addRepositoryCommand(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('add')
    .description(
      'Deploy the stack file of a repository, and redeploy it for each new commit; run again to change the settings',
    );
  command
    .argument('<repository>', 'address as for git clone')
    .option('--name <stack>', 'Name of the stack (default: the name of the repository)')
    .option('--path <path>', 'Stack file or its folder (default: the root of the repository)')
    .option('--branch <name>', 'Branch (default: the default branch of the repository)')
    .option('--interval <duration>', 'How often to look for changes (default 1m)')
    .option('--secret <name>', 'Secret with an SSH key or an access token')
    .option(
      '--role <role>',
      'Rights of its commits: deployer of the stack, or admin (default: unchanged, or your own)',
    )
    .option('--self-heal', 'Revert manual changes of the stack')
    .option('--prune', 'Remove services that are no longer in the files')
    .option('-d, --detach', 'Exit immediately instead of waiting for the first deploy');
  command.addHelpText('after', EXAMPLES);
  command.action((url: string, flags: Flags) => add(context, url, flags));
}

export function addRepositories(parent: SkepCommand, context: Context): void {
  const { terminal } = context;
  addRepositoryCommand(parent, context);
  addListCommand(parent, 'List the repositories that stacks follow', (options) => list(context, options));

  parent
    .command('diff')
    .description('Show how a stack differs from its repository')
    .argument('<stack>')
    .action((name: string) => diff(context, name));

  const syncCommand = parent
    .command('sync')
    .description('Deploy the newest commit now, and revert manual changes');
  syncCommand.argument('<stack...>').action(async (names: string[]) => {
    await forEachReference(context, names, async (reference) =>
      awaitSync(context, await context.control().syncRepository({ reference })),
    );
  });

  const removeCommand = parent.command('rm').alias('remove').description('Stop following repositories');
  removeCommand.argument('<stack...>').action(async (names: string[]) => {
    await forEachReference(context, names, async (reference) => {
      const { spec, status } = await context.control().removeRepository({ reference });
      terminal.writeOut(`${spec.name}\n`);
      if (status.commit === '') return;
      terminal.writeError(`The stack keeps running; to remove it: skep stack rm ${spec.name}\n`);
    });
  });

  for (const [name, suspended, description] of [
    ['suspend', true, 'Stop the deploys of stacks until gitops resume'],
    ['resume', false, 'Resume the deploys of stacks'],
  ] as const) {
    const command = parent.command(name).description(description).argument('<stack...>');
    command.action(async (names: string[]) => {
      await forEachReference(context, names, async (reference) => {
        const { spec } = await context.control().suspendRepository({ reference, suspended });
        terminal.writeOut(`${spec.name}\n`);
      });
    });
  }
}
