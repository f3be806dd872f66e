import { SkepError } from '../../../../lib/errors.ts';

/** The progress of stopping a container. */
export interface ContainerStop {
  readonly signal: number;
  /** Null for no limit. */
  readonly graceMs: number | null;
  readonly signalledAtMs: number | null;
  readonly killedAtMs: number | null;
}

/** Returns the requested grace period, or else the container's own. A negative request means no limit (null). */
export function effectiveGraceMs(requestedMs: number | undefined, defaultMs: number): number | null {
  if (requestedMs === undefined) return defaultMs;
  return requestedMs < 0 ? null : requestedMs;
}

export type StopStep =
  | { readonly kind: 'signal'; readonly signal: number }
  | { readonly kind: 'kill' }
  | { readonly kind: 'wait'; readonly untilMs: number | null };

/** How often the kill is repeated, because a process may hang in the kernel for a while. */
export const KILL_AGAIN_AFTER_MS = 5_000;

function killAt(dueMs: number, nowMs: number): StopStep {
  return nowMs < dueMs ? { kind: 'wait', untilMs: dueMs } : { kind: 'kill' };
}

/** Returns the next step of a stop: send the stop signal, wait for the grace period, then kill repeatedly. */
export function nextStopStep(stop: ContainerStop, nowMs: number): StopStep {
  const { signal, graceMs, signalledAtMs, killedAtMs } = stop;
  if (killedAtMs !== null) return killAt(killedAtMs + KILL_AGAIN_AFTER_MS, nowMs);
  if (signal === SIGNAL_KILL) return { kind: 'kill' };
  if (signalledAtMs === null) return { kind: 'signal', signal };
  return graceMs === null ? { kind: 'wait', untilMs: null } : killAt(signalledAtMs + graceMs, nowMs);
}

/** Linux signal numbers on x86 and ARM, signal(7). */
const NUMBERS: Readonly<Record<string, number>> = {
  HUP: 1,
  INT: 2,
  QUIT: 3,
  ILL: 4,
  TRAP: 5,
  ABRT: 6,
  BUS: 7,
  FPE: 8,
  KILL: 9,
  USR1: 10,
  SEGV: 11,
  USR2: 12,
  PIPE: 13,
  ALRM: 14,
  TERM: 15,
  STKFLT: 16,
  CHLD: 17,
  CONT: 18,
  STOP: 19,
  TSTP: 20,
  TTIN: 21,
  TTOU: 22,
  URG: 23,
  XCPU: 24,
  XFSZ: 25,
  VTALRM: 26,
  PROF: 27,
  WINCH: 28,
  IO: 29,
  PWR: 30,
  SYS: 31,
};
const REALTIME_FIRST = 34;
const REALTIME_LAST = 64;

export const SIGNAL_KILL = 9;
export const SIGNAL_TERM = 15;

/** Parses `SIGTERM`, `term`, `15` or `RTMIN+3`. Throws INVALID_ARGUMENT for others. */
export function parseSignal(text: string): number {
  const name = text.trim().toUpperCase().replace(/^SIG/, '');
  const signalNumber = NUMBERS[name];
  if (signalNumber !== undefined) return signalNumber;
  const realtime = /^RTM(IN|AX)([+-]\d{1,2})?$/.exec(name);
  let number = Number(name);
  if (realtime !== null) {
    const base = realtime[1] === 'IN' ? REALTIME_FIRST : REALTIME_LAST;
    number = base + Number(realtime[2] ?? 0);
  } else if (!/^\d+$/.test(name)) {
    throw new SkepError('INVALID_ARGUMENT', `unknown signal "${text}"`, {
      help: 'for example SIGTERM or 15',
    });
  }
  if (number < 1 || number > REALTIME_LAST) {
    throw new SkepError('INVALID_ARGUMENT', `signal "${text}" is outside 1…${REALTIME_LAST}`);
  }
  return number;
}
