import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { sha256 } from '../agent/images/store/tar-writer.ts';
import { drawFrom, mutate } from './mutate.ts';
import type { FuzzTarget } from './target.ts';

/** The maximum number of inputs that are changed further. */
const MAX_POPULATION = 2_000;
/** The share of inputs whose checksums are corrected. */
const REPAIRED_TENTHS = 9;

export interface Finding {
  readonly input: Uint8Array;
  readonly error: Error;
}

export interface FuzzReport {
  readonly runs: number;
  /** The number of different answers. */
  readonly answers: number;
  readonly finding: Finding | null;
}

export interface FuzzBudget {
  readonly seed: number;
  readonly runs: number;
  /** Called before each run. */
  readonly isOver: () => boolean;
}

export function corpusFolder(target: FuzzTarget): string {
  return join(projectRoot(), 'test/fuzz/corpus', target.name);
}

export async function readCorpus(target: FuzzTarget): Promise<readonly Uint8Array[]> {
  const folder = corpusFolder(target);
  const names = await readdir(folder).catch(() => []);
  return Promise.all([...names].sort().map((name) => readFile(join(folder, name))));
}

/** Stores an input in the corpus, which each run starts with. Returns its path. */
export async function addToCorpus(target: FuzzTarget, input: Uint8Array): Promise<string> {
  const folder = corpusFolder(target);
  await mkdir(folder, { recursive: true });
  const path = join(folder, sha256(input).slice('sha256:'.length, 'sha256:'.length + 16));
  await writeFile(path, input);
  return path;
}

async function tryInput(target: FuzzTarget, input: Uint8Array): Promise<string | Finding> {
  try {
    return await target.run(input);
  } catch (error) {
    return { input, error: error instanceof Error ? error : new Error(String(error)) };
  }
}

/** Runs the corpus, then changes of all inputs with a new result, until one causes an error or the budget is used. */
export function fuzz(target: FuzzTarget, budget: FuzzBudget): Promise<FuzzReport> {
  return search(target, budget).finally(() => target.close?.());
}

async function search(target: FuzzTarget, budget: FuzzBudget): Promise<FuzzReport> {
  const draw = drawFrom(budget.seed);
  const population = [...target.seeds, ...(await readCorpus(target))];
  const answers = new Set<string>();
  let runs = 0;
  for (const input of population) {
    const outcome = await tryInput(target, input);
    runs++;
    if (typeof outcome !== 'string') return { runs, answers: answers.size, finding: outcome };
    answers.add(outcome);
  }
  for (; runs < budget.runs && !budget.isOver(); runs++) {
    const base = population[draw(population.length)] ?? new Uint8Array();
    const other = population[draw(population.length)] ?? new Uint8Array();
    const mutated = mutate(draw, base, target.words, other);
    const isRepaired = target.repair !== undefined && draw(10) < REPAIRED_TENTHS;
    const input = isRepaired ? (target.repair?.(mutated) ?? mutated) : mutated;
    const outcome = await tryInput(target, input);
    if (typeof outcome !== 'string') return { runs: runs + 1, answers: answers.size, finding: outcome };
    if (!answers.has(outcome) && population.length < MAX_POPULATION) population.push(input);
    answers.add(outcome);
  }
  return { runs, answers: answers.size, finding: null };
}
