import { SkepError } from '../../../lib/errors.ts';
import type { ProgressQuestion, ServiceProgress } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';
import {
  countProgress,
  type ProgressState,
  STABILITY_MS,
  stepProgress,
  untilStableMs,
} from '../../format/progress.ts';
import { drawProgress, progressChanges } from '../../format/progress-view.ts';
import { INTERRUPTED_EXIT_CODE } from '../../usage.ts';
import { reportFailedCommands } from './deploy-output.ts';

/** The polling interval when the watch stays silent. */
export const POLL_MS = 1_000;
/** Combines changes that come in a burst. */
const MIN_PAUSE_MS = 100;
/** The time to wait for a silent daemon, which is enough for a restart. */
export const MAX_SILENCE_MS = 30_000;

export interface ServiceWait extends ProgressQuestion {
  readonly serviceName: string;
  readonly quiet: boolean;
  /** Called after each poll; can throw to end the wait. */
  readonly check?: () => Promise<void>;
}

/** Wakes up one waiting caller. A ring before the wait ends it immediately. */
interface Bell {
  ring(): void;
  wait(timeoutMs: number): Promise<void>;
}

function createBell(): Bell {
  let rung = false;
  let wakeUp: (() => void) | undefined;
  return {
    ring: () => {
      rung = true;
      wakeUp?.();
    },
    wait: (timeoutMs) =>
      new Promise((resolve) => {
        const finish = () => {
          clearTimeout(timer);
          wakeUp = undefined;
          rung = false;
          resolve();
        };
        const timer = setTimeout(finish, timeoutMs);
        if (rung) finish();
        else wakeUp = finish;
      }),
  };
}

/** Tolerates a silent daemon for a while, because it may be restarting. */
export function tolerateSilence(thrown: unknown, silentMs: number): undefined {
  const code = thrown instanceof SkepError ? thrown.code : undefined;
  if (code !== 'UNAVAILABLE' || silentMs > MAX_SILENCE_MS) throw thrown;
}

/** Rings when the daemon reports a change. Reopens a broken stream. */
async function ringOnChanges(
  control: ControlClient,
  serviceId: string,
  bell: Bell,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const _ of control.watch({ serviceReferences: [serviceId] }, { signal })) bell.ring();
    } catch {
      // The next poll reports the error.
    }
    if (!signal.aborted) await new Promise((resolve) => setTimeout(resolve, POLL_MS).unref());
  }
}

/** Redraws on a terminal, or prints one line per change. */
function createPainter(context: Context, { quiet, serviceName }: ServiceWait) {
  const { terminal } = context;
  let before: ServiceProgress | undefined;
  let drawnLines = 0;
  let drawn = '';
  let isAdvised = false;
  /** The notes printed since the number of running tasks changed, so that a failing task does not repeat itself. */
  let shown = new Set<string>();
  return {
    /** `advice` explains how to stop a wait without progress; empty to print nothing. */
    paint: (view: ServiceProgress, verifying: boolean, advice: string) => {
      const showsAdvice = advice !== '' && !isAdvised;
      isAdvised ||= showsAdvice;
      if (quiet) {
        if (showsAdvice) terminal.writeError(`${quietWaitingHint(serviceName, view)}\n`);
        return;
      }
      if (!terminal.interactive) {
        if (before?.running !== view.running) shown = new Set();
        const news = progressChanges(before, view).filter((line) => !shown.has(line));
        for (const line of news) terminal.writeOut(`${line}\n`);
        shown = new Set([...shown, ...news]);
        if (showsAdvice) terminal.writeOut(`${advice}\n`);
        before = view;
        return;
      }
      const lines = [...drawProgress(view, terminal.columns())];
      if (verifying)
        lines.push(`verify: Waiting ${STABILITY_MS / 1_000} seconds to verify that tasks are stable...`);
      else if (advice !== '') lines.push(advice);
      const picture = lines.map((line) => `${line}\n`).join('');
      if (picture === drawn) return;
      const back = drawnLines > 0 ? `\x1b[${drawnLines}A` : '';
      terminal.writeOut(`${back}\x1b[J${picture}`);
      drawn = picture;
      drawnLines = lines.length;
    },
    finish: (line: string) => {
      if (quiet) return;
      const back = terminal.interactive && drawnLines > 0 && line.startsWith('verify') ? '\x1b[1A\x1b[J' : '';
      terminal.writeOut(`${back}${line}\n`);
    },
  };
}

