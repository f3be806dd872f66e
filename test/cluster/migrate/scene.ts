// A real Docker swarm and a swarm of Skep in one playground, with SSH to all hosts. `scene-main.ts` leaves one up.
//
// Without IPVS in the kernel, Docker has overlay networks, `--endpoint-mode dnsrr`, `tasks.NAME` and ports in host
// mode. Services with a virtual address or a port of the routing mesh run, but that address and port do not answer.

import { mkdir, readlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { hostPath } from '../../../playground/boot.ts';
import { type CommandResult, requireCommand } from '../../../playground/command.ts';
import { CLIENT_HOST, hostPaths } from '../../../playground/core/names.ts';
import { awaitReady } from '../../../playground/form.ts';
import { execInHost, killDaemon } from '../../../playground/playground.ts';
import { bringUp, eventually, type TestCluster } from '../test-cluster.ts';

const ENGINE = join(projectRoot(), 'build', 'docker-clients', 'engine', 'usr');
const SCRIPT_TIMEOUT_MS = 600_000;

/** Gives a host its own /etc, /opt, /srv and home of root, which it otherwise shares with the machine, and starts sshd. */
const HOST_SCRIPT = `
[ "$(readlink /proc/self/ns/mnt)" != "$machine" ]
for name in etc opt; do mkdir -p /run/over/$name/upper /run/over/$name/work; done
cp /etc/hosts /etc/resolv.conf /run/over/etc/upper
for name in etc opt; do
  mount -t overlay -o lowerdir=/$name,upperdir=/run/over/$name/upper,workdir=/run/over/$name/work overlay /$name
done
mkdir -p "$disk"
mount --bind "$disk" /srv
mount -t tmpfs -o mode=755 tmpfs ~root
mkdir -p ~root/.ssh /run/sshd
cp -p "$folder/key" ~root/.ssh/id_ed25519
cp "$folder/key.pub" ~root/.ssh/authorized_keys
echo "* $(cat "$folder/key.pub")" > ~root/.ssh/known_hosts
/usr/sbin/sshd -f "$folder/sshd.conf"
`;

const BOX_SCRIPT = `
mkdir -p bin etc tmp
chmod 1777 tmp
cp "$(command -v busybox)" bin
for name in $(busybox --list); do [ -e bin/$name ] || ln -s busybox bin/$name; done
echo root:x:0:0:root:/:/bin/sh > etc/passwd
`;

export interface Scene {
  readonly cluster: TestCluster;
  /** The manager is the first of each list. Docker's root folder is /srv/docker, and its log /srv/dockerd.log. */
  readonly dockerHosts: readonly string[];
  readonly skepHosts: readonly string[];
  /** Runs a script with `sh -e`. On the client, `skep` reaches Skep's manager over SSH. */
  run(host: string, script: string): Promise<CommandResult>;
  /** Like `run`, but returns the output, and throws after a failure. */
  sh(host: string, script: string): Promise<string>;
  close(): Promise<void>;
}

export interface SceneShape {
  readonly dockerHosts: number;
  /** Whether Skep runs on Docker's hosts, or on as many others. */
  readonly isBeside: boolean;
  /** False leaves Skep's daemons without a swarm. */
  readonly formsSwarm?: boolean;
}

export function addressOf({ cluster }: Scene, host: string): string {
  const found = cluster.state.hosts.find((each) => each.host === host);
  if (found === undefined) throw new Error(`there is no host ${host}`);
  return found.address;
}

/** Returns the program that runs a command on a host with the environment of the scene. */
export function entranceOf({ folder }: TestCluster): string {
  return join(folder, 'enter');
}

async function prepareHosts({ cluster, skepHosts, sh }: Scene): Promise<void> {
  const { folder, name, hosts } = cluster;
  const path = `${ENGINE}/sbin:${ENGINE}/bin:${hostPath()}`;
  const entrance = `#!/bin/sh
unset DOCKER_HOST DOCKER_CONFIG SSH_AUTH_SOCK
export PATH='${path}' HOME=~root XDG_RUNTIME_DIR=/run
[ "$(hostname)" != ${CLIENT_HOST} ] || export SKEP_HOST=ssh://root@${skepHosts[0]}
exec "$@"
`;
  await writeFile(entranceOf(cluster), entrance, { mode: 0o755 });
  await requireCommand(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', join(folder, 'key')]);
  const settings = `HostKey ${folder}/key\nUsePAM no\nPidFile none\nSetEnv PATH=${path}\n`;
  await writeFile(join(folder, 'sshd.conf'), settings);
  const machine = await readlink('/proc/self/ns/mnt');
  for (const host of [...hosts, CLIENT_HOST]) {
    const disk = `${hostPaths(name, host).data}-srv`;
    await sh(host, `machine='${machine}' folder='${folder}' disk='${disk}'${HOST_SCRIPT}`);
  }
}

/** Starts dockerd on a host, and waits until it answers. */
export async function startDocker({ cluster, sh }: Scene, host: string): Promise<void> {
  const flags = `--data-root /srv/docker --cgroup-parent /${hostPaths(cluster.name, host).cgroup}/docker`;
  await sh(host, `rm -f /run/docker.sock; setsid dockerd ${flags} </dev/null >>/srv/dockerd.log 2>&1 &`);
  await eventually(`Docker answers on ${host}`, () => sh(host, 'docker version >/dev/null'));
}

async function formDockerSwarm(scene: Scene): Promise<void> {
  const [manager = '', ...workers] = scene.dockerHosts;
  const address = addressOf(scene, manager);
  await Promise.all(scene.dockerHosts.map((host) => startDocker(scene, host)));
  await scene.sh(manager, `docker swarm init --advertise-addr ${address}`);
  const token = (await scene.sh(manager, 'docker swarm join-token --quiet worker')).trim();
  for (const host of workers) await scene.sh(host, `docker swarm join --token ${token} ${address}:2377`);
}

async function formSkepSwarm(scene: Scene, isBeside: boolean): Promise<void> {
  const [manager = '', ...workers] = scene.skepHosts;
  const port = isBeside ? 2387 : 2377;
  const flags = (host: string) => `--advertise-addr ${addressOf(scene, host)}`;
  await scene.sh(manager, `skep swarm init ${flags(manager)}`);
  const token = (await scene.sh(manager, 'skep swarm join-token --quiet worker')).trim();
  for (const host of workers)
    await scene.sh(
      host,
      `skep swarm join ${flags(host)} --token ${token} ${addressOf(scene, manager)}:${port}`,
    );
  await awaitReady(scene.cluster.name, manager, scene.skepHosts);
}

/** Imports a root folder, or its tar, on Docker's first host and copies it to the others, so that the ID is the same. */
export async function importIntoDocker(
  { dockerHosts: [first = '', ...others], sh }: Scene,
  root: string,
  reference: string,
  ...changes: readonly string[]
): Promise<void> {
  const flags = changes.map((change) => `--change '${change.replaceAll("'", "'\\''")}'`).join(' ');
  const read = `if [ -d '${root}' ]; then tar -c -C '${root}' .; else cat '${root}'; fi`;
  await sh(first, `[ -e '${root}' ]; ${read} | docker import ${flags} - ${reference}`);
  for (const host of others) await sh(first, `docker save ${reference} | ssh ${host} docker load`);
}

/** Starts both swarms. Docker's hosts have busybox as `box:1`, and Skep's have `hello-web:1`. */
export async function startScene(name: string, shape: SceneShape): Promise<Scene> {
  const { dockerHosts: count, isBeside, formsSwarm = true } = shape;
  const cluster = await bringUp(name, {
    managers: 1,
    workers: (isBeside ? count : 2 * count) - 1,
    formsSwarm: false,
  });
  const run = (host: string, script: string) =>
    execInHost(cluster.name, host, [entranceOf(cluster), 'sh', '-ec', script], {
      timeoutMs: SCRIPT_TIMEOUT_MS,
    });
  const sh = async (host: string, script: string) => {
    const { exitCode, stdout, stderr } = await run(host, script);
    if (exitCode === 0) return stdout;
    throw new Error(`on ${host}, ${script} ended with ${exitCode}: ${stdout}${stderr}`);
  };
  const { hosts, close } = cluster;
  const scene = {
    cluster,
    dockerHosts: hosts.slice(0, count),
    skepHosts: hosts.slice(-count),
    run,
    sh,
    close,
  };
  try {
    if (!isBeside) for (const host of scene.dockerHosts) await killDaemon(cluster.name, host, { hold: true });
    await prepareHosts(scene);
    await formDockerSwarm(scene);
    if (formsSwarm) await formSkepSwarm(scene, isBeside);
    const box = join(cluster.folder, 'box');
    await mkdir(box);
    await sh(CLIENT_HOST, `cd '${box}'${BOX_SCRIPT}`);
    await importIntoDocker(scene, box, 'box:1', 'CMD ["/bin/sh"]');
    return scene;
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
