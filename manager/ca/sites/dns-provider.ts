import { join } from 'node:path';
import { failedPrecondition } from '../../../lib/errors.ts';
import { runUntilExit } from '../../../platform/run-program.ts';

/** The folder on each manager that contains the executables that change DNS records. */
export const PROVIDER_FOLDER = '/etc/skep/dns-providers';
/** Some providers take minutes until all their servers know a record. */
const TIMEOUT_MS = 10 * 60_000;
/** After this time a program that ignores SIGTERM is killed. */
const KILL_AFTER_S = 5;

export interface RecordChange {
  readonly operation: 'set' | 'remove';
  /** `_acme-challenge.example.com` */
  readonly record: string;
  readonly value: string;
}

/** Exit codes of timeout(1). */
const CANNOT_RUN = 126;
const NOT_FOUND = 127;

/** Changes a TXT record. Resolves when the DNS servers reflect the change. */
export type ChangeRecord = (provider: string, change: RecordChange) => Promise<void>;

/** Returns a function that changes a record by running the provider's executable in `folder`. */
export function createDnsProviders(folder = PROVIDER_FOLDER): ChangeRecord {
  return async (provider, change) => {
    const path = join(folder, provider);
    const limit = [`--kill-after=${KILL_AFTER_S}`, String(TIMEOUT_MS / 1_000)];
    const { operation, record, value } = change;
    // timeout(1) also ends the processes that the program has started.
    const { code, stderr } = await runUntilExit('timeout', [...limit, path, operation], {
      env: { PATH: process.env.PATH, LC_ALL: 'C', SKEP_RECORD: record, SKEP_VALUE: value },
      cwd: '/',
      input: `${JSON.stringify(change)}\n`,
      timeoutMs: TIMEOUT_MS + 2 * KILL_AFTER_S * 1_000,
      mayLeaveProcesses: true,
    });
    if (code === 0) return;
    const reason = stderr.trim().split('\n').at(-1)?.slice(0, 500);
    throw failedPrecondition(
      `${path} cannot ${operation} the TXT record ${record}: ${reason || `it ended with exit code ${code}`}`,
      code === CANNOT_RUN || code === NOT_FOUND
        ? { help: 'each manager needs the executable, because any of them may order certificates' }
        : {},
    );
  };
}
