import { useEffect, useState } from 'preact/hooks';
import { formatMemory } from '../../../lib/text/units.ts';
import type { ContainerUsage } from '../../../proto/generated/skep.js';
import { useLive } from '../live/live.ts';
import { curvePath, ratePerSecond, type Sample, shortRate, withSample } from '../state/curve.ts';

const SPAN_MS = 60_000;
/** The delay before a stream is reopened. A stream ends when the leader changes. */
const RETRY_MS = 3_000;
const SIZE = { width: 240, height: 44, spanMs: SPAN_MS };

interface Curves {
  readonly cpu: readonly Sample[];
  readonly memory: readonly Sample[];
  readonly traffic: readonly Sample[];
  /** Received and sent bytes since the containers started. */
  readonly bytes: Sample | undefined;
}

const NO_CURVES: Curves = { cpu: [], memory: [], traffic: [], bytes: undefined };

function sum(usages: readonly ContainerUsage[], of: (usage: ContainerUsage) => number): number {
  return usages.reduce((total, usage) => total + of(usage), 0);
}

function withUsages(curves: Curves, usages: readonly ContainerUsage[]): Curves {
  if (usages.length === 0) return curves;
  const atMs = Math.max(...usages.map(({ sampledAtMs }) => sampledAtMs));
  const bytes = { atMs, value: sum(usages, ({ receivedBytes, sentBytes }) => receivedBytes + sentBytes) };
  const rate = ratePerSecond(curves.bytes, bytes);
  const add = (samples: readonly Sample[], value: number | undefined) =>
    value === undefined ? samples : withSample(samples, { atMs, value }, SPAN_MS);
  const hasCpu = usages.some(({ cpuRatio }) => cpuRatio !== undefined);
  return {
    cpu: add(curves.cpu, hasCpu ? sum(usages, ({ cpuRatio }) => cpuRatio ?? 0) : undefined),
    memory: add(
      curves.memory,
      sum(usages, ({ memoryBytes }) => memoryBytes),
    ),
    traffic: add(curves.traffic, rate),
    bytes,
  };
}

function Curve({
  name,
  samples,
  format,
  minCeiling,
}: {
  readonly name: string;
  readonly samples: readonly Sample[];
  readonly format: (value: number) => string;
  /** The top of the diagram, unless a sample is higher. */
  readonly minCeiling: number;
}) {
  const last = samples.at(-1);
  const ceiling = Math.max(minCeiling, ...samples.map(({ value }) => value));
  return (
    <figure class="curve">
      <figcaption>
        {name} <b>{last === undefined ? '–' : format(last.value)}</b>
      </figcaption>
      <svg viewBox={`0 0 ${SIZE.width} ${SIZE.height}`} preserveAspectRatio="none" aria-hidden="true">
        <path d={curvePath(samples, { ...SIZE, ceiling })} />
      </svg>
    </figure>
  );
}

/** Shows the new connections to a service each second, through any node. */
function ConnectionsCurve({ serviceId }: { readonly serviceId: string }) {
  const { connection, status } = useLive();
  const [samples, setSamples] = useState<readonly Sample[]>([]);
  const isLive = status.kind === 'live';
  useEffect(() => {
    if (!isLive) return;
    let timer = 0;
    const subscribe = () =>
      connection.stream(
        'serviceConnections',
        { reference: serviceId },
        {
          item: ({ sampledAtMs: atMs, perSecond }) => {
            if (perSecond === undefined) return;
            setSamples((current) => withSample(current, { atMs, value: perSecond }, SPAN_MS));
          },
          end: () => {
            timer = window.setTimeout(() => {
              stream = subscribe();
            }, RETRY_MS);
          },
        },
      );
    let stream = subscribe();
    return () => {
      clearTimeout(timer);
      setSamples([]);
      stream.cancel();
    };
  }, [serviceId, isLive]);
  return (
    <Curve name="Connections" samples={samples} minCeiling={1} format={(value) => `${shortRate(value)}/s`} />
  );
}

/** Shows the total CPU, memory and network usage of the tasks, and the connection rate of `serviceId` if set. */
export function UsageCurves({
  taskIds,
  serviceId,
}: {
  readonly taskIds: readonly string[];
  readonly serviceId?: string | undefined;
}) {
  const { connection, status } = useLive();
  const [curves, setCurves] = useState(NO_CURVES);
  const references = taskIds.join(' ');
  const isLive = status.kind === 'live';
  useEffect(() => {
    if (!isLive || references === '') return;
    // Samples from different nodes arrive at different times, so keep the latest of each and sum them every second.
    const latest = new Map<string, ContainerUsage>();
    let hasNewSamples = false;
    const streams = references.split(' ').map((reference) =>
      connection.stream(
        'stats',
        { references: [reference], stream: true },
        {
          item: ({ containers }) => {
            hasNewSamples = true;
            for (const usage of containers) latest.set(reference, usage);
          },
          end: () => latest.delete(reference),
        },
      ),
    );
    const timer = setInterval(() => {
      if (hasNewSamples) setCurves((current) => withUsages(current, [...latest.values()]));
      hasNewSamples = false;
    }, 1_000);
    return () => {
      clearInterval(timer);
      setCurves(NO_CURVES);
      for (const stream of streams) stream.cancel();
    };
  }, [references, isLive]);
  if (references === '') return null;
  return (
    <section class="curves" aria-label="Usage">
      <Curve name="CPU" samples={curves.cpu} minCeiling={0.1} format={(value) => value.toFixed(2)} />
      <Curve name="Memory" samples={curves.memory} minCeiling={1024 * 1024} format={formatMemory} />
      <Curve
        name="Network"
        samples={curves.traffic}
        minCeiling={1024}
        format={(value) => `${formatMemory(value)}/s`}
      />
      {serviceId !== undefined && <ConnectionsCurve serviceId={serviceId} />}
    </section>
  );
}
