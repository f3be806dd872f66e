import { readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { hostRoutesOf } from '../../lib/host-check/route-table.ts';

/** With systemd-resolved, only the second file names the real servers. */
const RESOLV_CONFS = ['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf'];

/** Returns the subnets and addresses that this machine needs outside Skep's networks. */
export async function readHostRoutes(): Promise<readonly string[]> {
  // A kernel without IPv6 has no IPv6 route table.
  const [table4 = '', table6 = '', ...resolvConfs] = await Promise.all(
    ['/proc/net/route', '/proc/net/ipv6_route', ...RESOLV_CONFS].map((path) =>
      readFile(path, 'utf8').catch(() => ''),
    ),
  );
  const own = Object.entries(networkInterfaces()).flatMap(([link, addresses = []]) =>
    addresses.map(({ address }) => ({ link, address })),
  );
  return hostRoutesOf(table4, table6, { own, resolvConf: resolvConfs.join('\n') });
}
