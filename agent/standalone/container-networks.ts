import { describeError, SkepError } from '../../lib/errors.ts';
import { shortId } from '../../lib/identifiers.ts';
import { bridgeOptionsOf } from '../../lib/network/bridge-options.ts';
import { isHostname } from '../../lib/text/names.ts';
import type { ContainerNetwork } from '../containers/executor/executor.ts';
import type { LinkMembership } from '../network/container-links.ts';
import { chooseAddress, type UsedAddress } from '../network/local/core/address-choice.ts';
import type { NetworkedContainer } from '../network/local/core/merge-network-state.ts';
import type { JoinedNetwork, StoredContainer } from './core/container-record.ts';
import {
  attachmentsOf,
  isOnBridge,
  isOnMacvlan,
  linksOf,
  shownAttachments,
  withJoined,
} from './core/joined-networks.ts';
import type { LocalContext, LocalRecord } from './local-context.ts';

export function membershipOf(stored: StoredContainer): LinkMembership {
  const { macAddress: mac } = stored.spec;
  return { attachments: attachmentsOf(stored), local: isOnBridge(stored.spec), mac };
}

/** Returns the address that a network of the container sets for published ports; empty = all. */
export function defaultHostAddress({ networks }: LocalContext, { joined = [] }: StoredContainer): string {
  const options = joined.map(({ networkId }) => bridgeOptionsOf(networks.local(networkId)?.spec.options));
  return options.find(({ hostAddress }) => hostAddress !== undefined)?.hostAddress ?? '';
}

/** Returns the host name that the user has set, if other containers can look it up. */
function hostnameOf({ spec }: StoredContainer): string | undefined {
  const { hostname, utsMode } = spec.container;
  return hostname !== undefined && utsMode !== 'host' && isHostname(hostname) ? hostname : undefined;
}

/** Returns the running and starting containers for the node's network state. */
export function networkedContainers({
  records,
}: Pick<LocalContext, 'records'>): readonly NetworkedContainer[] {
  const targets = linkedNames(records);
  return [...records.values()].flatMap(({ stored }) => {
    const { id, spec } = stored;
    const links = linksOf(stored);
    const isLinked = links.length > 0 || isLinkTarget(targets, stored);
    const attachments = shownAttachments(stored, isLinked);
    if (stored.runBy === '' || attachments.length === 0) return [];
    const { name, macAddress } = spec;
    const hostname = hostnameOf(stored);
    const options = {
      ...(hostname === undefined ? {} : { hostname }),
      ...(spec.container.dns.length === 0 ? {} : { dns: spec.container.dns }),
      ...(links.length === 0 ? {} : { links }),
      ...(macAddress === undefined ? {} : { macAddress }),
    };
    return [{ id, name, attachments, ...options }];
  });
}

/** Returns the names and IDs of the containers that are the target of a `--link`. */
function linkedNames(records: LocalContext['records']): ReadonlySet<string> {
  const links = [...records.values()].flatMap(({ stored }) => linksOf(stored));
  return new Set(links.map((link) => link.split(':', 1)[0] ?? ''));
}

function isLinkTarget(targets: ReadonlySet<string>, { id, spec }: StoredContainer): boolean {
  return targets.has(spec.name) || targets.has(id) || targets.has(shortId(id));
}

/** Reports whether a container's start or end changes the node's network state. */
export function isInNetworkState(
  { records }: Pick<LocalContext, 'records'>,
  stored: StoredContainer,
): boolean {
  if ((stored.joined?.length ?? 0) > 0 || stored.spec.macAddress !== undefined) return true;
  const targets = linkedNames(records);
  return linksOf(stored).length > 0 || (targets.size > 0 && isLinkTarget(targets, stored));
}

/** Reports whether a container is running, starting or restarting; a stopped one does not use its networks. */
function needsNetworks({ runBy, goal }: StoredContainer): boolean {
  return runBy !== '' || goal === 'running' || goal === 'cycled';
}

export function usersOfNetwork(
  { records }: Pick<LocalContext, 'records'>,
  networkId: string,
): readonly string[] {
  return [...records.values()]
    .filter(({ stored }) => needsNetworks(stored))
    .filter(({ stored }) => stored.joined?.some((network) => network.networkId === networkId))
    .map(({ stored }) => stored.spec.name);
}

/** Returns the containers whose addresses in swarm networks must be kept. */
export function attachedContainers({ records }: Pick<LocalContext, 'records'>): readonly string[] {
  return [...records.values()]
    .filter(({ stored }) => needsNetworks(stored) && stored.joined?.some(({ kind }) => kind === 'cluster'))
    .map(({ stored }) => stored.id);
}

