import type { Network } from '../../../../lib/domain/objects.ts';
import { EEXIST } from '../../../../lib/errno.ts';
import { failedPrecondition, SkepError } from '../../../../lib/errors.ts';
import { parseAddress, parseBlock } from '../../../../lib/network/ip-address.ts';
import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import type { ContainerNetwork } from '../../../containers/executor/executor.ts';
import { macBytes, overlayMac } from '../../core/address.ts';
import { type KernelLink, PLAIN_ROUTE } from '../../core/kernel-state.ts';
import { CONTAINER_LINK, CONTAINER_LINK_INDEX, fingerprint } from '../../core/names.ts';
import {
  bytesAttribute,
  namespaceAttribute,
  u16Bytes,
  u32Attribute,
} from '../../netlink/core/netlink-attributes.ts';
import {
  addAddress,
  createDevice,
  deleteLink,
  IFLA,
  replaceRoute,
  setLinkUp,
} from '../../netlink/core/netlink-codec.ts';

/** Numbers from linux/rtnetlink.h and if_link.h. */
const RTPROT_BOOT = 3;
const MODES: Readonly<Record<string, number>> = { private: 1, vepa: 2, bridge: 4, passthru: 8 };
const MAX_VLAN = 4_094;
/** Interface indexes of Skep's VLAN devices, between the indexes of the kernel and of task links. */
const FIRST_VLAN_INDEX = 0x0800_0000;
const VLAN_INDEX_SPAN = 0x0800_0000;

/** Derives the interface index of a VLAN device from its name. Skep recognizes its own devices by this index. */
function vlanIndex(name: string): number {
  return FIRST_VLAN_INDEX + Number(fingerprint(`vlan ${name}`) % BigInt(VLAN_INDEX_SPAN));
}

function createVlan(name: string, parentIndex: number, vlan: number): NetlinkMessage {
  const link = { name, index: vlanIndex(name), kind: 'vlan' };
  const data = [bytesAttribute(1, u16Bytes(vlan))]; // IFLA_VLAN_ID.
  return createDevice(link, [u32Attribute(IFLA.link, parentIndex)], data, [EEXIST]);
}

/** Creates the device in the container's namespace, on a device of the node. */
function createMacvlan(parentIndex: number, mac: string, mode: number): NetlinkMessage {
  const attributes = [
    bytesAttribute(IFLA.address, macBytes(mac)),
    u32Attribute(IFLA.link, parentIndex),
    namespaceAttribute(IFLA.namespace),
  ];
  const link = { name: CONTAINER_LINK, index: CONTAINER_LINK_INDEX, kind: 'macvlan' };
  return createDevice(link, attributes, [u32Attribute(1, mode)]); // IFLA_MACVLAN_MODE.
}

function defaultRoute(gateway: string): NetlinkMessage {
  const linkIndex = CONTAINER_LINK_INDEX;
  return replaceRoute({
    ...PLAIN_ROUTE,
    destination: '0.0.0.0/0',
    gateway,
    linkIndex,
    protocol: RTPROT_BOOT,
  });
}

interface Parent {
  readonly index: number;
  readonly messages: readonly NetlinkMessage[];
}

/** Returns the parent device; creates a missing VLAN of an existing device. */
function parentOf(network: Network, links: readonly KernelLink[]): Parent {
  const name = network.spec.options?.parent ?? '';
  const existing = links.find((link) => link.name === name);
  if (existing !== undefined) return { index: existing.index, messages: [] };
  const dot = name.lastIndexOf('.');
  const baseLink = dot < 0 ? undefined : links.find((link) => link.name === name.slice(0, dot));
  const vlan = Number(name.slice(dot + 1));
  if (baseLink !== undefined && Number.isInteger(vlan) && vlan >= 1 && vlan <= MAX_VLAN) {
    const index = vlanIndex(name);
    return { index, messages: [createVlan(name, baseLink.index, vlan), setLinkUp(index, name)] };
  }
  throw failedPrecondition(`network ${network.spec.name}: this node has no device ${name}`, {
    help: 'list the devices with ip link; remove the network and create it with another -o parent=',
  });
}

/** Returns the gateway: the first address of the subnet unless the user set another. */
function gatewayOf({ spec, subnet }: Network): string {
  if (spec.gateway !== undefined) return spec.gateway;
  const octets = subnet.split('/')[0]?.split('.') ?? [];
  return [...octets.slice(0, 3), String(Number(octets[3] ?? 0) + 1)].join('.');
}

/** Returns a container's link to a macvlan network. Throws FAILED_PRECONDITION if the parent device is missing. */
export function macvlanLink(
  network: Network,
  address: string,
  links: readonly KernelLink[],
  mac: string = overlayMac(address),
): ContainerNetwork {
  const prefixLength = parseBlock(network.subnet)?.prefixLength;
  if (prefixLength === undefined || parseAddress(address) === undefined) {
    throw new SkepError('INTERNAL', `network ${network.spec.name} has no subnet`);
  }
  const parent = parentOf(network, links);
  const mode = MODES[network.spec.options?.macvlan_mode ?? 'bridge'] ?? 4;
  return {
    kind: 'link',
    hostMessages: [...parent.messages, createMacvlan(parent.index, mac, mode)],
    containerMessages: [
      setLinkUp(CONTAINER_LINK_INDEX, CONTAINER_LINK),
      addAddress({ linkIndex: CONTAINER_LINK_INDEX, address, prefixLength }),
      defaultRoute(gatewayOf(network)),
    ],
  };
}

/** Returns the messages that delete a network's VLAN device, if Skep created it and no other network uses it. */
export function removeVlan(
  network: Network,
  others: readonly Network[],
  links: readonly KernelLink[],
): readonly NetlinkMessage[] {
  const name = network.spec.options?.parent;
  if (name === undefined || others.some(({ spec }) => spec.options?.parent === name)) return [];
  const existing = links.find((link) => link.name === name);
  return existing !== undefined && existing.index === vlanIndex(name) ? [deleteLink(name)] : [];
}
