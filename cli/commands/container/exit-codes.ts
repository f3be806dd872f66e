import { constants } from 'node:os';

import { describeError, exitCodeOfError } from '../../../lib/errors.ts';

/** Docker's exit code when the daemon or the command line fails. */
export const REFUSED_EXIT_CODE = 125;
export const NOT_INVOKED_EXIT_CODE = 126;
export const NOT_FOUND_EXIT_CODE = 127;
const SIGNAL_EXIT_BASE = 128;

const NOT_FOUND = /executable file not found|exec[^()]*no such file or directory|\bexec [^()]*, ENOENT\)/i;
const NOT_INVOKED =
  /exec[^()]*(?:permission denied|exec format error|is a directory)|\bexec [^()]*, (?:EACCES|ENOEXEC|EISDIR|EPERM|ENOTDIR|ELOOP|ETXTBSY|ELIBBAD)\)/i;

/** Derives the exit code from the message of an older node, which sends no code. */
function exitCodeOfMessage(text: string): number | undefined {
  if (NOT_FOUND.test(text)) return NOT_FOUND_EXIT_CODE;
  return NOT_INVOKED.test(text) ? NOT_INVOKED_EXIT_CODE : undefined;
}

/**
 * Returns 126 or 127, as Docker does, when a program could not be invoked or was not found; undefined for other errors.
 */
export function programFailureExitCode(thrown: unknown): number | undefined {
  const exitCode = exitCodeOfError(thrown) ?? exitCodeOfMessage(describeError(thrown));
  return exitCode === REFUSED_EXIT_CODE ? undefined : exitCode;
}

export function runFailureExitCode(thrown: unknown): number {
  return programFailureExitCode(thrown) ?? REFUSED_EXIT_CODE;
}

/** Returns the exit code that shells report for a process killed by a signal. */
export function signalExitCode(name: NodeJS.Signals): number {
  return SIGNAL_EXIT_BASE + constants.signals[name];
}
