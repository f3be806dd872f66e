// What the gate and the entrances need from the audit log, which is in daemon/audit/.

import type { Caller } from './messages.ts';
import type { Call, Method, Trail } from './method.ts';

/** Tells the leader the entry of a forwarded call, so that its account of the changes replaces that entry. */
export const TRAIL_HEADER = 'skep-trail';

/** Something that happens at an entrance before there is a call. */
export interface EntranceEvent {
  /** `connect` is for a client that was turned away before it reached a method. */
  readonly verb: 'login' | 'logout' | 'connect';
  /**
   * With `way`, `address` and `proof`. If it has not proved who it is, its kind is `stranger`, and it has a name only if that account
   * exists, because people type passwords into the wrong field.
   */
  readonly caller: Caller;
  /** The endpoint of Docker's API that the caller may not use, such as `POST /containers/{id}/stop`. */
  readonly endpoint?: string;
  /** What the provider of a sign-on said about the person. */
  readonly details?: Readonly<Record<string, string>>;
  /** What was thrown; absent on success. Only its code is recorded. */
  readonly error?: unknown;
}

/** No function throws errors of its own, or waits for the disk. */
export interface Recorder {
  /** For the gate. Returns the result of `run`, and records the call if the log keeps such calls. */
  observe(
    method: Method,
    input: unknown,
    call: Call,
    run: (input: unknown, trail?: Trail) => unknown,
  ): unknown;
  /** For the gate. Records that the entrance did not accept the proof of a caller. */
  turnedAway(method: Method, peerAddress: string, thrown: unknown): void;
  /** Records a login or logout, whether or not it succeeded. Calls are recorded by the gate. */
  record(event: EntranceEvent): void;
}
