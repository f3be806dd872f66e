import { readdir, readFile, readlink } from 'node:fs/promises';
import type { PortHolder } from '../../lib/host-check/host-facts.ts';
import {
  allListeningSockets,
  type ListeningSocket,
  listeningSockets,
} from '../../lib/host-check/machine-texts.ts';
import { DOCKER_SWARM_PORTS, showsDockerSwarm } from '../../lib/network/beside-docker.ts';
import { encryptedPort, type NodePort } from '../../lib/network/ports.ts';
import { textOrNull } from './text-or-null.ts';

const SKEPD = /\/dist\/(?:skepd\/main\.cjs|daemon\/main\.js)$/;
const IFF_UP = 1;

export async function readPids(): Promise<readonly number[]> {
  return (await readdir('/proc')).filter((name) => /^\d+$/.test(name)).map(Number);
}

/** Returns the inodes of a process's sockets; none when it has ended or access is denied. */
async function socketsOf(pid: number): Promise<readonly string[]> {
  const folder = `/proc/${pid}/fd`;
  const names = await readdir(folder).catch(() => []);
  const links = await Promise.all(names.map((name) => readlink(`${folder}/${name}`).catch(() => '')));
  return links.flatMap((link) => /^socket:\[(\d+)\]$/.exec(link)?.[1] ?? []);
}

/** Finds the process that owns each socket. Scans one process at a time, because there may be thousands. */
async function findOwners(inodes: ReadonlySet<string>): Promise<ReadonlyMap<string, number>> {
  const owners = new Map<string, number>();
  if (inodes.size === 0) return owners;
  for (const pid of await readPids()) {
    for (const inode of await socketsOf(pid)) if (inodes.has(inode)) owners.set(inode, pid);
    if (owners.size === inodes.size) break;
  }
  return owners;
}

async function describeHolder(
  { protocol, port, address, inode }: ListeningSocket,
  owners: ReadonlyMap<string, number>,
): Promise<PortHolder> {
  const pid = owners.get(inode) ?? null;
  if (pid === null) {
    // Root can see the sockets of every process, so for root a socket without an owner belongs to the kernel.
    const program = process.getuid?.() === 0 ? '' : 'another program';
    return { protocol, port, address, pid, program, isSkep: false };
  }
  const words = (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).split('\0');
  const program = ((await textOrNull(`/proc/${pid}/comm`)) ?? '').trim() || 'another program';
  return { protocol, port, address, pid, program, isSkep: words.some((word) => SKEPD.test(word)) };
}

type SelectSockets = (table: string, protocol: PortHolder['protocol']) => readonly ListeningSocket[];

export async function readListeningSockets(
  select: SelectSockets = allListeningSockets,
): Promise<readonly ListeningSocket[]> {
  const tables = await Promise.all(
    (['tcp', 'udp'] as const).flatMap((protocol) =>
      ['', '6'].map(async (family) =>
        select((await textOrNull(`/proc/net/${protocol}${family}`)) ?? '', protocol),
      ),
    ),
  );
  return tables.flat();
}

async function readHolders(select: SelectSockets): Promise<readonly PortHolder[]> {
  const sockets = await readListeningSockets(select);
  const owners = await findOwners(new Set(sockets.map(({ inode }) => inode)));
  return Promise.all(sockets.map((socket) => describeHolder(socket, owners)));
}

/** Returns the programs that listen on the ports in this network namespace. */
export function readPortHolders(
  wanted: readonly Pick<NodePort, 'protocol' | 'port'>[],
): Promise<readonly PortHolder[]> {
  return readHolders((table, protocol) => {
    const ports = wanted.filter((each) => each.protocol === protocol).map(({ port }) => port);
    return listeningSockets(table, protocol, ports);
  });
}

export async function isInDockerSwarm(): Promise<boolean> {
  return showsDockerSwarm(
    await readPortHolders(DOCKER_SWARM_PORTS.map((port) => ({ protocol: 'tcp', port }))),
  );
}

async function isLinkUp(name: string): Promise<boolean> {
  if (!(await textOrNull('/proc/net/dev'))?.includes(`${name}:`)) return false;
  // /sys may belong to another network namespace.
  const flags = await textOrNull(`/sys/class/net/${name}/flags`);
  return flags === null || (Number(flags) & IFF_UP) !== 0;
}

/** A WireGuard device only has a socket while it is up, so otherwise the kernel holds its port for another device. */
export async function withOtherDevice(holder: PortHolder, dataPathPort: number): Promise<PortHolder> {
  const device = ([0, 1] as const).find((each) => encryptedPort(dataPathPort, each) === holder.port);
  if (device === undefined || holder.protocol !== 'udp' || holder.program !== '') return holder;
  return (await isLinkUp(`skep-wg${device}`)) ? holder : { ...holder, program: 'another network device' };
}

/** Returns all listening sockets of this network namespace, with `0.0.0.0` or `::` for all addresses. */
export function readAllPortHolders(): Promise<readonly PortHolder[]> {
  return readHolders(allListeningSockets);
}
