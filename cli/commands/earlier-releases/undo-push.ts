import {
  type EndedSlot,
  isWanted,
  type Service,
  type ServiceSpec,
  type Task,
} from '../../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import { withStateOf } from '../../../lib/services/autoscale.ts';
import { changedContents, withContentsExcept } from '../../../lib/services/file-versions.ts';
import { keepsChanges } from '../../../lib/services/kept-changes.ts';
import { pauseReasonOf } from '../../../lib/services/previous-version.ts';
import { hasFailed, mayRestart } from '../../../lib/services/restart-rule.ts';
import { MINUTE_MS } from '../../../lib/text/units.ts';
import type { StackPart } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';
import { serviceLine } from '../../format/progress.ts';
import { awaitDone } from '../await-done.ts';
import { MAX_ROLLBACK_MS } from '../deploy/result.ts';
import { queryProgress } from '../service/convergence.ts';

/** What a push has done to one service. */
interface PushedService {
  readonly earlier: Service;
  readonly current: Service;
  /** The revision of the push. Absent if the service only follows its files, or the managers do not tell. */
  readonly revision: number | undefined;
  /** The secrets and configs to which the push gave new content. */
  readonly fileIds: readonly string[];
  readonly endedSlots: readonly EndedSlot[];
}

/** The services before a push changed them. */
interface Earlier {
  readonly services: readonly Service[];
  /** The tasks of the services whose programs may end for good. */
  readonly tasks: readonly Task[];
}

/** What became of a service of a refused push. */
interface Fate {
  readonly note: string;
  readonly isReturning: boolean;
}

async function readEarlier(control: ControlClient, services: readonly Service[]): Promise<Earlier> {
  const tasks: Task[] = [];
  for (const { id, spec } of services) {
    if (spec.task.restart.condition === 'any' || scheduleOf(spec) !== undefined) continue;
    try {
      const filter = { serviceReferences: [id], nodeReferences: [], desiredRunning: false };
      tasks.push(...(await control.listTasks(filter)).tasks);
    } catch (thrown) {
      if (!hasCode(thrown, 'NOT_FOUND')) throw thrown;
    }
  }
  return { services, tasks };
}

/** Returns the slots in which the current version of the service has ended, and is not started again. */
function endedSlotsOf({ id, specVersion }: Service, tasks: readonly Task[]): readonly EndedSlot[] {
  const own = tasks.filter((task) => task.serviceId === id && task.desiredState !== 'REMOVE');
  return [...Map.groupBy(own, ({ slot, nodeId }) => slot || nodeId).values()].flatMap((ofSlot) => {
    const ended = ofSlot.filter((task) => task.specVersion === specVersion && !mayRestart(task));
    const last = ended.find((task) => !hasFailed(task)) ?? ended[0];
    if (last === undefined || ofSlot.some((task) => isWanted(task) && mayRestart(task))) return [];
    const { slot, nodeId, status } = last;
    return { slot, nodeId, ...(hasFailed(last) ? { error: status.error ?? status.message } : {}) };
  });
}

/** Takes back the stored parts of a push, and waits for that. */
export type Undo = (parts: readonly StackPart[]) => Promise<void>;

/** Notes the state before a push, for managers that store no deploys and so cannot take one back. */
export async function prepareUndo(context: Context, services: readonly Service[]): Promise<Undo> {
  const before = await readEarlier(context.control(), services);
  return async (parts) => {
    const changed = parts.filter(({ outcome }) => outcome === 'created' || outcome === 'updated');
    await awaitReturn(context, await takeBack(context, before, changed));
  };
}

/**
 * Returns the services that are on their way back. Only reports its problems, because the error of the deploy must stay
 * the one that is thrown.
 */
async function takeBack(
  context: Context,
  before: Earlier,
  parts: readonly StackPart[],
): Promise<readonly Service[]> {
  const control = context.control();
  const files = parts.filter(
    ({ kind, outcome }) => (kind === 'secret' || kind === 'config') && outcome === 'updated',
  );
  const fileIds = files.map(({ id }) => id);
  const returning: Service[] = [];
  for (const current of await currentServices(context, parts)) {
    const part = parts.find(({ id }) => id === current.id);
    const earlier = before.services.find(({ id }) => id === current.id);
    const report = (note: string) => context.terminal.writeError(`Service ${current.spec.name} ${note}\n`);
    if (earlier === undefined) {
      if (part !== undefined) report('is new, and stays');
      continue;
    }
    const endedSlots = endedSlotsOf(earlier, before.tasks);
    const pushed = { earlier, current, revision: part?.revision, fileIds, endedSlots };
    // Services outside the stack file follow its secrets and configs too.
    if (part === undefined && !hasPushedContent(pushed)) continue;
    if (part !== undefined && isRestored(pushed, current.spec)) {
      if (current.updateStatus?.state === 'rollback_started') returning.push(current);
      continue;
    }
    const { note, isReturning } = await rollBack(control, pushed).catch((thrown: unknown) => ({
      note: `keeps the version of this push: ${describeError(thrown)}`,
      isReturning: false,
    }));
    report(note);
    if (isReturning) returning.push(current);
  }
  for (const { kind, name } of files) {
    context.terminal.writeError(
      `Warning: the newest version of the ${kind} ${name} is that of this push; a service that adds it gets that one\n`,
    );
  }
  return returning;
}

