import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { hostPaths } from '../../playground/core/names.ts';
import { execInHost, killDaemon } from '../../playground/playground.ts';
import { breakHost, FAULTS, type Fault, mendHost } from './manager-faults.ts';
import { randomNumbers, startingSeed } from './random-numbers.ts';
import { bringUp, eventually, pause, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';
import { createWriteLedger } from './write-ledger.ts';
import { awaitAcknowledged, keepWriting, newTally, pick, type Random } from './writers.ts';

const MANAGERS = 5;
/** Fewer than half, so that the others keep the quorum. */
const MAX_BROKEN = 2;
/** The faults are random, so that repeated runs cover many cases. The simulation covers many more. */
const DURATION_MS = Number(process.env.SKEP_FAULTS_SECONDS ?? 15) * 1_000;
const WRITERS = 3;
const WRITE_PAUSE_MS = 50;
/** Long enough for elections, and short enough for many faults in one run. */
const SHORTEST_FAULT_MS = 300;
const LONGEST_FAULT_MS = 4_000;
const MAX_PAUSE_MS = 1_500;
const LABELS_TO_USE_RESERVE = Array.from({ length: 50 }, (_, number) => `label${number}`);
const DATA_LIMIT_BYTES = 192 * 1024 * 1024;

/** Causes a random fault on one or two managers, and ends it after a while. */
async function oneRoundOfFaults(
  cluster: TestCluster,
  count: Record<Fault, number>,
  random: Random,
): Promise<void> {
  const hosts = [...cluster.hosts].sort(() => random() - 0.5).slice(0, 1 + Math.floor(random() * MAX_BROKEN));
  const broken = hosts.map((host) => ({ host, fault: pick(FAULTS, random) ?? 'kill' }));
  await Promise.all(
    broken.map(async ({ host, fault }) => {
      count[fault]++;
      await breakHost(cluster, host, fault);
    }),
  );
  await pause(SHORTEST_FAULT_MS + random() * (LONGEST_FAULT_MS - SHORTEST_FAULT_MS));
  await Promise.all(broken.map(({ host, fault }) => mendHost(cluster, host, fault)));
  await pause(random() * MAX_PAUSE_MS);
}

describe('a minority of failing managers', { skip, timeout: DURATION_MS + 240_000 }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('faults', { managers: MANAGERS, workers: 0, dataLimitBytes: DATA_LIMIT_BYTES });
  });

  after(() => cluster?.close());

  it('causes no loss of acknowledged writes, and all managers agree in the end', async (t) => {
    const random = randomNumbers(startingSeed(t));
    const ledger = createWriteLedger();
    const faults = Object.fromEntries(FAULTS.map((fault) => [fault, 0])) as Record<Fault, number>;
    const tally = newTally();
    const endAtMs = Date.now() + DURATION_MS;
    let failure: unknown;
    const stopped = () => Date.now() > endAtMs || failure !== undefined;
    const writing = Promise.all(
      Array.from({ length: WRITERS }, (_, writer) =>
        keepWriting(cluster, cluster.hosts, WRITE_PAUSE_MS, tally, { ledger, writer, random, stopped }).catch(
          (thrown: unknown) => {
            failure = thrown;
          },
        ),
      ),
    );
    while (!stopped()) await oneRoundOfFaults(cluster, faults, random);
    await writing;
    t.diagnostic(`faults: ${JSON.stringify(faults)}`);
    t.diagnostic(
      `${ledger.acknowledgedCount()} acknowledged writes, none for ${tally.longestSilenceMs} ms at most`,
    );
    t.diagnostic(`refused: ${JSON.stringify(Object.fromEntries(tally.refusals))}`);
    assert.equal(failure, undefined);
    assert.ok(ledger.acknowledgedCount() > 0);

    await awaitAcknowledged(cluster, cluster.hosts, ledger);
  });
});

describe('the only manager, with a full disk', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('full', {
      managers: 1,
      workers: 0,
      dataLimitBytes: DATA_LIMIT_BYTES,
      daemonOptions: ['--dashboard', '127.0.0.1:8443'],
    });
  });

  after(() => cluster?.close());

  it('goes on, starts again, names the largest volume, and lets the user remove things', async () => {
    const run = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
    const shows = (line: string, pattern: RegExp) =>
      eventually(`${line} shows ${pattern}`, async () => {
        const { stdout, stderr } = await skep(cluster, 'h1', ...line.split(' '));
        return pattern.test(stdout) ? '' : `not yet: ${stdout}${stderr}`;
      });
    await run('tag hello-web:1 spare:1');
    await run('volume create uploads');
    await writeFile(
      join(hostPaths(cluster.name, 'h1').data, 'volumes/uploads/data/file'),
      Buffer.alloc(5_000_000),
    );
    await breakHost(cluster, 'h1', 'full disk');
    await run(`node update --label-add a=${'a'.repeat(4_000)} --label-add b=${'b'.repeat(4_000)} h1`);
    await killDaemon(cluster.name, 'h1');
    await shows('alert ls --format json', /^(?=.*h1 is full).*largest volume is uploads/m);
    await run('service create -d --name web hello-web:1');
    await shows('service ps --no-trunc web', /the disk is full on 1 node/);
    await shows('system df', /Local Volumes +1 +0 +5/);
    await breakHost(cluster, 'h1', 'full disk');
    await run('image rm spare:1');
    await run('volume rm uploads');
    await shows('service ls', /1\/1/);
    await run('service rm web');
    await mendHost(cluster, 'h1', 'full disk');
  });

  it('does not leave without --force, and keeps the state of the swarm', async () => {
    await requireSkep(cluster, 'h1', 'network', 'create', '--driver', 'overlay', 'kept');
    await requireSkep(cluster, 'h1', 'token', 'create', '--role', 'viewer', 'first');
    await breakHost(cluster, 'h1', 'full disk');
    let attempt = 0;
    const useReserve = async () => {
      attempt++;
      await skep(
        cluster,
        'h1',
        'node',
        'update',
        ...LABELS_TO_USE_RESERVE.flatMap((name) => [
          '--label-add',
          `${name}=${String(attempt % 10).repeat(4_000)}`,
        ]),
        'h1',
      );
    };
    await eventually('swarm leave meets a manager that is not running', async () => {
      await useReserve();
      const { exitCode, stderr } = await skep(cluster, 'h1', 'swarm', 'leave');
      return exitCode === 0 || /its manager is not running/.test(stderr) ? '' : stderr;
    });
    await eventually('the dashboard says why', async () => {
      // The server checks its certificate every second, so the second answer shows that it has kept it.
      const twice = 'for seconds in 0 1.5; do sleep $seconds; curl -sSk https://127.0.0.1:8443/; done';
      const { stdout, stderr } = await execInHost(cluster.name, 'h1', ['sh', '-c', twice]);
      if (stdout.match(/has stopped, because its disk is full/g)?.length === 2) return '';
      await useReserve();
      return `not yet: ${stdout}${stderr}`;
    });
    await mendHost(cluster, 'h1', 'full disk');
    await eventually('the manager runs again', async () => {
      const { stdout, stderr } = await skep(cluster, 'h1', 'network', 'ls');
      return stdout.includes('kept') ? '' : stdout + stderr;
    });
  });
});
