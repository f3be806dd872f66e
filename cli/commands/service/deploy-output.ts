import type { DeployPart, Service, Task } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { taskName } from '../../../lib/identifiers.ts';
import { commandProblem } from '../../../lib/services/deploy-commands.ts';
import { taskReason } from '../../../lib/services/task-reason.ts';
import type { Context } from '../../context.ts';

const LAST_LINES = 10;
/** The maximum time for reading the output of a failed task. */
const MAX_WAIT_MS = 5_000;

function tasksOf(context: Context, service: string): Promise<readonly Task[]> {
  const filter = { serviceReferences: [service], nodeReferences: [], desiredRunning: false };
  return context
    .control()
    .listTasks(filter)
    .then(({ tasks }) => tasks);
}

async function lastLines(context: Context, taskId: string): Promise<readonly string[]> {
  const lines: string[] = [];
  const request = {
    selector: { serviceIds: [], taskIds: [taskId] },
    options: { follow: false, tail: LAST_LINES },
  };
  const signal = AbortSignal.timeout(MAX_WAIT_MS);
  for await (const message of context.control().logs(request, { signal })) {
    for (const { data } of message.lines) lines.push(Buffer.from(data).toString('utf8').trimEnd());
    if (message.warning !== '' && lines.length === 0) throw new SkepError('UNAVAILABLE', message.warning);
  }
  return lines;
}

async function printLastLines({ terminal }: Context, read: () => Promise<readonly string[]>): Promise<void> {
  try {
    const lines = await read();
    for (const line of lines) terminal.writeError(`  | ${line}\n`);
    if (lines.length === 0) terminal.writeError('  it printed nothing\n');
  } catch (thrown) {
    if (!(thrown instanceof SkepError)) throw thrown;
    terminal.writeError(`  its output is not available: ${thrown.message}\n`);
  }
}

/** A deploy stops waiting after this many failed tasks, because a new service would restart them forever. */
const MAX_FAILURES = 3;
/** The same timeout as the default of `stack deploy`. */
const MAX_DEPLOY_MS = 10 * 60_000;

/**
 * Runs `deploy`, which must call `check` while it waits for the service. When the deploy fails or times out, or its
 * tasks fail repeatedly, prints the last log lines of the newest failed task and throws.
 */
export async function withOutputOfFailure(
  context: Context,
  before: Service | undefined,
  deploy: (check: (serviceId: string) => Promise<void>) => Promise<void>,
): Promise<void> {
  const earlierTaskIds = new Set(
    (before === undefined ? [] : await tasksOf(context, before.id)).map(({ id }) => id),
  );
  const failed = new Map<string, Task>();
  let id = before?.id;
  let deadlineMs: number | undefined;
  const recordFailures = async (serviceId: string): Promise<void> => {
    for (const task of await tasksOf(context, serviceId)) {
      if (!earlierTaskIds.has(task.id) && task.status.state === 'FAILED') failed.set(task.id, task);
    }
  };
  const check = async (serviceId: string): Promise<void> => {
    id = serviceId;
    await recordFailures(serviceId);
    const nowMs = context.terminal.nowMs();
    deadlineMs ??= nowMs + MAX_DEPLOY_MS;
    if (nowMs >= deadlineMs) {
      throw new SkepError('DEADLINE_EXCEEDED', 'the service is still not running after 10 minutes', {
        help: 'skep service ps shows the reason',
      });
    }
    const [anyFailed] = failed.values();
    if (anyFailed === undefined || failed.size < MAX_FAILURES) return;
    const message = `service ${anyFailed.serviceName} does not start: ${taskReason(anyFailed)}`;
    throw new SkepError('FAILED_PRECONDITION', message, { help: 'the managers keep trying to start it' });
  };
  try {
    await deploy(check);
  } catch (thrown) {
    // The last task may have failed since the last check.
    if (id !== undefined) await recordFailures(id).catch(() => undefined);
    const newest = [...failed.values()].sort((left, right) => right.createdAtMs - left.createdAtMs)[0];
    if (newest !== undefined) {
      context.terminal.writeError(`Output of ${taskName(newest)}:\n`);
      await printLastLines(context, () => lastLines(context, newest.id));
    }
    throw thrown;
  }
}

/** Reports each failed `--before-deploy` or `--after-deploy` command, with the last lines of its output. */
export async function reportFailedCommands(context: Context, services: readonly Service[]): Promise<void> {
  const { terminal } = context;
  for (const { spec, deployment } of services) {
    const { result, jobId } = deployment ?? {};
    const problem = result && commandProblem(result);
    if (problem === undefined || jobId === undefined) continue;
    terminal.writeError(`${spec.name}: ${problem}\n`);
    await printLastLines(context, async () => {
      // The newest task of the job may be one that replaced the command's task, and never started.
      const taskId = result?.taskId ?? (await tasksOf(context, jobId))[0]?.id;
      return taskId === undefined ? [] : lastLines(context, taskId);
    });
  }
}

/** Like {@link reportFailedCommands}, for a version that has been taken back. */
export async function reportCommandsOfRevision(
  context: Context,
  { id, name, revision }: DeployPart,
): Promise<void> {
  const { revisions } = await context.control().listRevisions({ reference: id });
  for (const result of revisions.find(({ number }) => number === revision)?.course?.commands ?? []) {
    const { taskId } = result;
    const problem = commandProblem(result);
    if (problem === undefined) continue;
    context.terminal.writeError(`${name}: ${problem}\n`);
    if (taskId !== undefined) await printLastLines(context, () => lastLines(context, taskId));
  }
}
