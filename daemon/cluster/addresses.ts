import { isIP } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';
import { OVERLAY_LINK } from '../../agent/network/core/names.ts';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import { failedPrecondition, invalidArgument } from '../../lib/errors.ts';
import { type HostPort, splitHostPort } from '../../lib/network/host-port.ts';
import { ADDRESS_LABEL } from '../../lib/network/link-names.ts';
import { isPublicAddress } from '../../lib/network/public-address.ts';

export const DOCKER_TLS_PORT = 2376;

export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

export function usableAddresses(
  interfaces: Interfaces,
): readonly { readonly name: string; readonly address: string }[] {
  return Object.entries(interfaces).flatMap(([name, infos]) =>
    // A node that has not joined yet cannot reach the overlay, and the swarm's addresses move.
    (name === OVERLAY_LINK || name === ADDRESS_LABEL ? [] : (infos ?? []))
      .filter((info) => info.family === 'IPv4' && !info.internal && !info.address.startsWith('169.254.'))
      .map((info) => ({ name, address: info.address })),
  );
}

/** Reports whether the machine itself has this address. Behind NAT, it does not have the one that others use. */
export function isOnInterface(host: string, interfaces: Interfaces): boolean {
  if (host.startsWith('127.')) return true;
  return Object.values(interfaces).some((infos) => infos?.some(({ address }) => address === host));
}

/** Returns `host` if it is an IP address, or else the first IPv4 address of the interface named `host`. */
function resolveHost(host: string, interfaces: Interfaces): string {
  if (isIP(host) !== 0) return host;
  const found = usableAddresses(interfaces).find(({ name }) => name === host);
  if (found !== undefined) return found.address;
  throw invalidArgument(`"${host}" is neither an IP address nor a network interface with an address`, {
    help: `interfaces of this node: ${Object.keys(interfaces).join(', ')}`,
  });
}

/**
 * Returns the address at which other nodes reach this node: `requested` if set, else a specific listen address, else
 * the machine's only address. Throws FAILED_PRECONDITION, listing the addresses, if the machine has several.
 */
export function advertiseAddress(requested: string, listenAddress: string, interfaces: Interfaces): HostPort {
  const listen = splitHostPort(listenAddress, DEFAULT_API_PORT);
  if (requested !== '') {
    const { host, port } = splitHostPort(requested, listen.port);
    return { host: resolveHost(host, interfaces), port };
  }
  if (listen.host !== '0.0.0.0') return { host: resolveHost(listen.host, interfaces), port: listen.port };
  const candidates = usableAddresses(interfaces);
  const [only] = candidates;
  if (only !== undefined && candidates.length === 1) return { host: only.address, port: listen.port };
  const list = candidates.map(({ name, address }) => `${address} on ${name}`).join(', ');
  throw failedPrecondition(
    candidates.length === 0
      ? 'cannot choose an address to advertise: this node has only loopback addresses'
      : `cannot choose an address to advertise: this node has ${candidates.length} addresses (${list})`,
    { help: 'specify one with --advertise-addr' },
  );
}

/** Returns the IPv4 address for packets between nodes. Throws INVALID_ARGUMENT. */
function dataPathAddress(requested: string, interfaces: Interfaces): string {
  const address = resolveHost(requested, interfaces);
  if (isIP(address) === 4 && address !== '0.0.0.0') return address;
  throw invalidArgument(`"${requested}" cannot be used as the data path address`, {
    help: 'set --data-path-addr to an IPv4 address of this node, or to an interface with one',
  });
}

/** The addresses of this node. `dataPathAddress` is an IP address; the other two are `host:port`. */
export interface NodeAddresses {
  readonly listenAddress: string;
  readonly advertiseAddress: string;
  readonly dataPathAddress: string;
}

export interface ResolvedAddresses extends NodeAddresses {
  /** Whether the advertised address stays while no interface has it. Absent in release 0.3.0 and earlier. */
  readonly keepsAddress?: boolean;
}

/** Only the machine's sole address may be replaced. One behind NAT is never there, and that of a VPN may come late. */
function mustKeep(host: string, interfaces: Interfaces): boolean {
  return !isOnInterface(host, interfaces) || usableAddresses(interfaces).length > 1;
}

function requireListenable(listenAddress: string, interfaces: Interfaces): void {
  const { host } = splitHostPort(listenAddress, DEFAULT_API_PORT);
  if (isIP(host) === 0 || host === '0.0.0.0' || isOnInterface(host, interfaces)) return;
  throw invalidArgument(`cannot listen at ${host}: no interface of this node has this address`, {
    help: `behind NAT, use --advertise-addr ${host}, and leave out --listen-addr or set it to the private address`,
  });
}

/** Returns the requested addresses, with defaults for the empty fields. Throws the errors of `advertiseAddress`. */
export function resolveNodeAddresses(
  defaults: Pick<NodeAddresses, 'listenAddress' | 'advertiseAddress'>,
  requested: NodeAddresses,
  interfaces: Interfaces,
): ResolvedAddresses {
  const listenAddress = requested.listenAddress || defaults.listenAddress;
  requireListenable(listenAddress, interfaces);
  const wanted = requested.advertiseAddress || defaults.advertiseAddress;
  const { host, port } = advertiseAddress(wanted, listenAddress, interfaces);
  return {
    listenAddress,
    advertiseAddress: `${host}:${port}`,
    dataPathAddress: dataPathAddress(requested.dataPathAddress || host, interfaces),
    keepsAddress: mustKeep(host, interfaces),
  };
}

/**
 * Returns the addresses of a node after a start of its daemon, with the option `--advertise-addr`. Without the option,
 * an address that has disappeared from the interfaces is replaced by the machine's only address, unless the node keeps
 * it. Throws the errors of `advertiseAddress`.
 */
export function currentAddresses(
  stored: ResolvedAddresses,
  option: string,
  interfaces: Interfaces,
): ResolvedAddresses {
  const { host, port } = splitHostPort(stored.advertiseAddress, DEFAULT_API_PORT);
  if (option === '' && (stored.keepsAddress === true || isOnInterface(host, interfaces))) return stored;
  const found = advertiseAddress(option, `0.0.0.0:${port}`, interfaces);
  // Earlier releases did not store the field. A change between public and private suggests NAT or a VPN.
  if (option === '' && isPublicAddress(host) !== isPublicAddress(found.host)) return stored;
  if (found.host === host && found.port === port) return stored;
  return {
    listenAddress: stored.listenAddress,
    advertiseAddress: `${found.host}:${found.port}`,
    dataPathAddress: stored.dataPathAddress === host ? found.host : stored.dataPathAddress,
    keepsAddress: mustKeep(found.host, interfaces),
  };
}

/** Returns the `host:port` that Docker clients connect to. If `address` is 0.0.0.0, uses the host of `advertised`. */
export function dockerAddressOf(address: string, advertised: string): string {
  const { host, port } = splitHostPort(address, DOCKER_TLS_PORT);
  return `${host === '0.0.0.0' ? splitHostPort(advertised, port).host : host}:${port}`;
}
