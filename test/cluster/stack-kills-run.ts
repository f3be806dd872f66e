// `node dist/test/cluster/stack-kills-run.js [--rounds 50] [--seed N]` kills a manager of five test hosts during each
// deployment, change and removal of a stack. Exits with 0 if each was completed or had no effect, and nothing was left
// behind.
import { parseArgs } from 'node:util';
import { randomNumbers } from './random-numbers.ts';
import { measureOperations, newTally, runStackKills } from './stack-kills.ts';
import { bringUp } from './test-cluster.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '50' },
    seed: { type: 'string', default: String(Math.floor(Math.random() * 2 ** 32)) },
  },
});
const startMs = Date.now();
const log = (line: string) =>
  console.log(`${((Date.now() - startMs) / 1_000).toFixed(1).padStart(6)} s  ${line}`);
log(`--seed ${values.seed}`);
const tally = newTally();
const cluster = await bringUp('stack-kills', { managers: 3, workers: 2 });
try {
  const random = randomNumbers(Number(values.seed));
  const managers = ['h1', 'h2', 'h3'];
  const trial = { cluster, managers, random, tally, log };
  await runStackKills(trial, Number(values.rounds), await measureOperations(trial));
  log(`no leftovers: ${JSON.stringify(tally)}`);
} catch (thrown) {
  log(`after ${JSON.stringify(tally)}: ${thrown}`);
  process.exitCode = 1;
} finally {
  await cluster.close();
}
