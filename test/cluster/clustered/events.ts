import assert from 'node:assert/strict';
import { hostAddress } from '../../../playground/core/names.ts';
import { startHost, stopHost } from '../../../playground/playground.ts';
import { containersOf, destroyHost, eventually, isUp, nodeOf, tasksOf } from '../test-cluster.ts';
import { type Members, markFolder, whileWriting } from './members.ts';

export interface TrialEvent {
  readonly name: string;
  /** Set if there is no cluster to write to for a part of the event. */
  readonly stopsWriter?: true;
  readonly happen: (members: Members) => Promise<unknown>;
}

async function membersOn({ cluster, all }: Members, host: string): Promise<Members['all']> {
  const { id } = await nodeOf(cluster, host);
  const tasks = (await tasksOf(cluster)).filter((task) => isUp(task) && task.nodeId === id);
  return all.filter(({ task }) => tasks.some(({ serviceName, slot }) => `${serviceName}.${slot}` === task));
}

async function drain(members: Members): Promise<void> {
  const leaving = await membersOn(members, 'h2');
  assert.notDeepEqual(leaving, []);
  await members.run('skep node update --availability drain h2');
  for (const { volume } of leaving) {
    await members.run(`skep volume move ${volume} --to h3`);
    await members.awaitUp();
  }
  assert.deepEqual(await membersOn(members, 'h2'), []);
  await members.run('skep node update --availability active h2');
}

/** Brings the founder of the cluster to the node that will be lost: without data, it might found another. */
async function move(members: Members): Promise<void> {
  const task = `${members.service}.1`;
  await members.run(`skep service move ${task} --to h2`);
  await members.awaitUp();
  assert.ok((await membersOn(members, 'h2')).some((member) => member.task === task));
}

async function scaleToZero({ cluster, run, service }: Members): Promise<void> {
  const ids = new Set((await tasksOf(cluster, service)).map(({ id }) => id));
  await run(`skep service scale ${service}=0`);
  await eventually('all members have stopped', async () =>
    (await containersOf(cluster)).some(({ id }) => ids.has(id)) ? 'one runs' : '',
  );
  await run(`skep service scale ${service}=3`);
}

async function loseNode(members: Members): Promise<void> {
  const { cluster, run } = members;
  const lost = await membersOn(members, 'h2');
  await destroyHost(cluster, 'h2');
  await eventually('h2 is down', async () =>
    (await nodeOf(cluster, 'h2')).status.state === 'down' ? '' : 'not yet',
  );
  await run('skep node rm --force h2');
  for (const { volume } of lost) await run(`skep volume reset ${volume} --node h1`);
  await members.awaitUp();
  for (const { task } of lost) await markFolder(members, task);
}

async function reboot({ cluster }: Members): Promise<void> {
  const before = new Set((await containersOf(cluster)).map(({ id }) => id));
  await Promise.all(cluster.hosts.map((host) => stopHost(cluster.name, host)));
  await Promise.all(cluster.hosts.map((host) => startHost(cluster.name, host)));
  await eventually('the manager knows of the reboot', async () =>
    (await tasksOf(cluster)).some((task) => isUp(task) && before.has(task.id)) ? 'not yet' : '',
  );
}

async function restore(members: Members): Promise<void> {
  const { cluster, run } = members;
  // These values may be later than the backup, so the members only have to agree on them.
  await whileWriting(members, [], () =>
    run('mkdir backups; skep swarm backup --to "$PWD/backups"; skep volume backup key >key.txt'),
  );
  await Promise.all(['h1', 'h3'].map((host) => destroyHost(cluster, host)));
  await stopHost(cluster.name, 'h2');
  await startHost(cluster.name, 'h1');
  await eventually('the daemon answers', () => run('skep info >/dev/null'));
  await run(`skep swarm init --advertise-addr ${hostAddress(cluster.state.subnet, 'h1')}`);
  await run('skep swarm restore --from "$PWD/backups" <key.txt');
}

export const EVENTS: readonly TrialEvent[] = [
  { name: 'update', happen: ({ run, service }) => run(`skep service update --env-add X=1 ${service}`) },
  { name: 'drain', happen: drain },
  { name: 'move', happen: move },
  { name: 'zero', happen: scaleToZero },
  { name: 'redeploy', happen: ({ run, deploy }) => run('skep stack rm db').then(deploy) },
  { name: 'reboot', happen: reboot },
  { name: 'lost-node', happen: loseNode },
  { name: 'restore', happen: restore, stopsWriter: true },
];
