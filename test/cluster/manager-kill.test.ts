import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { isTerminal, type ServiceSpec, type Task } from '../../lib/domain/objects.ts';
import { killDaemon, releaseDaemon } from '../../playground/playground.ts';
import { randomNumbers, startingSeed } from './random-numbers.ts';
import {
  ask,
  awaitUp,
  bringUp,
  containersOf,
  eventually,
  formatContainer,
  formatTask,
  pause,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';
import { createWriteLedger, type WriteLedger } from './write-ledger.ts';
import { newSpec, type Random, writeUntil } from './writers.ts';

const MANAGER = 'h1';
/** The kills happen at random times, so that repeated runs cover many cases. */
const KILLS = 5;
/** Concurrent writers. Each waits for the response before its next write. */
const WRITERS = 3;
/** The maximum time before the kill. A write takes a few milliseconds. */
const MAX_DELAY_MS = 300;

/** Writes until the manager is killed during a write. Fails if a write is refused before that. */
async function writeUnderKill(cluster: TestCluster, ledger: WriteLedger, random: Random): Promise<void> {
  let killed = false;
  const writers = Array.from({ length: WRITERS }, (_, writer) =>
    writeUntil({ ledger, writer, random, stopped: () => killed, ask: (call) => ask(cluster, call) }).catch(
      (thrown: unknown) => {
        if (!killed) throw thrown;
      },
    ),
  );
  const writing = Promise.all(writers);
  await Promise.race([writing, pause(random() * MAX_DELAY_MS)]);
  killed = true;
  await killDaemon(cluster.name, MANAGER, { hold: true });
  await writing;
  await releaseDaemon(cluster.name, MANAGER);
}

/** Returns the differences between the tasks and the wanted services, or an empty string. */
function taskProblem(wanted: ReadonlyMap<string, ServiceSpec>, tasks: readonly Task[]): string {
  const problems: string[] = [];
  for (const [name, { mode }] of wanted) {
    const replicas = mode.kind === 'replicated' ? mode.replicas : 0;
    const slots = tasks
      .filter((task) => task.serviceName === name && task.desiredState === 'RUNNING')
      .map(({ slot }) => slot);
    if (slots.length !== replicas || new Set(slots).size !== replicas) {
      problems.push(`${name} has tasks in slots ${slots.join()} instead of ${replicas} in one each`);
    }
  }
  for (const task of tasks) {
    const settled =
      task.desiredState === 'RUNNING' ? task.status.state === 'RUNNING' : isTerminal(task.status.state);
    if (!settled) problems.push(formatTask(task));
    const spec = wanted.get(task.serviceName);
    if (spec === undefined) problems.push(`${formatTask(task)} is of no service`);
    // Between two slots of an update, all tasks run and the counts are right.
    else if (
      task.desiredState === 'RUNNING' &&
      task.spec.container.env.join() !== spec.task.container.env.join()
    )
      problems.push(`${formatTask(task)} is outdated`);
  }
  return problems.join('; ');
}

describe('a manager that is killed during writes', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('kill', { managers: 1, workers: 2 });
  });

  after(() => cluster?.close());

  async function requireLedger(ledger: WriteLedger, when: string): Promise<void> {
    const { services } = await ask(cluster, (call) => call.listServices({}));
    assert.deepEqual(ledger.compare(services), [], when);
  }

  async function containersOfService(service: string): Promise<readonly string[]> {
    const ids = new Set((await tasksOf(cluster, service)).map(({ id }) => id));
    return (await containersOf(cluster))
      .filter(({ id }) => ids.has(id))
      .map(formatContainer)
      .sort();
  }

  it(`keeps acknowledged writes, and neither duplicates tasks nor stops containers, over ${KILLS} kills`, async (t) => {
    const random = randomNumbers(startingSeed(t));
    const ledger = createWriteLedger();
    const steady = newSpec('steady', 0, 4);
    ledger.asked('steady', steady);
    await ask(cluster, (call) => call.createService({ spec: steady }));
    ledger.acknowledged('steady', steady);
    await awaitUp(cluster, 'steady', 4);
    const steadyContainers = await containersOfService('steady');
    assert.equal(steadyContainers.length, 4);

    for (let kill = 1; kill <= KILLS; kill++) {
      await writeUnderKill(cluster, ledger, random);
      await requireLedger(ledger, `after kill ${kill}`);
      assert.deepEqual(await containersOfService('steady'), steadyContainers, `after kill ${kill}`);
    }
    t.diagnostic(`${ledger.acknowledgedCount()} acknowledged writes`);

    await eventually('one running, current task for each wanted slot', async () =>
      taskProblem(ledger.present(), await tasksOf(cluster)),
    );
    const running = (await tasksOf(cluster)).filter(({ desiredState }) => desiredState === 'RUNNING');
    await eventually('exactly one container for each running task', async () => {
      const found = (await containersOf(cluster)).map(({ id }) => id).sort();
      const wanted = running.map(({ id }) => id).sort();
      return found.join() === wanted.join() ? '' : `containers ${found.join()}, tasks ${wanted.join()}`;
    });
    await requireLedger(ledger, 'at the end');
    assert.deepEqual(await containersOfService('steady'), steadyContainers, 'at the end');
  });
});
