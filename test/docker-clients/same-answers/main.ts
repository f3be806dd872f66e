// `node dist/test/docker-clients/same-answers/main.js [--requests 2000] [--seed N]` sends random requests to Docker
//   Engine and to a node of Skep, and compares the responses. Exits with 0 if there are only documented differences.
// `--documented` also prints the documented differences, and `--shrink` the shortest sequence with a difference.
// `--services` sends requests about services to two swarms. `--at-once N` starts N pairs of engines, because most of
//   the time is spent waiting.
import { parseArgs } from 'node:util';
import * as fc from 'fast-check';

import { type BothEngines, startBothEngines } from './both-engines.ts';
import type { Difference } from './compare.ts';
import { type Step, sequences, serviceSequences } from './request-kinds.ts';
import { type Finding, runSteps, textOfStep } from './run-steps.ts';

/** Longer sequences reach more states, but are harder to read. */
const LENGTH = 40;

const { values } = parseArgs({
  options: {
    requests: { type: 'string', default: '2000' },
    documented: { type: 'boolean', default: false },
    shrink: { type: 'boolean', default: false },
    services: { type: 'boolean', default: false },
    'at-once': { type: 'string', default: '1' },
    seed: { type: 'string', default: String(Math.floor(Math.random() * 2 ** 31)) },
  },
});
const sequencesOf = values.services ? serviceSequences : sequences;
const [requests, seed] = [Number(values.requests), Number(values.seed)];
console.log(`--requests ${requests} --seed ${seed}`);
/** A seed for each sequence. Each sequence has at least one request. */
const seeds = await fc.sample(fc.noBias(fc.integer()), { seed, numRuns: requests });
const seen = new Map<string, { readonly example: string; count: number }>();

function report({ where, real, own, step }: Finding, run: number, lines: readonly string[]): void {
  const found = seen.get(where);
  if (found !== undefined) {
    found.count++;
    return;
  }
  const before = lines.slice(Math.max(0, step - 5), step + 1).join('\n      ');
  const example = `run ${run}, request ${step}:\n      ${before}\n    Docker: ${JSON.stringify(real)}\n    Skep:   ${JSON.stringify(own)}`;
  seen.set(where, { example, count: 1 });
  console.log(`${where}\n    ${example}`);
}

/** Prints the shortest requests with a difference, for the first sequence that has one. */
async function shrink({ sides }: BothEngines): Promise<void> {
  const property = fc.property(sequencesOf(1, LENGTH), async (steps) => {
    const [finding] = await runSteps(sides, steps);
    if (finding !== undefined) throw new Error(JSON.stringify(finding));
  });
  const print: fc.Plugin<[readonly Step[]]> = () => ({
    onAllRunsComplete({ counterexample, errorInstance }) {
      if (counterexample === null) return;
      console.log(`${counterexample[0].map(textOfStep).join('\n')}\n${errorInstance}`);
      process.exitCode = 1;
    },
  });
  const numRuns = Math.ceil(requests / LENGTH);
  await fc.assert(property, { seed, numRuns, noDefaultPlugins: true, plugins: [print] });
}

let sent = 0;
/** An example for each path, by the reason of the difference. */
const documented = new Map<string, Map<string, string>>();

function reportDocumented(why: string, { where, real, own }: Difference): void {
  const places = documented.get(why) ?? new Map<string, string>();
  const example = [real, own].map((value) => `\n            ${JSON.stringify(value)}`).join('');
  documented.set(why, places.has(where) ? places : places.set(where, example));
}

/** Shared by all pairs of engines. */
const row = seeds.entries();

async function compare({ sides }: BothEngines): Promise<void> {
  for (const [run, own] of row) {
    if (sent >= requests) return;
    const [steps = []] = await fc.sample(sequencesOf(LENGTH), { seed: own, numRuns: 1 });
    const findings = await runSteps(sides, steps, { sent: () => sent++, documented: reportDocumented });
    for (const finding of findings) report(finding, run, steps.map(textOfStep));
    console.error(`${sent} of ${requests} requests`);
  }
}

async function withEngines(work: (both: BothEngines) => Promise<void>): Promise<void> {
  const both = await startBothEngines({ inSwarm: values.services });
  try {
    await work(both);
  } finally {
    await both.close();
  }
}

const pairs = Array.from({ length: values.shrink ? 1 : Number(values['at-once']) });
const ends = await Promise.allSettled(pairs.map(() => withEngines(values.shrink ? shrink : compare)));
// All pairs of engines must be closed before an error ends the process.
for (const end of ends) if (end.status === 'rejected') throw end.reason;
const counts = [...seen].map(([where, { count }]) => `${String(count).padStart(6)}  ${where}`);
console.log(`\n${sent} requests, ${seen.size} kinds of differences\n${counts.sort().reverse().join('\n')}`);
if (values.documented) {
  for (const [why, places] of documented)
    console.log(`\n${why}:\n        ${[...places].map((place) => place.join('')).join('\n        ')}`);
}
if (seen.size > 0) process.exitCode = 1;
