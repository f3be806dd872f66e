import type { Deploy } from '../../../lib/domain/objects.ts';
import { shortList } from '../../../lib/lists.ts';
import { actionText, changeTexts, failureText } from '../../../lib/services/deploy-results.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags, textFlag } from '../../flag-values.ts';
import { agoColumn, type Column, createdAtColumn, formatList, isTable } from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { requireOfManagers } from '../earlier-releases/managers.ts';
import type { ListOptions } from '../options.ts';
import { SERVICE_CALL } from '../service/registry-flags.ts';
import { changesOfParts, changesText } from './deploy.ts';
import { servicesOf } from './inspect.ts';
import { addWaitOptions, awaitStack, deadlineOf, waitTimeoutMsOf } from './wait.ts';

interface HistoryOptions extends ListOptions {
  readonly trunc?: boolean;
}

function formatDeploys(deploys: readonly Deploy[], options: HistoryOptions, nowMs: number): string {
  const isShort = isTable(options) && options.trunc !== false;
  const changes = (deploy: Deploy) =>
    isShort ? shortList(changeTexts(deploy)) : changeTexts(deploy).join(', ');
  const columns: Column<Deploy>[] = [
    { title: 'DEPLOY', field: 'Deploy', cell: ({ number }) => String(number) },
    agoColumn('CREATED', 'CreatedSince', nowMs, ({ createdAtMs }) => createdAtMs),
    { title: 'BY', field: 'By', cell: ({ author }) => author },
    { title: 'COMMIT', field: 'Commit', cell: ({ commit = '' }) => (isShort ? commit.slice(0, 7) : commit) },
    { title: 'ACTION', field: 'Action', cell: actionText },
    { title: 'STATE', field: 'State', cell: ({ state }) => state },
    { title: 'CHANGES', field: 'Changes', cell: changes },
  ];
  if (!isShort)
    columns.push({ title: 'ERROR', field: 'Error', cell: (deploy) => deploy.message && failureText(deploy) });
  if (!isTable(options)) columns.push(createdAtColumn(({ createdAtMs }) => createdAtMs));
  return formatList(columns, deploys.toReversed(), options, ({ number }) => String(number));
}

async function printHistory(context: Context, name: string, options: HistoryOptions): Promise<void> {
  await requireOfManagers(context, 'deploys', 'the history of stacks');
  const { deploys } = await context.control().listDeploys({ of: 'stack', reference: name });
  // Throws if there is no such stack.
  if (deploys.length === 0) await servicesOf(context, name);
  context.terminal.writeOut(formatDeploys(deploys, options, context.terminal.nowMs()));
}

function targetOf(flags: Flags, name: string): { readonly to?: number } {
  const text = textFlag(flags, 'to');
  if (text === undefined) return {};
  if (/^[1-9]\d{0,8}$/.test(text)) return { to: Number(text) };
  throw new UsageError(`invalid deploy "${text}"`, `list the deploys with skep stack history ${name}`);
}

async function repositoryWarnings(context: Context, name: string): Promise<readonly string[]> {
  const { stacks } = await context.control().listStacks({});
  const repository = stacks.find((stack) => stack.name === name)?.repository;
  if (repository === undefined || repository.suspended) return [];
  const when = repository.selfHeal ? 'at its next check' : 'with its next commit';
  return [
    `the stack follows a repository, which undoes this rollback ${when}; skep gitops suspend ${name} prevents that`,
  ];
}

/** Shows the plan of a rollback, makes it, and waits until the stack runs. */
export async function rollBackStack(context: Context, name: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const control = context.control();
  const target = targetOf(flags, name);
  const checkTime = deadlineOf(context, waitTimeoutMsOf(flags));
  const warn = (warnings: readonly string[]) => {
    for (const warning of warnings) terminal.writeError(`Warning: ${warning}\n`);
  };
  await requireOfManagers(context, 'deploys', 'the rollback of stacks');
  const plan = await control.planStackRollback({ name, ...target }, SERVICE_CALL);
  const { to, newest } = plan;
  const changes = changesOfParts(plan.parts, (await control.listServices({})).services, plan.services);
  terminal.writeOut(`Rollback of ${name} to deploy ${to}:\n\n${changesText(changes) || 'No changes.\n'}\n`);
  terminal.writeOut('Migrations and data are not taken back.\n');
  warn([...plan.warnings, ...(await repositoryWarnings(context, name))]);
  if (booleanFlag(flags, 'dryRun') === true) return;
  const { parts, warnings, deployId } = await control.rollBackStack({ name, to, newest }, SERVICE_CALL);
  warn(warnings.filter((warning) => !plan.warnings.includes(warning)));
  if (booleanFlag(flags, 'detach') === true) return;
  await awaitStack(context, name, parts, {
    checkTime,
    deployId,
    isQuiet: booleanFlag(flags, 'quiet') === true,
  });
}

export function addHistory(parent: SkepCommand, context: Context): void {
  const history = parent.command('history').description('List the deploys of a stack');
  history
    .argument('<stack>')
    .option('--format <template>', 'Format output as table, json, or with a Go template such as {{.State}}')
    .option('--no-trunc', 'Show all changes, and why deploys failed')
    .option('-q, --quiet', 'Only display deploy numbers')
    .action((name: string, options: HistoryOptions) => printHistory(context, name, options));

  const rollback = parent.command('rollback').description('Return a stack to an earlier deploy');
  rollback
    .argument('<stack>')
    .option(
      '--to <deploy>',
      'Deploy to return to, from skep stack history (default the previous one that succeeded)',
    )
    .option('--dry-run', 'Only show the plan')
    .option('-q, --quiet', 'Suppress progress output');
  addWaitOptions(rollback).action((name: string, flags: Flags) => rollBackStack(context, name, flags));
}
