import { cpus } from 'node:os';
import { parseDetachKeys } from '../../lib/containers/detach-keys.ts';
import { failedPrecondition, invalidArgument } from '../../lib/errors.ts';
import { logAttributes } from '../../lib/validation/local-log-options.ts';
import type { ContainerUsage, LocalContainerMessage, LogsRequest } from '../../proto/messages.ts';
import { environmentOf } from '../containers/container-inspection.ts';
import { logLine, outputPart, outputType } from '../containers/log-frames.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { nanoseconds } from '../json/json-text.ts';
import { timeText } from '../json/time-text.ts';
import type { StartRequest } from '../server/waiting-clients.ts';
import { imageOf } from './container-list.ts';
import { containerOf } from './container-routes.ts';
import { joinStream } from './joined-stream.ts';
import { jsonLine } from './json-lines.ts';
import { logOptionsOf, outputsOf } from './log-options.ts';

/** Escapes like Go's url.QueryEscape, which clients undo. */
function queryEscape(text: string): string {
  return new URLSearchParams({ '': text }).toString().slice(1);
}

/** Returns what the log options of a container select, or else its labels. */
async function detailsOf(
  { id, name, imageId, spec: { container } }: LocalContainerMessage,
  request: DockerRequest,
  node: NodeCalls,
): Promise<readonly string[]> {
  const image = await imageOf(imageId, request, node);
  const labels = { ...image?.config.labels, ...container.labels };
  const facts = { id, name, imageName: container.image, labels, env: environmentOf(container, image) };
  const attributes = logAttributes(container.logDriver?.options ?? {}, facts);
  if (attributes === undefined) return Object.entries(container.labels).map((pair) => pair.join('='));
  return Object.entries(attributes).map((pair) => pair.map(queryEscape).join('='));
}

async function* logParts(
  request: DockerRequest,
  node: NodeCalls,
  container: LocalContainerMessage,
  outputs: readonly string[],
  options: LogsRequest['options'],
  isPlain = container.spec.container.tty,
): AsyncGenerator<Uint8Array> {
  const { query, call } = request;
  const details = query.flag('details') ? await detailsOf(container, request, node) : [];
  const shown = { timestamps: query.flag('timestamps'), details: details.toSorted().join(',') };
  for await (const { lines } of node.containers.logs(
    { reference: container.id, ...options, endsAtExit: true },
    call,
  )) {
    const wanted = lines.filter(({ stream }) => outputs.includes(stream));
    const parts = wanted.map((line) => outputPart(isPlain, line.stream, logLine(line, shown)));
    if (parts.length > 0) yield Buffer.concat(parts);
  }
}

async function logs(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, version } = request;
  const outputs = outputsOf(query);
  const options = logOptionsOf(query);
  const container = await containerOf(request, node);
  return {
    kind: 'stream',
    contentType: outputType(container.spec.container.tty, version),
    // With `follow`, the headers are sent at once. Otherwise they are delayed, so an error can set the HTTP status.
    head: options.follow ? 'at once' : 'with the first part',
    parts: logParts(request, node, container, outputs, options),
  };
}

/** Waits for a request to start the container. Returns undefined if the container exits or is removed first. */
async function awaitStart(
  request: DockerRequest,
  node: NodeCalls,
  id: string,
): Promise<StartRequest | undefined> {
  const finished = new AbortController();
  const signal = AbortSignal.any([request.call.signal, finished.signal]);
  const call = { ...request.call, signal };
  const ended = node.containers.wait({ reference: id, condition: 'next-exit' }, call);
  const startRequest = node.sessions.waitingClients.waitForStart(id, signal);
  startRequest.catch(() => undefined);
  try {
    return await Promise.race([startRequest, ended.then(() => undefined)]);
  } finally {
    finished.abort();
    ended.catch(() => undefined);
  }
}

async function attachWith(
  protocol: 'tcp' | 'websocket',
  request: DockerRequest,
  node: NodeCalls,
): Promise<Answer> {
  const { query, call, version } = request;
  const container = await containerOf(request, node);
  const { id, spec, state } = container;
  const { tty: isTerminal, openStdin = false } = spec.container;
  // Docker never separates the outputs on a WebSocket.
  const isPlain = isTerminal || protocol === 'websocket';
  const outputs = ['stdout', 'stderr'].filter((name) => query.flag(name));
  const stdin = query.flag('stdin') && openStdin;
  const detachKeys = parseDetachKeys(
    query.has('detachKeys') ? query.text('detachKeys') || undefined : undefined,
  );
  const isLive = query.flag('stream');
  if (state === 'paused')
    throw failedPrecondition(`container ${container.name} is paused, unpause the container before attach`);
  // The wait must begin before the response is sent, because the client then starts the container.
  const start = isLive && state !== 'running' ? awaitStart(request, node, id) : undefined;
  start?.catch(() => undefined);
  async function* talk(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    if (query.flag('logs')) yield* logParts(request, node, container, outputs, logOptionsOf(query), isPlain);
    if (!isLive) return;
    const startRequest = await start;
    if (start !== undefined && startRequest === undefined) return;
    const starts = startRequest?.starts ?? false;
    const size = starts ? node.sessions.firstSizes.take(id) : undefined;
    const attach = {
      reference: id,
      stdin,
      output: outputs.length > 0,
      start: starts,
      ...(size === undefined ? {} : { size }),
    };
    try {
      const stream = {
        header: { attach },
        open: node.containers.attach,
        call,
        isTerminal,
        isPlain,
        stdin,
        outputs,
        detachKeys,
        onOpen: () => startRequest?.done(),
      };
      yield* joinStream(stream, input);
    } catch (thrown) {
      startRequest?.done(thrown);
      // If there was a start request, `startRequest.done` has passed the error to it.
      if (startRequest === undefined) throw thrown;
    }
  }
  return { kind: 'connection', contentType: outputType(isTerminal, version), protocol, talk };
}

