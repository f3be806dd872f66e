// The duration of service lists and of changes while tools poll the list of services.
import { Agent, get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { callsOver, type DockerCall } from '../docker-calls.ts';
import { processorTimeOf } from '../memory/processes.ts';
import { startSkepDaemon } from '../skep-daemon.ts';
import { summarize, timed } from '../statistics.ts';

const SERVICES = 1_000;
const REPLICAS = 10;
/** With a digest, so that Skep does not send a request to a registry. */
const IMAGE = `none:1@sha256:${'0'.repeat(64)}`;
const PARALLEL_CREATES = 20;
const LISTS_PER_SECOND = 20;
const WRITES_PER_SECOND = 10;
const SECONDS = 20;
const WARM_UP_SECONDS = 3;
const SEQUENTIAL_LISTS = 200;

/** The constraint prevents starting 10,000 containers. It does not affect the cost of lists. */
const specOf = (place: number, labels = {}) => ({
  Name: `service-${place}`,
  Labels: { 'com.docker.stack.namespace': `stack-${place % 50}`, ...labels },
  TaskTemplate: {
    ContainerSpec: { Image: IMAGE, Env: ['MODE=production', `PLACE=${place}`], Args: ['serve', '--all'] },
    Placement: { Constraints: ['node.labels.none == here'] },
  },
  Mode: { Replicated: { Replicas: REPLICAS } },
});

async function fill(call: DockerCall): Promise<void> {
  for (let first = 0; first < SERVICES; first += PARALLEL_CREATES) {
    const places = Array.from({ length: PARALLEL_CREATES }, (_, index) => first + index);
    await Promise.all(places.map((place) => call('POST', '/services/create', specOf(place))));
  }
  const wanted = SERVICES * REPLICAS;
  for (;;) {
    const tasks = JSON.parse(await call('GET', '/tasks')) as unknown[];
    if (tasks.length >= wanted) return;
    await pause(500);
  }
}

/** Starts `work` at a constant rate, without waiting for previous calls, and returns all durations. */
async function atRate(
  perSecond: number,
  seconds: number,
  work: (round: number) => Promise<unknown>,
): Promise<readonly number[]> {
  const startedAtMs = performance.now();
  const rounds: Promise<number>[] = [];
  for (let round = 0; round < perSecond * seconds; round++) {
    await pause(Math.max(0, startedAtMs + (round * 1_000) / perSecond - performance.now()));
    const running = timed(() => work(round));
    // Promise.all reports errors after all calls have started.
    running.catch(() => undefined);
    rounds.push(running);
  }
  return Promise.all(rounds);
}

/** Returns the size of a response, without parsing it, because the client shares the processors with the daemon. */
function responseBytes(agent: Agent, socketPath: string, path: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const receive = (response: IncomingMessage): void => {
      let bytes = 0;
      response.on('data', (piece: Buffer) => {
        bytes += piece.length;
      });
      response.on('error', reject);
      response.on('end', () => resolve(response.statusCode === 200 ? bytes : Number.NaN));
    };
    get({ socketPath, agent, path }, receive).on('error', reject);
  });
}

function percentile(figures: readonly number[], share: number): number {
  const sorted = [...figures].sort((left, right) => left - right);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

async function changeLabels(call: DockerCall, round: number): Promise<void> {
  const place = (round * 7) % SERVICES;
  const service = JSON.parse(await call('GET', `/services/service-${place}`));
  const spec = specOf(place, { round: String(round) });
  await call('POST', `/services/${service.ID}/update?version=${service.Version.Index}`, spec);
}

/** `folder` must be empty. */
export async function benchPolledList(folder: string): Promise<void> {
  const daemon = await startSkepDaemon(folder, false);
  try {
    await daemon.skep('swarm', 'init', '--advertise-addr', '127.0.0.1');
    const socket = join(daemon.runRoot, 'docker.sock');
    const call = callsOver(socket);
    await fill(call);
    const agent = new Agent({ keepAlive: true });
    const list = () => responseBytes(agent, socket, '/services?status=true');
    const both = (seconds: number) =>
      Promise.all([
        atRate(LISTS_PER_SECOND, seconds, list),
        atRate(WRITES_PER_SECOND, seconds, (round) => changeLabels(call, round)),
      ]);
    const quiet = await atRate(WRITES_PER_SECOND, WARM_UP_SECONDS, (round) => changeLabels(call, round));
    await both(WARM_UP_SECONDS);
    const [lists, writes] = await both(SECONDS);
    const before = await processorTimeOf(daemon.pid);
    let kilobytes = 0;
    for (let round = 0; round < SEQUENTIAL_LISTS; round++) kilobytes = Math.round((await list()) / 1_000);
    const spentMs = (((await processorTimeOf(daemon.pid)).own - before.own) * 1_000) / SEQUENTIAL_LISTS;
    console.log(
      `GET /services?status=true with ${SERVICES} services and ${SERVICES * REPLICAS} tasks, ${kilobytes} KB, ` +
        `${LISTS_PER_SECOND} per second for ${SECONDS} s, and ${WRITES_PER_SECOND} changes per second; milliseconds, median (least–most)`,
    );
    console.log(`  lists    ${summarize(lists)}   p99 ${percentile(lists, 0.99).toFixed(1)}   goal: 50`);
    console.log(
      `  processor time of the daemon per list, average of ${SEQUENTIAL_LISTS} sequential lists: ${spentMs.toFixed(1)}`,
    );
    console.log(`  changes  ${summarize(writes)}   goal for the slowest: 100`);
    console.log(`  changes without lists  ${summarize(quiet)}`);
  } finally {
    await daemon.close();
  }
}
