import { hasMissedHeartbeats } from '../../lib/cluster/nodes.ts';
import { nodeHas } from '../../lib/domain/abilities.ts';
import { hasReached, type Node, type Task } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { sidecarsOf } from '../../lib/services/sidecars.ts';
import { compileLogPattern } from '../../lib/text/log-pattern.ts';
import { createWakeup } from '../../lib/time/timing.ts';
import type {
  Empty,
  LogLine,
  LogSubscription,
  LogsMessage,
  LogsRequest,
  PublishLogsRequest,
} from '../../proto/messages.ts';
import {
  type CallingNode,
  type NodeListener,
  type NodeStreams,
  sendToNode,
  stopNodeStreams,
  streamToNode,
} from '../node-streams/node-streams.ts';
import type { Store, StoreView } from '../store/store.ts';
import {
  createLogQuery,
  type LogPart,
  type LogQuery,
  losePart,
  partOptions,
  resumePublishers,
  warn,
} from './log-request.ts';

/** The maximum number of concurrent requests, each of which holds a bounded number of lines. */
const MAX_REQUESTS = 64;
const MAX_LINES_PER_MESSAGE = 256;
/** The interval at which a request checks for unresponsive nodes. */
const CHECK_PERIOD_MS = 1_000;

interface LogBrokerOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly newId: () => string;
  readonly log: Log;
}

/** Passes log lines from nodes to users without storing them. */
export interface LogBroker {
  /** Sends a node its log requests and their cancellations. Replaces the node's earlier stream. */
  listen(caller: CallingNode): AsyncIterable<LogSubscription>;
  /** Receives a node's lines as fast as the user reads them. Throws NOT_FOUND if the request has ended. */
  publish(requests: AsyncIterable<PublishLogsRequest>, caller: CallingNode): Promise<Empty>;
  /** Yields lines as they arrive when following, otherwise sorted by time; ends when every node is done. */
  logs(request: LogsRequest, signal: AbortSignal): AsyncIterable<LogsMessage>;
  findRemoved(serviceIds: readonly string[]): readonly string[];
  stop(): void;
}

export function createLogBroker(options: LogBrokerOptions): LogBroker {
  const state: BrokerState = {
    ...options,
    listeners: new Map(),
    queries: new Set(),
    parts: new Map(),
    stopped: undefined,
  };
  return {
    listen: (caller) =>
      streamToNode(state, caller, {
        subject: 'log requests',
        onConnected: () => wakeQueries(state),
        onDisconnected: ({ nodeId }) => abortPartsOfNode(state, nodeId),
      }),
    publish: async (requests, caller) => {
      await receiveLines(state, requests, caller);
      return {};
    },
    logs: (request, signal) => streamLogs(state, request, signal),
    findRemoved: (serviceIds) => serviceIds.filter((id) => !state.store.view().services.has(id)),
    stop() {
      stopNodeStreams(state, new SkepError('UNAVAILABLE', 'this manager is no longer the leader'));
      wakeQueries(state);
    },
  };
}

async function* streamLogs(
  state: BrokerState,
  request: LogsRequest,
  signal: AbortSignal,
): AsyncGenerator<LogsMessage> {
  requireSelection(state.store.view(), request.selector);
  const { grep, sidecar } = request.options;
  if (grep !== undefined) compileLogPattern(grep);
  if (state.queries.size >= MAX_REQUESTS) {
    throw new SkepError('RESOURCE_EXHAUSTED', `${MAX_REQUESTS} log requests are already in progress`, {
      help: 'end another log request first',
    });
  }
  const query = createLogQuery(request, state.clock.nowMs(), createWakeup(signal));
  state.queries.add(query);
  if (sidecar !== undefined && !hasSidecar(state.store.view(), request.selector, sidecar))
    warn(query, `no current task has a sidecar "${sidecar}"; only kept logs of earlier ones are shown`);
  if (request.selector.serviceIds.length > 0 && request.options.tail !== 0)
    for (const node of state.store.view().nodes.values())
      if (keepsAndSearches(node)) query.keepers.add(node.id);
  const unwatch = state.store.watch(() => query.wakeup.wake());
  let cancelCheck: () => void = () => undefined;
  try {
    if (grep !== undefined || sidecar !== undefined) yield { lines: [], warning: '', searches: true };
    while (!signal.aborted) {
      if (state.stopped !== undefined) throw state.stopped;
      requestMissingLogs(state, query);
      requestKeptLogs(state, query);
      const message = nextMessage(state, query);
      if (message !== undefined) {
        yield message;
        continue;
      }
      if (isComplete(state, query)) return;
      cancelCheck();
      cancelCheck = state.clock.schedule(CHECK_PERIOD_MS, () => query.wakeup.wake());
      await query.wakeup.next();
    }
  } finally {
    cancelCheck();
    unwatch();
    closeQuery(state, query);
  }
}

