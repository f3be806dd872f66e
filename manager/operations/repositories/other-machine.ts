import { lookup } from 'node:dns/promises';
import { BlockList } from 'node:net';
import { serverOfRepository } from '../../../lib/access/repositories.ts';
import { SWARM_OPERATOR } from '../../../lib/access/rights.ts';
import { SkepError } from '../../../lib/errors.ts';

/** The addresses that a manager reaches, but not a task: this host, loopback and link-local (RFC 6890). */
function localAddresses(): BlockList {
  const list = new BlockList();
  list.addSubnet('0.0.0.0', 8);
  list.addSubnet('127.0.0.0', 8);
  list.addSubnet('169.254.0.0', 16);
  list.addSubnet('::', 127, 'ipv6');
  list.addSubnet('fe80::', 10, 'ipv6');
  return list;
}

/** Throws PERMISSION_DENIED if the address of a repository leads to the inside of this manager. */
export async function requireOtherMachine(url: string): Promise<void> {
  const host = serverOfRepository(url);
  // A name that is unknown here may be known to a proxy. Otherwise git reports it.
  const found = host === undefined ? undefined : await lookup(host, { all: true }).catch(() => []);
  const local = localAddresses();
  if (found?.every(({ address, family }) => !local.check(address, family === 6 ? 'ipv6' : 'ipv4'))) return;
  throw new SkepError(
    'PERMISSION_DENIED',
    `a repository with the role deployer may not be at a local address of the manager: that needs ${SWARM_OPERATOR}`,
    { help: 'use an address that other machines reach too' },
  );
}
