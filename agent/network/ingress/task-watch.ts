import { connect } from 'node:net';
import type { BackendItem, IngressState } from '../../../lib/domain/assignment.ts';
import type { Unanswered } from '../../../lib/domain/objects.ts';
import { idInTaskName } from '../../../lib/identifiers.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { avoiding, MAX_SILENT_SHARE, REPORT_ROUNDS } from '../reach/core/avoidance.ts';
import {
  afterTaskRound,
  brieflySilentTasks,
  silentTasks,
  type TaskActivity,
  type WatchedTasks,
} from './core/silent-tasks.ts';

const ROUND_MS = 1_000;
const TEST_TIMEOUT_MS = 5_000;

export interface TaskWatchOptions {
  readonly activity: () => Promise<ReadonlyMap<string, TaskActivity>>;
  /** Returns the tasks that should answer. */
  readonly tasks: () => readonly BackendItem[];
  readonly onAvoided: () => void;
  readonly onReported: () => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** Finds the tasks that have stopped answering the web requests of this node. */
export interface TaskWatch {
  isAvoided(taskName: string): boolean;
  keepsClients(taskName: string): boolean;
  /** Returns the tasks that have been silent for a while. */
  reported(): readonly Unanswered[];
  close(): void;
}

export function avoidingSilent(
  state: IngressState,
  watch: Pick<TaskWatch, 'isAvoided' | 'keepsClients'>,
): IngressState {
  const { backends } = avoiding(state, ({ taskName }) => watch.isAvoided(taskName), MAX_SILENT_SHARE);
  const avoided = backends.filter((task, place) => task !== state.backends[place]);
  return {
    ...state,
    backends,
    stickyOnlyTasks: avoided.map(({ taskName }) => taskName).filter(watch.keepsClients),
  };
}

/** Any reaction counts, also a refusal: HAProxy then takes another task without a delay. */
function reactsToEmptyConnection({ address, port }: TaskActivity): Promise<boolean> {
  const socket = connect(port, address).unref().end();
  return new Promise<boolean>((resolve) => {
    socket.setTimeout(TEST_TIMEOUT_MS, () => resolve(false));
    for (const event of ['data', 'end', 'error']) socket.on(event, () => resolve(true));
  }).finally(() => socket.destroy());
}

export function watchTasks(options: TaskWatchOptions): TaskWatch {
  const { clock, log } = options;
  const passed = new Set<string>();
  let watched: WatchedTasks = new Map();
  let silent: ReadonlySet<string> = new Set();
  let brieflySilent: readonly string[] = [];
  const reported = () =>
    [...watched].flatMap(([name, { rounds, sinceMs }]) =>
      rounds >= REPORT_ROUNDS ? { id: idInTaskName(name), sinceMs } : [],
    );
  const close = runPeriodically(clock, ROUND_MS, async () => {
    const activity = await options.activity().catch(() => new Map<string, TaskActivity>());
    const before = reported();
    const after = afterTaskRound(watched, { activity, passed, nowMs: clock.nowMs() });
    passed.clear();
    const names = new Set(after.size === 0 ? [] : options.tasks().map(({ taskName }) => taskName));
    watched = new Map([...after].filter(([name]) => names.has(name)));
    for (const [name, task] of watched)
      if (task.rounds > 0) void reactsToEmptyConnection(task).then((reacts) => reacts && passed.add(name));
    if (
      !isSameData(silentTasks(watched), [...silent]) ||
      !isSameData(brieflySilentTasks(watched), brieflySilent)
    ) {
      brieflySilent = brieflySilentTasks(watched);
      silent = new Set(silentTasks(watched));
      log('info', 'The tasks that do not answer web requests have changed.', { tasks: [...silent].join() });
      options.onAvoided();
    }
    if (!isSameData(before, reported())) options.onReported();
  });
  return {
    isAvoided: (taskName) => silent.has(taskName),
    keepsClients: (taskName) => brieflySilent.includes(taskName),
    reported,
    close,
  };
}
