import { hasCode, SkepError } from '../../../lib/errors.ts';
import type { ProgressQuestion, ServiceProgress, StackPart } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags } from '../../flag-values.ts';
import { type ProgressState, STABILITY_MS, stepProgress } from '../../format/progress.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitDone } from '../await-done.ts';
import { queryProgress } from '../service/convergence.ts';
import { reportFailedCommands } from '../service/deploy-output.ts';
import { addTaskLogOptions, printTaskLogs, type ServiceLogFlags } from '../service/logs.ts';
import { namedServices, servicesOf } from './inspect.ts';

const DEFAULT_TIMEOUT_MS = 10 * 60_000;

/** The managers have accepted the change and continue. That is unknown after the timeout of a call. */
class WaitTimeoutError extends SkepError {}

/** Returns the exit code of a command that waits for a stack; undefined means 1. */
function exitCodeOf(thrown: unknown): number | undefined {
  if (thrown instanceof WaitTimeoutError) return 3;
  return hasCode(thrown, 'INVALID_ARGUMENT') ? 2 : undefined;
}

export function addWaitOptions(command: SkepCommand): SkepCommand {
  return addTimeoutOptions(command.option('-d, --detach', 'Exit immediately instead of waiting'));
}

/** Adds `--wait-timeout` and the exit codes. */
export function addTimeoutOptions(command: SkepCommand): SkepCommand {
  return command
    .option('--wait-timeout <duration>', 'Maximum duration to wait (default 10m)')
    .failWith(exitCodeOf);
}

export function waitTimeoutMsOf(flags: Flags): number | undefined {
  return durationFlag(flags, 'waitTimeout');
}

/** Returns a function that throws DEADLINE_EXCEEDED, with the given progress line, once `--wait-timeout` has passed. */
export function deadlineOf(
  { terminal }: Context,
  timeoutMs = DEFAULT_TIMEOUT_MS,
): (stack: string, line: string) => void {
  const deadlineMs = terminal.nowMs() + timeoutMs;
  return (stack, line) => {
    if (terminal.nowMs() < deadlineMs) return;
    throw new WaitTimeoutError('DEADLINE_EXCEEDED', `timeout while waiting for the stack ${stack}: ${line}`, {
      help: `it continues in the background; check its state with skep stack ps ${stack}`,
    });
  };
}

/** Waits until all services of a stack are running or completed. Throws when a service fails, or after the timeout. */
export async function awaitStack(
  context: Context,
  stack: string,
  parts: readonly StackPart[],
  { checkTime, isQuiet }: { readonly checkTime: ReturnType<typeof deadlineOf>; readonly isQuiet: boolean },
): Promise<void> {
  const services = parts.filter(
    ({ kind, outcome }) => kind === 'service' && !['left', 'removed'].includes(outcome),
  );
  if (services.length === 0) return;
  const control = context.control();
  const existing = new Map((await control.listServices({})).services.map((service) => [service.id, service]));
  let progress: StackProgress = {
    pending: services.map(({ id, name, outcome, revision }) => {
      const state = { stableSinceMs: undefined };
      const asked = { serviceId: id, ...(revision === undefined ? {} : { revision, isWholeSpec: true }) };
      if (outcome === 'created') return { ...asked, name, state, operation: 'create' };
      // `earlierStatus` marks the last update of an unchanged service as old, so that it cannot fail this deploy.
      const earlierStatus = outcome === 'unchanged' ? existing.get(id)?.updateStatus : undefined;
      const question = { ...asked, operation: 'update' } as const;
      return { ...question, name, state, ...(earlierStatus === undefined ? {} : { earlierStatus }) };
    }),
    total: services.length,
    running: 0,
    line: '',
    failure: '',
  };
  const check = async () => {
    const questions = servicesToAwait(progress).map(({ name: _, state: __, ...question }) => question);
    progress = updateProgress(progress, await queryProgress(control, questions), context.terminal.nowMs());
    const { pending, total, running, line, failure } = progress;
    if (failure !== '') throw new SkepError('FAILED_PRECONDITION', failure);
    if (running < total) checkTime(stack, line);
    return { line, isDone: pending.length === 0 };
  };
  try {
    await awaitDone(context, { name: 'deploy', check, isQuiet });
  } finally {
    const changed = services.filter(({ outcome }) => outcome !== 'unchanged').map(({ id }) => id);
    const { services: current } = await control.listServices({});
    await reportFailedCommands(
      context,
      current.filter(({ id }) => changed.includes(id)),
    );
  }
}

