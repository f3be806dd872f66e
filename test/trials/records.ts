// The results of trials, one line of JSON each.

import { appendFile, readFile } from 'node:fs/promises';
import { tryOr } from '../../lib/errors.ts';
import { pathExists } from '../../platform/files.ts';

export interface Checkout {
  readonly commit: string;
  /** True if files differ from the commit. */
  readonly isChanged: boolean;
}

export interface TrialRecord extends Checkout {
  readonly trial: string;
  readonly hasPassed: boolean;
  readonly startedAtMs: number;
  readonly durationMs: number;
}

/** Skips a line that a crash has cut off. */
export async function readRecords(path: string): Promise<readonly TrialRecord[]> {
  if (!(await pathExists(path))) return [];
  const lines = (await readFile(path, 'utf8')).split('\n');
  return lines.flatMap((line) => tryOr(() => [JSON.parse(line) as TrialRecord], []));
}

export async function addRecord(path: string, record: TrialRecord): Promise<void> {
  await appendFile(path, `\n${JSON.stringify(record)}`);
}

/** Reports whether the last run of a trial on exactly these files passed. */
export function hasPassedOn(records: readonly TrialRecord[], trial: string, checkout: Checkout): boolean {
  const last = records.findLast(
    (record) => record.trial === trial && record.commit === checkout.commit && !record.isChanged,
  );
  return !checkout.isChanged && last?.hasPassed === true;
}
