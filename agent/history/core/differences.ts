// Turns the counters of a node into the load of one period.

import { NO_REQUESTS, type RequestCounts } from '../../../lib/services/load-windows.ts';
import type { MinuteSample } from './rings.ts';

export interface TaskCounters {
  readonly serviceId: string;
  readonly startedAtMs: number;
  readonly cpuTimeMs: number;
  readonly memoryBytes: number;
}

export interface NamedRequests extends RequestCounts {
  /** The service that has the name now. */
  readonly serviceId: string | undefined;
}

export interface Counters {
  readonly atMs: number;
  /** By task ID. */
  readonly tasks: ReadonlyMap<string, TaskCounters>;
  /** By name of the service, as the web server counts them. */
  readonly requests: ReadonlyMap<string, NamedRequests>;
}

export function loadBetween(before: Counters, after: Counters): Omit<MinuteSample, 'atMs'> {
  const usage = new Map<string, { cpus: number; memoryBytes: number }>();
  for (const [taskId, { serviceId, startedAtMs, cpuTimeMs, memoryBytes }] of after.tasks) {
    const earlierMs = before.tasks.get(taskId)?.cpuTimeMs ?? (startedAtMs >= before.atMs ? 0 : cpuTimeMs);
    const total = usage.get(serviceId) ?? { cpus: 0, memoryBytes: 0 };
    total.cpus += Math.max(0, cpuTimeMs - earlierMs) / Math.max(1, after.atMs - before.atMs);
    total.memoryBytes += memoryBytes;
    usage.set(serviceId, total);
  }
  const requests = new Map<string, RequestCounts>();
  for (const [name, { serviceId, ...counts }] of after.requests) {
    const earlier = before.requests.get(name) ?? { ...NO_REQUESTS, serviceId };
    // Some of these requests may have been for a removed service of the same name.
    const isNamesake = (earlier.serviceId ?? serviceId) !== serviceId;
    if (serviceId === undefined || isNamesake || counts.requests <= earlier.requests) continue;
    requests.set(serviceId, {
      requests: counts.requests - earlier.requests,
      errors: counts.errors - earlier.errors,
      responseTimes: counts.responseTimes.map((count, index) => count - (earlier.responseTimes[index] ?? 0)),
    });
  }
  return { usage, requests };
}
