import { readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import type { MachineAddresses } from '../../lib/host-check/host-facts.ts';
import { defaultLinkOf, hostRoutesOf, isIgnored } from '../../lib/host-check/route-table.ts';
import { ADDRESS_LABEL } from '../../lib/network/link-names.ts';
import { isPublicAddress } from '../../lib/network/public-address.ts';

/** With systemd-resolved, only the second file names the real servers. */
const RESOLV_CONFS = ['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf'];

function interfaceAddresses(): MachineAddresses['addresses'] {
  return Object.entries(networkInterfaces()).flatMap(([link, addresses = []]) =>
    addresses.map(({ address }) => ({ link, address })),
  );
}

/** Returns the subnets and addresses that this machine needs outside Skep's networks. */
export async function readHostRoutes(): Promise<readonly string[]> {
  // A kernel without IPv6 has no IPv6 route table.
  const [table4 = '', table6 = '', ...resolvConfs] = await Promise.all(
    ['/proc/net/route', '/proc/net/ipv6_route', ...RESOLV_CONFS].map((path) =>
      readFile(path, 'utf8').catch(() => ''),
    ),
  );
  return hostRoutesOf(table4, table6, { own: interfaceAddresses(), resolvConf: resolvConfs.join('\n') });
}

export async function readMachineAddresses(): Promise<MachineAddresses> {
  return {
    // A public address on the loopback, or of the swarm, is still one that packets arrive at.
    addresses: interfaceAddresses().filter(
      ({ link, address }) =>
        !isIgnored(link) || (['lo', ADDRESS_LABEL].includes(link) && isPublicAddress(address)),
    ),
    defaultLink: defaultLinkOf(await readFile('/proc/net/route', 'utf8').catch(() => '')),
  };
}
