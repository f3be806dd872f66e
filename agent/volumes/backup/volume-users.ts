import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { DEFAULT_BEFORE_TIMEOUT_MS } from '../../../lib/backups/before-command.ts';
import { describeError, failedPrecondition, SkepError, toCancellation } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import { createSerialQueue } from '../../../platform/slots.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { CopyOrder } from '../../../proto/backup-messages.ts';
import type { StreamInput } from '../../../proto/messages.ts';
import type { Cancellable, Handlers } from '../../../proto/method.ts';
import type { containerMethods } from '../../../proto/services.ts';
import type { Executor } from '../../containers/executor/executor.ts';
import type { VolumeStore } from '../volume-store.ts';
import type { BackupPrograms, WatchedCommand } from './backup-programs.ts';

/** How long the tasks of a volume may take to release it after they have ended. */
const MAX_RELEASE_MS = 20_000;
const CHECK_AGAIN_MS = 20;
const MAX_STDERR = 4_096;

export type ContainerCalls = Pick<
  Handlers<typeof containerMethods, Cancellable>,
  'inspect' | 'exec' | 'pause' | 'unpause'
>;

/** Locks a volume once its last container has released it. Throws FAILED_PRECONDITION when that takes too long. */
export async function lockWhenReleased(
  volumes: Pick<VolumeStore, 'lock'>,
  name: string,
  reason: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<() => void> {
  const untilMs = clock.nowMs() + MAX_RELEASE_MS;
  for (;;) {
    try {
      return volumes.lock(name, reason);
    } catch (thrown) {
      if (clock.nowMs() >= untilMs || signal.aborted) throw thrown;
      await pause(clock, CHECK_AGAIN_MS, signal);
    }
  }
}

export interface VolumeUsersOptions {
  readonly volumes: Pick<VolumeStore, 'inspect' | 'lock'>;
  readonly containers: () => ContainerCalls;
  readonly programs: Pick<BackupPrograms, 'recordPause' | 'watchCommand'>;
  readonly clock: Clock;
  readonly log: Log;
}

type BeforeCommand = Pick<CopyOrder, 'volume' | 'before' | 'beforeService' | 'beforeTimeoutMs'>;

export interface VolumeUsers {
  /** Runs a command with a shell in a container that uses the volume. Throws when it fails or takes too long. */
  run(command: BeforeCommand, signal: AbortSignal): Promise<void>;
  /** Throws if a container that is not running has the volume, because it keeps the volume until it is removed. */
  requireReleasable(volume: string): Promise<void>;
  /** Calls `work` while all containers of the volume are paused. Throws if one may have written meanwhile. */
  whilePaused<Result>(volume: string, work: () => Promise<Result>): Promise<Result>;
  whileUnused<Result>(volume: string, signal: AbortSignal, work: () => Promise<Result>): Promise<Result>;
}

const LOCK_REASON = 'is being copied';

/** Resumes the containers that a killed daemon left paused for a copy. */
export async function resumeLeftovers(
  executor: Pick<Executor, 'unpause'>,
  folder: string,
  log: Log,
): Promise<void> {
  for (const id of await readdir(folder).catch(() => [])) {
    await executor.unpause(id).catch((thrown: unknown) => {
      log('debug', 'Cannot unpause a container of an interrupted copy.', {
        id,
        error: describeError(thrown),
      });
    });
    await rm(join(folder, id), { force: true });
  }
}

interface RunningUser {
  readonly reference: string;
  readonly id: string;
  /** Empty for a container without a service. */
  readonly serviceName: string;
  /** True if a copy has paused the container. */
  readonly isPaused: boolean;
}

/** A call that must finish, even when the backup is canceled. */
const UNCANCELED: Cancellable = { signal: new AbortController().signal };

/**
 * Runs a shell command in a container. Returns its exit code and the end of its standard error. When the signal
 * aborts, the command is killed with the processes that it has started.
 */
async function runWithShell(
  { containers, programs }: VolumeUsersOptions,
  reference: string,
  command: string,
  signal: AbortSignal,
): Promise<{ readonly exitCode: number | undefined; readonly errors: string }> {
  const program = { reference, argv: ['/bin/sh', '-c', command], env: [], workdir: '', user: '' };
  const header = { ...program, tty: false, stdin: false, privileged: false, detach: false };
  const requests = async function* (): AsyncGenerator<StreamInput> {
    yield { exec: header, data: new Uint8Array(), end: false };
    yield { data: new Uint8Array(), end: true };
  };
  let errors = '';
  let exitCode: number | undefined;
  let watched: WatchedCommand | undefined;
  try {
    for await (const answer of containers().exec(requests(), { signal })) {
      if (answer.pid !== undefined) watched = await programs.watchCommand(answer.pid);
      if (answer.stream === 'stderr') errors = (errors + Buffer.from(answer.data)).slice(-MAX_STDERR);
      exitCode = answer.exitCode ?? exitCode;
    }
  } finally {
    await (exitCode === undefined ? watched?.kill() : watched?.forget());
  }
  return { exitCode, errors };
}

/** Pauses containers for copies. Copies can overlap, so a container resumes when the last of them has ended. */
function createPauses({ volumes, containers, programs, log }: VolumeUsersOptions) {
  const copiesByContainer = new Map<string, number>();
  const runSerially = createSerialQueue();

  const runningUsers = async (volume: string): Promise<readonly RunningUser[]> => {
    const running: RunningUser[] = [];
    for (const reference of volumes.inspect(volume).users) {
      const found = await containers()
        .inspect({ reference, size: false }, UNCANCELED)
        .catch(() => undefined);
      const isPaused = found?.state === 'paused' && copiesByContainer.has(found.id);
      if (found?.state === 'running' || isPaused)
        running.push({ reference, id: found.id, serviceName: found.serviceName, isPaused });
    }
    return running;
  };

  const pauseAll = async (volume: string, paused: RunningUser[]): Promise<void> => {
    for (const user of await runningUsers(volume)) {
      paused.push(user);
      copiesByContainer.set(user.id, (copiesByContainer.get(user.id) ?? 0) + 1);
      if (user.isPaused) continue;
      await programs.recordPause(user.id, true);
      await containers().pause({ reference: user.reference }, UNCANCELED);
    }
  };

  const resume = async ({ reference, id }: RunningUser): Promise<void> => {
    const remaining = (copiesByContainer.get(id) ?? 1) - 1;
    copiesByContainer.set(id, remaining);
    if (remaining > 0) return;
    copiesByContainer.delete(id);
    // The container may have been killed meanwhile.
    await containers()
      .unpause({ reference }, UNCANCELED)
      .catch((thrown: unknown) => {
        log('debug', 'Cannot unpause a container.', { reference, error: describeError(thrown) });
      });
    await programs.recordPause(id, false);
  };

  return {
    runningUsers,
    /** Adds each container to `paused`, so that the caller can also resume them after a failure. */
    pauseAll: (volume: string, paused: RunningUser[]) => runSerially(() => pauseAll(volume, paused)),
    resumeAll: (paused: readonly RunningUser[]) => runSerially(() => Promise.all(paused.map(resume))),
  };
}

async function runCommand(
  options: VolumeUsersOptions,
  users: readonly RunningUser[],
  { volume, before, beforeService, beforeTimeoutMs = DEFAULT_BEFORE_TIMEOUT_MS }: BeforeCommand,
  signal: AbortSignal,
): Promise<void> {
  const user = users.find(
    ({ isPaused, serviceName }) =>
      !isPaused && (beforeService === undefined || serviceName === beforeService),
  );
  if (user === undefined) {
    const ofService = beforeService === undefined ? '' : ` of service ${beforeService}`;
    throw failedPrecondition(`no running container${ofService} uses volume ${volume}`, {
      help: 'the pre-backup command needs a running container that uses the volume: start the service, or omit the command',
    });
  }
  const { reference } = user;
  const timeout = new AbortController();
  const cancelTimer = options.clock.schedule(beforeTimeoutMs, () => {
    const problem = `the pre-backup command did not end within ${formatDuration(beforeTimeoutMs)}, and was killed`;
    const help = `try it with skep exec ${reference}, or allow more time with --before-timeout`;
    timeout.abort(new SkepError('DEADLINE_EXCEEDED', problem, { help }));
  });
  const either = AbortSignal.any([signal, timeout.signal]);
  const { exitCode, errors } = await runWithShell(options, reference, before, either).finally(cancelTimer);
  if (exitCode === 0) return;
  if (either.aborted) throw toCancellation(either);
  const reason = errors.trim().split('\n').at(-1) || 'no error output';
  throw failedPrecondition(
    `the pre-backup command failed with exit code ${exitCode ?? 'unknown'}: ${reason}`,
    {
      help: `try it with skep exec ${reference}`,
    },
  );
}

async function requireReleasable({ volumes, containers }: VolumeUsersOptions, volume: string): Promise<void> {
  for (const reference of volumes.inspect(volume).users) {
    const found = await containers()
      .inspect({ reference, size: false }, UNCANCELED)
      .catch(() => undefined);
    if (found?.taskId !== '' || !['created', 'exited', 'dead'].includes(found.state)) continue;
    throw failedPrecondition(`volume ${volume} is in use by the stopped container ${reference}`, {
      help: `only services are stopped for a copy; remove the container on its node: skep rm ${reference}`,
    });
  }
}

/** A task that was prepared before the lock may have started, and a user may have resumed a container. */
function requireStillPaused(
  volume: string,
  paused: readonly RunningUser[],
  now: readonly RunningUser[],
): void {
  const started = now.find(({ id }) => !paused.some((user) => user.id === id));
  const resumed = paused.find(({ id }) => !now.some((user) => user.id === id && user.isPaused));
  const writer = started ?? resumed;
  if (writer === undefined) return;
  const did = writer === started ? 'started to use' : 'did not stay paused on';
  throw new SkepError('UNAVAILABLE', `${writer.reference} ${did} volume ${volume} during the copy`, {
    help: 'try again when the service is running',
  });
}

export function createVolumeUsers(options: VolumeUsersOptions): VolumeUsers {
  const { volumes, clock } = options;
  const { runningUsers, pauseAll, resumeAll } = createPauses(options);

  return {
    run: async (command, signal) => runCommand(options, await runningUsers(command.volume), command, signal),
    requireReleasable: (volume) => requireReleasable(options, volume),
    async whilePaused(volume, work) {
      const unlock = volumes.lock(volume, LOCK_REASON, { usersContinue: true });
      const paused: RunningUser[] = [];
      try {
        await pauseAll(volume, paused);
        const result = await work();
        requireStillPaused(volume, paused, await runningUsers(volume));
        return result;
      } finally {
        await resumeAll(paused).finally(unlock);
      }
    },
    async whileUnused(volume, signal, work) {
      await requireReleasable(options, volume);
      const unlock = await lockWhenReleased(volumes, volume, LOCK_REASON, clock, signal);
      try {
        return await work();
      } finally {
        unlock();
      }
    },
  };
}
