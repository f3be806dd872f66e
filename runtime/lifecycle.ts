import { setTimeout as sleep } from 'node:timers/promises';
import { describeError, failedPrecondition, SkepError, tryOr } from '../lib/errors.ts';
import { runUntilExit } from '../platform/run-program.ts';
import { isFrozen, processesOf, removeGroups, setFrozen } from './control-groups.ts';
import type { BundleHook } from './core/bundle-reader.ts';
import { type ContainerRecord, checkId, describeToHooks } from './core/container-record.ts';
import { isAlive, openGate, readRecord, removeStateFolder, statusOf } from './state-folder.ts';

export interface Runtime {
  readonly root: string;
  readonly keeperPath: string;
  /** The caller's soft limit on open files, from before Node.js raised it; null if unknown. */
  readonly openFiles: number | null;
  readonly warn: (message: string) => void;
}

const SIGKILL = 9;
const KILL_TIMEOUT_MS = 10_000;
const POLL_MS = 5;

/** Starts the program of a created container. Throws FAILED_PRECONDITION in any other state. */
export async function startContainer(runtime: Runtime, id: string | undefined): Promise<void> {
  const record = await readRecord(runtime.root, checkId(id));
  const status = await statusOf(runtime.root, record);
  if (status !== 'created') throw failedPrecondition(`cannot start a container in the ${status} state`);
  await openGate(runtime.root, record.id);
  await runLateHooks('poststart', record.poststart, describeToHooks(record, 'running'), runtime.warn);
}

function send(pid: number, signal: number): boolean {
  return tryOr(() => process.kill(pid, signal), false);
}

/** Signals the first process, or every process if `all` is set. Throws FAILED_PRECONDITION if it is not running. */
export async function signalContainer(
  runtime: Runtime,
  id: string | undefined,
  signal: number,
  all: boolean,
): Promise<void> {
  const record = await readRecord(runtime.root, checkId(id));
  const alive = await isAlive(record);
  if (!all && !alive) throw failedPrecondition('container not running');
  if (!all) send(record.pid, signal);
  else for (const pid of await processesOf(record.groupFolders)) send(pid, signal);
  // A frozen process cannot exit, so thaw the container.
  if (signal === SIGKILL && (await isFrozen(record.groupFolders)))
    await setFrozen(record.groupFolders, false);
}

/** Kills until no process is left. Throws DEADLINE_EXCEEDED. */
export async function killAll(record: ContainerRecord): Promise<void> {
  const deadline = performance.now() + KILL_TIMEOUT_MS;
  for (;;) {
    const pids = await processesOf(record.groupFolders);
    const alive = await isAlive(record);
    if (pids.length === 0 && !alive) return;
    if (alive) send(record.pid, SIGKILL);
    for (const pid of pids) send(pid, SIGKILL);
    if (await isFrozen(record.groupFolders)) await setFrozen(record.groupFolders, false);
    if (performance.now() > deadline)
      throw new SkepError('DEADLINE_EXCEEDED', `container ${record.id} is still running after it was killed`);
    await sleep(POLL_MS);
  }
}

/** Removes a stopped or created container; with `force` any container, even a missing one. */
export async function deleteContainer(
  runtime: Runtime,
  requestedId: string | undefined,
  force: boolean,
): Promise<void> {
  const id = checkId(requestedId);
  let record: ContainerRecord;
  try {
    record = await readRecord(runtime.root, id);
  } catch (error) {
    if (!force) throw error;
    await removeStateFolder(runtime.root, id);
    return;
  }
  const status = await statusOf(runtime.root, record);
  if (!force && status !== 'stopped' && status !== 'created')
    throw failedPrecondition(`cannot delete container ${id} that is not stopped: ${status}`);
  // Without a new PID namespace, processes can outlive the first one.
  await killAll(record);
  await removeGroups(record.groupFolders);
  await removeStateFolder(runtime.root, id);
  await runLateHooks('poststop', record.poststop, describeToHooks(record, 'stopped'), runtime.warn);
}

async function runHook(kind: string, hook: BundleHook, state: object): Promise<void> {
  const environment = hook.env.map((variable): [string, string] => {
    const equals = variable.indexOf('=');
    return equals < 0 ? [variable, ''] : [variable.slice(0, equals), variable.slice(equals + 1)];
  });
  const options = {
    argv0: hook.args[0] ?? hook.path,
    env: Object.fromEntries(environment),
    input: JSON.stringify(state),
    ...(hook.timeout === null ? {} : { timeoutMs: hook.timeout * 1_000 }),
  };
  const failure = (reason: string, cause?: unknown) =>
    failedPrecondition(`${kind} hook ${hook.path}: ${reason}`, { cause });
  const { code, signal, stdout, stderr } = await runUntilExit(hook.path, hook.args.slice(1), options).catch(
    (cause: unknown) => {
      throw failure('cannot run', cause);
    },
  );
  const output = `${stdout}${stderr}`.trim();
  if (code !== 0) throw failure(`${signal ?? `exit status ${code}`}, output: ${output}`);
}

/** Runs hooks one after the other with the state on standard input. Throws FAILED_PRECONDITION at the first failure. */
export async function runHooks(kind: string, hooks: readonly BundleHook[], state: object): Promise<void> {
  for (const hook of hooks) await runHook(kind, hook, state);
}

/** Runs poststart or poststop hooks, whose failures are only warnings (runtime-spec, runtime.md, "Lifecycle"). */
export async function runLateHooks(
  kind: string,
  hooks: readonly BundleHook[],
  state: object,
  warn: (message: string) => void,
): Promise<void> {
  for (const hook of hooks)
    await runHook(kind, hook, state).catch((error: unknown) => warn(describeError(error)));
}