function nextMessage(state: BrokerState, query: LogQuery): LogsMessage | undefined {
  const warning = query.warnings.shift();
  if (warning !== undefined) return { lines: [], warning };
  const parts = [...query.parts.values()];
  const lines = query.request.options.follow
    ? takeKeptFirst(parts, state.clock.nowMs())
    : takeInOrder(parts, MAX_LINES_PER_MESSAGE, state.clock.nowMs());
  if (lines.length === 0) return undefined;
  for (const part of parts) resumePublishers(part);
  return { lines, warning: '' };
}

/** The maximum number of buffered lines per node and query. Above the limit, the broker stops reading from the node. */
const MAX_LINES_WAITING = 1_024;
const MAX_BYTES_WAITING = 4 * 1024 * 1024;

/** Throws NOT_FOUND if the request has ended, and PERMISSION_DENIED if it was sent to another node. */
async function receiveLines(
  state: BrokerState,
  requests: AsyncIterable<PublishLogsRequest>,
  sender: CallingNode,
): Promise<void> {
  for await (const request of requests) {
    const { query, part } = requirePart(state, request.subscriptionId, sender.nodeId);
    accept(state, query, part, request);
    if (request.done) state.parts.delete(part.id);
    await waitForBufferSpace(state, part, sender.signal);
  }
}

function requirePart(state: BrokerState, id: string, nodeId: string) {
  const entry = state.parts.get(id);
  if (entry === undefined) throw new SkepError('NOT_FOUND', `log subscription "${id}" has ended`);
  if (entry.part.nodeId === nodeId) return entry;
  throw new SkepError('PERMISSION_DENIED', `log subscription "${id}" does not belong to node ${nodeId}`);
}

function accept(state: BrokerState, query: LogQuery, part: LogPart, request: PublishLogsRequest): void {
  const { tasks, nodes } = state.store.view();
  if (request.problem !== undefined) {
    const name = nodes.get(part.nodeId)?.description?.hostname ?? part.nodeId;
    warn(query, `lines of node ${name} are missing: ${request.problem}`);
  }
  for (const line of request.lines) {
    if (part.isKept && !tasks.has(line.taskId) && query.request.selector.serviceIds.includes(line.serviceId))
      part.lines.push({ ...line, nodeId: part.nodeId });
    if (!part.taskIds.has(line.taskId)) continue;
    // After a lost connection, the node continues all its tasks from the same time.
    if (line.timestampMs <= (part.receivedUntilMs.get(line.taskId) ?? -1)) continue;
    // The service comes from the store, not from the node.
    const serviceId = tasks.get(line.taskId)?.serviceId ?? line.serviceId;
    part.lines.push({ ...line, serviceId, nodeId: part.nodeId });
    query.newestMs.set(line.taskId, Math.max(query.newestMs.get(line.taskId) ?? 0, line.timestampMs));
  }
  for (const taskId of request.unkeptTaskIds ?? []) {
    const task = part.taskIds.has(taskId) ? tasks.get(taskId) : undefined;
    if (task !== undefined) warn(query, `service ${task.serviceName} has no logs: its log driver is none`);
  }
  part.lastActivityMs = state.clock.nowMs();
  if (request.done) part.done = true;
  query.wakeup.wake();
}

function isFull({ lines }: LogPart): boolean {
  return lines.length >= MAX_LINES_WAITING || bytesOf(lines) >= MAX_BYTES_WAITING;
}

