// Reads the figures from what a benchmark prints, which is all that the benchmarks of earlier commits offer.
import { median } from '../statistics.ts';

/** A line of output, split at its numbers: `words` has one element more than `figures`. */
interface Line {
  readonly words: readonly string[];
  readonly figures: readonly string[];
}

/** A line with its figures from all runs of one build. */
interface Series {
  readonly words: readonly string[];
  readonly runs: readonly (readonly string[])[];
}

/** Not the digits in `p99`, `h1` or `HTTP/2`. */
const NUMBER = /(?<![\w./,])(-?\d+(?:,\d{3})*(?:\.\d+)?|NaN)(?![\w/])/;
const RANGE = /\s*\(-?[\d.]+–-?[\d.]+\)/g;
/** Release fee407b8 calls a goal a bar. */
const GOAL = /\s+\(?(?:goal|bar)s?\b[^:]*: .*$/;

function readLines(output: string): readonly Line[] {
  return output
    .split('\n')
    .filter((text) => text.trim() !== '')
    .map((text) => {
      const parts = text.replace(GOAL, '').replace(RANGE, '').split(NUMBER);
      return {
        words: parts.filter((_, place) => place % 2 === 0),
        figures: parts.filter((_, place) => place % 2 === 1),
      };
    });
}

const wordingOf = ({ words }: Pick<Line, 'words'>): string => words.join('#').replace(/\s+/g, ' ');

/** Collects the lines of several runs by their wording, and by their order among the lines with that wording. */
function collect(outputs: readonly string[]): ReadonlyMap<string, Series> {
  const series = new Map<string, Series>();
  for (const output of outputs) {
    const counts = new Map<string, number>();
    for (const line of readLines(output)) {
      const wording = wordingOf(line);
      const count = counts.get(wording) ?? 0;
      counts.set(wording, count + 1);
      const key = `${count} ${wording}`;
      series.set(key, { words: line.words, runs: [...(series.get(key)?.runs ?? []), line.figures] });
    }
  }
  return series;
}

/** Returns the median of each figure, with as many decimals as the benchmark prints. */
function mediansOf({ runs }: Series): readonly string[] {
  return (runs[0] ?? []).map((first, place) => {
    const figures = runs.map((run) => Number(run[place]?.replaceAll(',', '')));
    return median(figures).toFixed(first.split('.')[1]?.length ?? 0);
  });
}

const lineOf = ({ words }: Series, figures: readonly string[]): string =>
  words.map((word, place) => word + (figures[place] ?? '')).join('');

function compareFigures(now: Series, before: Series): string {
  const earlier = mediansOf(before);
  const figures = mediansOf(now).map((figure, place) => {
    const other = earlier[place] ?? '';
    if (figure === other) return figure;
    const ratio = Number(figure) / Number(other);
    return `${figure} [${other}${ratio > 0 && Number.isFinite(ratio) ? `, ${ratio.toFixed(2)}` : ''}]`;
  });
  return lineOf(now, figures);
}

/**
 * Returns the lines of the present build with the median of each figure. Where the other build differs, its median and
 * the ratio follow in brackets. If the builds word lines differently but print the same number of figures in each, the
 * lines are paired by their order, and the other wording is shown too.
 */
export function compareOutputs(present: readonly string[], other: readonly string[]): readonly string[] {
  const [now, before] = [collect(present), collect(other)];
  const onlyNow = [...now].filter(([key]) => !before.has(key)).map(([, series]) => series);
  const onlyBefore = [...before].filter(([key]) => !now.has(key)).map(([, series]) => series);
  const isReworded =
    onlyNow.length === onlyBefore.length &&
    onlyNow.every(({ words }, place) => words.length === onlyBefore[place]?.words.length);
  const lines = [...now].map(([key, series]) => {
    const same = before.get(key);
    if (same !== undefined) return compareFigures(series, same);
    const reworded = isReworded ? onlyBefore[onlyNow.indexOf(series)] : undefined;
    if (reworded === undefined) return `${lineOf(series, mediansOf(series))}   (only this version)`;
    return `${compareFigures(series, reworded)}   (there: ${wordingOf(reworded).trim()})`;
  });
  const rest = isReworded ? [] : onlyBefore;
  return [
    ...lines,
    ...rest.map((series) => `${lineOf(series, mediansOf(series))}   (only the other version)`),
  ];
}
