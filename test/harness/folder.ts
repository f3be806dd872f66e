import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';

const removed = { recursive: true, force: true, maxRetries: 5 } as const;

/** Returns a new folder, which is removed after `test`, or by default after the test file. */
export function makeFolder(test?: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'skep-test-'));
  const remove = () => rmSync(folder, removed);
  if (test === undefined) process.once('exit', remove);
  else test.after(remove);
  return folder;
}

/** Runs `work` with a new folder, which is removed afterwards. */
export async function withFolder<Result>(
  work: (folder: string) => Result | Promise<Result>,
): Promise<Result> {
  const folder = mkdtempSync(join(tmpdir(), 'skep-test-'));
  try {
    return await work(folder);
  } finally {
    rmSync(folder, removed);
  }
}
