import { isSilent } from '../../../lib/cluster/nodes.ts';
import type { Task } from '../../../lib/domain/objects.ts';
import {
  type Answers,
  addCounts,
  addTotals,
  type Backlog,
  isFailing,
  LATE_REPORT_MS,
  type LastAnswers,
  LOAD_WINDOW_MS,
  type LoadSample,
  type LoadWindow,
  type LoadWindows,
  MIN_HANGING_REQUESTS,
  NO_REQUESTS,
  NO_TOTALS,
  type NodeWindow,
  needsLoad,
  type ProxyTotals,
  REMEMBERED_ANSWERS,
  type RequestCounts,
  type RequestTotals,
  type SentRequests,
  type TaskWindow,
} from '../../../lib/services/load-windows.ts';
import type { NodeLoad, ServiceLoad, TaskRequests } from '../../../proto/messages.ts';
import { succeedingSites } from '../../rules/deploys/standing.ts';
import type { StoreView } from '../../store/store.ts';
import { isServing } from './traffic-shares.ts';

/** The interval at which nodes report the load of services that scale automatically. */
export const LOAD_PERIOD_MS = 1_000;
/** The minimum interval between updates of the list of services, because the store changes all the time. */
const SERVICES_PERIOD_MS = 500;
/** A connected node that sends no report for this time is assumed to run a version of Skep that cannot report. */
const SILENT_MS = 15_000;
/** The minimum interval between samples. It is below LOAD_PERIOD_MS, because reports may arrive a little early. */
const SAMPLE_MS = 850;
/** The shortest interval over which a rate is calculated. Shorter intervals give too much noise. */
const MIN_RATE_MS = 300;
/** The interval between two entries in the request history of a task. */
const HISTORY_MS = 5_000;
/** The allowance for network delay when the leader checks whether a node began counting under an earlier leader. */
const TRANSPORT_MS = 2_000;

export interface LoadRecorder {
  readonly windows: LoadWindows;
  /** Returns the IDs of the services whose load the nodes must report. */
  services(view: StoreView, nowMs: number): readonly string[];
  record(view: StoreView, nodeId: string, load: NodeLoad, nowMs: number): void;
  noteVisits(nodeId: string, serviceIds: readonly string[]): void;
  /** Returns the IDs of the nodes whose last heartbeat named the service as one with visitors. */
  readonly visitedNodes: (serviceId: string) => readonly string[];
}

/** The last report of a node about a service, with the values calculated from it. */
interface NodeReport extends NodeWindow {
  readAtMs: number;
  receivedAtMs: number;
  visitedAtMs?: number;
  unloggedSinceMs?: number | undefined;
  readonly firstAtMs: number;
  readonly totals: Map<string, ProxyTotals>;
  records: number | undefined;
  countedForMs: number;
  requests: Map<string, RequestCounts>;
  open: number;
  rateStart: {
    readonly sampledAtMs: number;
    readonly requests: number;
    readonly cpuTimesMs: ReadonlyMap<string, number>;
  };
  /** The number of requests that this leader has counted. */
  added: number;
  requestsPerSecond: number | undefined;
  readonly usage: Map<string, { cpus: number | undefined; memoryBytes: number }>;
}

interface TaskRecord extends TaskWindow {
  readonly specVersion: number | undefined;
  total: RequestCounts;
  readonly history: RequestTotals[];
  readonly byNode: Map<string, RequestCounts>;
}

interface BacklogRecord extends Backlog {
  requests: number;
  errors: number;
  readonly sent: Map<string, SentRequests>;
}

interface ServiceRecord extends LoadWindow {
  readonly requestedAtMs: number;
  readonly nodes: Map<string, NodeReport>;
  readonly missingSinceMs: Map<string, number>;
  completeSinceMs: number | undefined;
  silentNodes: readonly string[];
  readonly tasks: Map<string, TaskRecord>;
  readonly lastAnswers: Map<string, readonly LastAnswers[]>;
  readonly backlogs: Map<number, BacklogRecord>;
  readonly versions: Map<number, ProxyTotals>;
  readonly samples: LoadSample[];
  questions?: ServiceRecord;
}

