import type { Service } from '../../../lib/domain/objects.ts';
import { describeError } from '../../../lib/errors.ts';
import { isSameButForReplicas } from '../../../lib/services/autoscale.ts';
import { DEPLOY_TIMEOUT_MS } from '../../../lib/services/deploys.ts';
import type { StackPart } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { isAccepted } from '../deploy/result.ts';
import { managerWithout } from '../earlier-releases/managers.ts';
import { prepareUndo, type Undo } from '../earlier-releases/undo-push.ts';
import { withCommit } from './with-commit.ts';

export interface Push {
  readonly commit: string;
  /** Throws if the deploy must not begin any more. */
  readonly requireWanted: () => void;
  /** Reports whether the branch contained a commit before the push. */
  readonly isInBranch: (commit: string) => Promise<boolean>;
}

/** Runs the deploy of a push. If it fails, git keeps the previous commit, so the leader has to take it back. */
export async function orRollBack(
  context: Context,
  push: Push,
  deploy: (context: Context) => Promise<void>,
): Promise<void> {
  const warn = (text: string) => context.terminal.writeError(`Warning: ${text}\n`);
  let before: readonly Service[] = [];
  let undo: Undo | undefined;
  let parts: readonly StackPart[] = [];
  let deployId: string | undefined;
  const beforeChange = async () => {
    before = (await context.control().listServices({})).services;
    if ((await managerWithout(context, 'deploys')) !== undefined) undo = await prepareUndo(context, before);
    push.requireWanted();
    return undo === undefined ? { rollbackOnFailure: { timeoutMs: DEPLOY_TIMEOUT_MS } } : {};
  };
  const onStored = (stored: readonly StackPart[], id: string | undefined) => {
    parts = stored;
    deployId = id;
  };
  try {
    await deploy(withCommit(context, { commit: push.commit, beforeChange, onStored }));
  } catch (thrown) {
    // The branch has to get a commit that runs, whatever went wrong after its deploy.
    if (deployId !== undefined && (await hasSucceeded(context, deployId))) return warn(describeError(thrown));
    await undo?.(parts);
    for (const earlier of before.filter(({ id }) => parts.some((part) => part.id === id))) {
      await reportStrayCommit(context, push, earlier).catch((unread: unknown) =>
        warn(`the commit of service ${earlier.spec.name} is unknown: ${describeError(unread)}`),
      );
    }
    throw thrown;
  }
}

async function hasSucceeded(context: Context, reference: string): Promise<boolean> {
  try {
    return isAccepted((await context.control().getDeploy({ reference })).deploy);
  } catch (thrown) {
    context.terminal.writeError(
      `Warning: the result of the deploy is unknown: ${describeError(thrown)}; the managers finish it or take it back\n`,
    );
    return false;
  }
}

/** Warns if the service still has the version of an earlier push that git has not accepted. */
async function reportStrayCommit(context: Context, { isInBranch }: Push, earlier: Service): Promise<void> {
  const control = context.control();
  const { id: reference, spec, updatedAtMs } = earlier;
  const { revisions } = await control.listRevisions({ reference });
  const commit = revisions.findLast(({ askedAtMs }) => askedAtMs <= updatedAtMs)?.commit;
  if (commit === undefined || (await isInBranch(commit))) return;
  if (!isSameButForReplicas(spec, (await control.getService({ reference })).spec)) return;
  context.terminal.writeError(
    `Warning: service ${spec.name} keeps the version of commit ${commit.slice(0, 7)} from an earlier push, which the ` +
      `branch does not contain; push a commit that works, or use skep service rollback ${spec.name}\n`,
  );
}
