// `node search.js [--store] [NAME …]` looks for a seed that fails with each planted bug, and passes without it. Prints
// a `Search` as a line of JSON for each. With `--store`, later searches begin at these seeds. All searches share one
// process, because loading and compiling the modules often takes longer than a search.
import { readFileSync, writeFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { projectRoot } from '../../../platform/project.ts';
import { PLANTED_BUGS } from './bugs.ts';
import type { PlantedBug } from './planted-bug.ts';

/** Most bugs are found much earlier. */
const MAX_SEEDS = 400;
/** The seed that has last found each bug, by the name of the bug. */
const FIRST_SEEDS = join(projectRoot(), 'test', 'sim', 'planted', 'first-seeds.json');

/** The result of a search. */
export interface Search {
  readonly name: string;
  /** The seed that finds the bug, or 0. */
  readonly seed: number;
  readonly message: string;
}

declare global {
  /** The name of the active bug. */
  var plantedBug: string;
}

const { positionals: names, values } = parseArgs({
  allowPositionals: true,
  options: { store: { type: 'boolean', default: false } },
});
const firstSeeds = JSON.parse(readFileSync(FIRST_SEEDS, 'utf8')) as Record<string, number>;
const bugs = PLANTED_BUGS.filter(({ name }) => names.length === 0 || names.includes(name));
const planted = bugs.flatMap(({ name, replacements }) =>
  replacements.map((replacement) => ({
    ...replacement,
    to: replacement.to.replaceAll('isPlanted', `(globalThis.plantedBug === ${JSON.stringify(name)})`),
  })),
);
registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    const own = planted.filter(({ module }) => url.replace(/\.[jt]s$/, '').endsWith(module));
    if (own.length === 0) return loaded;
    let text = Buffer.from(loaded.source as Uint8Array).toString();
    for (const { from, to, module } of own) {
      if (text.split(from).length !== 2) throw new Error(`${module} does not contain exactly once: ${from}`);
      text = text.replace(from, () => to);
    }
    return { ...loaded, source: text };
  },
});
// Imported here, so that the replacements apply to the modules.
const { simulate } = await import('../simulate.ts');
const { describeFailure, optimizeLess } = await import('../seeds.ts');
optimizeLess();
Error.stackTraceLimit = 0;

/** Returns the failure of a seed, or undefined if it passes. */
function failureOf(
  { name, features, hasLyingDisks = false }: PlantedBug,
  seed: number,
): Promise<string | undefined> {
  globalThis.plantedBug = name;
  return simulate({ seed, features, only: true, hasLyingDisks }).then(() => undefined, describeFailure);
}

/** Many bugs have the same features and seed. */
const resultsWithoutBug = new Map<string, string | undefined>();

async function failureWithoutBug({ features }: PlantedBug, seed: number): Promise<string | undefined> {
  const key = `${features.join()} ${seed}`;
  if (!resultsWithoutBug.has(key))
    resultsWithoutBug.set(key, await failureOf({ name: 'nothing', features, replacements: [] }, seed));
  return resultsWithoutBug.get(key);
}

async function search(bug: PlantedBug): Promise<Search> {
  const { name, rule = '' } = bug;
  const firstSeed = firstSeeds[name] ?? 1;
  for (let seed = firstSeed; seed < firstSeed + MAX_SEEDS; seed++) {
    const message = await failureOf(bug, seed);
    if (!message?.includes(rule)) continue;
    const other = await failureWithoutBug(bug, seed);
    return other === undefined
      ? { name, seed, message }
      : { name, seed: 0, message: `also without the bug: ${other}` };
  }
  return { name, seed: 0, message: `${MAX_SEEDS} seeds find nothing` };
}

function store({ name, seed }: Search): void {
  firstSeeds[name] = seed;
  const keys = PLANTED_BUGS.map((bug) => bug.name);
  writeFileSync(FIRST_SEEDS, `${JSON.stringify(firstSeeds, keys, 2)}\n`);
}

for (const bug of bugs) {
  const result = await search(bug);
  console.log(JSON.stringify(result));
  if (values.store && result.seed > 0) store(result);
}
