import type { Deploy } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { ProgressQuestion, ServiceProgress } from '../../../proto/messages.ts';
import type { Context, ControlClient } from '../../context.ts';
import {
  type ProgressState,
  STABILITY_MS,
  stepProgress,
  untilStableMs,
  type Verdict,
} from '../../format/progress.ts';
import { drawProgress, progressChanges } from '../../format/progress-view.ts';
import { INTERRUPTED_EXIT_CODE } from '../../usage.ts';
import { HINT_DELAY_MS, ignoreBriefOutage, POLL_MS } from '../await-done.ts';
import { isAccepted, readDeploy, reportResult } from '../deploy/result.ts';
import { countProgress } from '../earlier-releases/count-progress.ts';
import { reportFailedCommands } from './deploy-output.ts';

/** The minimum time between polls, so that a burst of changes causes only one poll. */
const MIN_PAUSE_MS = 100;

export interface ServiceWait extends ProgressQuestion {
  readonly serviceName: string;
  readonly quiet: boolean;
  /** Absent for scaling, and from managers of earlier releases: the tasks then decide. */
  readonly deployId?: string | undefined;
  /** Called after each poll; can throw to end the wait. */
  readonly check?: () => Promise<void>;
}

/** Wakes up one waiting caller. After `notify`, the current or next `wait` returns immediately. */
type Notifier = ReturnType<typeof createNotifier>;

function createNotifier() {
  let isNotified = false;
  let wakeUp: (() => void) | undefined;
  return {
    notify: () => {
      isNotified = true;
      wakeUp?.();
    },
    wait: (timeoutMs: number): Promise<void> =>
      new Promise((resolve) => {
        const finish = () => {
          clearTimeout(timer);
          wakeUp = undefined;
          isNotified = false;
          resolve();
        };
        const timer = setTimeout(finish, timeoutMs);
        if (isNotified) finish();
        else wakeUp = finish;
      }),
  };
}

/** Calls `notify` whenever the daemon reports a change of the service. Reopens a broken stream. */
async function notifyOnChanges(
  control: ControlClient,
  serviceId: string,
  notifier: Notifier,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const _ of control.watch({ serviceReferences: [serviceId] }, { signal })) notifier.notify();
    } catch {
      // The next poll reports the error.
    }
    if (!signal.aborted) await new Promise((resolve) => setTimeout(resolve, POLL_MS).unref());
  }
}

/** Returns the progress display. It redraws in place on a terminal, and otherwise prints one line per change. */
function createPainter(context: Context, { quiet, serviceName }: ServiceWait) {
  const { terminal } = context;
  let before: ServiceProgress | undefined;
  let drawnLines = 0;
  let drawn = '';
  let isHintPrinted = false;
  /** The lines printed since the number of running tasks last changed. Repeats of them are not printed. */
  let printed = new Set<string>();
  return {
    /** `hint` tells the user how to stop waiting; it is empty while the service makes progress. */
    paint: (view: ServiceProgress, verifying: boolean, hint: string) => {
      const showsHint = hint !== '' && !isHintPrinted;
      isHintPrinted ||= showsHint;
      if (quiet) {
        if (showsHint) terminal.writeError(`${quietWaitingHint(serviceName, view)}\n`);
        return;
      }
      if (!terminal.interactive) {
        if (before?.running !== view.running) printed = new Set();
        const newLines = progressChanges(before, view).filter((line) => !printed.has(line));
        for (const line of newLines) terminal.writeOut(`${line}\n`);
        printed = new Set([...printed, ...newLines]);
        if (showsHint) terminal.writeOut(`${hint}\n`);
        before = view;
        return;
      }
      const lines = [...drawProgress(view, terminal.columns())];
      if (verifying)
        lines.push(`verify: Waiting ${STABILITY_MS / 1_000} seconds to verify that tasks are stable...`);
      else if (hint !== '') lines.push(hint);
      const text = lines.map((line) => `${line}\n`).join('');
      if (text === drawn) return;
      const cursorUp = drawnLines > 0 ? `\x1b[${drawnLines}A` : '';
      terminal.writeOut(`${cursorUp}\x1b[J${text}`);
      drawn = text;
      drawnLines = lines.length;
    },
    finish: (line: string) => {
      if (quiet) return;
      const cursorUp =
        terminal.interactive && drawnLines > 0 && line.startsWith('verify') ? '\x1b[1A\x1b[J' : '';
      terminal.writeOut(`${cursorUp}${line}\n`);
    },
  };
}

/** Fetches the progress of services from the managers. Removed services are omitted. */
export async function queryProgress(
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
  // Either all services were removed, or the managers run an earlier version that returns only tasks.
  const { services } = await control.listServices({});
  return questions.flatMap((question) => {
    const service = services.find(({ id }) => id === question.serviceId);
    const serviceTasks = tasks.filter(({ serviceId }) => serviceId === question.serviceId);
    return service === undefined ? [] : [countProgress(question, service, serviceTasks)];
  });
}

