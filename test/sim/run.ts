// Simulates one seed with a complete report, or many seeds: `npm run sim -- [--seed S] [--seeds N] [--steps N |
// --minutes N] [--nodes N] [--FEATURE …] [--only] [--strict] [--threads N] [--trace]`.
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import type { Feature } from './cluster/world.ts';
import type { SimulationScope } from './features/features.ts';
import { FEATURES, pairName, pairsOf } from './features/features.ts';
import type { SeedOutcome, SeedsReport, SeedsTask } from './seeds.ts';
import { describeFailure, describeSeeds, runSeeds, unreached } from './seeds.ts';
import { simulate } from './simulate.ts';

const DEFAULT_SEEDS = 1_000;
/** From this number of seeds on, each pair of features has to meet. */
const SEEDS_FOR_ALL_PAIRS = 100;
/** From this number of seeds on, each fault and each counted case has to happen. */
const SEEDS_FOR_ALL_CASES = 1_000;
/** The share of them that fewer seeds may miss. */
const MAX_UNREACHED_SHARE = 0.15;
/** Cases that are missed get up to this many times the seeds of the run. */
const MORE_SEEDS_FACTOR = 2;
const MAX_SEEDS_FOR_PAIR = 100;

const { values } = parseArgs({
  options: {
    ...Object.fromEntries(FEATURES.map(({ name }) => [name, { type: 'boolean' } as const])),
    seed: { type: 'string' },
    seeds: { type: 'string' },
    steps: { type: 'string' },
    minutes: { type: 'string' },
    nodes: { type: 'string' },
    threads: { type: 'string' },
    only: { type: 'boolean', default: false },
    strict: { type: 'boolean', default: false },
    trace: { type: 'boolean', default: false },
  },
});
const numberOf = (name: keyof typeof values, fallback: number): number => {
  const text = values[name];
  if (text === undefined) return fallback;
  const number = Number(text);
  if (!Number.isSafeInteger(number) || number < 1)
    throw new Error(`--${name} ${text}: must be an integer of at least 1`);
  return number;
};

/** The options for the size of the simulation. */
const SCOPE = ['steps', 'minutes', 'nodes'] as const;
const features = FEATURES.map(({ name }) => name).filter((name) => name in values);
if (values.only && features.length === 0) throw new Error('--only needs a feature, such as --volumes');

function scopeOf(): SimulationScope {
  const given = SCOPE.flatMap((name) => (values[name] === undefined ? [] : [[name, numberOf(name, 1)]]));
  return {
    features,
    only: values.only,
    isStrict: values.strict,
    ...Object.fromEntries(given),
  };
}

/** Adds the command that repeats the seed. */
function printFailure(outcome: SeedOutcome, scope: SimulationScope): void {
  if (outcome.kind !== 'failed') return;
  const flags = [
    ...(scope.features ?? []),
    ...(scope.only === true ? ['only'] : []),
    ...(scope.isStrict === true ? ['strict'] : []),
    ...SCOPE.flatMap((name) => (scope[name] === undefined ? [] : `${name} ${scope[name]}`)),
  ];
  console.log(
    `${outcome.message}\n  npm run sim -- --seed ${outcome.seed}${flags.map((flag) => ` --${flag}`).join('')}`,
  );
}

async function replay(seed: number): Promise<void> {
  try {
    const report = await simulate({ ...scopeOf(), seed, ...(values.trace ? { trace: console.log } : {}) });
    console.log(JSON.stringify(report, undefined, 2));
    console.log(`seed ${seed}: digest ${report.digest}`);
  } catch (thrown) {
    console.error(describeFailure(thrown));
    process.exitCode = 1;
  }
}

async function runMany(first: number, count: number): Promise<void> {
  const startedAtMs = Date.now();
  const last = first + count - 1;
  const threads = numberOf('threads', availableParallelism());
  const report = await runSeeds({ first, last, scope: scopeOf() }, threads, (outcome) =>
    printFailure(outcome, scopeOf()),
  );
  console.log(`seeds ${first} to ${last} in ${Math.round((Date.now() - startedAtMs) / 1_000)} s`);
  console.log(describeSeeds(report));
  if (report.failures.length > 0) process.exitCode = 1;
  if (values.only || count < SEEDS_FOR_ALL_PAIRS) return;
  const caseCount = Object.keys({ ...report.faults, ...report.counts }).length;
  const allowed = count < SEEDS_FOR_ALL_CASES ? Math.floor(MAX_UNREACHED_SHARE * caseCount) : 0;
  const more = { first: last + 1, last: last + MORE_SEEDS_FACTOR * count, scope: scopeOf() };
  if (unreached(report).length > allowed) await reach(unreached(report), allowed, more, threads);
  for (const pair of pairsOf(FEATURES))
    if (!(pairName(pair) in report.pairs)) await bringTogether(pair, last + 1);
}

/** Chance may leave out rare cases, so the run goes on for them. Fails if more than `allowed` still do not happen. */
async function reach(
  cases: readonly string[],
  allowed: number,
  task: Omit<SeedsTask, 'stride'>,
  threads: number,
): Promise<void> {
  const missedBy = ({ faults, counts }: SeedsReport) =>
    cases.filter((name) => (counts[name] ?? faults[name] ?? 0) === 0);
  const isEnough = (report: SeedsReport): boolean => missedBy(report).length <= allowed;
  const report = await runSeeds(task, threads, (outcome) => printFailure(outcome, task.scope), isEnough);
  console.log(`not reached in ${report.passed} more seeds: ${missedBy(report).join(', ') || 'nothing'}`);
  if (report.failures.length > 0 || !isEnough(report)) process.exitCode = 1;
}

/** Chance may keep two features apart in their few seeds, so they get more. Fails if they still do not meet. */
async function bringTogether(pair: readonly Feature[], first: number): Promise<void> {
  const scope = { ...scopeOf(), features: pair.map(({ name }) => name), only: true };
  const haveMet = ({ pairs }: SeedsReport): boolean => pairName(pair) in pairs;
  const task = { first, last: first + MAX_SEEDS_FOR_PAIR - 1, scope };
  const report = await runSeeds(task, 1, (outcome) => printFailure(outcome, scope), haveMet);
  console.log(
    `${pairName(pair)}: ${haveMet(report) ? 'met' : 'did not meet'} in ${report.passed} more seeds`,
  );
  if (report.failures.length > 0 || !haveMet(report)) process.exitCode = 1;
}

const isReplay = values.seed !== undefined && values.seeds === undefined;
if (isReplay) await replay(numberOf('seed', 1));
else await runMany(numberOf('seed', 1), numberOf('seeds', DEFAULT_SEEDS));
