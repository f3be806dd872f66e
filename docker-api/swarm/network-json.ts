import { isInternal, type Network } from '../../lib/domain/objects.ts';
import {
  address6WithPrefix,
  addressWithPrefix,
  formatAddress,
  parseBlock,
} from '../../lib/network/ip-address.ts';
import type { NetworkMember, NetworkUse } from '../../proto/messages.ts';
import { timeText } from '../json/time-text.ts';
import { type Json, metaJson } from './object-json.ts';

/** `swarm` for networks of the cluster, `local` for those of one node. */
export type NetworkScope = 'swarm' | 'local';

/** Returns the subnets of a network with their gateways, oldest first. */
export function subnetsJson({ spec, subnet, subnet6, moreSubnets = [] }: Network): readonly Json[] {
  const gatewayOf = (text: string): string => formatAddress((parseBlock(text)?.first ?? 0) + 1);
  const { gateway, ipRange, auxAddresses = {} } = spec;
  const first = {
    Subnet: subnet,
    ...(ipRange === undefined ? {} : { IPRange: ipRange }),
    Gateway: gateway ?? gatewayOf(subnet),
    ...(Object.keys(auxAddresses).length === 0 ? {} : { AuxiliaryAddresses: auxAddresses }),
  };
  return [
    ...(subnet === '' ? [] : [first]),
    ...moreSubnets.map((text) => ({ Subnet: text, Gateway: gatewayOf(text) })),
    ...(subnet6 === undefined ? [] : [{ Subnet: subnet6 }]),
  ];
}

export function driverOptions({ spec: { options = {}, encrypted = false } }: Network): Json {
  return { ...options, ...(encrypted ? { encrypted: '' } : {}) };
}

export function networkJson(network: Network, scope: NetworkScope): Json {
  const { id, spec, createdAtMs, subnet6 } = network;
  return {
    Name: spec.name,
    Id: id,
    Created: timeText(createdAtMs),
    Scope: scope,
    Driver: spec.driver === 'none' ? 'null' : spec.driver,
    EnableIPv4: true,
    EnableIPv6: subnet6 !== undefined,
    IPAM: { Driver: 'default', Options: null, Config: subnetsJson(network) },
    Internal: isInternal(spec),
    Attachable: spec.attachable,
    Ingress: spec.ingress,
    ConfigFrom: { Network: '' },
    ConfigOnly: false,
    Containers: {},
    Options: driverOptions(network),
    Labels: spec.labels,
  };
}

/** Only a running container has an interface in a network. */
export function runsInNetwork({ macAddress }: NetworkMember): boolean {
  return macAddress !== undefined;
}

export function membersJson(network: Network, members: readonly NetworkMember[]): Json {
  return Object.fromEntries(
    members.filter(runsInNetwork).map(({ containerId, name, address, address6, macAddress }) => [
      containerId,
      {
        Name: name,
        EndpointID: '',
        MacAddress: macAddress,
        IPv4Address: addressWithPrefix(address, network),
        IPv6Address: address6WithPrefix(address6, network),
      },
    ]),
  );
}

/** Returns the services in a network with their tasks on all nodes. */
export function networkServicesJson(
  { services, users }: NetworkUse,
  nodeAddress: (nodeId: string) => string,
): Json {
  const entries = services.map(({ id, name, vip = '' }) => [
    name,
    {
      VIP: vip,
      Ports: [],
      LocalLBIndex: 0,
      Tasks: users
        .filter(({ serviceId }) => serviceId !== '' && serviceId === id)
        .map((user) => ({
          Name: user.name,
          EndpointID: user.id,
          EndpointIP: user.address,
          Info: { 'Host IP': nodeAddress(user.nodeId) },
        })),
    },
  ]);
  return Object.fromEntries(entries);
}

export function attachedNetworkJson(network: Network): Json {
  const { name, labels, driver, internal, attachable, ingress } = network.spec;
  const configs = subnetsJson(network);
  return {
    ...metaJson(network),
    Spec: {
      Name: name,
      Labels: labels,
      DriverConfiguration: { Name: driver },
      ...(internal ? { Internal: true } : {}),
      ...(attachable ? { Attachable: true } : {}),
      ...(ingress ? { Ingress: true } : {}),
      IPAMOptions: { Driver: { Name: 'default' } },
      Scope: 'swarm',
    },
    DriverState: { Name: driver, Options: driverOptions(network) },
    IPAMOptions: { Driver: { Name: 'default' }, Configs: configs },
  };
}
