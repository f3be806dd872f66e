import { idInTaskName } from '../../../../lib/identifiers.ts';
import {
  type LastAnswers,
  REMEMBERED_ANSWERS,
  RESPONSE_BOUNDS_MS,
  type RequestCounts,
} from '../../../../lib/services/load-windows.ts';
import { MS_PER_SECOND } from '../../../../lib/text/units.ts';
import { createHistogram, type Distribution, type Histogram } from '../../../../lib/time/histogram.ts';
import { isServerFault } from './grpc-status.ts';

/** Why a request was not answered completely. */
export type RequestError = 'no_task' | 'connection' | 'timeout' | 'answer' | 'client' | 'refused';

export interface ServiceRequests {
  /** Empty for requests that belong to no service. */
  readonly service: string;
  /** By class: `2xx`. */
  readonly statuses: ReadonlyMap<string, number>;
  readonly errors: ReadonlyMap<RequestError, number>;
  /** The time until a task began to answer. */
  readonly responseSeconds: Distribution;
  /** Of the requests that were meant for a task, unlike redirects and maintenance pages. */
  readonly outcomes: { readonly failures: number; readonly successes: number };
}

/** The requests for a service, by task ID. Requests that found no task have the empty ID. */
export interface RequestsByTask {
  readonly sinceMs: number;
  /** The number of its records in the log, including those that count for no task. */
  readonly records: number;
  readonly tasks: ReadonlyMap<string, RequestCounts>;
}

