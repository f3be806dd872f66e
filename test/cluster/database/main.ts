// `node dist/test/cluster/database/main.js [--only PATTERN] [--list] [--release COMMIT]` moves, backs up and restores
// PostgreSQL while clients write to it, and kills the daemon of a node or cuts it off at each step. `--only` selects
// cases by a regular expression, such as `move/.*/kill-source`. Exits with 0 if all cases were hit at their steps, no
// acknowledged row is missing, all services came back, and no two servers ran on one folder. Needs psql, rsync and restic.
import { parseArgs } from 'node:util';
import { describeError } from '../../../lib/errors.ts';
import { bringUp, pause } from '../test-cluster.ts';
import { bringUpRelease } from '../upgrade/mixed-cluster.ts';
import { buildRelease } from '../upgrade/release.ts';
import { provideImage } from './database.ts';
import { observeProcesses, watchOverlaps } from './processes.ts';
import { type Case, caseName, checkCases, prepareRound, type Round, runRound, type Trial } from './round.ts';
import { PROCEDURES } from './steps.ts';

/** A server notices within a minute that another one has removed its lock file. Only then are rows lost. */
const LATE_CHECK_MS = 70_000;
const MAX_ATTEMPTS = 3;
const SHAPE = { managers: 3, workers: 1, replaceAfter: '0s' };

const { values } = parseArgs({
  options: { only: { type: 'string', default: '' }, list: { type: 'boolean' }, release: { type: 'string' } },
});
const startMs = Date.now();
const log = (line: string) =>
  console.log(`${((Date.now() - startMs) / 1_000).toFixed(1).padStart(6)} s  ${line}`);
const tally = { passed: 0, failed: 0, missed: 0, acknowledged: 0, missing: 0 };

function fail(problem: string): void {
  log(`FAILED ${problem}`);
  process.exitCode = 1;
}

/** Alternates between the procedures, so that a round is prepared during the quiet time after a move. */
function selectRounds(pattern: RegExp): Round[] {
  const lists = PROCEDURES.map((procedure) =>
    procedure.victims.flatMap((victim) =>
      (['kill', 'cut'] as const).map(
        (fault): Round => ({ procedure, victim, fault, steps: procedure.steps }),
      ),
    ),
  );
  return lists
    .flatMap((list) => list.map((round, index) => ({ round, index })))
    .sort((left, right) => left.index - right.index)
    .map(({ round }) => ({
      ...round,
      steps: round.steps.filter((step) => pattern.test(caseName(round, step))),
    }))
    .filter(({ steps }) => steps.length > 0);
}

/** The cases of a round that wait for their late check. */
interface Resting {
  readonly cases: readonly Case[];
  readonly dueAtMs: number;
  readonly needsQuiet: boolean;
}

async function finish({ cases, dueAtMs }: Resting): Promise<void> {
  await pause(Math.max(0, dueAtMs - Date.now()));
  await checkCases(cases);
  for (const { name, scene, isHit, outcome, findings, problems } of cases) {
    const { acknowledged = 0, missing = 0 } = findings ?? {};
    const text = `${name} (${scene.database.name}): ${acknowledged} rows, ${missing} missing; ${outcome}`;
    const result = problems.size > 0 ? 'failed' : isHit ? 'passed' : 'missed';
    if (result === 'failed') fail([text, ...problems].join('\n    '));
    else log(`${result} ${text}`);
    tally[result]++;
    tally.acknowledged += acknowledged;
    tally.missing += missing;
  }
  await Promise.all(cases.map(({ scene }) => scene.database.remove()));
}

async function runRounds(trial: Trial, rounds: readonly Round[]): Promise<void> {
  const queue = rounds.map((round) => ({ round, attempt: 1 }));
  let resting: readonly Resting[] = [];
  for (const { round, attempt } of queue) {
    const cases = await prepareRound(trial, round);
    const due = resting.filter(({ dueAtMs, needsQuiet }) => needsQuiet || dueAtMs <= Date.now());
    for (const one of due) await finish(one);
    await runRound(trial, round, cases);
    const rest = {
      cases,
      dueAtMs: Date.now() + LATE_CHECK_MS,
      needsQuiet: round.procedure.needsQuiet === true,
    };
    resting = [...resting.filter((one) => !due.includes(one)), rest];
    await checkCases(cases);
    const steps = cases.filter(({ isHit }) => !isHit).map(({ step }) => step);
    if (steps.length === 0) continue;
    if (attempt < MAX_ATTEMPTS) queue.push({ round: { ...round, steps }, attempt: attempt + 1 });
    else fail(`never hit: ${steps.map((step) => caseName(round, step)).join(', ')}`);
  }
  for (const one of resting) await finish(one);
}

async function runTrial(rounds: readonly Round[]): Promise<void> {
  const cluster =
    values.release === undefined
      ? await bringUp('database', SHAPE)
      : await bringUpRelease('database', SHAPE, await buildRelease(values.release));
  let endWatch = (): void => undefined;
  try {
    await provideImage(cluster);
    const processes = await observeProcesses(cluster);
    endWatch = watchOverlaps(cluster, processes, fail);
    let count = 0;
    await runRounds({ cluster, processes, log, nextNumber: () => ++count }, rounds);
  } catch (thrown) {
    fail(describeError(thrown));
  } finally {
    endWatch();
    log(JSON.stringify(tally));
    await cluster.close();
  }
}

const rounds = selectRounds(new RegExp(values.only));
if (rounds.length === 0) fail(`no case matches ${values.only}; --list shows them`);
else if (values.list !== true) await runTrial(rounds);
else for (const round of rounds) for (const step of round.steps) console.log(caseName(round, step));
