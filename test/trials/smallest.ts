// Makes the smallest cases of the trials test files, which the runner schedules like all others.

import assert from 'node:assert/strict';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it } from 'node:test';
import { makeFolder } from '../harness/folder.ts';
import { attempt, whyNotHere } from './attempt.ts';
import { TRIALS } from './table.ts';

const SHOWN_LINES = 80;

export function testSmallestCase(name: string): void {
  const trial = TRIALS.find((one) => one.name === name);
  assert.ok(trial);
  it(`the smallest case of the trial ${name} passes`, { skip: whyNotHere(trial) }, async () => {
    const logPath = join(makeFolder(), 'log');
    const failure = await attempt(trial, 'smallest', logPath);
    const lines = (await readFile(logPath, 'utf8')).split('\n').slice(-SHOWN_LINES);
    assert.equal(failure, undefined, [failure, ...lines].join('\n'));
  });
}

/** Writes `trials/cases/NAME.test.js` for each trial whose smallest case is no test file already. */
export async function writeSmallestCases(): Promise<void> {
  const folder = join(import.meta.dirname, 'cases');
  await mkdir(folder, { recursive: true });
  for (const { name, smallest } of TRIALS) {
    if (smallest.kind !== 'arguments' && smallest.kind !== 'pattern') continue;
    const text = `import { testSmallestCase } from '../smallest.js';\ntestSmallestCase('${name}');\n`;
    await writeFile(join(folder, `${name}.test.js`), text);
  }
}
