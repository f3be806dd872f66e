/** The interfaces through which the code reaches time, randomness and the log. The simulator replaces them. */

export interface Clock {
  /** Milliseconds since the epoch. */
  nowMs(): number;
  /** Calls `callback` once after `delayMs`; the returned function cancels it. */
  schedule(delayMs: number, callback: () => void): () => void;
  /** Like `schedule`, but may move the call by up to half a second, so that many timers wake the process only once. */
  scheduleRoughly?(delayMs: number, callback: () => void): () => void;
}

export interface Random {
  /** Returns `length` random bytes, suitable for secrets in production. */
  bytes(length: number): Uint8Array;
  /** Returns a number in [0, 1). */
  fraction(): number;
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

export type LogFields = Readonly<Record<string, string | number | boolean | undefined>>;

/** A structured log. `message` is a whole sentence without values; values go into `fields`. */
export type Log = (level: LogLevel, message: string, fields?: LogFields) => void;

/** The interfaces that most loops need. */
export interface Seams {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}
