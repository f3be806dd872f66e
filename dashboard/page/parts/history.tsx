import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { responseTimeMs } from '../../../lib/services/load-windows.ts';
import { DAY_MS, formatMemory, HOUR_MS } from '../../../lib/text/units.ts';
import type { HistoryPoint, ServiceHistoryResponse } from '../../../proto/generated/skep.js';
import { useAnswer } from '../live/live.ts';
import { historyPath, shortDuration, shortRate } from '../state/curve.ts';
import { Refused } from './notices.tsx';

const SIZE = { width: 240, height: 56 };
const REFRESH_MS = 30_000;
const MAX_WARNINGS = 3;
/** With fewer points, the page opens with the live charts. */
const MIN_POINTS = 3;
const LIVE = 0;
const RANGES = [
  ['Live', LIVE],
  ['Hour', HOUR_MS],
  ['Day', DAY_MS],
] as const;

interface Measure {
  readonly name: string;
  readonly of: (point: HistoryPoint) => number | undefined;
  readonly format: (value: number) => string;
  /** The top of the diagram, unless a value is higher. */
  readonly minCeiling: number;
  readonly isBad?: boolean;
}

const perMinute = (perSecond: number) => `${shortRate(perSecond * 60)}/min`;
const USAGE: readonly Measure[] = [
  { name: 'CPU', of: ({ cpus }) => cpus, format: (cpus) => cpus.toFixed(2), minCeiling: 0.1 },
  { name: 'Memory', of: ({ memoryBytes }) => memoryBytes, format: formatMemory, minCeiling: 1024 * 1024 },
];
const WEB: readonly Measure[] = [
  { name: 'Requests', of: ({ requests }) => requests, format: perMinute, minCeiling: 1 / 60 },
  { name: 'Errors', of: ({ errors }) => errors, format: perMinute, minCeiling: 1 / 60, isBad: true },
  { name: 'Latency p95', of: (point) => responseTimeMs(point, 0.95), format: shortDuration, minCeiling: 10 },
];

function timeText(atMs: number, spanMs: number): string {
  const day = spanMs < DAY_MS ? {} : ({ weekday: 'short' } as const);
  return new Date(atMs).toLocaleString(undefined, { ...day, hour: '2-digit', minute: '2-digit' });
}

interface ChartProps {
  readonly measure: Measure;
  readonly history: ServiceHistoryResponse;
  readonly spanMs: number;
  /** The step under the pointer, in all charts. */
  readonly pointedMs: number | undefined;
  readonly onPoint: (atMs: number | undefined) => void;
}

function Chart({ measure, history: { points, stepMs, endMs }, spanMs, pointedMs, onPoint }: ChartProps) {
  const samples = points.flatMap((point) => {
    const value = measure.of(point);
    return value === undefined ? [] : [{ atMs: point.atMs, value }];
  });
  const highest = Math.max(0, ...samples.map(({ value }) => value));
  const shown = samples.find(({ atMs }) => atMs === (pointedMs ?? points.at(-1)?.atMs));
  const startMs = endMs - spanMs;
  const box = { ...SIZE, startMs, spanMs, stepMs, ceiling: Math.max(measure.minCeiling, highest) };
  const point = (event: PointerEvent & { readonly currentTarget: Element }) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    const atMs = Math.min(endMs - 1, startMs + ((event.clientX - left) / width) * spanMs);
    onPoint(atMs - (atMs % stepMs));
  };
  const x = (((pointedMs ?? 0) + stepMs / 2 - startMs) / spanMs) * SIZE.width;
  return (
    <figure class={measure.isBad === true && highest > 0 ? 'curve bad' : 'curve'}>
      <figcaption>
        {measure.name} <b>{shown === undefined ? '–' : measure.format(shown.value)}</b>
      </figcaption>
      <svg
        viewBox={`0 0 ${SIZE.width} ${SIZE.height}`}
        preserveAspectRatio="none"
        aria-hidden="true"
        onPointerMove={point}
        onPointerDown={point}
        onPointerLeave={({ pointerType }) => pointerType === 'mouse' && onPoint(undefined)}
      >
        {pointedMs !== undefined && <line x1={x} x2={x} y1={0} y2={SIZE.height} />}
        <path d={historyPath(samples, box)} />
      </svg>
      <small>{samples.length === 0 ? 'no values' : `highest ${measure.format(highest)}`}</small>
    </figure>
  );
}

/** Shows the load of a service in the last hour or day. `children` are the live charts. */
export function ServiceCharts({
  serviceId,
  children,
}: {
  readonly serviceId: string;
  readonly children: ComponentChildren;
}) {
  const [chosenMs, choose] = useState<number>();
  const [pointedMs, setPointedMs] = useState<number>();
  const [refreshes, setRefreshes] = useState(0);
  useEffect(() => {
    const refresh = () => document.visibilityState === 'visible' && setRefreshes((count) => count + 1);
    const timer = setInterval(refresh, REFRESH_MS);
    return () => clearInterval(timer);
  }, []);
  const spanMs = chosenMs || HOUR_MS;
  const { answer: history, refusal } = useAnswer(
    (connection) => connection.call('serviceHistory', { reference: serviceId, spanMs }),
    `${serviceId} ${spanMs}`,
    [refreshes],
  );
  const isEmpty = history?.points.length === 0;
  const isNew = history !== undefined && history.points.length < MIN_POINTS;
  const rangeMs = chosenMs ?? (isNew ? LIVE : HOUR_MS);
  const measures = history?.points.some(({ requests }) => requests > 0) ? [...WEB, ...USAGE] : USAGE;
  const shown = rangeMs === LIVE ? undefined : history;
  const warnings = shown?.warnings ?? [];
  return (
    <section class="history" aria-label="Charts">
      <div class="bar">
        {RANGES.map(([name, ms]) => (
          <button
            key={name}
            type="button"
            class="quiet"
            aria-pressed={ms === rangeMs}
            onClick={() => {
              choose(ms);
              setPointedMs(undefined);
            }}
          >
            {name}
          </button>
        ))}
        {shown !== undefined && (
          <small>
            {timeText(pointedMs ?? shown.endMs - spanMs, spanMs)} –{' '}
            {timeText(pointedMs === undefined ? shown.endMs : pointedMs + shown.stepMs, spanMs)}
          </small>
        )}
      </div>
      {rangeMs === LIVE ? children : refusal !== undefined && <Refused refusal={refusal} />}
      {shown !== undefined && isEmpty && <p class="faint">Nothing was measured in this time.</p>}
      {shown !== undefined && !isEmpty && (
        <div class="charts">
          {measures.map((measure) => (
            <Chart
              key={measure.name}
              {...{ measure, spanMs, pointedMs }}
              history={shown}
              onPoint={setPointedMs}
            />
          ))}
        </div>
      )}
      {warnings.length > 0 && (
        <p class="faint">
          Incomplete: {warnings.slice(0, MAX_WARNINGS).join('; ')}
          {warnings.length > MAX_WARNINGS && `; and ${warnings.length - MAX_WARNINGS} more`}.
        </p>
      )}
    </section>
  );
}
