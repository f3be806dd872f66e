import { dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import type { Task } from '../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import type { Clock } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import type {
  ContainerStatsMessage,
  ContainerStatsRequest,
  ContainerUsage,
  MemoryFigures,
} from '../../proto/messages.ts';
import { cpuRatio, NO_USAGE, type UsageFigures, type UsageSample } from './core/usage.ts';
import { everyContainer, type FoundContainer, findOnNode } from './find-container.ts';
import type { LocalContext } from './local-context.ts';

/** The thread ends after this idle time, which is longer than the usual scrape interval of a minute. */
const IDLE_MS = 150_000;
const RESPONSE_TIMEOUT_MS = 10_000;

/** Reads the usage of containers without blocking the daemon. */
export interface UsageReader {
  /** Returns a reading for each container, with zeros for missing ones. Rejects with UNAVAILABLE after a timeout. */
  read(containers: readonly ContainerToRead[], withMemory: boolean): Promise<readonly UsageReading[]>;
  close(): Promise<void>;
}

interface PendingRequest {
  readonly resolve: (readings: readonly UsageReading[]) => void;
  readonly reject: (error: SkepError) => void;
}

interface Thread {
  readonly worker: Worker;
  readonly waiting: Map<number, PendingRequest>;
}

function startThread(onEnd: (thread: Thread) => void): Thread {
  const thisFile = fileURLToPath(import.meta.url);
  const worker = new Worker(join(dirname(thisFile), `usage-thread${extname(thisFile)}`), { name: 'usage' });
  worker.unref();
  const thread: Thread = { worker, waiting: new Map() };
  const end = (cause?: unknown): void => {
    onEnd(thread);
    const error = new SkepError('UNAVAILABLE', 'cannot read the usage of containers', { cause });
    for (const { reject } of thread.waiting.values()) reject(error);
    thread.waiting.clear();
  };
  worker.on('message', ({ requestId, readings }: UsageResponse) => {
    thread.waiting.get(requestId)?.resolve(readings);
    thread.waiting.delete(requestId);
  });
  worker.on('error', end);
  worker.on('exit', () => end());
  return thread;
}

export function createUsageReader(clock: Clock): UsageReader {
  let thread: Thread | undefined;
  let lastRequestId = 0;
  let cancelIdleTimer = (): void => undefined;

  const endThread = async (): Promise<void> => {
    cancelIdleTimer();
    const ended = thread;
    thread = undefined;
    await ended?.worker.terminate();
  };
  const currentThread = (): Thread => {
    thread ??= startThread((ended) => {
      if (thread === ended) thread = undefined;
    });
    return thread;
  };

  return {
    async read(containers, withMemory) {
      if (containers.length === 0) return [];
      const { worker, waiting } = currentThread();
      const request: UsageRequest = { requestId: ++lastRequestId, containers, withMemory };
      cancelIdleTimer();
      const cancelTimeout = clock.schedule(RESPONSE_TIMEOUT_MS, () => void endThread());
      try {
        return await new Promise((resolve, reject) => {
          waiting.set(request.requestId, { resolve, reject });
          worker.postMessage(request);
        });
      } finally {
        cancelTimeout();
        cancelIdleTimer();
        // A thread that ended needs no timer.
        if (thread !== undefined) cancelIdleTimer = clock.schedule(IDLE_MS, () => void endThread());
      }
    },
    close: endThread,
  };
}

export interface ContainerToRead {
  readonly id: string;
  readonly pid: number;
  readonly cgroupPath: string;
}

export interface UsageRequest {
  readonly requestId: number;
  readonly containers: readonly ContainerToRead[];
  readonly withMemory: boolean;
}

export interface UsageReading extends UsageFigures {
  readonly sampledAtMs: number;
  readonly oomKills: number;
  readonly memory?: MemoryFigures;
}

/** The readings have the order of the containers in the request. */
export interface UsageResponse {
  readonly requestId: number;
  readonly readings: readonly UsageReading[];
}

export interface MeasuredContainer {
  /** The container's ID in the keeper; for a task's container, the task ID. */
  readonly id: string;
  readonly name: string;
  /** The PID of the main process, as the daemon sees it; 0 unless the container is running. */
  readonly pid: number;
  /** Its control group below the mount point of each hierarchy: `/skep/<id>`. */
  readonly cgroupPath: string;
  /** Null for a standalone container. */
  readonly task: Task | null;
}

type SearchContext = Pick<LocalContext, 'records' | 'tasks' | 'cgroupParent'>;

