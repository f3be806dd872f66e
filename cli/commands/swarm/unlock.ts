import { SkepError } from '../../../lib/errors.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../../../proto/method.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { readUserText } from '../../user-file.ts';

/** A key has about fifty characters. */
const MAX_KEY_INPUT_BYTES = 4096;

export function unlockInstructions(unlockKey: string): string {
  return (
    'To unlock a swarm manager after it restarts, run the `skep swarm unlock` command and provide the ' +
    `following key:\n\n    ${unlockKey}\n\n` +
    'Please remember to store this key in a password manager, since without it you will not be able to restart the manager.\n\n'
  );
}

/** Reads a key from the terminal without echo, or from standard input. `what` names the key in the prompt. */
export async function readKeyInput(context: Context, what: string): Promise<string> {
  const { terminal } = context;
  if (terminal.inputIsTerminal) return terminal.readSecret(`Enter ${what}: `);
  return readUserText(terminal.readInput(), `the ${what} on standard input`, MAX_KEY_INPUT_BYTES);
}

async function unlock(context: Context): Promise<void> {
  const { swarmState } = await context.local().info({});
  if (swarmState === 'inactive') {
    throw new SkepError('FAILED_PRECONDITION', 'this node is not part of a swarm');
  }
  if (swarmState !== 'locked') {
    throw new SkepError('FAILED_PRECONDITION', 'this node is not locked', { help: 'no unlock is needed' });
  }
  const unlockKey = (await readKeyInput(context, 'unlock key')).trim();
  if (unlockKey === '') throw new SkepError('INVALID_ARGUMENT', 'the unlock key is empty');
  await context.local().swarmUnlock({ unlockKey }, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
}

/** Throws FAILED_PRECONDITION when the swarm has no unlock key. */
export async function fetchUnlockKey(context: Context): Promise<string> {
  const { unlockKey } = await context.control().getUnlockKey({});
  if (unlockKey !== '') return unlockKey;
  throw new SkepError('FAILED_PRECONDITION', 'no unlock key is set: autolock is not enabled', {
    help: 'enable it with skep swarm update --autolock=true',
  });
}

async function rotate(context: Context): Promise<void> {
  const { version, spec } = await context.control().getCluster({ withoutTokens: true });
  if (!spec.autolockManagers) {
    throw new SkepError('FAILED_PRECONDITION', 'cannot rotate the unlock key: autolock is not enabled', {
      help: 'enable it with skep swarm update --autolock=true',
    });
  }
  await context.control().updateCluster({
    version,
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateUnlockKey: true,
  });
}

async function unlockKey(context: Context, flags: Flags): Promise<void> {
  const quiet = booleanFlag(flags, 'quiet') === true;
  if (booleanFlag(flags, 'rotate') === true) {
    await rotate(context);
    if (!quiet) context.terminal.writeOut('Successfully rotated manager unlock key.\n\n');
  }
  const key = await fetchUnlockKey(context);
  context.terminal.writeOut(quiet ? `${key}\n` : unlockInstructions(key));
}

export function addUnlock(parent: SkepCommand, context: Context): void {
  parent
    .command('unlock')
    .description('Unlock swarm')
    .action(() => unlock(context));
  parent
    .command('unlock-key')
    .description('Manage the unlock key')
    .option('--rotate', 'Rotate unlock key')
    .option('-q, --quiet', 'Only display key')
    .action((flags: Flags) => unlockKey(context, flags));
}
