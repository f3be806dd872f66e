// `npm run fuzz -- TARGET [--seconds N] [--seed N]`: changes valid inputs at random until one causes a forbidden result.
// This input is stored in test/fuzz/corpus/TARGET, and runs first from then on.
import { parseArgs } from 'node:util';
import { buildSanitized } from './build-sanitized.ts';
import { addToCorpus, fuzz } from './fuzz.ts';
import { FUZZ_TARGETS } from './targets.ts';

const DEFAULT_SECONDS = 60;

const { values, positionals } = parseArgs({
  options: { seconds: { type: 'string' }, seed: { type: 'string' } },
  allowPositionals: true,
});
const target = FUZZ_TARGETS.find(({ name }) => name === positionals[0]);
const seconds = Number(values.seconds ?? DEFAULT_SECONDS);
const seed = Number(values.seed ?? Date.now() % 1_000_000);

if (target === undefined || !Number.isFinite(seconds) || !Number.isSafeInteger(seed)) {
  console.error(
    `fuzz: specify one of ${FUZZ_TARGETS.map(({ name }) => name).join(', ')}; --seconds N, --seed N`,
  );
  process.exitCode = 2;
} else {
  await buildSanitized();
  const endMs = Date.now() + seconds * 1_000;
  const isOver = (): boolean => Date.now() >= endMs;
  const report = await fuzz(target, { seed, runs: Number.MAX_SAFE_INTEGER, isOver });
  console.log(`fuzz ${target.name}: seed ${seed}, ${report.runs} runs, ${report.answers} different results`);
  if (report.finding !== null) {
    console.error(`found: ${report.finding.error.stack ?? report.finding.error.message}`);
    console.error(`stored as ${await addToCorpus(target, report.finding.input)}`);
    process.exitCode = 1;
  }
}
