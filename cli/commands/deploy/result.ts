import type { Deploy } from '../../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { reasonText, versionsText } from '../../../lib/services/deploy-results.ts';
import { awaitedParts } from '../../../lib/services/deploys.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { DeployReport } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { stackLine, waitingServices } from '../../format/progress.ts';
import { awaitDone, type OperationState } from '../await-done.ts';
import { reportCommandsOfRevision, reportFailedCommands } from '../service/deploy-output.ts';

/** An automatic rollback that takes longer continues after the command has ended. */
export const MAX_ROLLBACK_MS = 2 * MINUTE_MS;

export function isAccepted({ state }: Deploy): boolean {
  return state === 'succeeded' || state === 'awaiting-promotion';
}

/** `subject` names what the deploy belongs to, such as `stack shop`. */
export async function readDeploy(context: Context, id: string, subject: string): Promise<DeployReport> {
  try {
    return await context.control().getDeploy({ reference: id });
  } catch (thrown) {
    if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
    throw new SkepError('NOT_FOUND', `${subject} was removed while waiting for its tasks`, { cause: thrown });
  }
}

/** Managers of earlier releases have none. */
export async function listDeploys(
  context: Context,
  of: Deploy['scope'],
  reference: string,
): Promise<readonly Deploy[]> {
  try {
    return (await context.control().listDeploys({ of, reference })).deploys;
  } catch (thrown) {
    if (hasCode(thrown, 'UNIMPLEMENTED')) return [];
    throw thrown;
  }
}

function printWarnings({ terminal }: Context, { warnings }: Deploy): void {
  for (const warning of warnings) terminal.writeError(`Warning: ${warning}\n`);
}

async function reportCommands(context: Context, deploy: Deploy): Promise<void> {
  const control = context.control();
  const ids = awaitedParts(deploy).flatMap(({ id, change, isCause }) =>
    change === 'unchanged' && isCause !== true ? [] : id,
  );
  const [reference] = ids;
  if (reference === undefined) return;
  try {
    if (deploy.rollbackId !== undefined) {
      for (const part of deploy.parts)
        if (part.isCause === true) await reportCommandsOfRevision(context, part);
      return;
    }
    const services =
      ids.length === 1
        ? [await control.getService({ reference })]
        : (await control.listServices({})).services;
    await reportFailedCommands(
      context,
      services.filter(({ id }) => ids.includes(id)),
    );
  } catch (thrown) {
    // The result stands without this output.
    if (!(thrown instanceof SkepError)) throw thrown;
  }
}

/** Only reports its problems, because the failure of the deploy must stay the error of the command. */
async function awaitRollback(context: Context, failed: Deploy, id: string, isQuiet: boolean): Promise<void> {
  const { terminal } = context;
  const deadlineMs = terminal.nowMs() + MAX_ROLLBACK_MS;
  const check = async (): Promise<OperationState> => {
    const report = await context.control().getDeploy({ reference: id });
    const { deploy } = report;
    if (deploy.state === 'running') {
      const waiting = shortList(waitingServices(report));
      const line = waiting === '' ? 'rolling back' : `rolling back; waiting for ${waiting}`;
      if (terminal.nowMs() < deadlineMs) return { line, isDone: false, isNearlyDone: waiting === '' };
      throw new SkepError(
        'DEADLINE_EXCEEDED',
        `after ${MAX_ROLLBACK_MS / MINUTE_MS} minutes, it is still ${line}`,
      );
    }
    printWarnings(context, deploy);
    if (!isAccepted(deploy)) throw new SkepError('FAILED_PRECONDITION', reasonText(deploy));
    if (deploy.state === 'awaiting-promotion')
      throw new SkepError('FAILED_PRECONDITION', 'a later update awaits skep service promote');
    terminal.writeError(`Deploy ${failed.number} was rolled back; migrations and data are not taken back\n`);
    return { line: 'the rollback is complete', isDone: true };
  };
  await awaitDone(context, { name: 'rollback', check, isQuiet }).catch((thrown: unknown) => {
    const help = `skep ${failed.scope} ps ${failed.scope === 'stack' ? failed.stack : failed.parts[0]?.name}`;
    terminal.writeError(
      `Warning: the rollback is not complete: ${describeError(thrown)}; check it with ${help}\n`,
    );
  });
}

/** Reports a deploy that no longer runs. If it has failed, waits for its automatic rollback, and throws `message`. */
export async function reportResult(
  context: Context,
  deploy: Deploy,
  isQuiet: boolean,
  message = deploy.message,
): Promise<void> {
  const { terminal } = context;
  const { number, rollbackId, help } = deploy;
  await reportCommands(context, deploy);
  printWarnings(context, deploy);
  if (deploy.state === 'awaiting-promotion' && deploy.scope === 'stack')
    terminal.writeError(
      `Deploy ${number} awaits skep service promote; dependent services and removals follow then\n`,
    );
  if (isAccepted(deploy)) return;
  const versions = versionsText(deploy);
  if (versions !== '') terminal.writeError(`Deploy ${number} has stopped; ${versions}\n`);
  if (rollbackId !== undefined) await awaitRollback(context, deploy, rollbackId, isQuiet);
  throw new SkepError('FAILED_PRECONDITION', message, rollbackId === undefined ? { help } : {});
}

interface DeployWait {
  readonly id: string;
  /** See {@link readDeploy}. */
  readonly subject: string;
  readonly isQuiet: boolean;
  /** Gets the progress, and throws when the user's time is up. */
  readonly checkTime?: (line: string, isVerifying: boolean) => void;
}

/** Waits for a deploy, with a line for each change of its progress, and reports its result. */
export async function awaitDeploy(
  context: Context,
  { id, subject, isQuiet, checkTime }: DeployWait,
): Promise<void> {
  let result: Deploy | undefined;
  const check = async (): Promise<OperationState> => {
    const report = await readDeploy(context, id, subject);
    const { deploy, running, total } = report;
    if (deploy.state !== 'running') {
      result = deploy;
      return { line: isAccepted(deploy) ? stackLine(total, total, [], true) : '', isDone: true };
    }
    const line = stackLine(running, total, waitingServices(report), false);
    // The leader ends a deploy that has a limit.
    if (deploy.timeoutMs === undefined) checkTime?.(line, running === total);
    return { line, isDone: false, isNearlyDone: running === total };
  };
  await awaitDone(context, { name: 'deploy', check, isQuiet });
  if (result !== undefined) await reportResult(context, result, isQuiet);
}