export function createLoadRecorder(): LoadRecorder {
  const windows = new Map<string, ServiceRecord>();
  const visits = new Map<string, readonly string[]>();
  let lastListing = { index: -1, atMs: Number.NEGATIVE_INFINITY };

  return {
    windows,
    noteVisits: (nodeId, serviceIds) => void visits.set(nodeId, serviceIds),
    visitedNodes: (serviceId) =>
      [...visits].flatMap(([nodeId, ids]) => (ids.includes(serviceId) ? nodeId : [])),
    services(view, nowMs) {
      if (view.index !== lastListing.index && nowMs - lastListing.atMs >= SERVICES_PERIOD_MS) {
        lastListing = { index: view.index, atMs: nowMs };
        const needed = new Set<string>();
        for (const service of view.services.values()) if (needsLoad(service)) needed.add(service.id);
        for (const deploy of view.deploys.values())
          for (const { id } of succeedingSites(view, deploy)) needed.add(id);
        for (const nodeId of visits.keys()) if (!view.nodes.has(nodeId)) visits.delete(nodeId);
        for (const id of windows.keys()) if (!needed.has(id)) windows.delete(id);
        for (const id of needed) if (!windows.has(id)) windows.set(id, newWindow(nowMs));
      }
      return [...windows.keys()];
    },
    record(view, nodeId, load, nowMs) {
      for (const service of load.services) {
        const window = windows.get(service.serviceId);
        if (window === undefined) continue;
        const source = { nodeId, sampledAtMs: load.sampledAtMs, ageMs: load.ageMs ?? 0, nowMs };
        recordService(window, view, source, service);
        if (service.questions !== undefined) {
          window.questions ??= newWindow(window.requestedAtMs);
          recordService(window.questions, view, source, {
            serviceId: service.serviceId,
            ...service.questions,
          });
        }
        const last = window.samples.at(-1);
        if (last === undefined || nowMs - last.atMs >= SAMPLE_MS)
          takeSample(window, view, service.serviceId, nowMs);
      }
    },
  };
}

function newWindow(nowMs: number): ServiceRecord {
  return {
    requestedAtMs: nowMs,
    nodes: new Map(),
    missingSinceMs: new Map(),
    completeSinceMs: undefined,
    silentNodes: [],
    tasks: new Map(),
    lastAnswers: new Map(),
    backlogs: new Map(),
    versions: new Map(),
    samples: [],
  };
}

interface ReportSource {
  readonly nodeId: string;
  /** By the clock of the node. */
  readonly sampledAtMs: number;
  readonly ageMs: number;
  readonly nowMs: number;
}

function recordService(
  window: ServiceRecord,
  view: StoreView,
  source: ReportSource,
  load: ServiceLoad,
): void {
  const { nodeId, sampledAtMs, nowMs } = source;
  const { countedForMs = 0 } = load;
  const known = window.nodes.get(nodeId);
  // If the node began counting under an earlier leader, its first report only provides the baseline.
  const isFromEarlierLeader =
    known === undefined && countedForMs > nowMs - window.requestedAtMs + TRANSPORT_MS;
  const report = known ?? newReport(window, source, isFromEarlierLeader);
  window.nodes.set(nodeId, report);
  window.missingSinceMs.delete(nodeId);
  const estimated = new Map(window.lastAnswers.get(nodeId)?.map((answers) => [answers.taskId, answers]));
  // After a restart, a daemon counts from zero. The counts of a task also start at zero if the last report omitted it.
  const isRestarted = countedForMs < report.countedForMs;
  const before = isRestarted ? new Map<string, RequestCounts>() : report.requests;
  report.requests = new Map();
  report.countedForMs = countedForMs;
  report.receivedAtMs = nowMs;
  report.readAtMs = nowMs - source.ageMs;
  report.open = 0;
  for (const { taskId, requests } of load.tasks) {
    if (requests === undefined) continue;
    report.open += requests.open;
    const counts = countsOf(requests);
    const added = addCounts(counts, before.get(taskId) ?? NO_REQUESTS, -1);
    report.requests.set(taskId, counts);
    if (added.requests > 0 || requests.open > 0) report.visitedAtMs = nowMs;
    if (added.requests > 0)
      estimated.set(taskId, { taskId, ...lastAnswersAfter(estimated.get(taskId), added) });
    if (isFromEarlierLeader || added.requests <= 0) continue;
    report.added += added.requests;
    addRequests(window, view.tasks.get(taskId), { taskId, nodeId }, { ...added, atMs: nowMs });
  }
  // Nodes up to 0.4.0 report only counts, and a node that does not route the service reports neither.
  const answers =
    load.lastAnswers?.items ?? [...estimated.values()].filter(({ taskId }) => view.tasks.has(taskId));
  window.lastAnswers.set(nodeId, answers);
  const hasNoNewRecord = !isRestarted && load.records !== undefined && load.records === report.records;
  if (!hasNoNewRecord) report.unloggedSinceMs = undefined;
  else if (haveRequestsEnded(view, report, load)) report.unloggedSinceMs ??= nowMs;
  report.records = load.records;
  recordBacklogs(window, view, source, report, load);
  recordRates(report, sampledAtMs, load);
}

