import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** How a client sends requests: see test/cluster/traffic/load.c. */
export type FlowKind = 'new' | 'kept' | 'udp' | 'flow';

/** A failed request. */
export interface Failure {
  /** The host of the client. */
  readonly from: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly kind: FlowKind;
  /** The service name, or the host with the published port. */
  readonly target: string;
  /** The host of the last task that responded to this flow, or an empty string. */
  readonly answeringHost: string;
  readonly reason: string;
}

/** The counts of successful requests. */
export interface Counts {
  readonly answered: Readonly<Record<FlowKind, number>>;
  /** Repeated datagrams and reopened connections, by kind. */
  readonly again: Readonly<Record<FlowKind, number>>;
  /** The duration of the slowest successful request. */
  readonly worstMs: number;
}

export interface TrafficLog {
  readonly failures: readonly Failure[];
  readonly counts: Counts;
}

/** Parses the log of one load process. Ignores the last line, which may be incomplete after a power cut. */
export function parseLog(from: string, text: string, sinceMs: number): TrafficLog {
  const failures: Failure[] = [];
  const answered = { new: 0, kept: 0, udp: 0, flow: 0 };
  const again = { new: 0, kept: 0, udp: 0, flow: 0 };
  let worstMs = 0;
  const lines = text.split('\n').slice(0, -1);
  for (const line of lines) {
    const [what, first = '', ...words] = line.split(' ');
    if (what === 'F' && words.length >= 5 && Number(first) >= sinceMs) {
      const [end, kind, target = '', answerer = '', reason = ''] = words;
      const answeringHost = answerer.split('@')[1] ?? '';
      const flow = { from, kind: kind as FlowKind, target, answeringHost, reason };
      failures.push({ ...flow, startMs: Number(first), endMs: Number(end) });
    }
    if (what === 'S' && words.length === 5 && Number(first) >= sinceMs) {
      const [kind, , ok, twice, worst] = words;
      answered[kind as FlowKind] += Number(ok);
      again[kind as FlowKind] += Number(twice);
      worstMs = Math.max(worstMs, Number(worst));
    }
  }
  return { failures, counts: { answered, again, worstMs } };
}

/** Combines all logs of a folder, which are named HOST.REST. */
export async function readLogs(folder: string, sinceMs: number): Promise<TrafficLog> {
  const logs = await Promise.all(
    (await readdir(folder)).map(async (name) =>
      parseLog(name.split('.')[0] ?? '', await readFile(join(folder, name), 'utf8'), sinceMs),
    ),
  );
  const sum = (what: 'answered' | 'again') => {
    const of = (kind: FlowKind) => logs.reduce((total, { counts }) => total + counts[what][kind], 0);
    return { new: of('new'), kept: of('kept'), udp: of('udp'), flow: of('flow') };
  };
  return {
    failures: logs.flatMap(({ failures }) => failures).sort((one, other) => one.startMs - other.startMs),
    counts: {
      answered: sum('answered'),
      again: sum('again'),
      worstMs: Math.max(0, ...logs.map(({ counts }) => counts.worstMs)),
    },
  };
}
