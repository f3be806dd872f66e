import type { LocalContainerSpec, LocalNetworkSpec } from '../../../lib/domain/local-container.ts';
import type { TaskAttachment } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { namedNetworks } from '../../../lib/validation/local-container.ts';
import { BRIDGE_ID } from '../../network/local/core/built-in.ts';
import type { JoinedNetwork, StoredContainer } from './container-record.ts';

/** Pure rules about the named networks of containers on one node. */

export interface JoinableNetwork {
  readonly id: string;
  readonly name: string;
  readonly kind: JoinedNetwork['kind'];
  readonly internal: boolean;
}

const WITHOUT_OWN_ADDRESS = /^(?:host|none|container:.*)$/;

/** Reports whether a container is on the default bridge, which has no name service. */
export function isOnBridge(spec: Pick<LocalContainerSpec, 'network' | 'isOnBridge'>): boolean {
  return hasOwnAddress(spec) && (spec.isOnBridge ?? (spec.network === '' || spec.network === 'bridge'));
}

export function hasOwnAddress({ network }: Pick<LocalContainerSpec, 'network'>): boolean {
  return !WITHOUT_OWN_ADDRESS.test(network);
}

/** Reports whether a container has a macvlan device, whose packets bypass the node's rules. */
export function isOnMacvlan({ joined = [] }: Pick<StoredContainer, 'joined'>): boolean {
  return joined.some(({ kind }) => kind === 'macvlan');
}

/** Throws unless these networks can be combined. A container with a macvlan device can have no other network. */
export function requireCompatible(
  spec: Pick<LocalContainerSpec, 'network' | 'isOnBridge'>,
  joined: readonly JoinedNetwork[],
): void {
  const macvlan = joined.find(({ kind }) => kind === 'macvlan');
  if (macvlan === undefined || (joined.length === 1 && !isOnBridge(spec))) return;
  throw failedPrecondition(`a container cannot combine network ${macvlan.name} with another network`, {
    help: 'a macvlan network must be the only network of a container: skep run --network NAME',
  });
}

/** Returns the entry of `network` in a container's record, without an address yet. */
export function joinedNetwork(settings: LocalNetworkSpec, network: JoinableNetwork): JoinedNetwork {
  const { aliases, address, address6, links = [], driverOpts = {}, gatewayPriority } = settings;
  const { id, name, kind, internal } = network;
  return {
    networkId: id,
    name,
    kind,
    internal,
    aliases,
    ...(address === undefined ? {} : { wantedAddress: address }),
    ...(address6 === undefined ? {} : { wantedAddress6: address6 }),
    ...(links.length === 0 ? {} : { links }),
    ...(Object.keys(driverOpts).length === 0 ? {} : { driverOpts }),
    ...(gatewayPriority === undefined ? {} : { gatewayPriority }),
    address: '',
  };
}

/** Returns the networks of a new container, without addresses yet. Throws the errors of `find`. */
export function networksOfSpec(
  spec: LocalContainerSpec,
  find: (reference: string) => JoinableNetwork,
): readonly JoinedNetwork[] {
  const joined = namedNetworks(spec).map((settings) => joinedNetwork(settings, find(settings.network)));
  const ids = joined.map(({ networkId }) => networkId);
  const duplicate = joined.find(({ networkId }, index) => ids.indexOf(networkId) !== index);
  if (duplicate !== undefined) {
    throw invalidArgument(`container ${spec.name} lists network ${duplicate.name} more than once`, {
      help: 'a container can join a network only once; add further names as aliases',
    });
  }
  return byPriority(joined);
}

/** Puts the network for the default route first. */
function byPriority(joined: readonly JoinedNetwork[]): readonly JoinedNetwork[] {
  return joined.toSorted((left, right) => (right.gatewayPriority ?? 0) - (left.gatewayPriority ?? 0));
}

/** Returns the named networks in which the container has an address, except macvlan networks. */
export function attachmentsOf({ joined = [] }: Pick<StoredContainer, 'joined'>): readonly TaskAttachment[] {
  return joined
    .filter(({ kind, address }) => kind !== 'macvlan' && address !== '')
    .map(({ networkId, address, address6, aliases }) => ({
      networkId,
      address,
      ...(address6 === undefined ? {} : { address6 }),
      aliases,
    }));
}

/** Returns the `--link` options of a container, as `NAME:ALIAS`. */
export function linksOf({ spec, joined = [] }: Pick<StoredContainer, 'spec' | 'joined'>): readonly string[] {
  return [...(spec.links ?? []), ...joined.flatMap(({ links = [] }) => links)];
}

/**
 * Returns the container's attachments for the network state, with the address on the default bridge, because DNS
 * queries come from it. A container only on that bridge is omitted unless it `isLinked` or has a fixed MAC address.
 */
export function shownAttachments(stored: StoredContainer, isLinked: boolean): readonly TaskAttachment[] {
  const attachments = attachmentsOf(stored);
  const isIncluded = attachments.length > 0 || isLinked || stored.spec.macAddress !== undefined;
  if (!isIncluded || !isOnBridge(stored.spec) || stored.bridgeAddress === undefined) return attachments;
  return [...attachments, { networkId: BRIDGE_ID, address: stored.bridgeAddress, aliases: [] }];
}

/** Returns the address for published ports, preferably in a network with outside access. */
export function mainAddress({
  spec,
  joined = [],
  bridgeAddress = '',
}: Pick<StoredContainer, 'spec' | 'joined' | 'bridgeAddress'>): string {
  if (isOnBridge(spec)) return bridgeAddress;
  return (joined.find(({ internal }) => !internal) ?? joined[0])?.address ?? '';
}

/** Returns the container on the default bridge or off it. `address` is empty unless it runs there. */
export function withBridge(stored: StoredContainer, isJoined: boolean, address = ''): StoredContainer {
  const { bridgeAddress: _before, ...fields } = stored;
  const spec = { ...stored.spec, isOnBridge: isJoined };
  return withJoined(
    { ...fields, spec, ...(address === '' ? {} : { bridgeAddress: address }) },
    stored.joined ?? [],
  );
}

/** Returns the container with its networks replaced and its main address updated. */
export function withJoined(stored: StoredContainer, joined: readonly JoinedNetwork[]): StoredContainer {
  const changed = { ...stored, joined: byPriority(joined) };
  return stored.runBy === '' ? changed : { ...changed, address: mainAddress(changed) };
}
