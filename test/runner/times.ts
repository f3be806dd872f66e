import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';

/** Durations of test files in seconds, by their path in `test/`. */
export type Times = ReadonlyMap<string, number>;

/** Reads lines that consist of a path, a tab and the duration. */
export async function readTimes(file: string): Promise<Times> {
  const text = await readFile(file, 'utf8').catch(() => '');
  const rows = text.split('\n').map((line) => line.split('\t'));
  return new Map(rows.flatMap(([path = '', seconds]) => (path === '' ? [] : [[path, Number(seconds)]])));
}

/** Writes the slowest files first. */
export async function writeTimes(file: string, times: Times): Promise<void> {
  const lines = [...times]
    .sort(([, one], [, other]) => other - one)
    .map(([path, seconds]) => `${path}\t${seconds.toFixed(1)}\n`);
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, lines.join(''));
}
