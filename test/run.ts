// Runs the compiled tests: `node dist/test/run.js [--long] [part of a path …]`. Runs several files at the same time,
// the slowest first, and combines short ones in a few processes (runner/). Without a path, skips slow files. `--long`
// runs those of them that no trial has, and seeds of the simulation that depend on the commit.

import { execFile, spawn } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { availableParallelism, constants, setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { projectRoot } from '../platform/project.ts';
import { planJobs } from './runner/plan-jobs.ts';
import { ResultWriter } from './runner/results.ts';
import { runJobs } from './runner/run-jobs.ts';
import { makeTemporaryFolder } from './runner/temporary-files.ts';
import { readTimes, writeTimes } from './runner/times.ts';
import { writeSmallestCases } from './trials/smallest.ts';
import { FILES_OF_TRIALS } from './trials/table.ts';

/** Part of the source, so that the order is known in a new clone. */
const KNOWN_TIMES = join(projectRoot(), 'test', 'runner', 'times.tsv');
/** The times after this run, which can replace the known ones. */
const MEASURED_TIMES = join(projectRoot(), 'build', 'test-times.tsv');

/** The number of simulated seeds in one run. */
const SEEDS = 50;
/** The seeds of `npm run sim`. */
const FIXED_SEEDS = 1_000;
const COMMITS_TOLD_APART = 1_000_000;
/** Slower files are trials of clusters, third-party clients or upgrades. */
const LONG_SECONDS = 20;
const SLOWEST_SHOWN = 8;

async function testFiles(): Promise<readonly string[]> {
  const entries = await readdir(import.meta.dirname, { recursive: true });
  return entries.filter((entry) => entry.endsWith('.test.js')).sort();
}

/** Depends only on the commit, so that a failure can be repeated. */
async function firstSeed(): Promise<number> {
  const commit = await promisify(execFile)('git', ['rev-parse', 'HEAD']).then(
    ({ stdout }) => stdout,
    () => '0',
  );
  return FIXED_SEEDS + 1 + (Number.parseInt(commit.slice(0, 8), 16) % COMMITS_TOLD_APART) * SEEDS;
}

interface Simulated {
  readonly hasFailed: boolean;
  readonly output: string;
}

/** Runs the simulation with low priority during the tests, which mostly wait. */
async function simulate(): Promise<Simulated> {
  const range = ['--seed', String(await firstSeed()), '--seeds', String(SEEDS)];
  const child = spawn(process.execPath, [join(import.meta.dirname, 'sim', 'run.js'), ...range], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  if (child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  let output = '';
  child.stdout.on('data', (text: Buffer) => {
    output += text.toString();
  });
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) => resolve({ hasFailed: code !== 0, output }));
  });
}

const startedAtMs = Date.now();
const { positionals: filters, values } = parseArgs({
  allowPositionals: true,
  options: { long: { type: 'boolean', default: false } },
});
const times = await readTimes(KNOWN_TIMES);
const isLong = (file: string): boolean =>
  file.startsWith('trials/cases/') || (times.get(file) ?? 0) > LONG_SECONDS;
const isWanted = (file: string): boolean =>
  filters.length === 0
    ? isLong(file) === values.long && !FILES_OF_TRIALS.includes(file)
    : filters.some((filter) => file.includes(filter));
await writeSmallestCases();
const allFiles = await testFiles();
const files = allFiles.filter(isWanted);
const temporary = await makeTemporaryFolder(tmpdir());
process.env.TMPDIR = temporary.folder;
const simulation = values.long ? simulate() : undefined;
const processors = availableParallelism();
const jobs = await planJobs(import.meta.dirname, files, times, processors);
const writer = new ResultWriter(import.meta.dirname, process.stdout);
await runJobs(jobs, processors, (end) => writer.add(end));
const simulated = await simulation;
const { passed, failed, skipped, times: measured } = await writer.end();
if (filters.length === 0) {
  const known = [...times].filter(([file]) => allFiles.includes(file));
  await writeTimes(MEASURED_TIMES, new Map([...known, ...measured]));
  const slowest = [...measured].sort(([, one], [, other]) => other - one).slice(0, SLOWEST_SHOWN);
  console.log(`slowest: ${slowest.map(([file, seconds]) => `${file} ${Math.round(seconds)} s`).join(', ')}`);
}
const left = await temporary.remove();
if (left.length > 0) console.log(`temporary files that tests left behind: ${left.join(', ')}`);
const minutes = ((Date.now() - startedAtMs) / 60_000).toFixed(1);
console.log(`took ${minutes} min`);
// Printed at the end, where failures are easy to find.
if (simulated !== undefined) console.log(`the simulation\n${simulated.output}`);
const failures = failed + (simulated?.hasFailed === true ? 1 : 0);
// The test in the emulator (vm/) parses this line.
console.log(`${passed} passed, ${failures} failed, ${skipped} skipped`);
// Processes that tests left running could keep the output open.
process.exit(failures > 0 || passed === 0 ? 1 : 0);