export async function waitForStack(context: Context, stack: string, flags: Flags): Promise<void> {
  const checkTime = deadlineOf(context, waitTimeoutMsOf(flags));
  const services = await servicesOf(context, stack);
  // Treats all services as updated, so that a failure of their last update is reported.
  const parts = services.map(
    ({ id, spec }): StackPart => ({ kind: 'service', id, name: spec.name, outcome: 'updated' }),
  );
  await awaitStack(context, stack, parts, { checkTime, isQuiet: booleanFlag(flags, 'quiet') === true });
}

async function logs(
  context: Context,
  stack: string,
  names: readonly string[],
  flags: ServiceLogFlags,
): Promise<void> {
  const services = namedServices(stack, await servicesOf(context, stack), names);
  const serviceIds = [...new Set(services.map(({ id }) => id))];
  await printTaskLogs(context, { serviceIds, taskIds: [] }, flags);
}

export function addFollowing(parent: SkepCommand, context: Context): void {
  const waitCommand = parent.command('wait').description('Wait until the services of a stack are running');
  addTimeoutOptions(waitCommand.argument('<stack>')).option('-q, --quiet', 'Suppress progress output');
  waitCommand.action((stack: string, flags: Flags) => waitForStack(context, stack, flags));

  const logsCommand = parent.command('logs').description('Fetch the logs of a stack');
  logsCommand.argument('<stack>').argument('[service...]', 'only these services');
  addTaskLogOptions(logsCommand).action((stack: string, names: string[], flags: ServiceLogFlags) =>
    logs(context, stack, names, flags),
  );
}

/** The maximum number of services polled at a time. The rest are polled as the first services converge. */
const MAX_AT_ONCE = 100;
const MAX_SHOWN = 3;

interface AwaitedService extends ProgressQuestion {
  readonly name: string;
  readonly state: ProgressState;
}

interface StackProgress {
  /** Services that have not converged yet. */
  readonly pending: readonly AwaitedService[];
  readonly total: number;
  /** The number of running services, including those that are not stable yet. */
  readonly running: number;
  readonly line: string;
  /** The reasons why services have failed; empty when none has failed. */
  readonly failure: string;
}

function servicesToAwait({ pending }: StackProgress): readonly AwaitedService[] {
  return pending.slice(0, MAX_AT_ONCE);
}

export function serviceLine(name: string, { running, desired, slots, note }: ServiceProgress): string {
  const reason = note || slots.find((slot) => !slot.done && slot.reason !== '')?.reason || '';
  return `${name} ${running}/${desired}${reason === '' ? '' : ` (${reason})`}`;
}

function updateProgress(
  before: StackProgress,
  answers: readonly ServiceProgress[],
  nowMs: number,
): StackProgress {
  const polled = servicesToAwait(before);
  const pending: AwaitedService[] = [];
  const waiting: string[] = [];
  const failures: string[] = [];
  for (const awaited of polled) {
    const { serviceId, name } = awaited;
    const progress = answers.find((answer) => answer.serviceId === serviceId);
    if (progress === undefined) {
      failures.push(`service ${name} was removed while waiting for its tasks`);
      continue;
    }
    const { state, verdict } = stepProgress(awaited.state, progress, nowMs);
    if (progress.outcome === 'failed') failures.push(`service ${name}: ${progress.message}`);
    if (verdict !== 'converged') pending.push({ ...awaited, state });
    if (verdict === 'waiting') waiting.push(serviceLine(name, progress));
  }
  const all = [...pending, ...before.pending.slice(polled.length)];
  const more = waiting.length > MAX_SHOWN ? ` and ${waiting.length - MAX_SHOWN} more` : '';
  const shown = waiting.length === 0 ? '' : `; waiting for ${waiting.slice(0, MAX_SHOWN).join(', ')}${more}`;
  const { total } = before;
  const running = total - waiting.length - (before.pending.length - polled.length);
  const isVerifying = running === total && all.length > 0;
  const verification = `; waiting ${STABILITY_MS / 1_000} seconds to verify that tasks are stable`;
  return {
    pending: all,
    total,
    running,
    failure: failures.join('; '),
    line: `${running} of ${total} services running${isVerifying ? verification : shown}`,
  };
}
