// Each address on this machine has a record in the run root, and a small process that guards it.

import { spawn } from 'node:child_process';
import { mkdir, readdir, readFile, readlink, rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { failedPrecondition, SkepError, tryOr } from '../../../lib/errors.ts';
import { defaultLinkOf } from '../../../lib/host-check/route-table.ts';
import { canonicalIp } from '../../../lib/network/swarm-address.ts';
import { nullIfMissing, replaceFile } from '../../../platform/files.ts';
import { readPids } from '../../../platform/host-facts/port-holders.ts';
import { familyOf } from '../core/address.ts';
import { type SendNetlink, sendAll } from '../kernel-port.ts';
import {
  addSwarmAddress,
  deleteAddress,
  deleteNeighbour,
  dumpMessage,
  resolveNeighbour,
} from '../netlink/core/netlink-codec.ts';
import { parseLinks, parseNeighbours } from '../netlink/core/netlink-parser.ts';
import type { Holding, LinkAddress } from './core/address-step.ts';
import { announcementFrame, claimFrame } from './core/frames.ts';
import type { AddressHost } from './node-addresses.ts';

const PROGRAM = 'skep-address';
/** The kernel asks twice in this time. */
const RESOLUTION_MS = 1_500;
const EXIT_SUPERSEDED = 3;
const END_POLL_MS = 5;
const MAX_END_POLLS = 400;

export interface GuardOptions {
  readonly runRoot: string;
  readonly keeperBinaryPath: string;
  readonly netlink: SendNetlink;
}

interface Guard {
  readonly holding: Holding;
  readonly linkIndex: number;
  /** Of the record. It is also the argument by which the process is found. */
  readonly path: string;
  /** 0 = none was started. */
  pid: number;
}

function kernelAddress({ holding: { name }, linkIndex }: Guard) {
  return { address: name, linkIndex, prefixLength: familyOf(name) === 4 ? 32 : 128 };
}

async function isRunning({ pid, path }: Pick<Guard, 'pid' | 'path'>): Promise<boolean> {
  const line = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  return line.startsWith(`${PROGRAM}\0--address\0${path}\0`);
}

/** Test hosts have the same paths in other namespaces. */
async function findProcess(path: string): Promise<number> {
  const namespaceOf = (pid: number) => readlink(`/proc/${pid}/ns/net`).catch(() => null);
  for (const pid of await readPids())
    if ((await isRunning({ pid, path })) && (await namespaceOf(pid)) === (await namespaceOf(process.pid)))
      return pid;
  return 0;
}

async function readGuards(folder: string): Promise<Map<string, Guard>> {
  const guards = new Map<string, Guard>();
  const names = (await nullIfMissing(readdir(folder))) ?? [];
  for (const name of names.filter((one) => canonicalIp(one) === one)) {
    const path = join(folder, name);
    const record = JSON.parse(await readFile(path, 'utf8')) as Pick<Guard, 'holding' | 'linkIndex'>;
    guards.set(name, { ...record, path, pid: await findProcess(path) });
  }
  return guards;
}

/** The address stays. */
async function kill(guard: Guard): Promise<void> {
  for (let polls = 0; polls < MAX_END_POLLS && (await isRunning(guard)); polls++) {
    tryOr(() => process.kill(guard.pid, 'SIGKILL'), false);
    await sleep(END_POLL_MS);
  }
}

/** Resolves when the machine has the address. */
function start(keeperBinaryPath: string, guard: Guard): Promise<void> {
  const { path, linkIndex, holding } = guard;
  const { name, mac, generation } = holding;
  const frames =
    generation === 0 ? [[], []] : [announcementFrame(name, mac), claimFrame(name, mac, generation)];
  const messages = [
    addSwarmAddress(kernelAddress(guard)).bytes,
    deleteAddress(kernelAddress(guard)).bytes,
    ...frames,
  ];
  const argv = [
    '--address',
    path,
    String(linkIndex),
    ...messages.map((bytes) => Buffer.from(bytes).toString('hex')),
  ];
  const child = spawn(keeperBinaryPath, argv, {
    argv0: PROGRAM,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: {},
    cwd: '/',
  });
  guard.pid = child.pid ?? 0;
  return new Promise((resolve, reject) => {
    let reason = 'its guard has ended';
    child.on('error', reject);
    child.on('close', (code) =>
      reject(
        code === EXIT_SUPERSEDED
          ? new SkepError('CONFLICT', 'another machine has taken it')
          : failedPrecondition(reason),
      ),
    );
    child.stderr.on('data', (text: Buffer) => {
      reason = text.toString().trim();
    });
    child.stdout.once('data', () => {
      for (const handle of [child, child.stdout as Socket, child.stderr as Socket]) handle.unref();
      resolve();
    });
  });
}

function readAddresses(): readonly LinkAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([label, infos = []]) =>
    infos.map(({ address, mac, cidr }) => ({
      // An alias such as eth0:1 is an address of eth0.
      link: label.replace(/:.*/, ''),
      mac,
      address: canonicalIp(address) ?? address,
      prefixLength: Number(cidr?.split('/')[1]),
    })),
  );
}

