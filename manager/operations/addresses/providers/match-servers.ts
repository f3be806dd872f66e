import {
  formatAddress6,
  parseAddress6,
  parseSubnet,
  subnetsOverlap,
} from '../../../../lib/network/ip-address.ts';
import { isPublicAddress } from '../../../../lib/network/public-address.ts';
import type { ProviderNode } from '../run-provider.ts';

export interface Server {
  readonly id: number;
  readonly name: string;
  /** Addresses, or blocks such as a /64. */
  readonly publicBlocks: readonly string[];
  readonly privateAddresses: readonly { readonly network: string; readonly address: string }[];
  /** Why the address cannot be assigned to it. */
  readonly obstacle: string | undefined;
}

export function canonicalAddress(text: string): string {
  const address = parseAddress6(text);
  return address === undefined ? text : formatAddress6(address);
}

/** `block` may be a single address. */
export function covers(block: string, address: string): boolean {
  const [outer, inner] = [block, address].map(
    (text) => parseSubnet(text) ?? parseSubnet(`${text}/${text.includes(':') ? 128 : 32}`),
  );
  return outer !== undefined && inner !== undefined && subnetsOverlap(outer, inner);
}

function commonNetworks(node: ProviderNode, server: Server | undefined): readonly string[] {
  const links = server?.privateAddresses ?? [];
  return links.filter(({ address }) => node.addresses.includes(address)).map(({ network }) => network);
}

function shortName(name: string): string {
  return name.toLowerCase().replace(/\..*/, '');
}

/**
 * Returns the server of each node ID. A public address decides. A private one can exist in many networks, so it needs
 * the same name too, or a node without a public address in the network of the others. In doubt a node has no server.
 */
export function matchServers(
  nodes: readonly ProviderNode[],
  servers: readonly Server[],
  floatingAddress: string,
): ReadonlyMap<string, Server> {
  const matches = new Map<string, Server>();
  const publicOf = (node: ProviderNode) =>
    [...node.publicAddresses, ...node.addresses.filter(isPublicAddress)].filter(
      (own) => !covers(floatingAddress, own),
    );
  const match = (fits: (node: ProviderNode, server: Server) => boolean) => {
    const taken = new Set(matches.values());
    for (const node of nodes.filter(({ id }) => !matches.has(id))) {
      const [server, ...others] = servers.filter((one) => !taken.has(one) && fits(node, one));
      if (server !== undefined && others.length === 0) matches.set(node.id, server);
    }
  };
  const hasPublic = (node: ProviderNode, server: Server) =>
    publicOf(node).some((own) => server.publicBlocks.some((block) => covers(block, own)));
  // Nodes behind NAT have the public address of their gateway, which the private address tells apart.
  match((node, server) => commonNetworks(node, server).length > 0 && hasPublic(node, server));
  match(hasPublic);
  match(
    (node, server) =>
      commonNetworks(node, server).length > 0 && shortName(server.name) === shortName(node.hostname),
  );
  const networks = new Set(nodes.flatMap((node) => commonNetworks(node, matches.get(node.id))));
  match(
    (node, server) =>
      publicOf(node).length === 0 &&
      commonNetworks(node, server).some((network) => networks.size === 0 || networks.has(network)),
  );
  return matches;
}
