// What happens to PostgreSQL on a replicated volume. The cases run in this order, on one database.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DEFAULT_REPLACE_AFTER_MS } from '../../../lib/defaults.ts';
import { startHost, stopHost } from '../../../playground/playground.ts';
import { createDatabase, type Database } from '../../cluster/database/database.ts';
import { eventually, isUp, nodeOf, pause, skep, tasksOf } from '../../cluster/test-cluster.ts';
import type { Guest } from './guest.ts';
import { powerOn, SKEP, type Swarm, startDaemon } from './swarm.ts';

export const MIRRORS = '/var/lib/skep/volumes/.mirrors';

export interface Scene {
  readonly swarm: Swarm;
  readonly database: Database;
}

type Case = (scene: Scene & { readonly primary: Guest; readonly secondary: Guest }) => Promise<unknown>;

/** Creates the database on a manager, where that is fast, moves it to a guest, and replicates it while it is written. */
export async function setUp(swarm: Swarm): Promise<Scene> {
  const { cluster } = swarm;
  const database = await createDatabase(cluster, { source: 'h1', bystander: 'h3', pauseSeconds: 1 }, 1, [
    '--no-healthcheck',
  ]);
  await database.execute('create extension amcheck');
  const refusal = await skep(cluster, 'h3', 'volume', 'replicate', database.name, '--size', '256m');
  assert.match(refusal.stderr, /cannot be replicated: .*h1: /);
  // A guest misses heartbeats while its daemon warms up.
  await eventually('the move', () => swarm.skep(`volume move ${database.name} --to g1`).then(() => ''));
  for (const { name } of swarm.guests) await database.addWriter(name);
  await database.awaitWrites();
  return { swarm, database };
}

/** No acknowledged row is missing, and PostgreSQL finds its table and index whole. */
export async function check({ database }: Scene): Promise<void> {
  await database.awaitWrites();
  const acknowledged = [...database.acknowledged];
  const rows = await database.rows();
  assert.deepEqual(
    acknowledged.filter((row) => !rows.has(row)),
    [],
  );
  const findings = await database.execute(
    "select bt_index_parent_check('written_pkey', true); select msg from verify_heapam('written')",
  );
  assert.deepEqual([...findings], []);
  console.log(`all ${acknowledged.length} acknowledged rows are there`);
}

/** Waits for the failover to `next`, and prints when its parts ended. The clock of a guest runs like this one. */
async function timeFailover({ swarm, database }: Scene, lost: Guest, next: Guest): Promise<void> {
  const { cluster } = swarm;
  const startMs = Date.now();
  const times: string[] = [];
  const part = async (name: string, isDone: () => Promise<boolean>) => {
    while (!(await isDone().catch(() => false))) {
      assert.ok(Date.now() - startMs < 600_000, `no failover: ${times.join(', ')}`);
      await pause(250);
    }
    times.push(`${name} ${((Date.now() - startMs) / 1_000).toFixed(1)} s`);
  };
  const row = () => swarm.rowOf(database.name);
  const isElsewhere = async () => (await row())?.nodeName === next.name;
  await part(
    'given up',
    async () => (await nodeOf(cluster, lost.name)).status.state === 'down' || isElsewhere(),
  );
  await part('decided', isElsewhere);
  await part('mounted', async () => (await row())?.replication?.state !== 'stalled');
  const nodeId = (await row())?.nodeId;
  await part('started', async () =>
    (await tasksOf(cluster, database.name)).some((task) => task.nodeId === nodeId && isUp(task)),
  );
  const count = database.acknowledged.length;
  await part('first row', async () => database.acknowledged.length > count);
  console.log(`from ${lost.name} to ${next.name}: ${times.join(', ')}`);
}

const killPrimary: Case = async (scene) => {
  await scene.primary.cutPower();
  await timeFailover(scene, scene.primary, scene.secondary);
  await check(scene);
  await powerOn(scene.primary);
};

const cutOffPrimary: Case = async (scene) => {
  const heal = await scene.swarm.cutOff(scene.primary);
  await timeFailover(scene, scene.primary, scene.secondary);
  await heal();
};

const freezePrimary: Case = async (scene) => {
  scene.primary.freeze();
  await timeFailover(scene, scene.primary, scene.secondary).finally(scene.primary.wake);
};

const killSecondary: Case = async (scene) => {
  await scene.secondary.cutPower();
  await untilReason(scene, /is down/);
  await check(scene);
  await powerOn(scene.secondary);
};