/** Removed services are omitted. */
export async function askProgress(
  control: ControlClient,
  questions: readonly ProgressQuestion[],
): Promise<readonly ServiceProgress[]> {
  const { tasks, progress = [] } = await control.listTasks({
    serviceReferences: questions.map(({ serviceId }) => serviceId),
    nodeReferences: [],
    desiredRunning: false,
    progress: questions,
  });
  if (progress.length > 0) return progress;
  // An earlier version answers with the tasks, or all services were removed.
  const { services } = await control.listServices({});
  return questions.flatMap((question) => {
    const service = services.find(({ id }) => id === question.serviceId);
    const own = tasks.filter(({ serviceId }) => serviceId === question.serviceId);
    return service === undefined ? [] : [countProgress(question, service, own)];
  });
}

async function observe(context: Context, wait: ServiceWait): Promise<ServiceProgress> {
  const { serviceName, quiet: _, check: _check, ...question } = wait;
  const [progress] = await askProgress(context.control(), [question]);
  if (progress !== undefined) return progress;
  throw new SkepError('NOT_FOUND', `service ${serviceName} was removed while waiting for its tasks`);
}

/**
 * Waits until the tasks of the service are running or completed, and shows the progress. Throws when this can no longer
 * happen: the update was paused or rolled back, a task failed permanently, or the service was removed. Ctrl-C only
 * stops waiting, and the result is false.
 */
export async function awaitConvergence(context: Context, wait: ServiceWait): Promise<boolean> {
  const abort = new AbortController();
  const bell = createBell();
  const painter = createPainter(context, wait);
  const stopListening = context.terminal.onInterrupt(() => {
    abort.abort();
    bell.ring();
  });
  void ringOnChanges(context.control(), wait.serviceId, bell, abort.signal);
  let state: ProgressState = { stableSinceMs: undefined };
  let patience: Patience | undefined;
  let answeredAtMs = context.terminal.nowMs();
  const reportCommands = async () => {
    const service = await context.control().getService({ reference: wait.serviceId });
    await reportFailedCommands(context, [service]);
  };
  try {
    for (;;) {
      const progress = await observe(context, wait).catch((thrown: unknown) =>
        tolerateSilence(thrown, context.terminal.nowMs() - answeredAtMs),
      );
      if (progress !== undefined) {
        answeredAtMs = context.terminal.nowMs();
        const step = stepProgress(state, progress, answeredAtMs);
        state = step.state;
        patience = stepPatience(patience, progress, answeredAtMs);
        const isVerifying = step.verdict === 'verifying' || step.verdict === 'converged';
        painter.paint(progress, isVerifying, isVerifying ? '' : waitingHint(patience, answeredAtMs));
        if (step.verdict === 'converged') {
          painter.finish(`verify: Service ${wait.serviceName} converged`);
          await reportCommands();
          return true;
        }
        if (progress.outcome === 'failed') {
          await reportCommands();
          throw new SkepError('FAILED_PRECONDITION', progress.message, { help: progress.help });
        }
        await wait.check?.();
      }
      const stableInMs = untilStableMs(state, context.terminal.nowMs());
      if (!abort.signal.aborted) await bell.wait(Math.max(0, Math.min(POLL_MS, stableInMs)));
      if (abort.signal.aborted) {
        painter.finish('Operation continuing in background.');
        painter.finish(`Use \`skep service ps ${wait.serviceName}\` to check progress.`);
        context.exitWith(INTERRUPTED_EXIT_CODE);
        return false;
      }
      await new Promise((resolve) => setTimeout(resolve, MIN_PAUSE_MS));
    }
  } finally {
    stopListening();
    abort.abort();
  }
}

/** The time without a new running replica before the user is told how to stop waiting. */
export const PATIENCE_MS = 30_000;

const STOP_HINT = 'press Ctrl-C to stop waiting, and the service continues';

/** The time since which the number of running tasks has not changed. */
interface Patience {
  readonly running: number;
  readonly sinceMs: number;
}

export function stepPatience(before: Patience | undefined, view: ServiceProgress, nowMs: number): Patience {
  return before?.running === view.running ? before : { running: view.running, sinceMs: nowMs };
}

/** Returns the hint after PATIENCE_MS without progress; empty before. */
export function waitingHint({ sinceMs }: Patience, nowMs: number): string {
  return nowMs - sinceMs < PATIENCE_MS ? '' : `still waiting; ${STOP_HINT}`;
}

/** Returns the hint with the current state, for `--quiet`. */
export function quietWaitingHint(serviceName: string, view: ServiceProgress): string {
  const slot = view.slots.find(({ done, reason }) => !done && reason !== '');
  const reason = view.note !== '' || slot === undefined ? view.note : `${slot.label}: ${slot.reason}`;
  const sum = `${view.running} out of ${view.desired} tasks`;
  return `still waiting for service ${serviceName}: ${sum}${reason === '' ? '' : `; ${reason}`} (${STOP_HINT})`;
}