async function waitForBufferSpace(state: BrokerState, part: LogPart, signal: AbortSignal): Promise<void> {
  while (isFull(part) && state.parts.has(part.id) && !signal.aborted) {
    await new Promise<void>((resolve) => {
      const resume = (): void => {
        part.waiting.delete(resume);
        signal.removeEventListener('abort', resume);
        resolve();
      };
      part.waiting.add(resume);
      signal.addEventListener('abort', resume, { once: true });
    });
  }
}

/** How long a node may take to connect before the user gets a warning. */
const CONNECT_TIMEOUT_MS = 3_000;
/** A node that started to respond counts as failed after this time without data. */
const PUBLISH_TIMEOUT_MS = 20_000;

type Listener = NodeListener<LogSubscription>;

/** The state of the broker. The functions of this file keep `listeners`, `queries` and `parts` consistent. */
interface BrokerState extends LogBrokerOptions, NodeStreams<LogSubscription> {
  readonly queries: Set<LogQuery>;
  readonly parts: Map<string, { readonly query: LogQuery; readonly part: LogPart }>;
}

/** Makes every query check again for nodes that can respond. */
function wakeQueries({ queries }: BrokerState): void {
  for (const query of queries) query.wakeup.wake();
}

/** Ends the parts of a node whose stream has ended. */
function abortPartsOfNode(state: BrokerState, nodeId: string): void {
  const hostname = state.store.view().nodes.get(nodeId)?.description?.hostname;
  for (const { query, part } of [...state.parts.values()]) {
    if (part.nodeId !== nodeId) continue;
    losePart(query, part, `node ${hostname ?? nodeId} disconnected`);
    state.parts.delete(part.id);
  }
}

/** Requests logs that were not requested yet, warns about unavailable nodes, and drops unresponsive parts. */
function requestMissingLogs(state: BrokerState, query: LogQuery): void {
  const nowMs = state.clock.nowMs();
  const { options, selector } = query.request;
  const view = state.store.view();
  for (const part of [...query.parts.values()]) {
    const isSilent = part.lines.length === 0 && nowMs - part.lastActivityMs >= PUBLISH_TIMEOUT_MS;
    if (isSilent && (part.isKept || !options.follow) && !part.done) {
      losePart(query, part, `node ${part.nodeId} does not respond`);
      state.parts.delete(part.id);
    }
    if (part.done && part.lines.length === 0) forgetPart(query, part, view);
  }
  const uncovered = selectTasks(view, selector).filter((task) => !query.covered.has(task.id));
  for (const [nodeId, tasks] of Map.groupBy(uncovered, (task) => task.nodeId)) {
    const listener = state.listeners.get(nodeId);
    const mayStillConnect = nowMs - query.startedAtMs < CONNECT_TIMEOUT_MS;
    const isExpected = listener !== undefined || mayStillConnect;
    const node = view.nodes.get(nodeId);
    const reason = whyUnavailable(nodeId, node, isExpected);
    if (reason !== undefined) {
      query.keepers.delete(nodeId);
      warn(query, `${reason}: cannot read the logs of its tasks`);
      // With --follow, these lines are read when the node returns.
      if (!options.follow) for (const task of tasks) query.covered.add(task.id);
    } else if (
      listener !== undefined &&
      (options.grep || options.sidecar !== undefined) &&
      !keepsAndSearches(node)
    ) {
      const ability = options.sidecar === undefined ? 'search' : 'read sidecars';
      const name = node?.description?.hostname ?? nodeId;
      warn(
        query,
        `node ${name} runs an earlier release, which cannot ${ability}: the logs of its tasks are left out`,
      );
      for (const task of tasks) query.covered.add(task.id);
    } else if (listener !== undefined) {
      askNode(state, query, listener, tasks);
    }
  }
}

function keepsAndSearches(node: Node | undefined): boolean {
  return nodeHas(node, 'keptLogs');
}

