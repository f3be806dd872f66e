import { isInternal, type NetworkDriver } from '../../lib/domain/objects.ts';
import { FormattedValue } from '../../lib/go-template/values.ts';
import { shortId } from '../../lib/identifiers.ts';
import {
  address6WithPrefix,
  addressWithPrefix,
  formatAddress,
  parseBlock,
} from '../../lib/network/ip-address.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import { parseBoolean } from '../../lib/text/units.ts';
import type { NetworkMember, NetworkUse } from '../../proto/messages.ts';
import type { ListedNetwork } from '../commands/network/every-network.ts';
import { type Column, createdAtColumn, type FilterTests, labelsColumn, type RawLines } from './list.ts';

export function networkColumns(noTrunc: boolean): readonly Column<ListedNetwork>[] {
  return [
    { title: 'NETWORK ID', field: 'ID', cell: ({ network }) => (noTrunc ? network.id : shortId(network.id)) },
    { title: 'NAME', field: 'Name', cell: ({ network }) => network.spec.name },
    {
      title: 'DRIVER',
      field: 'Driver',
      cell: ({ network }) => network.spec.driver,
      // Docker calls this driver `null`.
      value: ({ network: { spec } }) =>
        spec.driver === 'none' ? new FormattedValue('none', 'null') : spec.driver,
    },
    { title: 'SCOPE', field: 'Scope', cell: ({ scope }) => scope },
  ];
}

export function networkFields(noTrunc: boolean): readonly Column<ListedNetwork>[] {
  return [
    ...networkColumns(noTrunc),
    createdAtColumn(({ network }) => network.createdAtMs),
    { title: 'INTERNAL', field: 'Internal', cell: ({ network }) => String(isInternal(network.spec)) },
    { title: 'IPV4', field: 'IPv4', cell: () => 'true' },
    { title: 'IPV6', field: 'IPv6', cell: ({ network }) => String(network.subnet6 !== undefined) },
    labelsColumn(({ network }) => network.spec.labels),
  ];
}

export const RAW_NETWORK: RawLines = { network_id: 'ID', name: 'Name', driver: 'Driver', scope: 'Scope' };

const BUILT_IN: readonly NetworkDriver[] = ['host', 'none'];

function isBuiltIn({ network, scope }: ListedNetwork): boolean {
  const { name, driver, ingress } = network.spec;
  return BUILT_IN.includes(driver) || (scope === 'local' && name === 'bridge') || ingress;
}

export const networkFilters: FilterTests<ListedNetwork> = {
  driver: ({ network }, value) => network.spec.driver === value,
  id: ({ network }, value) => network.id.startsWith(value),
  label: ({ network }, value) => matchesLabel(network.spec.labels, value),
  name: ({ network }, value) => network.spec.name.includes(value),
  scope: ({ scope }, value) => scope === value,
  type: (listed, value) =>
    value === 'builtin' ? isBuiltIn(listed) : value === 'custom' && !isBuiltIn(listed),
  dangling: ({ members }, value) => (members.length === 0) === (parseBoolean(value) === true),
};

function ipamOf({ network }: ListedNetwork, use: NetworkUse | undefined) {
  const { spec, subnet, subnet6, moreSubnets = [] } = network;
  const counts = (text: string) => {
    const found = use?.subnets.find((usage) => usage.subnet === text);
    return found === undefined ? {} : { Used: found.used, Free: found.usable - found.used };
  };
  const firstAddress = parseBlock(subnet)?.first;
  const gateway = spec.gateway ?? (firstAddress === undefined ? undefined : formatAddress(firstAddress + 1));
  const first = {
    Subnet: subnet,
    ...(spec.ipRange === undefined ? {} : { IPRange: spec.ipRange }),
    ...(gateway === undefined ? {} : { Gateway: gateway }),
    ...(Object.keys(spec.auxAddresses ?? {}).length === 0 ? {} : { AuxiliaryAddresses: spec.auxAddresses }),
    ...counts(subnet),
  };
  return {
    Driver: 'default',
    Config: [
      ...(subnet === '' ? [] : [first]),
      ...moreSubnets.map((text) => ({ Subnet: text, ...counts(text) })),
      ...(subnet6 === undefined ? [] : [{ Subnet: subnet6 }]),
    ],
  };
}

function containersOf({ network, members }: ListedNetwork) {
  const entry = ({ containerId, name, address, address6 }: NetworkMember) => [
    containerId,
    {
      Name: name,
      IPv4Address: addressWithPrefix(address, network),
      IPv6Address: address6WithPrefix(address6, network),
    },
  ];
  return Object.fromEntries(members.map(entry));
}

function servicesOf({ services, users, userCount }: NetworkUse) {
  const tasksOf = (serviceId: string) =>
    users
      .filter((user) => user.serviceId === serviceId)
      .map(({ id, name, nodeId, address, address6 }) => ({
        Id: id,
        Name: name,
        NodeID: nodeId,
        EndpointIP: address,
        ...(address6 === undefined ? {} : { EndpointIPv6: address6 }),
      }));
  const entries = services.map(({ id, name, vip, vip6, tasks }) => [
    name,
    {
      VIP: vip ?? '',
      ...(vip6 === undefined ? {} : { VIPv6: vip6 }),
      TaskCount: tasks,
      Tasks: id === '' ? [] : tasksOf(id),
    },
  ]);
  return {
    Services: Object.fromEntries(entries),
    Attached: users
      .filter(({ kind }) => kind === 'container')
      .map(({ id, name, nodeId, address }) => ({
        Id: id,
        Name: name,
        NodeID: nodeId,
        EndpointIP: address,
      })),
    UserCount: userCount,
  };
}

/** Returns a network as Docker's `network inspect` shows it. `use` is its usage in the cluster, if known. */
export function networkInspection(
  listed: ListedNetwork,
  use: NetworkUse | undefined,
  verbose: boolean,
): Readonly<Record<string, unknown>> {
  const { network, scope } = listed;
  const { spec, id, createdAtMs, problem } = network;
  const options = { ...spec.options, ...(spec.encrypted === true ? { encrypted: '' } : {}) };
  return {
    Name: spec.name,
    Id: id,
    Created: createdAtMs === 0 ? '' : new Date(createdAtMs).toISOString(),
    Scope: scope,
    Driver: spec.driver,
    EnableIPv6: network.subnet6 !== undefined,
    IPAM: ipamOf(listed, use),
    Internal: isInternal(spec),
    Attachable: spec.attachable,
    Ingress: spec.ingress,
    Containers: containersOf(listed),
    Options: options,
    Labels: spec.labels,
    ...(problem === undefined ? {} : { Problem: problem }),
    ...(verbose && use !== undefined ? servicesOf(use) : {}),
  };
}
