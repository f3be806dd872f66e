import { allPortsOf, type NetworkState } from '../../../lib/domain/assignment.ts';
import type { PortBinding } from '../../../lib/domain/local-container.ts';
import type { PortProtocol } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { hostEndpoint } from '../../../lib/network/ports.ts';
import { canonicalAddress6, familyOf } from '../../network/core/address.ts';
import { DNS_PORT } from '../../network/core/names.ts';

/** The range of automatically chosen ports, as in Docker: the upper part of the ephemeral range. */
const FIRST_FREE_PORT = 49_153;
const LAST_FREE_PORT = 65_535;

export interface UsedPort {
  readonly protocol: PortProtocol;
  /** Empty = every address. */
  readonly hostAddress: string;
  readonly hostPort: number;
  /** For messages: `container web`, `service web`. */
  readonly holder: string;
}

type HostPort = Pick<UsedPort, 'protocol' | 'hostAddress' | 'hostPort'>;

function includes(address: string, other: string): boolean {
  return address === '' || address === other || address === (familyOf(other) === 4 ? '0.0.0.0' : '::');
}

/** Reports whether two ports conflict: they have the same protocol and number, and their addresses overlap. */
function collide(left: HostPort, right: HostPort): boolean {
  return (
    left.protocol === right.protocol &&
    left.hostPort === right.hostPort &&
    (includes(left.hostAddress, right.hostAddress) || includes(right.hostAddress, left.hostAddress))
  );
}

/** Returns the requested bindings, and with `publishAll` one for each exposed port of the image. Those without an address get `defaultAddress`. */
export function wantedBindings(
  requested: readonly PortBinding[],
  publishAll: boolean,
  exposed: readonly string[],
  defaultAddress = '',
): readonly PortBinding[] {
  const bindings = requested.map((binding) => ({
    ...binding,
    hostAddress: canonicalAddress6(binding.hostAddress) ?? (binding.hostAddress || defaultAddress),
  }));
  if (!publishAll) return bindings;
  for (const text of exposed) {
    const [number = '', name = 'tcp'] = text.split('/');
    const containerPort = Number(number);
    const protocol = name === 'udp' || name === 'sctp' ? name : 'tcp';
    const isPublished = bindings.some(
      (binding) => binding.containerPort === containerPort && binding.protocol === protocol,
    );
    if (!isPublished && Number.isInteger(containerPort) && containerPort > 0)
      bindings.push({ protocol, hostAddress: defaultAddress, hostPort: 0, containerPort });
  }
  return bindings;
}

/** Throws ALREADY_EXISTS if the port is in use; the error names the container or service that uses it. */
export function requireFree(wanted: HostPort, used: readonly UsedPort[]): void {
  const taken = used.find((port) => collide(port, wanted));
  if (taken !== undefined) throw portInUseError(wanted, taken.holder);
}

export function portInUseError(port: HostPort, holder: string): SkepError {
  const { hostAddress, hostPort, protocol } = port;
  const endpoint = hostAddress === '' ? String(hostPort) : hostEndpoint(port);
  return new SkepError('ALREADY_EXISTS', `port ${endpoint}/${protocol} of this node is in use by ${holder}`, {
    help:
      hostPort === DNS_PORT
        ? `ss -lnptu shows name servers such as systemd-resolved; publish the port on one address: -p ADDRESS:53:53/${protocol}`
        : 'publish another port, or omit the node port to get a free one',
  });
}

/** Returns the ports of a binding's range that no container or service uses, lowest first. */
export function unusedInRange(
  { lastHostPort = 0, ...binding }: PortBinding,
  used: readonly UsedPort[],
): readonly PortBinding[] {
  const taken = takenPorts(binding, used);
  return Array.from({ length: lastHostPort - binding.hostPort + 1 }, (_, offset) => binding.hostPort + offset)
    .filter((hostPort) => !taken.has(hostPort))
    .map((hostPort) => ({ ...binding, hostPort }));
}

function takenPorts(
  wanted: Pick<HostPort, 'protocol' | 'hostAddress'>,
  used: readonly UsedPort[],
): ReadonlySet<number> {
  return new Set(
    used
      .filter((port) => collide({ ...wanted, hostPort: port.hostPort }, port))
      .map(({ hostPort }) => hostPort),
  );
}

/** Returns the first free port, or null if there is none. `start` (0 to 1) is where in the range to begin. */
export function freePort(
  wanted: Pick<HostPort, 'protocol' | 'hostAddress'>,
  used: readonly UsedPort[],
  start: number,
): number | null {
  const count = LAST_FREE_PORT - FIRST_FREE_PORT + 1;
  const taken = takenPorts(wanted, used);
  for (let step = 0; step < count; step++) {
    const hostPort = FIRST_FREE_PORT + ((Math.floor(start * count) + step) % count);
    if (!taken.has(hostPort)) return hostPort;
  }
  return null;
}

/** Returns the ports of this node that services publish or hold, which standalone containers therefore cannot use. */
export function swarmPorts({ balancers, backends }: NetworkState, nodeId: string): readonly UsedPort[] {
  const localServiceIds = new Set(
    backends.filter((backend) => backend.nodeId === nodeId).map(({ serviceId }) => serviceId),
  );
  return balancers.flatMap((balancer) =>
    [...allPortsOf(balancer), ...(balancer.heldPorts ?? [])]
      .filter(
        ({ publishMode, publishedPort }) =>
          publishedPort > 0 && (publishMode === 'ingress' || localServiceIds.has(balancer.id)),
      )
      .map(({ protocol, publishedPort }) => ({
        protocol,
        hostAddress: '',
        hostPort: publishedPort,
        holder: `service ${balancer.name}`,
      })),
  );
}