async function fetchProgress(context: Context, wait: ServiceWait): Promise<ServiceProgress> {
  const { serviceName, quiet: _, check: _check, deployId: _id, ...question } = wait;
  const [progress] = await queryProgress(context.control(), [question]);
  if (progress !== undefined) return progress;
  throw new SkepError('NOT_FOUND', `service ${serviceName} was removed while waiting for its tasks`);
}

interface Observation {
  readonly progress: ServiceProgress | undefined;
  readonly verdict: Verdict;
  readonly state: ProgressState;
  readonly deploy?: Deploy;
}

async function observe(context: Context, wait: ServiceWait, state: ProgressState): Promise<Observation> {
  if (wait.deployId === undefined) {
    const progress = await fetchProgress(context, wait);
    return { progress, ...stepProgress(state, progress, context.terminal.nowMs()) };
  }
  const { deploy, progress: all } = await readDeploy(context, wait.deployId, `service ${wait.serviceName}`);
  const progress = all.find(({ serviceId }) => serviceId === wait.serviceId);
  const whileRunning = progress?.outcome === 'settled' ? 'verifying' : 'waiting';
  const atEnd = isAccepted(deploy) ? 'converged' : 'failed';
  return { progress, deploy, state, verdict: deploy.state === 'running' ? whileRunning : atEnd };
}

/** Throws if the operation has failed. */
async function reportEnd(
  context: Context,
  wait: ServiceWait,
  { deploy, progress }: Observation,
): Promise<void> {
  if (deploy !== undefined) return reportResult(context, deploy, wait.quiet);
  await reportFailedCommands(context, [await context.control().getService({ reference: wait.serviceId })]);
  if (progress?.outcome === 'failed')
    throw new SkepError('FAILED_PRECONDITION', progress.message, { help: progress.help });
}

/**
 * Waits until the tasks of the service are running or completed, and shows the progress. Throws when this can no longer
 * happen: the update was paused or rolled back, a task failed permanently, or the service was removed. Ctrl-C only
 * stops waiting, and the result is false.
 */
export async function awaitConvergence(context: Context, wait: ServiceWait): Promise<boolean> {
  const abort = new AbortController();
  const notifier = createNotifier();
  const painter = createPainter(context, wait);
  const stopListening = context.terminal.onInterrupt(() => {
    abort.abort();
    notifier.notify();
  });
  void notifyOnChanges(context.control(), wait.serviceId, notifier, abort.signal);
  let state: ProgressState = { stableSinceMs: undefined };
  let lastProgress: LastProgress | undefined;
  let answeredAtMs = context.terminal.nowMs();
  const rideOut = (thrown: unknown) => ignoreBriefOutage(thrown, context.terminal.nowMs() - answeredAtMs);
  try {
    for (;;) {
      const seen: Observation | undefined = await observe(context, wait, state).catch(rideOut);
      if (seen !== undefined) {
        const { progress, verdict, deploy } = seen;
        answeredAtMs = context.terminal.nowMs();
        state = seen.state;
        if (progress !== undefined) {
          lastProgress = trackProgress(lastProgress, progress, answeredAtMs);
          const isVerifying = verdict === 'verifying' || verdict === 'converged';
          painter.paint(progress, isVerifying, isVerifying ? '' : waitingHint(lastProgress, answeredAtMs));
        }
        if (verdict === 'converged') painter.finish(`verify: Service ${wait.serviceName} converged`);
        if (verdict === 'converged' || verdict === 'failed') {
          await reportEnd(context, wait, seen);
          return true;
        }
        // Giving up here would report a failure that the leader has not taken back.
        if (deploy?.rollbackOnFailure !== true) await wait.check?.().catch(rideOut);
      }
      const stableInMs = untilStableMs(state, context.terminal.nowMs());
      if (!abort.signal.aborted) await notifier.wait(Math.max(0, Math.min(POLL_MS, stableInMs)));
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

const STOP_HINT = 'press Ctrl-C to stop waiting, and the service continues';

/** The number of running tasks, and the time at which it last changed. */
interface LastProgress {
  readonly running: number;
  readonly sinceMs: number;
}

export function trackProgress(
  before: LastProgress | undefined,
  view: ServiceProgress,
  nowMs: number,
): LastProgress {
  return before?.running === view.running ? before : { running: view.running, sinceMs: nowMs };
}

/** Returns the hint on how to stop waiting after HINT_DELAY_MS without progress, and an empty string until then. */
export function waitingHint({ sinceMs }: LastProgress, nowMs: number): string {
  return nowMs - sinceMs < HINT_DELAY_MS ? '' : `still waiting; ${STOP_HINT}`;
}

/** Returns the hint with the current state, for `--quiet`. */
export function quietWaitingHint(serviceName: string, view: ServiceProgress): string {
  const slot = view.slots.find(({ done, reason }) => !done && reason !== '');
  const reason = view.note !== '' || slot === undefined ? view.note : `${slot.label}: ${slot.reason}`;
  const count = `${view.running} out of ${view.desired} tasks`;
  return `still waiting for service ${serviceName}: ${count}${reason === '' ? '' : `; ${reason}`} (${STOP_HINT})`;
}
