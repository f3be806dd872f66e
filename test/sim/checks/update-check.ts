import assert from 'node:assert/strict';
import type { Service, Task } from '../../../lib/domain/objects.ts';
import { isWanted } from '../../../lib/domain/objects.ts';
import { DEFAULT_COMMAND_TIMEOUT_MS } from '../../../lib/services/deploy-commands.ts';
import { hasFailed } from '../../../lib/services/restart-rule.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { isMigration } from '../cluster/versions.ts';

/* Two promises of docs/run/updates.md that hold whatever else users change while a version is on its way. */

/** A version whose update has begun, and has no result yet. */
interface Update {
  readonly specVersion: number;
  /** A new task that has failed within the monitor time. */
  failedTaskId?: string;
  /** The task of its command before the deploy, while nothing but the managers could interrupt it. */
  commandTaskId?: string | undefined;
  /** True if an earlier version ran the same image. Its tasks may be deleted before the command ends. */
  isKnownImage?: boolean;
}

function hasFailedEarly({ spec }: Service, task: Task): boolean {
  const ranMs = task.statusAppliedAtMs - (task.runningSinceMs ?? task.statusAppliedAtMs);
  return hasFailed(task) && ranMs < spec.update.monitorMs;
}

/** No task of a version is created while its command runs. */
function checkCommand(view: StoreView, { id, spec, deployment }: Service, update: Update): void {
  update.commandTaskId ??= view
    .tasksOfService(deployment?.jobId ?? '')
    .find(
      (task) => task.specVersion === deployment?.jobVersion && isMigration(task.spec) && isWanted(task),
    )?.id;
  const command = view.tasks.get(update.commandTaskId ?? '');
  const node = view.nodes.get(command?.nodeId ?? '');
  const isSafe = node?.status.state === 'ready' && node.spec.availability !== 'drain';
  if (command?.status.state !== 'RUNNING' || command.madeRoomFor !== undefined || !isSafe) {
    update.commandTaskId = undefined;
    return;
  }
  const untilMs = command.createdAtMs + DEFAULT_COMMAND_TIMEOUT_MS;
  const tasks = view
    .tasksOfService(id)
    .filter((task) => task.spec.container.image === command.spec.container.image);
  const isEarly = (task: Task) => task.specVersion === update.specVersion && task.createdAtMs < untilMs;
  update.isKnownImage ||= !tasks.every(isEarly);
  assert.ok(
    tasks.length === 0 || update.isKnownImage,
    `updates: ${spec.name} gets a new task while its command is running`,
  );
}

/** `madeByUpdate` has the IDs of the tasks with which rolling updates have replaced others. */
export function createUpdateCheck(madeByUpdate: ReadonlySet<string>) {
  const updates = new Map<string, Update>();
  /** The last version of each service whose update has had a result. */
  const judged = new Map<string, number>();
  return {
    /** Called with each service that is stored. */
    noteStored({ id, specVersion, updateStatus, spec }: Service): void {
      const state = updateStatus?.state;
      const isStopped = state !== undefined && state !== 'updating' && state !== 'completed';
      if (isStopped) judged.set(id, specVersion);
      if (isStopped || updates.get(id)?.specVersion !== specVersion) updates.delete(id);
      const isNew = state === 'updating' && !updates.has(id) && judged.get(id) !== specVersion;
      if (isNew && spec.mode.kind === 'replicated') updates.set(id, { specVersion });
    },
    /** Called after each entry. Throws if a rule is broken. */
    check(view: StoreView): void {
      for (const [id, update] of updates) {
        const service = view.services.get(id);
        if (service === undefined) continue;
        checkCommand(view, service, update);
        const failed = view.tasks.get(update.failedTaskId ?? '');
        const tasks = view.tasksOfService(id).filter(({ specVersion }) => specVersion === update.specVersion);
        const state = service.updateStatus?.state;
        // A stand-in runs before the managers hear of the failure.
        const isReplaced = tasks.some(
          (task) =>
            task.slot === failed?.slot &&
            task.status.state === 'RUNNING' &&
            isWanted(task) &&
            task.createdAtMs >= failed.statusAppliedAtMs,
        );
        assert.ok(
          failed === undefined || failed.desiredState === 'REMOVE' || (state !== 'completed' && !isReplaced),
          `updates: ${service.spec.name} goes on although its new task ${failed?.id} has failed`,
        );
        const early = tasks.find((task) => madeByUpdate.has(task.id) && hasFailedEarly(service, task));
        if (early !== undefined) update.failedTaskId = early.id;
        if (state !== 'completed') continue;
        updates.delete(id);
        judged.set(id, update.specVersion);
      }
    },
  };
}
