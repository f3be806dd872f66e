import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { formatAgo, formatByteSize, MINUTE_MS } from '../../../lib/text/units.ts';
import type { RestorePlan, RestoreSwarmRequest, SwarmRestoreState } from '../../../proto/backup-messages.ts';
import { type Context, NO_TIMEOUT } from '../../context.ts';
import { type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { addListOption } from '../options.ts';
import { addSourceOptions, contentText, omissionLine, progressLine, section, sourceOf } from './backup.ts';

/** The command gives up when no further service has got its tasks for this time. */
const MAX_START_MS = 3 * MINUTE_MS;

function choicesOf(flags: Flags): RestoreSwarmRequest['choices'] {
  const nodes = listFlag(flags, 'node').map((text) => {
    const [, oldName, newName] = /^([^=]+)=([^=]+)$/.exec(text) ?? [];
    if (oldName === undefined || newName === undefined)
      throw new UsageError(`invalid --node "${text}"`, 'use OLD=NEW, with the names of two nodes');
    return [oldName, newName] as const;
  });
  const stack = textFlag(flags, 'stack');
  if (stack === '')
    throw new UsageError('--stack is empty', 'name a stack, or omit the flag to restore everything');
  return {
    stack: stack ?? '',
    nodes: Object.fromEntries(nodes),
    emptyVolumes: listFlag(flags, 'empty'),
    keepsVolumes: flags.keepVolumes === true,
    allowsUnprotected: flags.allowUnprotected === true,
    allowsShares: flags.allowShares === true,
    takesOver: flags.takeOver === true,
    ...(flags.keepAccounts === true && { keepsAccounts: true }),
    ...(flags.serveLabels === true && { servesLabels: true }),
  };
}

function formatPlan(plan: RestorePlan, nowMs: number): string {
  const { backup, nodes, volumes, images, services, omissions, warnings, suspended } = plan;
  const made = `${new Date(backup.createdAtMs).toISOString()} (${formatAgo(backup.createdAtMs, nowMs)})`;
  return [
    `Backup ${backup.id.slice(0, 8)} of ${made} has ${contentText(backup)}.\n`,
    section(
      'Nodes:',
      nodes.map(({ oldName, newName }) => `${oldName} becomes ${newName}`),
    ),
    section(
      'Volumes:',
      volumes.map(
        ({ name, node, totalBytes }) =>
          `${name} (${formatByteSize(totalBytes)}) goes from ${node.oldName} to ${node.newName}`,
      ),
    ),
    section('Images:', images),
    section('Services:', services),
    section('Not restored:', omissions.map(omissionLine)),
    section('Suspended until skep swarm take-over:', suspended),
    section('Warnings:', warnings),
  ].join('');
}

async function ask(context: Context, request: RestoreSwarmRequest): Promise<RestorePlan> {
  // Leaving before the end of the stream would count as a cancellation in the audit log.
  const [plan] = await Array.fromAsync(context.control().restoreSwarm(request, NO_TIMEOUT));
  if (plan !== undefined) return plan;
  throw new SkepError('UNAVAILABLE', 'interrupted: the leader did not answer', {
    help: 'skep swarm backup status shows whether the restore has begun',
  });
}

/** Waits for the restore and then for the tasks. Returns undefined if the user pressed Ctrl-C. */
async function awaitRestore(context: Context, id: string): Promise<SwarmRestoreState | undefined> {
  const { terminal } = context;
  let state: SwarmRestoreState | undefined;
  let fewest = { count: Number.POSITIVE_INFINITY, sinceMs: 0 };
  const check = async (): Promise<OperationState> => {
    const { restore: latest } = await context.control().getRecovery({});
    // Another restore may begin while the tasks of this one start.
    if (latest?.id !== id && state?.phase === 'done') return { line: 'restored', isDone: true };
    state = latest;
    if (state?.id !== id) throw new SkepError('CANCELLED', 'the restore was cancelled');
    if (state.phase === 'failed') {
      throw failedPrecondition(`the restore has failed: ${state.problem}`, {
        help: 'repair this and repeat the command, which keeps what is already restored; for a damaged backup, name an earlier one, or add --empty VOLUME',
      });
    }
    if (state.phase !== 'done') return { line: progressLine(state.progress), isDone: false };
    const { waitingServices: waiting, blockedServices: blocked } = state;
    if (waiting.length < fewest.count) fewest = { count: waiting.length, sinceMs: terminal.nowMs() };
    const starting = waiting.filter((name) => !blocked.includes(name));
    const isDone = starting.length === 0 || terminal.nowMs() - fewest.sinceMs > MAX_START_MS;
    return { line: isDone ? 'restored' : `starting ${shortList(starting)}`, isDone };
  };
  return (await awaitDone(context, { name: 'restore', check })) ? state : undefined;
}

async function restore(context: Context, id: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  const choices = choicesOf(flags);
  const source = await sourceOf(context, flags, await context.control().getRecovery({}));
  const isAsking = terminal.inputIsTerminal && terminal.outputIsTerminal && flags.force !== true;
  const dryRun = isAsking || flags.dryRun === true;
  let plan = await ask(context, { source, id, choices, dryRun });
  terminal.writeOut(formatPlan(plan, terminal.nowMs()));
  if (flags.dryRun === true) return;
  if (isAsking) {
    if (!/^y(es)?$/i.test((await terminal.readLine('Restore this? [y/N] ')).trim()))
      return context.exitWith(1);
    plan = await ask(context, { source, id: plan.backup.id, choices, dryRun: false });
  }
  if (flags.detach === true) return;
  const state = await awaitRestore(context, plan.restoreId);
  if (state === undefined) return;
  if (plan.suspended.length > 0) {
    terminal.writeError('This is a rehearsal. If it replaces the old swarm, run: skep swarm take-over\n');
  }
  if (state.waitingServices.length === 0) return;
  throw failedPrecondition(
    `the backup is restored, but these services lack tasks: ${shortList(state.waitingServices)}`,
    {
      help: 'skep service ps SERVICE shows why',
    },
  );
}

async function cancel({ control, terminal }: Context): Promise<void> {
  const { backupId } = await control().cancelRestore({});
  terminal.writeError(
    `The restore of backup ${backupId.slice(0, 8)} has ended. What it has restored stays; skep service ls and skep volume ls list it.\n`,
  );
}

export function addSwarmRestore(parent: SkepCommand, context: Context): void {
  const command = parent.command('restore').description('Restore a backup of a swarm into this one');
  addSourceOptions(command)
    .argument('[backup]', 'ID of the backup (default: the newest complete one)')
    .option('--stack <name>', 'Restore only this stack, also into a swarm that has services');
  addListOption(command, '--node <old=new>', 'Choose the node that takes the place of an old one');
  addListOption(command, '--empty <volume>', 'Start the services of a volume without its data');
  command
    .option('--keep-volumes', 'Keep the volumes that the swarm already has, instead of refusing')
    .option('--keep-accounts', 'Keep accounts and settings that the swarm of the backup may have revoked')
    .option('--serve-labels', 'Serve the Traefik labels that the old swarm left to a proxy')
    .option('--allow-unprotected', 'Accept that this swarm lacks the encryption or autolock of the old one')
    .option('--allow-shares', 'Let a rehearsal write to the shares that the old swarm mounts')
    .option('--take-over', 'Replace the old swarm at once, without a rehearsal')
    .option('--dry-run', 'Only show the plan')
    .option('-f, --force', 'Do not prompt for confirmation')
    .option('-d, --detach', 'Exit immediately instead of waiting for the result')
    .option('--cancel', 'Give up a restore that is running or has failed')
    .action((id: string | undefined, flags: Flags) =>
      flags.cancel === true ? cancel(context) : restore(context, id ?? '', flags),
    );
  parent
    .command('take-over')
    .description('End the rehearsal of a restore: this swarm replaces the old one')
    .action(async () => {
      const { resumed } = await context.control().takeOver({});
      context.terminal.writeOut(section('Resumed:', resumed) || 'Nothing is suspended.\n');
    });
}