/** The first totals of a task say nothing if it is older than the count of records. */
function haveRequestsEnded(
  view: StoreView,
  { totals, firstAtMs }: NodeReport,
  { tasks }: ServiceLoad,
): boolean {
  return tasks.some(({ taskId, requests }) => {
    const { sent = 0, open = 0 } = requests ?? {};
    const isNew = (view.tasks.get(taskId)?.runningSinceMs ?? 0) > firstAtMs;
    return sent - open > (totals.get(taskId)?.ended ?? (isNew ? 0 : Infinity));
  });
}

/** Adds the new requests of a report to the totals and backlogs of their versions, and ends the backlogs that got enough answers. */
function recordBacklogs(
  { backlogs, versions }: ServiceRecord,
  view: StoreView,
  { nodeId, nowMs }: ReportSource,
  { totals }: NodeReport,
  { tasks }: ServiceLoad,
): void {
  for (const { taskId, requests } of tasks) {
    const { sent, answered = 0, open = 0 } = requests ?? {};
    const task = view.tasks.get(taskId);
    if (sent === undefined || task === undefined) continue;
    // The totals fall when an old worker of HAProxy ends.
    const before = totals.get(taskId) ?? NO_TOTALS;
    const [added, answers] = [Math.max(0, sent - before.sent), Math.max(0, answered - before.answered)];
    totals.set(taskId, { sent, answered, ended: sent - open });
    const growth = { sent: added, answered: answers, ended: Math.max(0, sent - open - before.ended) };
    versions.set(task.specVersion, addTotals(versions.get(task.specVersion) ?? NO_TOTALS, growth));
    const backlog = backlogs.getOrInsertComputed(task.specVersion, () => newBacklog(false));
    backlog.requests += added;
    backlog.errors += added - answers;
    const key = `${nodeId} ${taskId}`;
    const earlier = backlog.sent.get(key);
    const count = (earlier?.count ?? 0) + added;
    const length = Math.min(count, MIN_HANGING_REQUESTS);
    const timesMs = Array.from({ length }, (_, index) => earlier?.timesMs[index] ?? nowMs);
    backlog.sent.set(key, { nodeId, taskId, count, timesMs });
  }
  for (const [version, backlog] of backlogs) if (!isFailing(backlog)) backlogs.set(version, newBacklog(true));
  for (const taskId of totals.keys()) if (!view.tasks.has(taskId)) totals.delete(taskId);
}

function newBacklog(hasWorked: boolean): BacklogRecord {
  return { requests: 0, errors: 0, hasWorked, sent: new Map() };
}

/** Estimates the last answers of a task from the earlier ones, and from the requests since then. Errors may be a fraction. */
function lastAnswersAfter(before: Answers | undefined, added: Answers): Answers {
  const { requests = 0, errors = 0 } = before ?? {};
  const kept = Math.min(requests, Math.max(0, REMEMBERED_ANSWERS - added.requests));
  const keptErrors = kept === 0 ? 0 : (errors * kept) / requests;
  return { requests: kept + added.requests, errors: keptErrors + added.errors };
}

function newReport(window: ServiceRecord, source: ReportSource, isFromEarlierLeader: boolean): NodeReport {
  return {
    readAtMs: source.nowMs,
    receivedAtMs: source.nowMs,
    sinceMs: isFromEarlierLeader ? source.nowMs : window.requestedAtMs,
    firstAtMs: source.nowMs,
    totals: new Map(),
    records: undefined,
    countedForMs: 0,
    requests: new Map(),
    open: 0,
    rateStart: { sampledAtMs: source.sampledAtMs, requests: 0, cpuTimesMs: new Map() },
    added: 0,
    requestsPerSecond: undefined,
    usage: new Map(),
  };
}

function countsOf({ requests, errors, responseTimes }: TaskRequests): RequestCounts {
  return {
    requests,
    errors,
    responseTimes: NO_REQUESTS.responseTimes.map((_, index) => responseTimes[index] ?? 0),
  };
}

function addRequests(
  { tasks }: ServiceRecord,
  task: Task | undefined,
  { taskId, nodeId }: { readonly taskId: string; readonly nodeId: string },
  { atMs, ...added }: RequestTotals,
): void {
  const known = tasks.get(taskId);
  const record: TaskRecord = known ?? {
    specVersion: task?.specVersion,
    total: NO_REQUESTS,
    history: [],
    byNode: new Map(),
  };
  tasks.set(taskId, record);
  record.total = addCounts(record.total, added);
  record.byNode.set(nodeId, addCounts(record.byNode.get(nodeId) ?? NO_REQUESTS, added));
  // Keep one total per `HISTORY_MS`, plus the last one that is older than `LOAD_WINDOW_MS` as the baseline.
  const { history } = record;
  const [before, last] = history.slice(-2);
  if (before !== undefined && last !== undefined && atMs - before.atMs <= HISTORY_MS) history.pop();
  history.push({ ...record.total, atMs });
  while ((history[1]?.atMs ?? atMs) < atMs - LOAD_WINDOW_MS) history.shift();
}

