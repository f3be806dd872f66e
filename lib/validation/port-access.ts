import type { PortConfig } from '../domain/objects.ts';
import {
  canonicalRange,
  clientsAt,
  EVERY_ADDRESS,
  isLoopback,
  rangeContains,
} from '../network/port-access.ts';
import { invalid, quote } from '../text/requirements.ts';

const MAX_ADDRESSES = 16;
const MAX_CLIENTS = 256;
/** For all ports of a service together. Each range of each port is an element in the kernel of every node. */
const MAX_RANGES = 4_000;

function validateRanges(subject: string, name: string, ranges: readonly string[], max: number): void {
  if (ranges.length > max) throw invalid(subject, `${ranges.length} ${name}, more than the ${max} allowed`);
  for (const range of ranges) {
    if (canonicalRange(range) !== range || EVERY_ADDRESS.includes(range))
      throw invalid(subject, `${quote(range)} in the ${name} is no IP address or range in its shortest form`);
  }
}

function validateAccess(subject: string, port: PortConfig): void {
  if (port.access === undefined) return;
  const { addresses, clients } = port.access;
  const shown = `port ${port.publishedPort || port.targetPort}/${port.protocol}`;
  if (addresses.length + clients.length === 0)
    throw invalid(subject, `the restriction of ${shown} has neither a host address nor a client`);
  validateRanges(subject, `host addresses of ${shown}`, addresses, MAX_ADDRESSES);
  validateRanges(subject, `allowed clients of ${shown}`, clients, MAX_CLIENTS);
  for (const address of addresses) {
    const allowed = clientsAt(port, address);
    if (allowed === 'everybody') continue;
    const source = address.includes(':') ? '::1' : '127.0.0.1';
    if (allowed.some((client) => !isLoopback(address) || rangeContains(client, source))) continue;
    throw invalid(
      subject,
      `no allowed client can reach ${shown} at ${address}`,
      `allow ${isLoopback(address) ? source : 'a client of the same IP version'}, or remove that address`,
    );
  }
}

/** Checks the host addresses and allowed clients of a service's ports. */
export function validatePortAccess(subject: string, ports: readonly PortConfig[]): void {
  const count = ports.reduce(
    (sum, { access }) => sum + (access?.addresses.length ?? 0) + (access?.clients.length ?? 0),
    0,
  );
  if (count > MAX_RANGES) {
    const problem = `the ports have ${count} host addresses and allowed clients, more than the ${MAX_RANGES} allowed`;
    throw invalid(subject, problem, 'each port of a range counts; combine addresses into ranges');
  }
  for (const port of ports) validateAccess(subject, port);
}