/** Waits until the rollbacks have ended, and reports the services whose previous version does not run. */
async function awaitReturn(context: Context, services: readonly Service[]): Promise<void> {
  if (services.length === 0) return;
  const { terminal } = context;
  const deadlineMs = terminal.nowMs() + MAX_ROLLBACK_MS;
  const pending = new Map(services.map(({ id, spec }) => [id, spec.name]));
  let isFailed = false;
  const check = async () => {
    const questions = [...pending.keys()].map((serviceId) => ({ serviceId, operation: 'rollback' }) as const);
    const answers = await queryProgress(context.control(), questions);
    const waiting: string[] = [];
    for (const [id, name] of pending) {
      const progress = answers.find(({ serviceId }) => serviceId === id);
      if (progress?.outcome === 'waiting') waiting.push(serviceLine(name, progress));
      else pending.delete(id);
      if (progress?.outcome !== 'failed' || progress.running === progress.desired) continue;
      isFailed = true;
      terminal.writeError(`Warning: the previous version of ${name} does not run: ${progress.message}\n`);
    }
    if (waiting.length === 0)
      return { line: isFailed ? 'the rollback has failed' : 'the rollback is complete', isDone: true };
    if (terminal.nowMs() < deadlineMs)
      return { line: `rolling back; waiting for ${shortList(waiting)}`, isDone: false };
    const message = `after ${MAX_ROLLBACK_MS / MINUTE_MS} minutes, it still waits for ${shortList(waiting)}`;
    throw new SkepError('DEADLINE_EXCEEDED', message);
  };
  await awaitDone(context, { name: 'rollback', check }).catch((thrown: unknown) => {
    const help = `check it with skep service ps ${[...pending.values()].join(' ')}`;
    terminal.writeError(`Warning: the rollback is not complete: ${describeError(thrown)}; ${help}\n`);
  });
}

async function currentServices(context: Context, parts: readonly StackPart[]): Promise<readonly Service[]> {
  if (parts.length === 0) return [];
  try {
    return (await context.control().listServices({})).services;
  } catch (thrown) {
    const names = parts.flatMap(({ kind, name }) => (kind === 'service' ? name : []));
    context.terminal.writeError(
      `Nothing was rolled back, because the services cannot be listed: ${describeError(thrown)}\n` +
        `These may keep the version of this push; use skep service rollback for each: ${names.join(' ')}\n`,
    );
    return [];
  }
}

function hasPushedContent({ earlier, current, fileIds }: PushedService): boolean {
  return changedContents(earlier.spec.task, current.spec.task).some((id) => fileIds.includes(id));
}

/** Reports whether `spec` is the one before the push, except for content that others have changed since. */
function isRestored({ earlier, fileIds }: PushedService, spec: ServiceSpec): boolean {
  const task = withContentsExcept(spec.task, earlier.spec.task, fileIds);
  return isSameData(withStateOf(spec, { ...earlier.spec, task }), spec);
}

/** Reports whether a rollback would undo the version of someone else instead of that of the push. */
async function isReplaced(control: ControlClient, pushed: PushedService): Promise<boolean> {
  const { earlier, current, revision } = pushed;
  if (revision === undefined) return false;
  const { spec = current.spec } = await control.getRevision({ reference: current.id, number: revision });
  return !keepsChanges(earlier.spec.task, spec.task, current.spec.task);
}

/**
 * Returns the revision before the push, unless an ordinary rollback is right. That one skips a version that has not
 * run yet, such as that of a job before its next run, and after a later change it only undoes that change.
 */
async function revisionToRestore(control: ControlClient, pushed: PushedService): Promise<number | undefined> {
  const { earlier, current } = pushed;
  const { id: reference, previousSpec } = current;
  if (pauseReasonOf(earlier) !== undefined && !hasPushedContent(pushed)) return undefined;
  if (previousSpec !== undefined && isRestored(pushed, { ...previousSpec, mode: earlier.spec.mode }))
    return undefined;
  const { revisions } = await control.listRevisions({ reference });
  for (const { number } of revisions.slice(0, -1).reverse()) {
    const { spec } = await control.getRevision({ reference, number });
    if (spec !== undefined && isRestored(pushed, spec)) return number;
  }
  return undefined;
}

async function rollBack(control: ControlClient, pushed: PushedService): Promise<Fate> {
  const { current, fileIds, endedSlots } = pushed;
  const note = 'returns to its previous version';
  if (current.updateStatus?.state.startsWith('rollback') === true && !hasPushedContent(pushed))
    return { note, isReturning: true };
  if (await isReplaced(control, pushed)) {
    const content = hasPushedContent(pushed) ? ', with secrets or configs of this push' : '';
    return {
      note: `is not rolled back: it keeps the change that replaced this push${content}`,
      isReturning: false,
    };
  }
  const request = {
    reference: current.id,
    version: 0,
    undoneFiles: { ids: fileIds },
    endedSlots: { items: endedSlots },
  };
  const number = await revisionToRestore(control, pushed);
  if (number === undefined) await control.updateService({ ...request, rollback: true });
  else await control.rollBackService({ ...request, number });
  // A leader of an earlier release tells no revision, and ignores the ended slots.
  const keepsEnded = endedSlots.length > 0 && pushed.revision !== undefined;
  return {
    note: keepsEnded ? `${note}, whose ended tasks do not run again` : note,
    isReturning: true,
  };
}