/** Calculates requests per second and the CPU usage since an earlier report. */
function recordRates(report: NodeReport, sampledAtMs: number, { tasks }: ServiceLoad): void {
  const elapsedMs = sampledAtMs - report.rateStart.sampledAtMs;
  const hasRate = elapsedMs >= MIN_RATE_MS;
  if (hasRate) report.requestsPerSecond = ((report.added - report.rateStart.requests) * 1_000) / elapsedMs;
  const cpuTimesMs = new Map<string, number>();
  const before = new Map(report.usage);
  report.usage.clear();
  for (const { taskId, usage } of tasks) {
    if (usage === undefined) continue;
    cpuTimesMs.set(taskId, usage.cpuTimeMs);
    const startMs = report.rateStart.cpuTimesMs.get(taskId);
    const used =
      hasRate && startMs !== undefined ? (usage.cpuTimeMs - startMs) / elapsedMs : before.get(taskId)?.cpus;
    report.usage.set(taskId, { cpus: used, memoryBytes: usage.memoryBytes });
  }
  // This is the first report, or the clock was set back.
  const isStart = elapsedMs <= 0;
  if (hasRate || isStart) report.rateStart = { sampledAtMs, requests: report.added, cpuTimesMs };
}

function takeSample(window: ServiceRecord, view: StoreView, serviceId: string, nowMs: number): void {
  const silent: string[] = [];
  let requests = 0;
  let connections = 0;
  let sinceMs = window.requestedAtMs;
  let isComplete = true;
  for (const { id, status } of view.nodes.values()) {
    const report = window.nodes.get(id);
    if (report !== undefined && nowMs - report.receivedAtMs <= LATE_REPORT_MS) {
      if (report.requestsPerSecond === undefined) isComplete = false;
      requests += report.requestsPerSecond ?? 0;
      connections += report.open;
      sinceMs = Math.max(sinceMs, report.sinceMs);
    } else if (isSilent({ status })) {
      // After its return, the node gets the whole time for its first report.
      window.missingSinceMs.delete(id);
    } else {
      const missingSinceMs = window.missingSinceMs.get(id) ?? nowMs;
      window.missingSinceMs.set(id, missingSinceMs);
      isComplete = false;
      sinceMs = Number.POSITIVE_INFINITY;
      if (status.state === 'ready' && nowMs - missingSinceMs >= SILENT_MS) silent.push(id);
    }
  }
  window.silentNodes = silent;
  window.completeSinceMs = Number.isFinite(sinceMs) ? sinceMs : undefined;
  window.samples.push({
    atMs: nowMs,
    ...usageOf(window, view.tasksOfService(serviceId)),
    ...(isComplete ? { requests, connections } : {}),
  });
  while ((window.samples[0]?.atMs ?? nowMs) < nowMs - LOAD_WINDOW_MS) window.samples.shift();
  removeOldRecords(window, view, nowMs);
  if (window.questions !== undefined) removeOldRecords(window.questions, view, nowMs);
}

function usageOf({ nodes }: ServiceRecord, tasks: readonly Task[]) {
  const total = { ready: 0, measured: 0, cpus: 0, memoryBytes: 0 };
  for (const task of tasks) {
    if (!isServing(task)) continue;
    total.ready += 1;
    const usage = nodes.get(task.nodeId)?.usage.get(task.id);
    if (usage?.cpus === undefined) continue;
    total.measured += 1;
    total.cpus += usage.cpus;
    total.memoryBytes += usage.memoryBytes;
  }
  return total;
}

function removeOldRecords(
  { tasks, nodes, missingSinceMs, lastAnswers }: ServiceRecord,
  view: StoreView,
  nowMs: number,
): void {
  for (const [id, { history }] of tasks) {
    const isOld = (history.at(-1)?.atMs ?? 0) < nowMs - LOAD_WINDOW_MS;
    // The empty ID collects the requests that found no task.
    if (isOld && id !== '' && !view.tasks.has(id)) tasks.delete(id);
  }
  for (const [id, { receivedAtMs }] of nodes) {
    // What a node has seen still counts after it is lost or removed.
    if (receivedAtMs >= nowMs - LOAD_WINDOW_MS) continue;
    lastAnswers.delete(id);
    if (!view.nodes.has(id)) nodes.delete(id);
  }
  for (const id of missingSinceMs.keys()) if (!view.nodes.has(id)) missingSinceMs.delete(id);
}
