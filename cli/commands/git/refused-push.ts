import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { withStateOf } from '../../../lib/services/autoscale.ts';
import { changedContents, withContentsExcept } from '../../../lib/services/file-versions.ts';
import { keepsChanges } from '../../../lib/services/kept-changes.ts';
import { pauseReasonOf } from '../../../lib/services/previous-version.ts';
import type { StackPart } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';
import { withCommit } from './with-commit.ts';

/** What a push has done to one service. */
interface PushedService {
  readonly earlier: Service;
  readonly current: Service;
  /** The revision of the push. Absent if the service only follows its files, or the managers do not tell. */
  readonly revision: number | undefined;
  /** The secrets and configs to which the push gave new content. */
  readonly fileIds: readonly string[];
}

/** Runs the deploy of a push. If it fails, git keeps the previous commit, so its changes of services are taken back. */
export async function orRollBack(
  context: Context,
  commit: string,
  deploy: (context: Context) => Promise<void>,
): Promise<void> {
  const control = context.control();
  let before: readonly Service[] = [];
  const parts: StackPart[] = [];
  const beforeChange = async () => {
    before = (await control.listServices({})).services;
  };
  try {
    await deploy(withCommit(context, { commit, beforeChange, onChanged: (part) => parts.push(part) }));
  } catch (thrown) {
    await takeBack(context, before, parts);
    throw thrown;
  }
}

/** Only reports its problems, because the error of the deploy must stay the one that is thrown. */
async function takeBack(
  context: Context,
  before: readonly Service[],
  parts: readonly StackPart[],
): Promise<void> {
  const control = context.control();
  const files = parts.filter(
    ({ kind, outcome }) => (kind === 'secret' || kind === 'config') && outcome === 'updated',
  );
  const fileIds = files.map(({ id }) => id);
  for (const current of await currentServices(context, parts)) {
    const part = parts.find(({ id }) => id === current.id);
    const earlier = before.find(({ id }) => id === current.id);
    const report = (note: string) => context.terminal.writeError(`Service ${current.spec.name} ${note}\n`);
    if (earlier === undefined) {
      if (part !== undefined) report('is new, and stays');
      continue;
    }
    const pushed = { earlier, current, revision: part?.revision, fileIds };
    // Services outside the stack file follow its secrets and configs too.
    if (part === undefined ? !hasPushedContent(pushed) : isRestored(pushed, current.spec)) continue;
    report(
      await rollBack(control, pushed).catch(
        (thrown: unknown) => `keeps the version of this push: ${describeError(thrown)}`,
      ),
    );
  }
  for (const { kind, name } of files) {
    context.terminal.writeError(
      `Warning: the newest version of the ${kind} ${name} is that of this push; a service that adds it gets that one\n`,
    );
  }
}

async function currentServices(context: Context, parts: readonly StackPart[]): Promise<readonly Service[]> {
  if (parts.length === 0) return [];
  try {
    return (await context.control().listServices({})).services;
  } catch (thrown) {
    const names = parts.flatMap(({ kind, name }) => (kind === 'service' ? name : []));
    context.terminal.writeError(
      `Nothing was rolled back, because the services cannot be listed: ${describeError(thrown)}\n` +
        `These may keep the version of this push; use skep service rollback: ${names.join(' ')}\n`,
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

/** Returns what became of the service. */
async function rollBack(control: ControlClient, pushed: PushedService): Promise<string> {
  const { id: reference, updateStatus } = pushed.current;
  const note = 'returns to its previous version';
  if (updateStatus?.state.startsWith('rollback') === true && !hasPushedContent(pushed)) return note;
  if (await isReplaced(control, pushed)) {
    const content = hasPushedContent(pushed) ? ', with secrets or configs of this push' : '';
    return `is not rolled back: it keeps the change that replaced this push${content}`;
  }
  const request = { reference, version: 0, undoneFiles: { ids: pushed.fileIds } };
  const number = await revisionToRestore(control, pushed);
  if (number === undefined) await control.updateService({ ...request, rollback: true });
  else await control.rollBackService({ ...request, number });
  return note;
}