const failSecondaryDisk: Case = async (scene) => {
  await scene.secondary.sh(`chattr +i ${MIRRORS}/*/*.img`);
  await untilReason(scene, /failed/);
  await check(scene);
  await scene.secondary.sh(`chattr -i ${MIRRORS}/*/*.img`);
};

function untilReason({ swarm, database }: Scene, pattern: RegExp): Promise<void> {
  return eventually(`the volume says ${pattern}`, async () => {
    const reason = (await swarm.rowOf(database.name))?.replication?.reason ?? '';
    return pattern.test(reason) ? '' : `it says "${reason}"`;
  });
}

/** Fails if the server restarts or the copies part during `work`. */
async function undisturbed(scene: Scene, work: () => Promise<void>): Promise<void> {
  const { swarm, database } = scene;
  const look = async () => [
    await database.execute('select pg_postmaster_start_time()'),
    (await swarm.rowOf(database.name))?.volume?.mirror?.plan.generation,
  ];
  const before = await look();
  await work();
  await swarm.pairOf(database.name);
  assert.deepEqual(await look(), before);
}

async function makeLeader({ swarm }: Scene, guest: Guest): Promise<void> {
  const onGuest = (line: string) => eventually(line, () => guest.sh(`${SKEP} ${line}`).then(() => ''));
  const untilVoters = (count: number) =>
    eventually(`${count} managers`, async () => {
      const list = await guest.sh(`${SKEP} node ls`);
      return list.match(/Reachable|Leader/g)?.length === count ? '' : list;
    });
  await swarm.skep(`node promote ${guest.name}`);
  await untilVoters(4);
  await onGuest('node demote h1 h2 h3');
  await untilVoters(1);
  await onGuest('node promote h1 h2 h3');
  await untilVoters(4);
}

/** Each fault of a copy comes once for each kernel. */
export const CASES: readonly (readonly [name: string, run: Case])[] = [
  ['the primary is killed', killPrimary],
  ['the secondary is killed', killSecondary],
  ['the disk of the secondary fails', failSecondaryDisk],
  ['the other primary is killed', killPrimary],
  ['the other secondary is killed', killSecondary],
  ['the disk of the other secondary fails', failSecondaryDisk],
  ['the primary is cut off', cutOffPrimary],
  ['the other primary is cut off', cutOffPrimary],
  ['the primary is frozen and woken', freezePrimary],
  ['the other primary is frozen and woken', freezePrimary],
  [
    'the disk of the primary fails',
    async (scene) => {
      await scene.primary.sh(`chattr +i ${MIRRORS}/*/*.img`);
      await timeFailover(scene, scene.primary, scene.secondary);
      await scene.primary.sh(`chattr -i ${MIRRORS}/*/*.img`);
    },
  ],
  [
    'each daemon restarts',
    (scene) =>
      undisturbed(scene, async () => {
        // A daemon needs a minute to start in a guest.
        await scene.swarm.skep('swarm update --replace-after 5m');
        for (const guest of [scene.secondary, scene.primary]) {
          await guest.sh('kill -KILL $(cat /run/skepd.pid)');
          await scene.database.awaitWrites();
          await startDaemon(guest);
          await scene.swarm.pairOf(scene.database.name);
        }
        await scene.swarm.skep(`swarm update --replace-after ${DEFAULT_REPLACE_AFTER_MS}ms`);
      }),
  ],
  [
    'the quorum is lost',
    (scene) =>
      undisturbed(scene, async () => {
        const { name } = scene.swarm.cluster;
        for (const host of ['h1', 'h2']) await stopHost(name, host);
        await pause(30_000);
        await check(scene);
        for (const host of ['h1', 'h2']) await startHost(name, host);
      }),
  ],
  [
    'it grows',
    (scene) =>
      undisturbed(scene, async () => {
        await scene.swarm.skep(`volume replicate ${scene.database.name} --size 384m`);
        const sizeMib = await scene.primary.sh(`df -m ${MIRRORS}/*/mount | awk 'NR > 1 { print $2 }'`);
        assert.ok(Number(sizeMib) > 300, sizeMib);
      }),
  ],
  [
    'its node is drained',
    async (scene) => {
      const { swarm, primary, secondary } = scene;
      const drained = swarm.skep(`node update --availability drain --wait ${primary.name}`);
      try {
        await Promise.all([drained, timeFailover(scene, primary, secondary)]);
      } finally {
        await swarm.skep(`node update --availability active ${primary.name}`);
      }
    },
  ],
  [
    'all lose power',
    async ({ swarm: { cluster, guests } }) => {
      await Promise.all([
        ...guests.map((guest) => guest.cutPower()),
        ...cluster.hosts.map((host) => stopHost(cluster.name, host)),
      ]);
      await Promise.all([
        ...guests.map(powerOn),
        ...cluster.hosts.map((host) => startHost(cluster.name, host)),
      ]);
    },
  ],
  [
    'its server shuts down',
    async (scene) => {
      assert.doesNotMatch(
        await scene.primary.sh(`${SKEP} system stop; cat /proc/drbd; losetup`),
        /cs:|mirrors/,
      );
      await killPrimary(scene);
    },
  ],
  [
    'only the secondary returns from a loss of power, and is adopted',
    async (scene) => {
      const { swarm, database, primary, secondary } = scene;
      const formerOnes = async () => (await swarm.skep('volume ls')).match(/\S+_former_\S+/g) ?? [];
      const before = new Set(await formerOnes());
      await Promise.all(swarm.guests.map((guest) => guest.cutPower()));
      await powerOn(secondary);
      await untilReason(scene, /not known to be current/);
      await eventually('the adoption', () =>
        swarm.skep(`volume adopt ${database.name} --node ${secondary.name}`).then(() => ''),
      );
      await check(scene);
      await powerOn(primary);
      await eventually('the other copy is kept', async () => {
        const kept = (await formerOnes()).find((name) => !before.has(name));
        return primary.sh(`test -s /var/lib/skep/volumes/${kept}/data/PG_VERSION`);
      });
    },
  ],
  [
    'the primary is also the leader, and is killed',
    async (scene) => {
      const { swarm, database, primary } = scene;
      await makeLeader(scene, primary);
      assert.equal((await swarm.pairOf(database.name)).primary, primary);
      assert.equal((await nodeOf(swarm.cluster, primary.name)).manager?.leader, true);
      await killPrimary(scene);
      await swarm.skep(`node demote ${primary.name}`);
    },
  ],
];

