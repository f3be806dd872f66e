// A small stack in Docker with each kind of data. Every task writes a line to its files when it starts and stops.

import assert from 'node:assert/strict';
import { formatCommand } from '../../../lib/text/shell-script.ts';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { eventually } from '../test-cluster.ts';
import { addressOf, type Scene } from './scene.ts';

export type Side = 'docker' | 'skep';

const PROGRAM = `#!/bin/sh
side=skep; ! grep -q /docker/containers/ /proc/self/mountinfo || side=docker
[ ! -e /data/fail-in-$side ] || exit 3
trap 'echo $TASK stops in $side >>/data/log; exit' TERM
echo $TASK starts in $side >>/data/log
httpd -f -p 80 -h /data & wait`;

function service(volume: string, more: object = {}, deploy: object = {}) {
  return {
    image: 'box:1',
    command: ['/program'],
    configs: [{ source: 'program', mode: 0o555 }],
    environment: { TASK: '{{.Service.Name}}.{{.Task.Slot}}' },
    volumes: [volume],
    deploy: { endpoint_mode: 'dnsrr', restart_policy: { delay: '100ms' }, ...deploy },
    ...more,
  };
}

const SHOP = {
  version: '3.8',
  services: {
    db: service(
      'db:/data',
      {
        ports: [{ target: 80, published: 8070, mode: 'host' }],
        secrets: ['key'],
        volumes: ['db:/data', '/srv/key:/settings:ro'],
      },
      { labels: { 'skep.port.8070': 'allow=0.0.0.0/1,allow=128.0.0.0/1' } },
    ),
    members: service('members:/data', {}, { replicas: 3 }),
    peers: service('peers:/data', {}, { replicas: 2 }),
    cache: service('/data'),
    files: service("/srv/it's [mine]:/data"),
  },
  volumes: { db: {}, peers: {}, members: { name: 'member-{{.Task.Slot}}' } },
  secrets: { key: { file: 'key' } },
  configs: { program: { file: 'program' } },
};

const TASKS = [
  'shop_cache.1',
  'shop_db.1',
  'shop_files.1',
  'shop_members.1',
  'shop_members.2',
  'shop_members.3',
  'shop_peers.1',
  'shop_peers.2',
];

export async function writeOn(
  { sh }: Scene,
  hosts: readonly string[],
  path: string,
  text: string,
): Promise<void> {
  for (const host of hosts) await sh(host, `printf %s ${formatCommand([text])} >${path}`);
}

export async function untilDockerRuns({ sh }: Scene): Promise<void> {
  await eventually("Docker's tasks run", async () => {
    const lines = (await sh('h1', "docker service ls --format '{{.Name}} {{.Replicas}}'")).trim().split('\n');
    return lines.filter((line) => !/ (\d+)\/\1$|\((\d+)\/\2 completed\)$/.test(line)).join();
  });
}

export async function dockerHostOf({ sh }: Scene, task: string): Promise<string> {
  const list = `docker service ps --filter desired-state=running --format '{{.Name}} {{.Node}}' ${task.split('.')[0]}`;
  return (await sh('h1', `${list} | awk '$1 == "${task}" { print $2 }'`)).trim();
}

export function skepHostFor({ dockerHosts, skepHosts }: Scene, host: string): string {
  return skepHosts[dockerHosts.indexOf(host)] ?? assert.fail(`no host ${host}`);
}

export async function inTask(scene: Scene, side: Side, task: string, script: string): Promise<string> {
  const command = formatCommand(['sh', '-ec', script]);
  if (side === 'skep') return scene.sh(skepHostFor(scene, 'h1'), `skep exec ${task} ${command}`);
  return scene.sh(
    await dockerHostOf(scene, task),
    `docker exec $(docker ps -q --filter name=${task}) ${command}`,
  );
}

/** The flags of the first command. */
export function flagsOf(scene: Scene): string {
  const pairs = scene.dockerHosts
    .filter((host) => !scene.skepHosts.includes(host))
    .map((host) => `--node ${host}=${skepHostFor(scene, host)}`);
  return [`--from ssh://root@${addressOf(scene, 'h1')}`, ...pairs].join(' ');
}

export async function deployShop(scene: Scene): Promise<void> {
  const { sh, dockerHosts } = scene;
  for (const host of dockerHosts) await sh(host, `mkdir "/srv/it's [mine]"`);
  await writeOn(scene, ['h1', CLIENT_HOST], '/srv/shop.yml', JSON.stringify(SHOP));
  await writeOn(scene, ['h1', CLIENT_HOST], '/srv/program', PROGRAM);
  for (const host of [...dockerHosts, CLIENT_HOST])
    await sh(host, String.raw`printf '\0\377\r\n secret\n\n' >/srv/key`);
  await sh('h1', 'docker stack deploy --resolve-image never -c /srv/shop.yml shop');
  await untilDockerRuns(scene);
  for (const task of TASKS) await inTask(scene, 'docker', task, 'echo $TASK >/data/first');
  const home = await dockerHostOf(scene, 'shop_db.1');
  for (const host of dockerHosts.filter((other) => other !== home))
    await sh(host, 'docker volume create shop_db; echo stale >/srv/docker/volumes/shop_db/_data/log');
}

/** Checks that each task has all that it wrote in Docker, and nothing else. Returns how often Docker stopped the last. */
export async function requireOwnData(scene: Scene, side: Side): Promise<number> {
  let stops = 0;
  for (const task of TASKS) {
    const whole = (await inTask(scene, side, task, 'cat /data/log')).replaceAll(`${task} `, '');
    const isInPlace = task === 'shop_files.1' && scene.skepHosts.includes('h1');
    const log = isInPlace ? whole.replaceAll('starts in skep\nstops in skep\n', '') : whole;
    assert.match(
      log,
      new RegExp(`^(starts in docker\nstops in docker\n)*starts in ${side}\n$`),
      `${task}: ${log}`,
    );
    assert.equal(await inTask(scene, side, task, 'cat /data/first'), `${task}\n`);
    stops = log.split('stops').length - 1;
  }
  return stops;
}

/** Kills the command when it has printed a line, and so many seconds later. */
export async function killAfter(
  { sh }: Scene,
  command: string,
  line: string,
  delaySeconds = 0,
): Promise<string> {
  return sh(
    CLIENT_HOST,
    `: >/srv/output; skep migrate ${command} >/srv/output 2>&1 &
until grep -q '${line}' /srv/output || ! kill -0 $!; do sleep 0.02; done
sleep ${delaySeconds}; kill -9 $! || true; cat /srv/output; grep -q '${line}' /srv/output`,
  );
}
