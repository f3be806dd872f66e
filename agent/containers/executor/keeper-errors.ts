import { getSystemErrorName } from 'node:util';
import { ENOENT } from '../../../lib/errno.ts';
import { type ErrorCode, SkepError } from '../../../lib/errors.ts';
import type { KeeperErrorKind, KeeperFailure } from './protocol.ts';

const NO_STEP = 0xffff_ffff;

const CODES: Readonly<Record<KeeperErrorKind, ErrorCode>> = {
  malformed: 'INTERNAL',
  'not-found': 'NOT_FOUND',
  exists: 'ALREADY_EXISTS',
  'step-failed': 'FAILED_PRECONDITION',
  'still-running': 'FAILED_PRECONDITION',
  limit: 'RESOURCE_EXHAUSTED',
  paused: 'FAILED_PRECONDITION',
  busy: 'UNAVAILABLE',
  system: 'INTERNAL',
};

/** Steps that can fail because of the options of an exec: its working directory and its user. */
const PROGRAM_OPTION_STEPS = /^(?:change to|become user) /;

function isExec({ stepName }: KeeperFailure): boolean {
  return stepName.startsWith('exec ');
}

/**
 * Returns the exit code for a program that never ran: 127 = not found, 126 = not executable, 125 = the container failed.
 * `enters` is true for an exec in a running container. Then an invalid working directory or user gives 126 too.
 */
export function exitCodeOfFailure(failure: KeeperFailure, enters = false): number {
  if (isExec(failure)) return failure.errno === ENOENT ? 127 : 126;
  return enters && PROGRAM_OPTION_STEPS.test(failure.stepName) ? 126 : 125;
}

function errnoName(errno: number): string {
  const name = getSystemErrorName(-errno);
  return name.startsWith('E') ? name : `errno ${errno}`;
}

/** Returns errors such as `container web.1: exec: "foo": executable file not found in $PATH`. */
export function keeperError(operation: string, failure: KeeperFailure, enters = false): SkepError {
  const code = CODES[failure.kind];
  if (failure.kind !== 'step-failed') {
    const reason = failure.errno === 0 ? '' : ` (${errnoName(failure.errno)})`;
    return new SkepError(code, `${operation}: ${failure.text}${reason}`);
  }
  const exitCode = exitCodeOfFailure(failure, enters);
  if (isExec(failure)) return new SkepError(code, `${operation}: ${failure.text}`, { exitCode });
  const step =
    failure.stepIndex === NO_STEP ? 'before step 1' : `step ${failure.stepIndex + 1}, ${failure.stepName}`;
  return new SkepError(code, `${operation}: ${failure.text} (${step}, ${errnoName(failure.errno)})`, {
    exitCode,
  });
}