/** Asks every node once, because the store does not know where forgotten tasks ran. */
function requestKeptLogs(state: BrokerState, query: LogQuery): void {
  if (query.keepers.size === 0) return;
  const view = state.store.view();
  const { selector, options } = query.request;
  const mayStillConnect = state.clock.nowMs() - query.startedAtMs < CONNECT_TIMEOUT_MS;
  const known = Map.groupBy(selectTasks(view, selector), (task) => task.nodeId);
  for (const nodeId of query.keepers) {
    const listener = state.listeners.get(nodeId);
    const reason = whyUnavailable(nodeId, view.nodes.get(nodeId), listener !== undefined || mayStillConnect);
    if (reason !== undefined) {
      warn(query, `${reason}: cannot read the logs that it may keep of earlier tasks`);
    } else if (listener === undefined) {
      continue;
    } else {
      const { id } = addPart(state, query, { nodeId, taskIds: [], isKept: true });
      const exceptTaskIds = (known.get(nodeId) ?? []).map((task) => task.id);
      const kept = { serviceIds: selector.serviceIds, exceptTaskIds };
      sendToNode(listener, { id, taskIds: [], options: { ...options, follow: false }, close: false, kept });
    }
    query.keepers.delete(nodeId);
  }
}

/** Removes a completed part and the data of tasks no longer in the store. */
function forgetPart(query: LogQuery, part: LogPart, view: StoreView): void {
  query.parts.delete(part.id);
  for (const taskId of part.taskIds) {
    if (view.tasks.has(taskId)) continue;
    query.covered.delete(taskId);
    query.newestMs.delete(taskId);
  }
}

function addPart(
  state: BrokerState,
  query: LogQuery,
  { nodeId, taskIds, isKept }: Pick<LogPart, 'nodeId' | 'isKept'> & { readonly taskIds: readonly string[] },
): LogPart {
  const part: LogPart = {
    id: state.newId(),
    nodeId,
    isKept,
    taskIds: new Set(taskIds),
    lines: [],
    receivedUntilMs: new Map(taskIds.map((id) => [id, query.newestMs.get(id)])),
    done: false,
    lastActivityMs: state.clock.nowMs(),
    waiting: new Set(),
  };
  query.parts.set(part.id, part);
  state.parts.set(part.id, { query, part });
  return part;
}

function askNode(state: BrokerState, query: LogQuery, listener: Listener, tasks: readonly Task[]): void {
  const taskIds = tasks.map((task) => task.id);
  const isFirst = state.clock.nowMs() - query.startedAtMs < CONNECT_TIMEOUT_MS;
  const part = addPart(state, query, { nodeId: listener.nodeId, taskIds, isKept: false });
  for (const taskId of taskIds) query.covered.add(taskId);
  sendToNode(listener, { id: part.id, taskIds, options: partOptions(query, taskIds, isFirst), close: false });
}

/** Reports whether no more lines can arrive. With --follow, that means that the selected objects were removed. */
function isComplete(state: BrokerState, query: LogQuery): boolean {
  if (query.keepers.size > 0) return false;
  for (const part of query.parts.values()) {
    if (part.lines.length > 0 || !part.done) return false;
  }
  const { options, selector } = query.request;
  const view = state.store.view();
  // Once `untilMs` has passed, no new line can match, so stop following.
  const isOver = options.untilMs !== undefined && state.clock.nowMs() > options.untilMs;
  if (options.follow && !isOver) return !selectionExists(view, selector);
  return selectTasks(view, selector).every((task) => query.covered.has(task.id));
}

/** Removes a query and tells its nodes to stop. */
function closeQuery(state: BrokerState, query: LogQuery): void {
  state.queries.delete(query);
  for (const part of query.parts.values()) {
    state.parts.delete(part.id);
    resumePublishers(part);
    const listener = state.listeners.get(part.nodeId);
    if (part.done || listener === undefined) continue;
    part.done = true;
    sendToNode(listener, { id: part.id, taskIds: [], options: query.request.options, close: true });
  }
}

/** Returns the selected tasks that may have logs; before STARTING a task has none. */
function selectTasks(view: StoreView, selector: LogsRequest['selector']): readonly Task[] {
  const tasks = new Map<string, Task>();
  const add = (task: Task | undefined): void => {
    if (task !== undefined && task.nodeId !== '' && hasReached(task.status.state, 'STARTING')) {
      tasks.set(task.id, task);
    }
  };
  for (const serviceId of selector.serviceIds) view.tasksOfService(serviceId).forEach(add);
  for (const taskId of selector.taskIds) add(view.tasks.get(taskId));
  return [...tasks.values()];
}

