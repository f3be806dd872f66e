import { hasCode } from '../../../lib/errors.ts';
import { version1Warnings } from '../../../lib/services/version-1-settings.ts';
import { createSlots } from '../../../platform/slots.ts';
import type { LocalContainerMessage } from '../../../proto/messages.ts';
import { type ContainersClient, type Context, NO_TIMEOUT } from '../../context.ts';
import { type Flags, integerFlag, listFlag, textFlag } from '../../flag-values.ts';
import { filterRows } from '../../format/list.ts';
import { applyFlags } from '../../specification/flag.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { confirmRemoval } from '../confirm.ts';
import { actOnEach, forEachReference } from '../each.ts';
import { addFlags, addListOption, addRefusedOptions } from '../options.ts';
import { type Pruned, printPruned, pruneTests } from '../pruned.ts';
import { UPDATE_FLAGS } from './core/run-flags.ts';
import { NO_SUCH_LIMITS } from './run-options.ts';

const MAX_AT_ONCE = 50;

/**
 * Calls `act` for up to {@link MAX_AT_ONCE} containers concurrently, as stopping takes seconds. Prints the results in
 * the order of the command line; one failure does not affect the others.
 */
async function runConcurrently(
  context: Context,
  references: readonly string[],
  act: (reference: string) => Promise<string>,
): Promise<void> {
  const slots = createSlots(MAX_AT_ONCE, references.length);
  const results = references.map((reference) => slots.run(() => act(reference)));
  // The results are awaited in order. Until then, a failure must not count as an unhandled rejection.
  for (const result of results) result.catch(() => undefined);
  let index = 0;
  await forEachReference(context, references, async () => {
    context.terminal.writeOut(`${await results[index++]}\n`);
  });
}

function addStopping(
  parent: SkepCommand,
  context: Context,
  name: 'stop' | 'restart',
  description: string,
): void {
  const command = parent.command(name).description(description);
  command
    .argument('<container...>')
    .option('-t, --timeout <seconds>', 'Time to wait before killing the container (-1 = never)')
    .option('-s, --signal <signal>', 'Signal to send to the container')
    .option('--time <seconds>', 'Alias for --timeout');
  command.action(async (references: string[], flags: Flags) => {
    const seconds = integerFlag(flags, 'timeout') ?? integerFlag(flags, 'time');
    const request = {
      signal: textFlag(flags, 'signal') ?? '',
      ...(seconds === undefined ? {} : { graceMs: seconds < 0 ? -1 : seconds * 1_000 }),
    };
    await runConcurrently(context, references, async (reference) => {
      await context.containers()[name]({ ...request, reference }, NO_TIMEOUT);
      return reference;
    });
  });
}

function addPause(parent: SkepCommand, context: Context): void {
  const pauseCommand = parent.command('pause').description('Pause all processes within containers');
  actOnEach(pauseCommand.argument('<container...>'), context, (reference) =>
    context.containers().pause({ reference }),
  );
  const unpauseCommand = parent.command('unpause').description('Unpause all processes within containers');
  actOnEach(unpauseCommand.argument('<container...>'), context, (reference) =>
    context.containers().unpause({ reference }),
  );
}

function addKill(parent: SkepCommand, context: Context): void {
  const command = parent.command('kill').description('Kill running containers');
  command
    .argument('<container...>')
    .option('-s, --signal <signal>', 'Signal to send to the container (default KILL)');
  actOnEach(command, context, (reference, flags) =>
    context.containers().kill({ reference, signal: textFlag(flags, 'signal') ?? '' }),
  );
}

function addRemove(parent: SkepCommand, context: Context): void {
  const command = parent.command('rm').alias('remove').description('Remove containers');
  command
    .argument('<container...>')
    .option('-f, --force', 'Force the removal of running containers; ignore missing ones')
    .option('-v, --volumes', 'Remove anonymous volumes associated with the container');
  command.action(async (references: string[], flags: Flags) => {
    const request = { force: flags.force === true, volumes: flags.volumes === true };
    await runConcurrently(context, references, async (reference) => {
      try {
        await context.containers().remove({ ...request, reference }, NO_TIMEOUT);
      } catch (thrown) {
        if (!request.force || !hasCode(thrown, 'NOT_FOUND')) throw thrown;
      }
      return reference;
    });
  });
}

