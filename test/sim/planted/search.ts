// `node search.js [NAME …]` simulates seeds with each planted bug until one fails, and then the same seeds without a
// bug. Prints a `Search` as a line of JSON for each. All searches share one process, because loading and compiling the
// modules often takes longer than a search.
import { register } from 'node:module';
import { describeFailure, SEEDS_OF_EACH_RUN } from '../seeds.ts';
import { PLANTED_BUGS } from './bugs.ts';
import type { PlantedBug } from './planted-bug.ts';

/** Most bugs are found much earlier. */
const MAX_SEEDS = 200;

/** The result of a search. */
export interface Search {
  /** The name of the bug, or `nothing` without a bug. */
  readonly name: string;
  /** The seed that finds the bug, or 0. */
  readonly seed: number;
  readonly message: string;
}

declare global {
  /** The name of the active bug. */
  var plantedBug: string;
}

const names = process.argv.slice(2);
const bugs = PLANTED_BUGS.filter(({ name }) => names.length === 0 || names.includes(name));
const data = bugs.flatMap(({ name, replacements }) =>
  replacements.map((replacement) => ({
    ...replacement,
    to: replacement.to.replaceAll('isPlanted', `(globalThis.plantedBug === ${JSON.stringify(name)})`),
  })),
);
register(new URL('./replace-text.js', import.meta.url), { data });
// Imported here, so that the replacements apply to the modules.
const { DEFAULT_STEPS, simulate } = await import('../simulate.ts');
Error.stackTraceLimit = 0;

async function search(
  { name, hasLyingDisks, volumeRule, releaseRule, recoveryRule, switchesEncryption }: PlantedBug,
  seeds: readonly number[],
): Promise<Search> {
  globalThis.plantedBug = name;
  for (const seed of seeds) {
    try {
      await simulate({
        seed,
        steps: DEFAULT_STEPS,
        hasLyingDisks: hasLyingDisks === true,
        volumes: volumeRule !== undefined,
        recovery: recoveryRule !== undefined,
        releases: releaseRule !== undefined,
        encryption: switchesEncryption === true,
      });
    } catch (thrown) {
      return { name, seed, message: describeFailure(thrown) };
    }
  }
  return { name, seed: 0, message: `${seeds.length} seeds find nothing` };
}

const found: number[] = [];
const foundWithVolumes: number[] = [];
for (const bug of bugs) {
  const { firstSeed = 1 } = bug;
  const result = await search(
    bug,
    Array.from({ length: MAX_SEEDS }, (_, place) => firstSeed + place),
  );
  console.log(JSON.stringify(result));
  // The bugs of releases, recovery and encryption are found within the seeds that other tests simulate.
  if (
    result.seed > 0 &&
    (bug.releaseRule ?? bug.recoveryRule) === undefined &&
    bug.switchesEncryption !== true
  )
    (bug.volumeRule === undefined ? found : foundWithVolumes).push(result.seed);
}
// The other tests already simulate the first seeds without a bug.
const later = (seeds: readonly number[]) => [...new Set(seeds)].filter((seed) => seed > SEEDS_OF_EACH_RUN);
const nothing: PlantedBug = { name: 'nothing', replacements: [] };
const plain = await search(nothing, later(found));
console.log(
  JSON.stringify(
    plain.seed > 0 ? plain : await search({ ...nothing, volumeRule: 0 }, later(foundWithVolumes)),
  ),
);