export function cgroupPathOf(
  { cgroupParent }: Pick<LocalContext, 'cgroupParent'>,
  found: FoundContainer,
): string {
  const customParent = found.kind === 'local' ? found.record.stored.spec.cgroupParent : undefined;
  return join(customParent === undefined ? cgroupParent : join('/', customParent), found.id);
}

function toMeasured(context: SearchContext, found: FoundContainer): MeasuredContainer {
  const { id, name, container } = found;
  return {
    id,
    name,
    pid: container === undefined || container.exit !== null ? 0 : container.pid,
    cgroupPath: cgroupPathOf(context, found),
    task: found.kind === 'task' ? found.entry.task : null,
  };
}

export function runningContainers(context: SearchContext): readonly MeasuredContainer[] {
  return [...everyContainer(context)].map((found) => toMeasured(context, found)).filter(({ pid }) => pid > 0);
}

/** Finds a container by name, ID or ID prefix. Throws NOT_FOUND, or INVALID_ARGUMENT for an ambiguous prefix. */
export function findMeasured(context: SearchContext, reference: string): MeasuredContainer {
  return toMeasured(context, findOnNode(context, reference));
}

interface SamplerDependencies {
  /** Throws NOT_FOUND. */
  readonly find: (reference: string) => MeasuredContainer;
  readonly running: () => readonly MeasuredContainer[];
  readonly reader: UsageReader;
  readonly clock: Clock;
}

const MAX_CONTAINERS = 4_096;
const PERIOD_MS = 1_000;
/** The time between the two samples of a request that does not stream. */
const SINGLE_SAMPLE_GAP_MS = 500;

/** Returns the existing containers; with `requireAll`, throws NOT_FOUND for a missing one. */
function containersOf(
  { find, running }: SamplerDependencies,
  references: readonly string[],
  requireAll: boolean,
): readonly MeasuredContainer[] {
  const candidates = references.length > 0 ? references : running();
  if (candidates.length > MAX_CONTAINERS) {
    throw new SkepError(
      'RESOURCE_EXHAUSTED',
      `too many containers: ${candidates.length}, the limit is ${MAX_CONTAINERS}`,
      { help: 'name fewer containers' },
    );
  }
  const found = new Map<string, MeasuredContainer>();
  for (const candidate of candidates) {
    try {
      const container = typeof candidate === 'string' ? find(candidate) : candidate;
      found.set(container.id, container);
    } catch (thrown) {
      // Skip a container that was removed since the last sample.
      if (requireAll || !hasCode(thrown, 'NOT_FOUND')) throw thrown;
    }
  }
  return [...found.values()];
}

interface SampleOptions {
  /** The previous samples, for computing CPU ratios. Replaced with the new samples. */
  readonly before: Map<string, UsageSample>;
  readonly withMemory: boolean;
}

/** Reads the usage of all containers once, with zeros for stopped containers. */
async function sample(
  { reader, clock }: SamplerDependencies,
  containers: readonly MeasuredContainer[],
  { before, withMemory }: SampleOptions,
): Promise<ContainerStatsMessage> {
  const running = containers.filter(({ pid }) => pid > 0);
  const toRead = running.map(({ id, pid, cgroupPath }) => ({ id, pid, cgroupPath }));
  const readings = await reader.read(toRead, withMemory);
  const byId = new Map(running.map(({ id }, index) => [id, readings[index]]));
  const usages = containers.map(({ id, name }): ContainerUsage => {
    const reading = byId.get(id);
    if (reading === undefined) return { id, name, sampledAtMs: clock.nowMs(), ...NO_USAGE };
    const { oomKills: _, ...usage } = reading;
    const ratio = cpuRatio(before.get(id), usage);
    return { id, name, ...usage, ...(ratio === undefined ? {} : { cpuRatio: ratio }) };
  });
  before.clear();
  for (const usage of usages) before.set(usage.id, usage);
  return { containers: usages };
}

/**
 * Yields the usage of containers every second until the signal aborts, with zeros for stopped containers. With `stream:
 * false`, yields one result from two samples. Throws NOT_FOUND if a reference is unknown at the start.
 */
export async function* containerStats(
  dependencies: SamplerDependencies,
  request: ContainerStatsRequest,
  signal?: AbortSignal,
): AsyncGenerator<ContainerStatsMessage> {
  const options = { before: new Map<string, UsageSample>(), withMemory: request.withMemory === true };
  const first = await sample(dependencies, containersOf(dependencies, request.references, true), options);
  if (request.stream) yield first;
  for (;;) {
    await pause(dependencies.clock, request.stream ? PERIOD_MS : SINGLE_SAMPLE_GAP_MS, signal);
    if (signal?.aborted === true) return;
    yield await sample(dependencies, containersOf(dependencies, request.references, false), options);
    if (!request.stream) return;
  }
}
