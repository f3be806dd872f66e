import { readdir } from 'node:fs/promises';
import type { Clock, Log } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { findHaproxy, type HaproxyPaths, masterSocketPath, signalProcess } from './haproxy-process.ts';
import { askHaproxy } from './runtime-socket.ts';

/** Rounds count instead of time, so that a pause of the daemon is not taken for one of HAProxy. */
const ROUND_MS = 1_000;
const MAX_IDLE_ROUNDS = 5;
/** For a HAProxy that is at work, for example on a large configuration or an overloaded machine. */
const MAX_ROUNDS = 180;

export interface Watchdog {
  /** Reports whether the current worker had clients at its last answer. */
  hasClients(): boolean;
  close(): void;
}

interface WatchdogOptions {
  readonly place: HaproxyPaths;
  readonly clock: Clock;
  readonly log: Log;
}

/** Returns the states of the threads of a process: R if one runs or waits for a processor, D if for a disk, T if stopped. */
async function threadStates(pid: number): Promise<readonly string[]> {
  const threads = await readdir(`/proc/${pid}/task`).catch(() => []);
  const lines = await Promise.all(threads.map((thread) => textOrNull(`/proc/${pid}/task/${thread}/stat`)));
  return lines.flatMap((line) => /\) (\w) /.exec(line ?? '')?.[1] ?? []);
}

/** Kills a HAProxy whose master or current worker does not answer. The ingress then starts another one. */
export function startWatchdog({ place, clock, log }: WatchdogOptions, isExpected: () => boolean): Watchdog {
  let missed = { rounds: 0, idleRounds: 0 };
  let isAsking = false;
  let hasClients = false;
  const reset = () => {
    missed = { rounds: 0, idleRounds: 0 };
  };
  const ask = async () => {
    isAsking = true;
    const answer = await askHaproxy(masterSocketPath(place), '@1 show info;quit\n').catch(() => undefined);
    isAsking = false;
    hasClients = answer !== undefined && !/^CurrConns: 0$/m.test(answer);
    if (answer !== undefined) reset();
  };
  const close = runPeriodically(clock, ROUND_MS, async () => {
    if (!isExpected()) return reset();
    // A question that meets a reload may never be answered, so the last rounds ask again.
    if (!isAsking || missed.idleRounds >= MAX_IDLE_ROUNDS / 2) void ask();
    const current = missed;
    if (current.rounds++ === 0) return;
    const pids = await findHaproxy(place);
    const states = (await Promise.all(pids.map(threadStates))).flat();
    if (states.includes('T')) {
      log('warn', 'A signal has stopped HAProxy; letting it continue.', {});
      for (const pid of pids) signalProcess(pid, 'SIGCONT');
      return reset();
    }
    // The workers may still serve from memory, and a new HAProxy would wait for the same disk.
    if (pids.length === 0 || states.includes('D')) return reset();
    current.idleRounds = states.includes('R') ? 0 : current.idleRounds + 1;
    if (missed.idleRounds < MAX_IDLE_ROUNDS && missed.rounds < MAX_ROUNDS) return;
    log('error', 'HAProxy does not answer; replacing it.', {});
    for (const pid of pids) signalProcess(pid, 'SIGKILL');
    reset();
  });
  return { hasClients: () => hasClients, close };
}