function usedAddresses({ records }: LocalContext, networkId: string, except: string): readonly UsedAddress[] {
  return [...records.values()].flatMap(({ stored }) => {
    const joined = stored.joined?.find((network) => network.networkId === networkId);
    if (stored.id === except || joined === undefined || joined.address === '') return [];
    const { address, address6 } = joined;
    return [{ address, ...(address6 === undefined ? {} : { address6 }), holder: stored.spec.name }];
  });
}

/** The last assigned address of each network, so that a released address is not used again at once. */
const lastAssigned = new WeakMap<LocalContext['records'], Map<string, string>>();

/** Assigns an address in a network of this node. Synchronous, so that no other container gets the same address. */
export function joinLocalNetwork(context: LocalContext, id: string, joined: JoinedNetwork): JoinedNetwork {
  const network = context.networks.local(joined.networkId);
  if (network === undefined) {
    throw new SkepError('NOT_FOUND', `network ${joined.name} no longer exists on this node`, {
      help: `disconnect the container: skep network disconnect ${joined.name} CONTAINER; or create and connect the network again`,
    });
  }
  if (joined.address !== '') return joined;
  const lastAddresses = lastAssigned.get(context.records) ?? new Map<string, string>();
  lastAssigned.set(context.records, lastAddresses);
  const { wantedAddress, wantedAddress6 } = joined;
  const wanted = {
    ...(wantedAddress === undefined ? {} : { address: wantedAddress }),
    ...(wantedAddress6 === undefined ? {} : { address6: wantedAddress6 }),
  };
  const used = usedAddresses(context, network.id, id);
  const chosen = chooseAddress(network, used, wanted, lastAddresses.get(network.id) ?? '');
  if (wantedAddress === undefined) lastAddresses.set(network.id, chosen.address);
  return { ...joined, ...chosen };
}

/** Gets an address in a swarm network from the leader. */
export async function joinSwarmNetwork(
  context: LocalContext,
  stored: StoredContainer,
  joined: JoinedNetwork,
): Promise<JoinedNetwork> {
  const { wantedAddress, wantedAddress6, aliases, networkId } = joined;
  const hostname = hostnameOf(stored);
  const { address, address6 } = await context.networks.attach({
    containerId: stored.id,
    containerName: stored.spec.name,
    network: networkId,
    // Other nodes learn the host name as an alias.
    aliases: hostname === undefined ? aliases : [...new Set([...aliases, hostname])],
    ...(wantedAddress === undefined ? {} : { address: wantedAddress }),
    ...(wantedAddress6 === undefined ? {} : { address6: wantedAddress6 }),
  });
  const { address6: _before, ...fields } = joined;
  return { ...fields, address, ...(address6 === undefined ? {} : { address6 }) };
}

export function replaceJoined(record: LocalRecord, joined: JoinedNetwork): void {
  const networks = (record.stored.joined ?? []).map((network) =>
    network.networkId === joined.networkId ? joined : network,
  );
  record.stored = withJoined(record.stored, networks);
}

/** Gives a starting container an address in each of its networks. Throws when a network has no free address. */
export async function joinNetworks(context: LocalContext, record: LocalRecord): Promise<void> {
  const { id, joined = [] } = record.stored;
  for (const network of joined) {
    if (network.kind !== 'cluster') replaceJoined(record, joinLocalNetwork(context, id, network));
  }
  for (const network of joined) {
    if (network.kind === 'cluster')
      replaceJoined(record, await joinSwarmNetwork(context, record.stored, network));
  }
}

/** Releases a container's addresses in swarm networks. If that fails, the node's next periodic report does it. */
export function leaveSwarmNetworks(context: LocalContext, { id, joined = [] }: StoredContainer): void {
  if (!joined.some(({ kind }) => kind === 'cluster')) return;
  context.networks.detach(id, '').catch((thrown: unknown) => {
    context.log('debug', 'Cannot release the addresses of a container now; retrying later.', {
      containerId: id,
      error: describeError(thrown),
    });
  });
}

export async function macvlanLinkOf(
  context: LocalContext,
  stored: StoredContainer,
): Promise<ContainerNetwork | null> {
  const [first] = stored.joined ?? [];
  if (!isOnMacvlan(stored) || first === undefined) return null;
  const network = context.networks.local(first.networkId);
  return network === undefined
    ? null
    : context.networks.macvlanLink(network, first.address, stored.spec.macAddress);
}
