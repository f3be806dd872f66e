/** The number of observations in each bucket. */
export interface Distribution {
  /** The upper bounds of the buckets, ascending. */
  readonly bounds: readonly number[];
  /** One count for each bound, and one for everything above. */
  readonly counts: readonly number[];
  readonly sum: number;
}

export interface Histogram {
  observe(value: number): void;
  read(): Distribution;
}

/** Returns an empty histogram; `bounds` must be ascending. */
export function createHistogram(bounds: readonly number[]): Histogram {
  const counts = new Array<number>(bounds.length + 1).fill(0);
  let sum = 0;
  return {
    observe(value) {
      let bucket = 0;
      while (bucket < bounds.length && value > (bounds[bucket] ?? 0)) bucket++;
      counts[bucket] = (counts[bucket] ?? 0) + 1;
      sum += value;
    },
    read: () => ({ bounds, counts: [...counts], sum }),
  };
}