function attach(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  return attachWith('tcp', request, node);
}

async function attachWebSocket(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  if (request.header('Upgrade')?.toLowerCase() === 'websocket') return attachWith('websocket', request, node);
  throw invalidArgument('the request must open a WebSocket', {
    help: 'use POST /attach without a WebSocket',
  });
}

/** Attaches briefly to change the terminal size. */
async function resize(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { query, call } = request;
  const size = { columns: query.number('w') ?? 0, rows: query.number('h') ?? 0 };
  const { id } = await containerOf(request, node);
  const attach = { reference: id, stdin: false, output: false, start: false, size };
  async function* inputs() {
    yield { attach, data: new Uint8Array(), end: false };
  }
  for await (const _ of node.containers.attach(inputs(), call)) break;
  return { kind: 'empty', status: 200 };
}

async function* statsParts(
  { query, call }: DockerRequest,
  { containers }: NodeCalls,
  id: string,
): AsyncGenerator<Uint8Array> {
  const isStream = !query.has('stream') || query.flag('stream');
  const processors = cpus().length;
  let before: ContainerUsage | undefined;
  for await (const message of containers.stats({ references: [id], stream: true, withMemory: true }, call)) {
    const usage = message.containers.find((container) => container.id === id);
    if (usage === undefined) continue;
    // CPU percentages need two samples.
    const hasSample = before !== undefined || query.flag('one-shot');
    if (isStream || hasSample) yield jsonLine(statsJson(usage, before, processors));
    if (!isStream && hasSample) return;
    before = usage;
  }
}

async function stats(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { id, name, pid } = await containerOf(request, node);
  // A stopped container has no samples. A streaming client instead waits until the container runs.
  if (pid === 0 && request.query.has('stream') && !request.query.flag('stream'))
    return { kind: 'json', value: idleStats(id, name) };
  return { kind: 'stream', contentType: 'application/json', parts: statsParts(request, node, id) };
}

export const STREAM_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/containers/{id}/logs', answer: logs },
  { method: 'POST', path: '/containers/{id}/attach', answer: attach },
  { method: 'GET', path: '/containers/{id}/attach/ws', answer: attachWebSocket },
  { method: 'POST', path: '/containers/{id}/resize', answer: resize },
  {
    method: 'GET',
    path: '/containers/{id}/stats',
    answer: stats,
    missing: 'statistics of single devices and CPUs',
  },
];

function processorTimes(usage: ContainerUsage | undefined, processors: number) {
  const used = usage === undefined ? 0 : nanoseconds(usage.cpuTimeMs);
  return {
    cpu_usage: { total_usage: used, usage_in_kernelmode: 0, usage_in_usermode: used },
    // The elapsed time on all CPUs. Clients divide by its increase between two samples to get a percentage.
    system_cpu_usage: usage === undefined ? 0 : nanoseconds(usage.sampledAtMs * processors),
    online_cpus: processors,
    throttling_data: { periods: 0, throttled_periods: 0, throttled_time: 0 },
  };
}

function blockCounts({ readBytes, writtenBytes }: ContainerUsage) {
  const count = (op: string, value: number) => ({ major: 0, minor: 0, op, value });
  return { io_service_bytes_recursive: [count('read', readBytes), count('write', writtenBytes)] };
}

/** Returns memory statistics. `usage` includes the file cache; clients read its size in `stats` and subtract it. */
function memoryFigures({ memory, memoryBytes, memoryLimitBytes }: ContainerUsage) {
  // Nodes of earlier versions report only the usage without the file cache.
  if (memory === undefined) return { usage: memoryBytes, limit: memoryLimitBytes, stats: {} };
  const { usageBytes, maxUsageBytes, parts } = memory;
  return {
    usage: usageBytes,
    ...(maxUsageBytes === undefined ? {} : { max_usage: maxUsageBytes }),
    stats: Object.fromEntries(parts.map(({ name, value }) => [name, value])),
    limit: memoryLimitBytes,
  };
}

/** Returns a usage sample; CPU percentages are relative to `before`. */
function statsJson(usage: ContainerUsage, before: ContainerUsage | undefined, processors: number) {
  const { id, name, sampledAtMs, receivedBytes, sentBytes, processes } = usage;
  return {
    id,
    name: `/${name}`,
    read: timeText(sampledAtMs),
    preread: timeText(before?.sampledAtMs),
    num_procs: 0,
    pids_stats: { current: processes },
    cpu_stats: processorTimes(usage, processors),
    precpu_stats: processorTimes(before, processors),
    memory_stats: memoryFigures(usage),
    blkio_stats: blockCounts(usage),
    networks: { eth0: { rx_bytes: receivedBytes, tx_bytes: sentBytes } },
  };
}

/** Returns the sample of a stopped container. */
function idleStats(id: string, name: string) {
  const idle = { cpu_usage: { total_usage: 0, usage_in_kernelmode: 0, usage_in_usermode: 0 } };
  return {
    id,
    name: `/${name}`,
    read: timeText(undefined),
    preread: timeText(undefined),
    pids_stats: {},
    cpu_stats: idle,
    precpu_stats: idle,
    memory_stats: {},
    blkio_stats: {},
  };
}