/** Throws INVALID_ARGUMENT for an empty selection, NOT_FOUND for an unknown service or task. */
function requireSelection(view: StoreView, selector: LogsRequest['selector']): void {
  if (selector.serviceIds.length + selector.taskIds.length === 0) {
    throw new SkepError('INVALID_ARGUMENT', 'missing service or task for logs');
  }
  const service = selector.serviceIds.find((id) => !view.services.has(id));
  const task = selector.taskIds.find((id) => !view.tasks.has(id));
  if (service !== undefined) throw new SkepError('NOT_FOUND', `no service "${service}"`);
  if (task !== undefined) throw new SkepError('NOT_FOUND', `no task "${task}"`);
}

function hasSidecar(view: StoreView, selector: LogsRequest['selector'], name: string): boolean {
  const ofServices = selector.serviceIds.map((id) => view.services.get(id)?.spec.task);
  const specs = [...ofServices, ...selectTasks(view, selector).map(({ spec }) => spec)];
  return specs.some((spec) => spec !== undefined && sidecarsOf({ spec }).some((one) => one.name === name));
}

function selectionExists(view: StoreView, selector: LogsRequest['selector']): boolean {
  return (
    selector.serviceIds.some((id) => view.services.has(id)) ||
    selector.taskIds.some((id) => view.tasks.has(id))
  );
}

/** Returns why a node cannot send logs; undefined if it is connected or may still connect (`isExpected`). */
function whyUnavailable(nodeId: string, node: Node | undefined, isExpected: boolean): string | undefined {
  const name = node?.description?.hostname ?? nodeId;
  if (node === undefined) return `node ${name} was removed from the cluster`;
  if (hasMissedHeartbeats(node)) return `node ${name} is ${node.status.state}`;
  return isExpected ? undefined : `node ${name} is not connected`;
}

type LineQueue = Pick<LogPart, 'lines' | 'done' | 'lastActivityMs'>;

/** A node without data for this long no longer delays the lines of others. */
const MERGE_TIMEOUT_MS = 2_000;
/** The size above which a message gets no more lines; a line has up to 1 MiB. */
const MAX_TAKEN_BYTES = 4 * 1024 * 1024;

function bytesOf(lines: readonly LogLine[]): number {
  return lines.reduce((sum, { data }) => sum + data.length, 0);
}

/** Takes up to `limit` lines in order of time. Stops at an empty queue that may still receive an earlier line. */
export function takeInOrder(queues: readonly LineQueue[], limit: number, nowMs: number): LogLine[] {
  const taken: LogLine[] = [];
  for (let bytes = 0; taken.length < limit && bytes < MAX_TAKEN_BYTES;) {
    let earliest: LineQueue | undefined;
    for (const queue of queues) {
      const head = queue.lines[0];
      if (head === undefined) {
        if (!queue.done && nowMs - queue.lastActivityMs < MERGE_TIMEOUT_MS) return taken;
      } else if (earliest === undefined || head.timestampMs < (earliest.lines[0]?.timestampMs ?? 0)) {
        earliest = queue;
      }
    }
    const line = earliest?.lines.shift();
    if (line === undefined) return taken;
    taken.push(line);
    bytes += line.data.length;
  }
  return taken;
}

/** With `follow`, lines are passed on as they come, but the kept logs are older than the others and go first. */
function takeKeptFirst(parts: readonly LogPart[], nowMs: number): LogLine[] {
  const kept = parts.filter(({ isKept }) => isKept);
  const isSending = ({ lines, done, lastActivityMs }: LogPart) =>
    lines.length > 0 || (!done && nowMs - lastActivityMs < MERGE_TIMEOUT_MS);
  return kept.some(isSending)
    ? takeInOrder(kept, MAX_LINES_PER_MESSAGE, nowMs)
    : takeAvailable(parts, MAX_LINES_PER_MESSAGE);
}

/** Takes up to `limit` available lines, one from each queue in turn. */
function takeAvailable(queues: readonly LineQueue[], limit: number): LogLine[] {
  const taken: LogLine[] = [];
  let bytes = 0;
  const turns = [...queues];
  for (const queue of turns) {
    if (taken.length >= limit || bytes >= MAX_TAKEN_BYTES) break;
    const line = queue.lines.shift();
    if (line === undefined) continue;
    taken.push(line);
    bytes += line.data.length;
    turns.push(queue);
  }
  return taken;
}
