// A playground with three managers, and two guests with kernels of their own as workers.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { requireCommand } from '../../../playground/command.ts';
import { CLIENT_HOST, hostAddress, hostPaths, linkNames } from '../../../playground/core/names.ts';
import { provideImage } from '../../cluster/database/database.ts';
import { ask, bringUp, eventually, requireSkep, type TestCluster } from '../../cluster/test-cluster.ts';
import { GUEST_PROJECT } from '../image.ts';
import { buildSystem, createGuest, type Guest, type GuestSystem } from './guest.ts';

/** No test host has a number this high. */
const FIRST_NUMBER = 121;
export const SLOW_MS = 15 * 60_000;

export const SKEP = `${GUEST_PROJECT}/bin/skep`;

export async function startDaemon(guest: Guest): Promise<void> {
  await guest.sh(
    `rm -f /run/skep/skep.sock
    setsid ${GUEST_PROJECT}/bin/skepd >>/var/log/skepd.log 2>&1 &
    echo $! >/run/skepd.pid
    until [ -S /run/skep/skep.sock ]; do kill -0 $! || { tail /var/log/skepd.log; exit 1; }; sleep 2; done`,
    SLOW_MS,
  );
}

export async function powerOn(guest: Guest): Promise<void> {
  await guest.boot();
  await startDaemon(guest);
}

/** Returns a system with Skep and the images of the last host. */
export function systemOf({ folder, name, hosts }: TestCluster, release: string | undefined): GuestSystem {
  return buildSystem(folder, {
    release,
    imageFolder: join(hostPaths(name, hosts.at(-1) ?? '').data, 'image'),
  });
}

/** Boots a guest on the network of the playground. */
export async function connectGuest(cluster: TestCluster, place: number, system: GuestSystem): Promise<Guest> {
  const { folder, state } = cluster;
  const name = `g${place + 1}`;
  const { switchName } = linkNames(cluster.name);
  await requireCommand(['ip', '-n', switchName, 'tuntap', 'add', name, 'mode', 'tap']);
  await requireCommand(['ip', '-n', switchName, 'link', 'set', name, 'master', switchName, 'up']);
  const guest = createGuest({
    ...{ folder, name, memoryMib: 1536, address: hostAddress(state.subnet, `h${FIRST_NUMBER + place}`) },
    system,
    network: `tap,ifname=${name},script=no,downscript=no`,
    prefix: ['nsenter', `--net=/run/netns/${switchName}`],
  });
  await powerOn(guest);
  return guest;
}

async function addGuest(cluster: TestCluster, place: number, release: string | undefined): Promise<Guest> {
  const { state } = cluster;
  const guest = await connectGuest(cluster, place, systemOf(cluster, release));
  const token = (await requireSkep(cluster, 'h1', 'swarm', 'join-token', '-q', 'worker')).trim();
  await guest.sh(`${SKEP} swarm join --token ${token} ${hostAddress(state.subnet, 'h1')}`, SLOW_MS);
  return guest;
}

export type Swarm = Awaited<ReturnType<typeof bringUpSwarm>>;

/** `g1` has the kernel of Debian 12, and `g2` that of Debian 13. */
export async function bringUpSwarm() {
  const hosts = await bringUp('mirrors', { managers: 3, workers: 0 });
  // Unpacking it would take minutes in a guest.
  await provideImage(hosts);
  const guests = await Promise.all(
    [undefined, 'trixie'].map((release, place) => addGuest(hosts, place, release)),
  );
  const [sample = assert.fail()] = hosts.state.hosts;
  const ofGuests = guests.map(({ name, address }) => ({ ...sample, host: name, address }));
  const cluster = { ...hosts, state: { ...hosts.state, hosts: [...hosts.state.hosts, ...ofGuests] } };
  const rowOf = async (name: string) => {
    const { volumes } = await ask(cluster, (call) => call.listClusterVolumes({}), 'h3');
    return volumes.find((row) => row.name === name);
  };
  return {
    ...{ cluster, guests, rowOf },
    skep: (line: string) => requireSkep(cluster, 'h3', ...line.split(' ')),
    /** Waits until the volume is protected, and returns the guests of its copies. */
    async pairOf(name: string) {
      let names: readonly string[] = [];
      await eventually(`${name} is protected`, async () => {
        const { state, reason, nodeNames = [] } = (await rowOf(name))?.replication ?? {};
        names = nodeNames;
        return state === 'protected' ? '' : `${state}: ${reason}`;
      });
      const [primary = assert.fail(), secondary = assert.fail()] = names.map((one) =>
        guests.find((guest) => guest.name === one),
      );
      return { primary, secondary };
    },
    /** Clients still reach the guest. Returns a function that ends the cut. */
    async cutOff(guest: Guest) {
      const client = hostAddress(cluster.state.subnet, CLIENT_HOST);
      await guest.sh(`nft 'table ip cut {
        chain in { type filter hook prerouting priority -400; iifname "eth0" ip saddr != ${client} drop; }
        chain out { type filter hook postrouting priority 400; oifname "eth0" ip daddr != ${client} drop; }
      }'`);
      return () => guest.sh('nft delete table ip cut');
    },
    async close() {
      await Promise.all(guests.map((guest) => guest.cutPower()));
      await hosts.close();
    },
  };
}
