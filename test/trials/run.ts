// `npm run trials -- [--list] [--again] [NAME…]` runs the trials that have not passed on this commit, or with `--again`
// all. `--list` only shows their last results. Exits with 0 if all chosen trials have passed.
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { MINUTE_MS } from '../../lib/text/units.ts';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { attempt, whyNotHere } from './attempt.ts';
import { addRecord, type Checkout, hasPassedOn, readRecords, type TrialRecord } from './records.ts';
import { TRIALS, type Trial } from './table.ts';

const FOLDER = join(projectRoot(), 'build', 'trials');
const RECORDS = join(FOLDER, 'results.jsonl');

async function readCheckout(): Promise<Checkout> {
  const git = async (...args: string[]) =>
    (await requireCommand(['git', '-C', projectRoot(), ...args])).trim();
  return { commit: await git('rev-parse', 'HEAD'), isChanged: (await git('status', '--porcelain')) !== '' };
}

function nameOf({ commit, isChanged }: Checkout): string {
  return `${commit.slice(0, 8)}${isChanged ? ' with changes' : ''}`;
}

async function runTrial(trial: Trial, built: Checkout): Promise<boolean> {
  const obstacle = whyNotHere(trial);
  console.log(`${trial.name}: ${obstacle === false ? `about ${trial.minutes} min` : `not run: ${obstacle}`}`);
  if (obstacle !== false) return false;
  const logPath = join(FOLDER, `${trial.name}.log`);
  const startedAtMs = Date.now();
  const failure = await attempt(trial, 'whole', logPath);
  const durationMs = Date.now() - startedAtMs;
  const now = await readCheckout();
  const isChanged = built.isChanged || now.isChanged || now.commit !== built.commit;
  const hasPassed = failure === undefined;
  await addRecord(RECORDS, { trial: trial.name, ...built, isChanged, hasPassed, startedAtMs, durationMs });
  const after = `after ${(durationMs / MINUTE_MS).toFixed(1)} min`;
  console.log(hasPassed ? `  passed ${after}` : `  failed ${after}: ${failure}; see ${logPath}`);
  return hasPassed;
}

function printTable(trials: readonly Trial[], records: readonly TrialRecord[]): void {
  for (const { name, minutes, purpose, program } of trials) {
    const last = records.findLast(({ trial }) => trial === name);
    const result = last ? `${last.hasPassed ? 'passed' : 'failed'} on ${nameOf(last)}` : 'never run';
    console.log(`${name} (${minutes} min, dist/test/${program}): ${result}\n  ${purpose}`);
  }
}

const { values, positionals: names } = parseArgs({
  allowPositionals: true,
  options: { list: { type: 'boolean', default: false }, again: { type: 'boolean', default: false } },
});
const unknown = names.find((name) => !TRIALS.some((trial) => trial.name === name));
if (unknown !== undefined) {
  console.error(`there is no trial "${unknown}"; --list shows them`);
  process.exit(2);
}
const chosen = TRIALS.filter(({ name }) => names.length === 0 || names.includes(name));
const checkout = await readCheckout();
const earlier = await readRecords(RECORDS);
await mkdir(FOLDER, { recursive: true });
if (values.list) printTable(chosen, earlier);
for (const trial of chosen) {
  if (!values.again && hasPassedOn(earlier, trial.name, checkout)) continue;
  if (values.list || !(await runTrial(trial, checkout))) process.exitCode = 1;
}
const records = await readRecords(RECORDS);
const open = TRIALS.map(({ name }) => name).filter((name) => !hasPassedOn(records, name, checkout));
if (checkout.isChanged) console.log('these results count for no commit, because files are changed');
else if (open.length > 0) console.log(`not passed on ${nameOf(checkout)}: ${open.join(', ')}`);
else console.log(`all trials have passed on ${nameOf(checkout)}`);