function addRename(parent: SkepCommand, context: Context): void {
  const command = parent.command('rename').description('Rename a container');
  command.argument('<container>').argument('<name>');
  command.action(async (reference: string, name: string) => {
    await context.containers().rename({ reference, name });
  });
}

async function exitCodeAfter(containers: ContainersClient, reference: string): Promise<string> {
  const { exitCode } = await containers.wait({ reference, condition: '' }, NO_TIMEOUT);
  return String(exitCode);
}

function addWait(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('wait')
    .description('Wait until containers stop, then print their exit codes');
  command.argument('<container...>');
  command.action((references: string[]) =>
    runConcurrently(context, references, (reference) => exitCodeAfter(context.containers(), reference)),
  );
}

export function addLifecycle(parent: SkepCommand, context: Context): void {
  addStopping(parent, context, 'stop', 'Stop containers');
  addStopping(parent, context, 'restart', 'Restart containers');
  addKill(parent, context);
  addPause(parent, context);
  addRemove(parent, context);
  addRename(parent, context);
  addWait(parent, context);
}

async function update(context: Context, reference: string, flags: Flags): Promise<string> {
  const { id, spec: before } = await context.containers().inspect({ reference, size: false });
  const { limits, reservations, restart, container } = applyFlags(before, UPDATE_FLAGS, flags, {
    environment: {},
    files: {},
  });
  const { controlGroup } = container;
  const settings = controlGroup === undefined ? {} : { controlGroup };
  await context.containers().update({ reference: id, limits, reservations, restart, ...settings });
  const warnings = version1Warnings(container).filter(
    (text) => !version1Warnings(before.container).includes(text),
  );
  if (warnings.length > 0 && (await context.local().info({})).system?.cgroupVersion === '2')
    for (const warning of warnings) context.terminal.writeError(`WARNING: ${warning}\n`);
  return reference;
}

export function addUpdate(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('update')
    .description('Update the limits and restart policies of containers');
  command.argument('<container...>');
  for (const { create } of UPDATE_FLAGS) addFlags(command, create);
  addRefusedOptions(command, NO_SUCH_LIMITS);
  command.action(async (references: string[], flags: Flags) => {
    if (Object.keys(flags).length === 0)
      throw new UsageError('nothing to update', 'add a flag, for example --memory 512m');
    await forEachReference(context, references, async (reference) => {
      context.terminal.writeOut(`${await update(context, reference, flags)}\n`);
    });
  });
}

const STOPPED_STATES: readonly LocalContainerMessage['state'][] = ['created', 'exited', 'dead'];

export async function pruneContainers(context: Context, filters: readonly string[]): Promise<Pruned> {
  const { containers } = await context.containers().list({ all: true, size: true });
  // The containers of tasks are not pruned, because their service keeps them as task history.
  const stopped = containers.filter(({ state, taskId }) => STOPPED_STATES.includes(state) && taskId === '');
  const tests = pruneTests(context.terminal.nowMs(), ({ createdAtMs, spec }: LocalContainerMessage) => ({
    createdAtMs,
    labels: spec.container.labels,
  }));
  const chosen = filterRows(stopped, filters, tests);
  const sizes = new Map(chosen.map(({ id, writableBytes = 0 }) => [id, writableBytes]));
  const removed = await forEachReference(
    context,
    chosen.map(({ id }) => id),
    async (reference) => {
      await context.containers().remove({ reference, force: false, volumes: false });
      return reference;
    },
  );
  const reclaimedBytes = removed.reduce((sum, id) => sum + (sizes.get(id) ?? 0), 0);
  return { heading: 'Deleted Containers', lines: removed, reclaimedBytes };
}

async function prune(context: Context, flags: Flags): Promise<void> {
  if (!(await confirmRemoval(context.terminal, flags, 'This will remove all stopped containers.'))) return;
  printPruned(context, [await pruneContainers(context, listFlag(flags, 'filter'))]);
}

export function addPrune(parent: SkepCommand, context: Context): void {
  const command = parent.command('prune').description('Remove all stopped containers');
  command.option('-f, --force', 'Do not prompt for confirmation');
  addListOption(command, '--filter <key=value>', 'Provide filter values: label=, label!= or until=');
  command.action((flags: Flags) => prune(context, flags));
}
