import type { Network } from '../../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import { findNetworks } from '../../../lib/text/same-name.ts';
import type { NetworkMember } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';

export type NetworkScope = 'local' | 'swarm';

/** A network of the node or the swarm. `members` are the containers on this node that are connected to it. */
export interface ListedNetwork {
  readonly network: Network;
  readonly scope: NetworkScope;
  readonly members: readonly NetworkMember[];
  /** False for a swarm network on a worker, because workers lack some properties, such as labels. */
  readonly isComplete: boolean;
}

/** Reports whether the managers are unavailable, so that the node's own data must be used. */
export function isNoManager(thrown: unknown): thrown is SkepError {
  return (
    thrown instanceof SkepError && ['FAILED_PRECONDITION', 'UNAVAILABLE', 'NOT_LEADER'].includes(thrown.code)
  );
}

async function networksOfNode(context: Context): Promise<readonly ListedNetwork[]> {
  const { networks } = await context.networks().list({});
  return networks.map(({ network, members }) => {
    const scope = network.spec.driver === 'overlay' ? 'swarm' : 'local';
    return { network, scope, members, isComplete: scope === 'local' };
  });
}

/** Returns the networks of the swarm; undefined when no manager answers. */
async function networksOfSwarm(context: Context): Promise<readonly Network[] | undefined> {
  try {
    const { networks } = await context.control().listNetworks({});
    // Omits the `host` network of the swarm, because the node lists its own.
    return networks.filter(({ spec }) => spec.driver !== 'host');
  } catch (thrown) {
    if (!isNoManager(thrown)) throw thrown;
    if (thrown.code !== 'FAILED_PRECONDITION') {
      context.terminal.writeError(`Showing only the networks of this node: ${describeError(thrown)}\n`);
    }
    return undefined;
  }
}

/** Returns all networks available on this node, sorted by name. */
export async function everyNetwork(context: Context): Promise<readonly ListedNetwork[]> {
  const [local, swarm] = await Promise.all([networksOfNode(context), networksOfSwarm(context)]);
  const known = new Map(local.map((listed) => [listed.network.id, listed]));
  const all =
    swarm === undefined
      ? local
      : [
          ...local.filter(({ scope }) => scope === 'local'),
          ...swarm.map((network): ListedNetwork => {
            const members = known.get(network.id)?.members ?? [];
            return { network, scope: 'swarm', members, isComplete: true };
          }),
        ];
  return [...all].sort((left, right) => (left.network.spec.name < right.network.spec.name ? -1 : 1));
}

/** Finds a network by name, ID or ID prefix; undefined unless exactly one network matches. */
export function findListed(all: readonly ListedNetwork[], reference: string): ListedNetwork | undefined {
  const named = ({ network }: ListedNetwork) => ({ id: network.id, name: network.spec.name });
  const [only, another] = findNetworks(all, named, reference);
  return another === undefined ? only : undefined;
}
