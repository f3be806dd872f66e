import type { Deploy, Service } from '../../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../../lib/errors.ts';
import {
  isClearedBy,
  lastDeploys,
  reasonText,
  standingFailure,
} from '../../../lib/services/deploy-results.ts';
import { DEPLOY_TIMEOUT_MS } from '../../../lib/services/deploys.ts';
import type { DeployReport, ProgressQuestion, ServiceProgress, StackPart } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags } from '../../flag-values.ts';
import {
  type ProgressState,
  serviceLine,
  stackLine,
  stepProgress,
  waitingServices,
} from '../../format/progress.ts';
import type { SkepCommand } from '../../usage.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { awaitDeploy, isAccepted, listDeploys, readDeploy, reportResult } from '../deploy/result.ts';
import { queryProgress } from '../service/convergence.ts';
import { reportFailedCommands } from '../service/deploy-output.ts';
import { addTaskLogOptions, printTaskLogs, type ServiceLogFlags } from '../service/logs.ts';
import { namedServices, servicesOf } from './inspect.ts';

/** A deploy whose services all run at the timeout gets this long for its result. */
const VERIFY_GRACE_MS = 10_000;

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
  timeoutMs = DEPLOY_TIMEOUT_MS,
): (stack: string, line: string, isVerifying?: boolean) => void {
  const deadlineMs = terminal.nowMs() + timeoutMs;
  return (stack, line, isVerifying = false) => {
    if (terminal.nowMs() < deadlineMs + (isVerifying ? VERIFY_GRACE_MS : 0)) return;
    throw new WaitTimeoutError('DEADLINE_EXCEEDED', `timeout while waiting for the stack ${stack}: ${line}`, {
      help: `it continues in the background; check its state with skep stack ps ${stack}`,
    });
  };
}

interface StackWait {
  readonly checkTime: ReturnType<typeof deadlineOf>;
  readonly isQuiet: boolean;
  /** Absent from managers of earlier releases. */
  readonly deployId?: string | undefined;
}

/** Waits for the deploy of a stack. Throws when it fails, or after the timeout. */
export function awaitStack(
  context: Context,
  stack: string,
  parts: readonly StackPart[],
  wait: StackWait,
): Promise<void> {
  const { deployId: id, isQuiet, checkTime } = wait;
  if (id === undefined) return awaitTasks(context, stack, parts, wait);
  return awaitDeploy(context, {
    id,
    subject: `stack ${stack}`,
    isQuiet,
    checkTime: (line, isVerifying) => checkTime(stack, line, isVerifying),
  });
}

/** Waits until services are running or completed. `stable` has the IDs of those that a deploy has just verified. */
async function awaitTasks(
  context: Context,
  stack: string,
  parts: readonly StackPart[],
  { checkTime, isQuiet }: StackWait,
  stable: ReadonlySet<string> = new Set(),
): Promise<void> {
  const services = parts.filter(
    ({ kind, outcome }) => kind === 'service' && !['left', 'removed'].includes(outcome),
  );
  if (services.length === 0) return;
  const control = context.control();
  const existing = new Map((await control.listServices({})).services.map((service) => [service.id, service]));
  let progress: StackProgress = {
    pending: services.map(({ id, name, outcome, revision }) => {
      const state = { stableSinceMs: stable.has(id) ? 0 : undefined };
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

interface StackState {
  readonly services: readonly Service[];
  readonly deploys: readonly Deploy[];
  /** The deploys that were running during the wait. */
  readonly awaited: readonly Deploy[];
  readonly failure: Deploy | undefined;
}

/**
 * Waits until a deploy of the stack has failed, or none is running. Docker's client makes one for each service. Returns
 * undefined after Ctrl-C.
 */
async function awaitAllDeploys(
  context: Context,
  stack: string,
  { checkTime, isQuiet }: StackWait,
): Promise<StackState | undefined> {
  const awaitedIds = new Set<string>();
  let result: StackState | undefined;
  const check = async (): Promise<OperationState> => {
    const deploys = await listDeploys(context, 'stack', stack);
    const services = await servicesOf(context, stack);
    const failure = standingFailure(deploys, (id) => services.some((service) => service.id === id));
    const open = deploys.filter(({ state }) => state === 'running');
    if (failure !== undefined || open.length === 0) {
      result = { services, deploys, failure, awaited: deploys.filter(({ id }) => awaitedIds.has(id)) };
      return { line: '', isDone: true };
    }
    const reports: DeployReport[] = [];
    for (const { id } of open) {
      awaitedIds.add(id);
      reports.push(await readDeploy(context, id, `a service of the stack ${stack}`));
    }
    const missing = reports.reduce((sum, { running, total }) => sum + total - running, 0);
    const waiting = [...new Set(reports.flatMap(waitingServices))];
    const line = stackLine(Math.max(0, services.length - missing), services.length, waiting, false);
    checkTime(stack, line, missing === 0);
    return { line, isDone: false, isNearlyDone: missing === 0 };
  };
  await awaitDone(context, { name: 'deploy', check, isQuiet });
  return result;
}

/** Waits for the deploys of a stack, and then for its tasks, which may have stopped since. */
export async function waitForStack(context: Context, stack: string, flags: Flags): Promise<void> {
  const isQuiet = booleanFlag(flags, 'quiet') === true;
  const wait = { checkTime: deadlineOf(context, waitTimeoutMsOf(flags)), isQuiet };
  const state = await awaitAllDeploys(context, stack, wait);
  if (state === undefined) return;
  const { services, deploys, awaited, failure } = state;
  if (failure !== undefined) return reportResult(context, failure, isQuiet, reasonText(failure));
  const accepted = awaited.filter(isAccepted);
  for (const deploy of accepted) await reportResult(context, deploy, isQuiet);
  const last = lastDeploys(deploys);
  // These wait for a user to promote another service.
  const begun = services.filter(
    ({ id, turn }) => turn === undefined || last.get(id)?.state !== 'awaiting-promotion',
  );
  const parts = begun.map((service): StackPart => {
    const { id, spec } = service;
    return {
      kind: 'service',
      id,
      name: spec.name,
      outcome: isClearedBy(last.get(id), service) ? 'unchanged' : 'updated',
    };
  });
  await awaitTasks(context, stack, parts, wait, new Set(lastDeploys(accepted).keys()));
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
  const { total } = before;
  const running = total - waiting.length - (before.pending.length - polled.length);
  return {
    pending: all,
    total,
    running,
    failure: failures.join('; '),
    line: stackLine(running, total, waiting, all.length === 0),
  };
}
