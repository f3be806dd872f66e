import type { Labels } from '../../../lib/domain/objects.ts';
import { parseRecord } from '../../../lib/text/json-fields.ts';
import { lastName } from '../../../lib/text/normalize-path.ts';

/** The first argument of a volume driver. */
export type DriverOperation = 'create' | 'mount' | 'unmount' | 'delete';

/** The JSON that a driver gets on its standard input. */
export interface DriverRequest {
  readonly operation: DriverOperation;
  readonly name: string;
  readonly options: Labels;
  readonly labels: Labels;
  /** Where `mount` mounts the storage. */
  readonly folder: string;
}

/** Returns the request as environment variables, for drivers without a JSON parser. */
export function driverEnvironment({
  name,
  options,
  folder,
}: DriverRequest): Readonly<Record<string, string>> {
  const environment: Record<string, string> = { SKEP_VOLUME: name, SKEP_FOLDER: folder };
  for (const [option, value] of Object.entries(options)) {
    environment[`SKEP_OPTION_${option.toUpperCase().replace(/[^A-Z0-9]/g, '_')}`] = value;
  }
  return environment;
}

export interface DriverEnd {
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface DriverAnswer {
  /** The existing folder that Skep mounts as the volume; absent when the driver has mounted the storage itself. */
  readonly path?: string;
  /** Why the operation failed, in one line. */
  readonly error?: string;
}

/** The exit codes of timeout(1) when the time limit was reached. */
const TIMEOUT_EXIT_CODES = [124, 137];
const MAX_ERROR_LENGTH = 500;

function lastLine(text: string): string {
  const lines = text.split('\n').map((line) => line.trim());
  return (lines.filter((line) => line !== '').at(-1) ?? '').slice(0, MAX_ERROR_LENGTH);
}

/** Reads what a driver wrote: nothing, `{"path": …}`, or `{"error": …}`. */
export function readDriverAnswer(driverPath: string, end: DriverEnd, limitMs: number): DriverAnswer {
  const answer = end.stdout.trim() === '' ? {} : parseRecord(end.stdout);
  const reason = typeof answer?.error === 'string' ? lastLine(answer.error) : '';
  if (reason !== '') return { error: reason };
  if (end.exitCode !== 0) {
    if (end.exitCode !== null && TIMEOUT_EXIT_CODES.includes(end.exitCode)) {
      return { error: `it did not finish within ${limitMs / 1_000} s` };
    }
    return { error: lastLine(end.stderr) || `${lastName(driverPath)} ended with exit code ${end.exitCode}` };
  }
  if (answer === null) return { error: 'its answer is not a JSON object' };
  const { path } = answer;
  if (path === undefined) return {};
  if (typeof path === 'string' && path.startsWith('/')) return { path };
  return { error: 'the path in its answer is not absolute' };
}