const BOUNDS_SECONDS = RESPONSE_BOUNDS_MS.map((boundMs) => boundMs / MS_PER_SECOND);
/** The name of the task in the log when HAProxy selected none. */
const NO_TASK = '<NOSRV>';
/** Its name when the client got the answer of a login service, or HAProxy's own for one that is down. */
const LOGIN_ANSWER = '<lua.login_answer>';
const NO_SERVICE = '-';
const ABSENT = '-1';
const RECORD =
  /"(service|login)":"([^"]*)","task":"([^"]*)","status":(-?\d+),"end":"(..)","connectMs":(-?\d+),"responseMs":(-?\d+)(?:,"isGrpc":true,"grpcStatus":(-?\d+))?/g;

/** Returns why a response was incomplete, from HAProxy's termination state (section 8.5 of its manual). */
export function errorOf(end: string, task: string): RequestError | undefined {
  const [cause = '-', phase = '-'] = end;
  if (cause === 'C' || cause === 'c') return 'client';
  if (phase === 'Q' || (phase === 'C' && task === NO_TASK)) return 'no_task';
  if (cause === 's') return 'timeout';
  if (cause === 'P') return phase === 'H' ? 'answer' : 'refused';
  if (cause === 'L' || cause === '-') return undefined;
  return phase === 'C' ? 'connection' : 'answer';
}

/** The answers of `cut-requests.ts`, by their status. HAProxy takes them for complete ones. */
const CUT_END = 'LH';
const CUT_ERRORS: Readonly<Record<string, RequestError>> = { 400: 'client', 502: 'answer', 504: 'timeout' };

/** Errors that are not the fault of a client. */
const SERVER_ERRORS = new Set<RequestError | undefined>(['no_task', 'connection', 'timeout', 'answer']);

interface TaskCounters {
  requests: number;
  errors: number;
  readonly responseMs: Histogram;
  isChanged: boolean;
}

interface CountersByTask {
  readonly sinceMs: number;
  records: number;
  readonly tasks: Map<string, TaskCounters>;
}

interface TaskRecord {
  readonly task: string;
  readonly status: number;
  readonly grpcStatus: number;
  readonly error: RequestError | undefined;
  /** Undefined without an answer. */
  readonly waitedMs: number | undefined;
}

function isFailure({ status, grpcStatus, error }: TaskRecord): boolean {
  // A call that its client has left has no status.
  const isFailedCall = error !== 'client' && isServerFault(grpcStatus);
  return status >= 500 || isFailedCall || SERVER_ERRORS.has(error);
}

/** For each service. */
const REMEMBERED_TASKS = 100;

/** Whether each of the last requests has failed, by the name of the task. */
type LastFailures = Map<string, boolean[]>;

function rememberAnswer(tasks: LastFailures, record: TaskRecord): void {
  if (record.task.startsWith('<') || record.error === 'client') return;
  let failures = tasks.get(record.task);
  if (failures === undefined) {
    const [oldest = ''] = tasks.keys();
    if (tasks.size >= REMEMBERED_TASKS) tasks.delete(oldest);
    failures = [];
    // A copy, because a part of a string keeps the whole piece of the log in memory.
    tasks.set([...record.task].join(''), failures);
  }
  if (failures.push(isFailure(record)) > REMEMBERED_ANSWERS) failures.shift();
}

/** HAProxy answers the other requests itself, for example with a redirect. */
function isForTask({ task, error }: TaskRecord): boolean {
  return !task.startsWith('<') || error === 'no_task';
}

function countTask({ tasks }: CountersByTask, record: TaskRecord): void {
  const { task, waitedMs } = record;
  if (!isForTask(record)) return;
  const id = task === NO_TASK ? '' : idInTaskName(task);
  const counters = tasks.get(id) ?? {
    requests: 0,
    errors: 0,
    isChanged: true,
    responseMs: createHistogram(RESPONSE_BOUNDS_MS),
  };
  tasks.set(id, counters);
  counters.requests += 1;
  if (isFailure(record)) counters.errors += 1;
  if (waitedMs !== undefined) counters.responseMs.observe(waitedMs);
  counters.isChanged = true;
}

function readTaskCounters({ tasks }: CountersByTask, isLive: (taskId: string) => boolean) {
  const counts = new Map<string, RequestCounts>();
  for (const [id, task] of tasks) {
    if (!task.isChanged && id !== '' && !isLive(id)) {
      tasks.delete(id);
      continue;
    }
    task.isChanged = false;
    const { requests, errors, responseMs } = task;
    counts.set(id, { requests, errors, responseTimes: responseMs.read().counts });
  }
  return counts;
}

interface ServiceCounters {
  readonly outcomes: { failures: number; successes: number };
  readonly statuses: Map<string, number>;
  readonly errors: Map<RequestError, number>;
  readonly responseSeconds: ReturnType<typeof createHistogram>;
}

function increase<Key>(counts: Map<Key, number>, key: Key): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

function newCounters(): ServiceCounters {
  return {
    outcomes: { failures: 0, successes: 0 },
    statuses: new Map(),
    errors: new Map(),
    responseSeconds: createHistogram(BOUNDS_SECONDS),
  };
}

/** Returns the name under which the questions to a login service are counted by task. */
export function questionsKey(service: string): string {
  return `${service}:questions`;
}

export function createAccessCounts() {
  const services = new Map<string, ServiceCounters>();
  const lastFailures = new Map<string, LastFailures>();
  const byTask = new Map<string, CountersByTask>();
  const grpcServices = new Set<string>();
  /** Never read, because the request that has caused a question is counted for its site. */
  const ofQuestions = newCounters();
  const visited = new Set<string>();
  let judged: readonly string[] = [];
  let readyIds: ReadonlySet<string> | undefined;
  const hasLeft = (task: string) => !task.startsWith('<') && readyIds?.has(idInTaskName(task)) === false;
  function count(lines: string, totals: Map<string, ServiceCounters>): void {
    for (const [, kind, name = '', task = '', status = '', end = '', ...rest] of lines.matchAll(RECORD)) {
      const [connectMs, responseMs, grpcStatus] = rest;
      const service = kind === 'login' ? questionsKey(name) : name;
      if (grpcStatus !== undefined) grpcServices.add(service);
      const { statuses, errors, responseSeconds, outcomes } =
        kind === 'service'
          ? totals.getOrInsertComputed(service === NO_SERVICE ? '' : service, newCounters)
          : ofQuestions;
      if (status !== ABSENT) increase(statuses, `${status.charAt(0)}xx`);
      const error = end === CUT_END ? CUT_ERRORS[status] : errorOf(end, task);
      if (error !== undefined) increase(errors, error);
      const waitedMs = Number(responseMs) < 0 ? undefined : Number(connectMs) + Number(responseMs);
      if (waitedMs !== undefined) responseSeconds.observe(waitedMs / MS_PER_SECOND);
      const tasks = byTask.get(service);
      if (tasks !== undefined) tasks.records += 1;
      // Until HAProxy reads their status, calls say nothing in favour of a new version.
      const isUnread =
        grpcStatus === ABSENT && status === '200' && error === undefined && judged.includes(service);
      if (isUnread) continue;
      const record = {
        task,
        status: Number(status),
        grpcStatus: Number(grpcStatus ?? ABSENT),
        error,
        waitedMs,
      };
      if (isForTask(record) && error !== 'client')
        outcomes[isFailure(record) ? 'failures' : 'successes'] += 1;
      if (isForTask(record)) visited.add(name);
      if (task === LOGIN_ANSWER && record.status >= 500) outcomes.failures += 1;
      // The stop of a task cuts its streams and long polls, which says nothing about its version.
      if (isFailure(record) && hasLeft(task)) continue;
      rememberAnswer(
        lastFailures.getOrInsertComputed(service, () => new Map()),
        record,
      );
      if (tasks !== undefined) countTask(tasks, record);
    }
  }
  return {
    add: (lines: string) => count(lines, services),
    /** These records count only for their tasks, because the log may still get them. */
    addSpare: (lines: string) => count(lines, new Map()),
    /** Sets the counts to zero, and keeps the last answers. */
    reset() {
      services.clear();
      visited.clear();
    },
    /** Returns the names of the services that have had requests or questions since the last call. */
    takeVisited(): readonly string[] {
      const names = [...visited];
      visited.clear();
      return names;
    },
    /** These are always kept, because an update may stop the old tasks before the leader asks about them. */
    lastAnswers: (service: string): readonly LastAnswers[] =>
      [...(lastFailures.get(service) ?? [])].map(([task, failures]) => ({
        taskId: idInTaskName(task),
        requests: failures.length,
        errors: failures.filter(Boolean).length,
      })),
    /** Sets the services whose answers are judged, and returns those of them that have had calls of gRPC. */
    judge(names: readonly string[]): readonly string[] {
      judged = names;
      return names.filter((name) => grpcServices.has(name));
    },
    /** Sets the tasks that get requests. A new daemon cannot tell when the others have left, and forgets their answers. */
    setReadyTasks(ids: ReadonlySet<string>) {
      const isFirst = readyIds === undefined;
      readyIds = ids;
      for (const tasks of isFirst ? lastFailures.values() : [])
        for (const task of tasks.keys()) if (hasLeft(task)) tasks.delete(task);
    },
    /** From now on, counts the requests by task only for these services. */
    countTasks(names: readonly string[], nowMs: number) {
      for (const name of byTask.keys()) if (!names.includes(name)) byTask.delete(name);
      for (const name of names) {
        if (!byTask.has(name)) byTask.set(name, { sinceMs: nowMs, records: 0, tasks: new Map() });
      }
    },
    /** Returns the requests by service name. Removes the counters of ended tasks without new requests. */
    readTasks: (isLive: (taskId: string) => boolean): ReadonlyMap<string, RequestsByTask> =>
      new Map(
        [...byTask].map(([name, counters]) => [
          name,
          { ...counters, tasks: readTaskCounters(counters, isLive) },
        ]),
      ),
    read: (): readonly ServiceRequests[] =>
      [...services].map(([service, { statuses, errors, responseSeconds, outcomes }]) => ({
        service,
        outcomes: { ...outcomes },
        statuses,
        errors,
        responseSeconds: responseSeconds.read(),
      })),
  };
}
