import { failedPrecondition, hasCode } from '../../../lib/errors.ts';
import { isSameName } from '../../../lib/text/same-name.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitDone } from '../await-done.ts';
import { forEachReference } from '../each.ts';
import { printParts } from './deploy.ts';
import { addWaitOptions, deadlineOf, waitTimeoutMsOf } from './wait.ts';

/** Starts the removal of a stack. A missing stack only causes a warning, so that scripts can repeat the command. */
async function startRemoval(context: Context, name: string): Promise<string | undefined> {
  try {
    const { parts, warnings, endedBackups = [] } = await context.control().removeStack({ reference: name });
    printParts(context, parts);
    for (const volume of endedBackups) context.terminal.writeOut(`Ending the backups of volume ${volume}\n`);
    for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
    return name;
  } catch (thrown) {
    if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
    context.terminal.writeError(`${thrown.message}\n`);
    return undefined;
  }
}

async function remove(context: Context, names: readonly string[], flags: Flags): Promise<void> {
  const checkTime = deadlineOf(context, waitTimeoutMsOf(flags));
  const removed = (await forEachReference(context, names, (name) => startRemoval(context, name))).filter(
    (name) => name !== undefined,
  );
  if (booleanFlag(flags, 'detach') === true || removed.length === 0) return;
  const check = async () => {
    const { stacks } = await context.control().listStacks({});
    const remaining = stacks.filter(({ name }) =>
      removed.some((removedName) => isSameName(removedName, name)),
    );
    const [first] = remaining;
    if (first === undefined) return { line: `removed ${removed.join(', ')}`, isDone: true };
    const redeployed = remaining.find(({ removing }) => !removing);
    if (redeployed !== undefined)
      throw failedPrecondition(`stack ${redeployed.name} was deployed again during its removal`);
    const line = `${first.name}: ${first.waitsFor || 'removing'}`;
    checkTime(first.name, line);
    return { line, isDone: false };
  };
  await awaitDone(context, { name: 'removal', check });
}

export function addRemove(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('rm')
    .alias('remove')
    .alias('down')
    .description('Remove stacks and wait until they are gone');
  addWaitOptions(command.argument('<stack...>'));
  command.action((names: string[], flags: Flags) => remove(context, names, flags));
}
