// The duration of network setup in a container start: the same container with and without network devices.
import type { ContainerNetwork } from '../agent/containers/executor/executor.ts';
import type { NodeExecutor } from '../agent/containers/executor/executor-factory.ts';
import type { Network } from '../agent/network/network.ts';
import { inOwnNetwork, networksOfOneNode } from './own-network.ts';
import { requestFor, runContainer, withNetwork } from './start/executor.ts';
import { median } from './statistics.ts';

const CONTAINERS = 200;
const WARM_UP = 5;
const GOAL_MS = 5;

const network = (id: string, place: number) => ({
  kind: 'network' as const,
  id,
  name: id,
  subnet: `10.${place}.0.0/16`,
  subnet6: `fd00:${place}::/64`,
  internal: false,
  ingress: id === 'ingress',
});
const NETWORK_STATE = networksOfOneNode([network('ingress', 1), network('front', 2), network('back', 3)]);

/** Three networks with IPv4 and IPv6, like a service with two networks and a published port. */
function attachments(round: number) {
  const host = `${round >> 8}.${round & 255}`;
  const hex = round.toString(16);
  return NETWORK_STATE.networks.map(({ id }, place) => ({
    networkId: id,
    address: `10.${place + 1}.${host}`,
    address6: `fd00:${place + 1}::${hex}`,
    aliases: [],
  }));
}

/** Kinds of networks. The first one is the baseline for the others. */
const KINDS: Readonly<Record<string, (setup: Network, id: string, round: number) => ContainerNetwork>> = {
  'no network device': () => ({ kind: 'none' }),
  'a device without a network': (setup, id) => setup.linkFor({ id, attachments: [] }),
  'a device on one network': (setup, id, round) =>
    setup.linkFor({ id, attachments: attachments(round).slice(0, 1) }),
  'a device on three networks': (setup, id, round) => setup.linkFor({ id, attachments: attachments(round) }),
};

async function measure(executor: NodeExecutor, setup: Network, layer: string, folder: string): Promise<void> {
  const figures = new Map(Object.keys(KINDS).map((kind) => [kind, [] as number[]]));
  for (let round = 1; round <= CONTAINERS + WARM_UP; round++) {
    for (const [place, [kind, linkOf]] of Object.entries(KINDS).entries()) {
      const id = `n${place}-${round}`;
      const { runningMs } = await runContainer(
        executor,
        requestFor(id, layer, folder, linkOf(setup, id, round * 8 + place)),
      );
      if (round > WARM_UP) figures.get(kind)?.push(runningMs);
    }
  }
  const base = figures.get(Object.keys(KINDS)[0] ?? '') ?? [];
  console.log(
    `network setup in a container start, IPv4 and IPv6, ${CONTAINERS} containers of each kind, alternating`,
  );
  for (const [kind, starts] of figures) {
    const more = starts.map((start, round) => start - (base[round] ?? 0));
    const average = more.reduce((sum, one) => sum + one, 0) / more.length;
    const difference =
      starts === base
        ? ''
        : `; additional time: ${average.toFixed(2)} on average, median ${median(more).toFixed(2)} (goal: ${GOAL_MS})`;
    console.log(`  ${kind}: ${median(starts).toFixed(2)} ms from request to running program${difference}`);
  }
}

export async function benchNetworkSetup(): Promise<void> {
  await inOwnNetwork('network-setup', (folder) => withNetwork(folder, NETWORK_STATE, measure));
}
