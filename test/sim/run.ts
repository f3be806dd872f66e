// Simulates one seed with a complete report, or many seeds: `npm run sim -- [--seed S] [--seeds N] [--steps N |
// --minutes N] [--nodes N] [--FEATURE …] [--only] [--strict] [--threads N] [--trace]`.
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import type { SimulationScope } from './features/features.ts';
import { FEATURES } from './features/features.ts';
import { describeFailure, describeSeeds, missingPairs, runSeeds } from './seeds.ts';
import { simulate } from './simulate.ts';

const DEFAULT_SEEDS = 1_000;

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

/** Returns the command that repeats a seed. */
function commandFor(seed: number): string {
  const scope = SCOPE.flatMap((name) => (values[name] === undefined ? [] : [` --${name} ${values[name]}`]));
  const flags = [...features, ...(['only', 'strict'] as const).filter((name) => values[name])];
  return `npm run sim --${flags.map((name) => ` --${name}`).join('')} --seed ${seed}${scope.join('')}`;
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
  const report = await runSeeds({ first, last, scope: scopeOf() }, threads, (outcome) => {
    if (outcome.kind === 'failed') console.log(`${outcome.message}\n  ${commandFor(outcome.seed)}`);
  });
  console.log(`seeds ${first} to ${last} in ${Math.round((Date.now() - startedAtMs) / 1_000)} s`);
  console.log(describeSeeds(report));
  const missing = values.only ? [] : missingPairs(report);
  for (const pair of missing) console.log(`these features have not met: ${pair}`);
  if (report.failures.length > 0 || missing.length > 0) process.exitCode = 1;
}

const isReplay = values.seed !== undefined && values.seeds === undefined;
if (isReplay) await replay(numberOf('seed', 1));
else await runMany(numberOf('seed', 1), numberOf('seeds', DEFAULT_SEEDS));