async function indexOf(netlink: SendNetlink, link: string): Promise<number> {
  const [answer] = await sendAll(netlink, [dumpMessage('links')]);
  const found = parseLinks(answer?.messages ?? []).find(({ name }) => name === link);
  if (found === undefined) throw failedPrecondition(`it has no interface ${link}`);
  return found.index;
}

/** Has the kernel ask for the address, which no firewall keeps a neighbour from answering. */
async function findUser(netlink: SendNetlink, name: string, link: string): Promise<string> {
  const linkIndex = await indexOf(netlink, link);
  const neighbour = { address: name, linkIndex };
  await sendAll(netlink, [deleteNeighbour(neighbour), resolveNeighbour(neighbour)]);
  await sleep(RESOLUTION_MS);
  const [answer] = await sendAll(netlink, [dumpMessage('neighbours')]);
  const neighbours = parseNeighbours(answer?.messages ?? []);
  return neighbours.find((one) => one.address === name && one.linkIndex === linkIndex)?.mac ?? '';
}

export async function openGuards({ runRoot, keeperBinaryPath, netlink }: GuardOptions): Promise<AddressHost> {
  const folder = join(runRoot, 'addresses');
  const guards = await readGuards(folder);
  let uplink = '';
  async function release(name: string): Promise<void> {
    const guard = guards.get(name);
    if (guard === undefined) return;
    await kill(guard);
    await sendAll(netlink, [deleteAddress(kernelAddress(guard))]);
    await rm(guard.path, { force: true });
    guards.delete(name);
  }
  return {
    release,
    async look() {
      const states = [...guards].map(
        async ([name, guard]) =>
          [name, { holding: guard.holding, isGuarded: await isRunning(guard) }] as const,
      );
      const addresses = readAddresses();
      // The table has a route for each task, so it is only read when the known interface does not work.
      if (!addresses.some(({ link }) => link === uplink))
        uplink = defaultLinkOf(await readFile('/proc/net/route', 'utf8')) || uplink;
      return { holdings: new Map(await Promise.all(states)), addresses, uplink };
    },
    async hold(holding) {
      const { name } = holding;
      const linkIndex = await indexOf(netlink, holding.link);
      const earlier = guards.get(name);
      await (earlier?.linkIndex === linkIndex ? kill(earlier) : release(name));
      const guard = { holding, linkIndex, path: join(folder, name), pid: 0 };
      await mkdir(folder, { recursive: true });
      await replaceFile(guard.path, JSON.stringify({ holding, linkIndex }));
      guards.set(name, guard);
      await start(keeperBinaryPath, guard);
    },
    findUser: (name, link) => findUser(netlink, name, link),
  };
}