/** Returns to a snapshot, and then to an ordinary volume, which leaves nothing of the copies. */
export async function goBack(scene: Scene): Promise<void> {
  const { swarm, database } = scene;
  const { name } = database;
  await database.stopWriters();
  await swarm.skep(`volume snapshot ${name} --stop --name before`);
  const rows = await database.rows();
  await database.execute('truncate written');
  await swarm.skep(`volume restore ${name} ${name}_before --stop`);
  await swarm.skep(`volume move ${name} --to ${(await swarm.pairOf(name)).secondary.name}`);
  assert.deepEqual(await database.rows(), rows);
  await swarm.skep(`volume replicate ${name} --copies 1`);
  assert.deepEqual(await database.rows(), rows);
  for (const guest of swarm.guests) {
    await eventually('nothing is left', () =>
      guest.sh(
        `{ ls ${MIRRORS}; cat /proc/drbd; losetup; nft list tables; } | grep -E '^[a-z0-9]{20,}$|cs:|mirror' || true`,
      ),
    );
  }
}

/** Deploys two new volumes, and has their writes encrypted. Only guests have WireGuard, so the other nodes leave. */
export async function deployAndEncrypt({ swarm }: Scene): Promise<void> {
  const { cluster, guests } = swarm;
  const file = join(cluster.folder, 'site.yml');
  await writeFile(
    file,
    `services: {web: {image: "hello-web:1", volumes: ["programs:/bin", "data:/data"]}}
volumes: {programs: {x-replicas: {size: 64m}}, data: {x-replicas: {size: 64m}}}`,
  );
  await swarm.skep(`stack deploy --resolve-image never -c ${file} site`);
  const { primary } = await swarm.pairOf('site_data');
  assert.equal((await swarm.pairOf('site_programs')).primary, primary);
  const onGuest = (line: string) => eventually(line, () => primary.sh(`${SKEP} ${line}`).then(() => ''));
  await swarm.skep(`node promote ${primary.name}`);
  await onGuest('node demote h1 h2 h3');
  for (const host of cluster.hosts) await onGuest(`node rm --force ${host}`);
  await onGuest('swarm update --encrypt');
  for (const guest of guests) {
    await eventually('both mirrors are inside WireGuard', async () => {
      const text = await guest.sh('cat /proc/drbd; drbdsetup show');
      const counts = [/Connected.*UpToDate.UpToDate/g, /address.* 247\.83\./g].map(
        (pattern) => text.match(pattern)?.length,
      );
      return counts.join() === '2,4' ? '' : text;
    });
  }
  await primary.sh('dd if=/dev/zero of=/var/lib/skep/volumes/site_data/data/file bs=1M count=2 conv=fsync');
}
