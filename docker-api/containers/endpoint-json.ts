import type { Network } from '../../lib/domain/objects.ts';
import { address6WithPrefix, addressWithPrefix } from '../../lib/network/ip-address.ts';
import type { ContainerAttachmentMessage, LocalContainerMessage } from '../../proto/messages.ts';
import { orNull } from '../json/json-text.ts';
import { writtenPart } from './written-container.ts';

function prefixLength(addressAndLength: string): number {
  return Number(addressAndLength.split('/')[1] ?? 0);
}

/** The IPv6 gateway of every container. */
const GATEWAY_6 = 'fe80::1';

/** Returns a network's gateway, which is always that of `bridge`. Unknown, internal and macvlan networks get ''. */
function gatewayIn(network: Network | undefined, networks: readonly Network[]): string {
  if (network === undefined || network.spec.internal || network.spec.driver === 'macvlan') return '';
  return networks.find(({ spec }) => spec.name === 'bridge' && spec.driver === 'bridge')?.spec.gateway ?? '';
}

/** Returns the addresses that the user requested, so that tools can recreate the container from this data. */
function requestedAddresses({ wantedAddress, wantedAddress6 }: ContainerAttachmentMessage) {
  if (wantedAddress === undefined && wantedAddress6 === undefined) return null;
  return {
    ...(wantedAddress === undefined ? {} : { IPv4Address: wantedAddress }),
    ...(wantedAddress6 === undefined ? {} : { IPv6Address: wantedAddress6 }),
  };
}

function endpointJson(
  attachment: ContainerAttachmentMessage,
  macAddress: string,
  networks: readonly Network[],
) {
  const { networkId, address, address6 = '', aliases, links = [], driverOpts = {} } = attachment;
  const network = networks.find(({ id }) => id === networkId);
  return {
    IPAMConfig: requestedAddresses(attachment),
    Links: orNull(links),
    DriverOpts: Object.keys(driverOpts).length === 0 ? null : driverOpts,
    ...(attachment.gatewayPriority === undefined ? {} : { GwPriority: attachment.gatewayPriority }),
    NetworkID: networkId,
    EndpointID: '',
    // An empty MAC address means that the container is stopped, and so has no gateway.
    Gateway: macAddress === '' || address === '' ? '' : gatewayIn(network, networks),
    IPAddress: address,
    IPPrefixLen: network === undefined ? 0 : prefixLength(addressWithPrefix(address, network)),
    IPv6Gateway: macAddress === '' || address6 === '' ? '' : GATEWAY_6,
    GlobalIPv6Address: address6,
    GlobalIPv6PrefixLen: network === undefined ? 0 : prefixLength(address6WithPrefix(address6, network)),
    MacAddress: address === '' ? '' : macAddress,
    Aliases: aliases,
  };
}

export type EndpointJson = ReturnType<typeof endpointJson>;

/** Networks that containers use without an attachment. */
const BUILT_IN = ['bridge', 'host', 'none'];

/** Returns a container's networks by name; `networks` are those known to the node. */
export function endpointsJson(
  { spec, address, macAddress = '', attachments = [] }: LocalContainerMessage,
  networks: readonly Network[],
): Readonly<Record<string, EndpointJson>> {
  const name = spec.network === '' || spec.isOnBridge === true ? 'bridge' : spec.network;
  const networkId = networks.find((network) => network.spec.name === name)?.id ?? '';
  const builtIn =
    BUILT_IN.includes(name) && spec.isOnBridge !== false
      ? [{ networkId, network: name, address, aliases: [] }]
      : [];
  const endpoints = [...builtIn, ...attachments].map((attachment) => [
    attachment.network,
    {
      ...endpointJson(attachment, macAddress, networks),
      // A requested address is also shown while the container is stopped.
      ...(spec.macAddress === undefined ? {} : { MacAddress: spec.macAddress }),
      ...(BUILT_IN.includes(attachment.network) ? writtenPart(spec, 'Endpoint') : {}),
    },
  ]);
  return Object.fromEntries(endpoints);
}
