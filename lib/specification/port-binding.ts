import type { PortBinding } from '../domain/local-container.ts';
import { UsageError } from '../errors.ts';
import { parseAddress, parseAddress6 } from '../network/ip-address.ts';
import { countPorts, parsePortRange, splitProtocol } from './service-port.ts';

function refuseBinding(text: string, why: string): UsageError {
  return new UsageError(
    `invalid port "${text}": ${why}`,
    'for example 8080:80, 127.0.0.1:8080:80/udp or 8000-8010:8000-8010',
  );
}

interface PortParts {
  readonly address: string;
  readonly host: string | undefined;
  readonly container: string;
}

/** Splits `address:host:container`; an IPv6 address needs brackets. */
function splitParts(text: string, ports: string): PortParts {
  const bracketed = /^\[([^\]]*)\]:(.*)$/.exec(ports);
  const parts = (bracketed?.[2] ?? ports).split(':');
  if (bracketed !== null) parts.unshift(bracketed[1] ?? '');
  const [first = '', second, third] = parts;
  if (parts.length > 3) throw refuseBinding(text, 'too many parts; put IPv6 addresses in brackets');
  if (second === undefined) return { address: '', host: undefined, container: first };
  if (third === undefined) {
    if (bracketed !== null) throw refuseBinding(text, 'the container port is missing');
    return { address: '', host: first, container: second };
  }
  const withoutZone = first.replace(/%[\da-z.:-]+$/i, '');
  if ((parseAddress(first) ?? parseAddress6(withoutZone)) === undefined)
    throw refuseBinding(text, `"${first}" is not an IP address`);
  return { address: first, host: second, container: third };
}

/**
 * Parses a value of `run --publish`: `[[ADDRESS:]PORT:]CONTAINER_PORT[/PROTOCOL]` with ports or ranges. For an empty,
 * missing or 0 port, the node chooses one; from a range for a single container port, too. Throws UsageError.
 */
export function parsePortBinding(text: string): readonly PortBinding[] {
  const refuse = (why: string) => refuseBinding(text, why);
  const { ports, protocol } = splitProtocol(text, refuse);
  const { address, host, container } = splitParts(text, ports);
  const containerPorts = parsePortRange(container, refuse);
  const hostPorts = host === undefined || host === '' ? undefined : parsePortRange(host, refuse, 0);
  const count = countPorts(containerPorts);
  if (hostPorts !== undefined && count > 1 && countPorts(hostPorts) !== count) {
    const hostCount = countPorts(hostPorts);
    throw refuse(`the host range has ${hostCount} ports, but the container range has ${count}`);
  }
  return Array.from({ length: count }, (_, offset) => ({
    protocol,
    hostAddress: address,
    hostPort: hostPorts === undefined ? 0 : hostPorts.first + offset,
    containerPort: containerPorts.first + offset,
    ...(hostPorts !== undefined && countPorts(hostPorts) > count ? { lastHostPort: hostPorts.last } : {}),
  }));
}

/** Parses a value of `--expose`, `PORT[-PORT][/PROTOCOL]`, as bindings to ports that the node chooses. */
export function parseExposedPort(text: string): readonly PortBinding[] {
  if (text.includes(':')) throw refuseBinding(text, 'an exposed port cannot have a host port');
  return parsePortBinding(text);
}
