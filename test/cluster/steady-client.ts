// Runs on a test host and continuously sends requests to a published port, with new and existing connections.
// Usage: steady-client ADDRESS:PORT,ADDRESS:PORT… [any|each-once [MAX_KEPT_CONNECTIONS [PAGE]]]
// With `each-once`, each connection has a different local port. Nodes of the first release confuse two connections from
//   the same port to one task.
// For each input line, prints a line of JSON about the time since the last report, after all earlier requests have
//   ended. An ADDRESS:PORT in the line excludes that target from now on. Exits at the end of the input.
import { Agent, get } from 'node:http';
import { createInterface } from 'node:readline';

/** The interval between requests, for each of both kinds. */
const PAUSE_MS = 25;
/** The client closes existing connections after this time, which is shorter than the drain time of the service. */
const KEPT_FOR_MS = 1_500;
/** Longer than any response on a busy machine. */
const REQUEST_TIMEOUT_MS = 10_000;

/** The results since the last report. */
export interface SteadyReport {
  readonly answers: number;
  readonly keptAnswers: number;
  /** The reason and time of each failed request. */
  readonly failures: readonly { readonly reason: string; readonly atMs: number }[];
  /** The number of responses over new connections, by task ID. */
  readonly tasks: Readonly<Record<string, number>>;
}

/** Below the range from which the kernel selects ports. */
const FIRST_LOCAL_PORT = 10_000;
const LAST_LOCAL_PORT = 32_000;

const targets = (process.argv[2] ?? '').split(',');
const usesEachPortOnce = process.argv[3] === 'each-once';
let localPort = FIRST_LOCAL_PORT;
let answers = 0;
let keptAnswers = 0;
let failures: { reason: string; atMs: number }[] = [];
let tasks: Record<string, number> = {};
/** The pending requests with their targets. */
const pending = new Map<Promise<unknown>, string>();
const excluded = new Set<string>();

/** Selects the local port of the next connection. */
function nextPort(): { readonly localPort?: number } {
  if (!usesEachPortOnce) return {};
  localPort = localPort >= LAST_LOCAL_PORT ? FIRST_LOCAL_PORT : localPort + 1;
  return { localPort };
}

/** Returns the text of the response. */
function request(target: string, agent: Agent | false): Promise<string> {
  return new Promise((resolve, reject) => {
    const call = get(
      `http://${target}/${process.argv[5] ?? ''}`,
      { agent, timeout: REQUEST_TIMEOUT_MS, ...(agent === false ? nextPort() : {}) },
      (response) => {
        let body = '';
        response.setEncoding('utf8');
        response.on('data', (text: string) => {
          body += text;
        });
        response.on('error', reject);
        response.on('end', () =>
          response.statusCode === 200 ? resolve(body) : reject(new Error(`status ${response.statusCode}`)),
        );
      },
    );
    call.on('timeout', () => call.destroy(new Error('no answer')));
    call.on('error', reject);
  });
}

const pause = (durationMs: number) => new Promise((resolve) => setTimeout(resolve, durationMs));

async function tryRequest(kind: string, target: string, agent: Agent | false): Promise<string | undefined> {
  const startedAtMs = Date.now();
  const answer = request(target, agent).catch((thrown: unknown) => {
    const reason = thrown instanceof Error ? thrown.message : String(thrown);
    failures.push({ reason: `${kind} to ${target}: ${reason}`, atMs: startedAtMs });
    return undefined;
  });
  pending.set(answer, target);
  return answer.finally(() => pending.delete(answer));
}

async function newConnections(): Promise<void> {
  for (let count = 0; ; count++) {
    const present = targets.filter((target) => !excluded.has(target));
    const target = present[count % present.length] ?? '';
    void tryRequest('a new connection', target, false).then((task) => {
      if (task === undefined) return;
      answers += 1;
      tasks[task] = (tasks[task] ?? 0) + 1;
    });
    await pause(PAUSE_MS);
  }
}

async function keptConnections(target: string): Promise<void> {
  while (!excluded.has(target)) {
    const agent = new Agent({ keepAlive: true, maxSockets: 1, ...nextPort() });
    const untilMs = Date.now() + KEPT_FOR_MS;
    while (Date.now() < untilMs) {
      if ((await tryRequest('a kept connection', target, agent)) !== undefined) keptAnswers += 1;
      await pause(PAUSE_MS);
    }
    agent.destroy();
  }
}

void newConnections();
for (const target of [...targets, ...targets].slice(0, Number(process.argv[4] ?? Number.POSITIVE_INFINITY)))
  void keptConnections(target);
const lines = createInterface({ input: process.stdin });
lines.on('line', async (line) => {
  if (line !== '') excluded.add(line);
  await Promise.all([...pending].flatMap(([answer, target]) => (excluded.has(target) ? [] : [answer])));
  // The results are counted one turn of the event loop later.
  await pause(0);
  const report: SteadyReport = { answers, keptAnswers, failures, tasks };
  process.stdout.write(`${JSON.stringify(report)}\n`);
  [answers, keptAnswers, failures, tasks] = [0, 0, [], {}];
});
lines.on('close', () => process.exit(0));
