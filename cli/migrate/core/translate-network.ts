import { parseNetwork } from '../../../docker-api/swarm/network-request.ts';
import type { NetworkSpec } from '../../../lib/domain/objects.ts';
import { blockContains, formatAddress, parseBlock } from '../../../lib/network/ip-address.ts';
import { validateNetworkSpec } from '../../../lib/validation/network-spec.ts';
import type { DockerNetwork, DockerSubnet, DockerSwarm, DockerTask } from './docker-objects.ts';
import { changed, type Note, unsupported } from './notes.ts';
import { refusalNote, unreadNote } from './translation-notes.ts';
import { parseAll } from './unread-fields.ts';

interface TranslatedNetwork {
  /** Undefined if the network is not supported, or if Skep has it already. */
  readonly spec: NetworkSpec | undefined;
  readonly notes: readonly Note[];
}

const DEFAULT_POOL = '10.0.0.0/8';
const DEFAULT_SUBNET_SIZE = 24;
/** Docker adds this option to every overlay. */
const VXLAN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list';
/** Fields that describe the state of a network, or that are true of every network in Skep. */
const STATE_PATH = /^(?:Id|Created|Containers|Peers|Services|Status|EnableIPv4)\b/;

function withoutDefaultGateway(subnet: DockerSubnet): DockerSubnet {
  const { Gateway, ...rest } = subnet;
  const block = parseBlock(subnet.Subnet ?? '');
  const isDefault =
    block === undefined ? Gateway?.endsWith('::1') : Gateway === formatAddress(block.first + 1);
  return isDefault ? rest : subnet;
}

function looksChosen({ Subnet = '', Gateway, IPRange }: DockerSubnet, swarm: DockerSwarm): boolean {
  const block = parseBlock(Subnet);
  if (Gateway || IPRange || block?.prefixLength !== (swarm.SubnetSize || DEFAULT_SUBNET_SIZE)) return false;
  const pools = swarm.DefaultAddrPool?.length ? swarm.DefaultAddrPool : [DEFAULT_POOL];
  return pools.flatMap((text) => parseBlock(text) ?? []).some((pool) => blockContains(pool, block.first));
}

function pinnedSubnets(network: DockerNetwork, tasks: readonly DockerTask[], swarm: DockerSwarm) {
  const subnets = (network.IPAM?.Config ?? []).map(withoutDefaultGateway);
  const attached = tasks
    .flatMap(({ NetworksAttachments }) => NetworksAttachments ?? [])
    .find(({ Network }) => Network.ID === network.Id);
  if (attached === undefined) return subnets.filter((subnet) => !looksChosen(subnet, swarm));
  const requested = attached.Network.Spec.IPAMOptions?.Configs ?? [];
  return subnets.filter(({ Subnet }) => requested.some((one) => one.Subnet === Subnet));
}

function asOverlay(network: DockerNetwork, subnets: readonly DockerSubnet[]): TranslatedNetwork {
  const { [VXLAN_OPTION]: _chosen, encrypted, ...options } = network.Options ?? {};
  // Docker encrypts whatever the value is.
  const Options = { ...options, ...(encrypted !== undefined && { encrypted: '' }) };
  const body = { ...network, Driver: 'overlay', Options, IPAM: { ...network.IPAM, Config: subnets } };
  const { parsed, unread } = parseAll(body, parseNetwork);
  validateNetworkSpec(parsed.spec);
  const differences = [...parsed.warnings];
  if (network.Driver === 'bridge')
    differences.push('the bridge becomes an overlay, which connects all nodes');
  if (encrypted === 'false')
    differences.push(
      'it stays encrypted, because Docker ignores the value of "encrypted"; write "true" in its file',
    );
  const dropped = unread.filter((path) => !STATE_PATH.test(path));
  return { spec: parsed.spec, notes: [...differences.map(changed), ...dropped.map(unreadNote)] };
}

/** Never throws. */
export function translateNetwork(
  network: DockerNetwork,
  tasks: readonly DockerTask[],
  swarm: DockerSwarm,
): TranslatedNetwork {
  const { Name, Driver, Scope, Ingress } = network;
  if (Ingress === true && network.Options?.encrypted !== undefined) {
    const text = "Skep's ingress network is only encrypted if all traffic between its nodes is";
    return { spec: undefined, notes: [changed(text)] };
  }
  if (Ingress === true || Driver === 'host') return { spec: undefined, notes: [] };
  const isOwnBridge = Driver === 'bridge' && Scope === 'swarm' && Name !== 'bridge';
  if (Driver !== 'overlay' && !isOwnBridge) {
    const text = `services cannot join a network with the driver ${Driver}; use an overlay, or the network host`;
    return { spec: undefined, notes: [unsupported(text)] };
  }
  try {
    return asOverlay(network, pinnedSubnets(network, tasks, swarm));
  } catch (thrown) {
    return { spec: undefined, notes: [refusalNote(thrown)] };
  }
}
