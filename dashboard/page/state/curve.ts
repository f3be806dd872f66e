export interface Sample {
  readonly atMs: number;
  readonly value: number;
}

export function withSample(samples: readonly Sample[], sample: Sample, spanMs: number): readonly Sample[] {
  return [...samples.filter(({ atMs }) => atMs > sample.atMs - spanMs && atMs < sample.atMs), sample];
}

/** Returns the increase per second between two samples. A counter that was reset counts as zero. */
export function ratePerSecond(before: Sample | undefined, after: Sample): number | undefined {
  if (before === undefined || after.atMs <= before.atMs) return undefined;
  return Math.max(0, after.value - before.value) / ((after.atMs - before.atMs) / 1_000);
}

/** Formats a rate: `0`, `0.4`, `12`, `3400`. */
export function shortRate(perSecond: number): string {
  return String(perSecond < 10 ? Math.round(perSecond * 10) / 10 : Math.round(perSecond));
}

/** Returns the SVG path of samples in a box with `ceiling` at its top. */
export function curvePath(
  samples: readonly Sample[],
  { width, height, spanMs, ceiling }: { width: number; height: number; spanMs: number; ceiling: number },
): string {
  const lastMs = samples.at(-1)?.atMs ?? 0;
  return samples
    .map(({ atMs, value }, index) => {
      const x = width - ((lastMs - atMs) / spanMs) * width;
      const y = height - Math.min(1, ceiling > 0 ? value / ceiling : 0) * (height - 1);
      return `${index === 0 ? 'M' : 'L'}${x.toFixed(1)} ${y.toFixed(1)}`;
    })
    .join('');
}

/** Formats a response time: `4 ms`, `1.2 s`. */
export function shortDuration(durationMs: number): string {
  return durationMs < 1_000 ? `${Math.round(durationMs)} ms` : `${shortRate(durationMs / 1_000)} s`;
}

interface HistoryBox {
  readonly width: number;
  readonly height: number;
  readonly startMs: number;
  readonly spanMs: number;
  readonly stepMs: number;
  readonly ceiling: number;
}

/** Returns the SVG path of the averages of steps. It has a gap where steps are missing, and a dot for a single one. */
export function historyPath(samples: readonly Sample[], box: HistoryBox): string {
  const { width, height, startMs, spanMs, stepMs, ceiling } = box;
  return samples
    .map(({ atMs, value }, index) => {
      const x = Math.max(0, Math.min(1, (atMs + stepMs / 2 - startMs) / spanMs)) * width;
      const place = `${x.toFixed(1)} ${(height - 1 - (value / ceiling) * (height - 2)).toFixed(1)}`;
      return samples[index - 1]?.atMs === atMs - stepMs ? `L${place}` : `M${place}h0`;
    })
    .join('');
}
