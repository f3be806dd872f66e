// A task is suspect while new requests wait for it and it answers none. Only a suspect is tested, and it is silent if
// it does not even close an empty connection. A program with slow answers or long polls does that at once.

/** What HAProxy has counted for a task. */
export interface TaskActivity {
  readonly address: string;
  readonly port: number;
  readonly open: number;
  readonly requests: number;
  readonly responses: number;
}

export interface WatchedTask extends TaskActivity {
  /** The value of `requests` when the task last passed a test. */
  readonly testedRequests: number | undefined;
  /** For how many rounds it has been suspect. */
  readonly rounds: number;
  readonly sinceMs: number;
}

/** By the name of the task. */
export type WatchedTasks = ReadonlyMap<string, WatchedTask>;

/** Four tests have then had their time, which lost packets do not all delay. */
const SILENT_ROUNDS = 5;

/** A client that gets another task loses its session, which is worse than to wait for a task that is only busy. */
const STICKY_ROUNDS = 30;

export interface TaskRound {
  /** Has at least the tasks with open requests. */
  readonly activity: ReadonlyMap<string, TaskActivity>;
  readonly passed: ReadonlySet<string>;
  readonly nowMs: number;
}

export function afterTaskRound(before: WatchedTasks, { activity, passed, nowMs }: TaskRound): WatchedTasks {
  const after = new Map<string, WatchedTask>();
  for (const [name, latest] of new Map([...before, ...activity])) {
    const known = before.get(name);
    const isWaitedFor = activity.has(name) && latest.open > 0;
    const isQuiet = known !== undefined && !passed.has(name) && latest.responses <= known.responses;
    if (isQuiet && (known.rounds > 0 || (isWaitedFor && latest.requests !== known.testedRequests))) {
      after.set(name, {
        ...known,
        responses: latest.responses,
        requests: latest.requests,
        rounds: known.rounds + 1,
      });
    } else if (isWaitedFor) {
      const testedRequests = passed.has(name) ? known?.requests : known?.testedRequests;
      after.set(name, { ...latest, testedRequests, rounds: 0, sinceMs: nowMs });
    }
  }
  return after;
}

export function silentTasks(tasks: WatchedTasks): readonly string[] {
  return [...tasks].flatMap(([name, { rounds }]) => (rounds >= SILENT_ROUNDS ? name : []));
}

/** Returns the silent tasks that still keep their sticky clients. */
export function brieflySilentTasks(tasks: WatchedTasks): readonly string[] {
  return silentTasks(new Map([...tasks].filter(([, { rounds }]) => rounds < STICKY_ROUNDS)));
}

export type StatisticsRow = Readonly<Record<string, string | undefined>>;

const RESPONSE_COLUMNS = ['1xx', '2xx', '3xx', '4xx', '5xx', 'other'].map((status) => `hrsp_${status}`);

/** Adds up the rows of each task, which is a server in several backends. The port is one at which requests wait. */
export function activityOf(servers: readonly StatisticsRow[]): ReadonlyMap<string, TaskActivity> {
  const tasks = new Map<string, TaskActivity>();
  for (const row of servers) {
    const { svname = '', addr = '', scur, stot } = row;
    const [address = '', port] = addr.split(':');
    if (port === undefined) continue;
    const sum = tasks.get(svname) ?? { port: 0, open: 0, requests: 0, responses: 0 };
    tasks.set(svname, {
      address,
      port: sum.open > 0 ? sum.port : Number(port),
      open: sum.open + Number(scur),
      requests: sum.requests + Number(stot),
      responses: RESPONSE_COLUMNS.reduce((count, column) => count + Number(row[column]), sum.responses),
    });
  }
  return tasks;
}
