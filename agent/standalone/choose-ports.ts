import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import type { PortBinding } from '../../lib/domain/local-container.ts';
import { invalidArgument, SkepError } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import { familyOf } from '../network/core/address.ts';
import { freePort, portInUseError, requireFree, type UsedPort, unusedInRange } from './core/host-ports.ts';

/** The number of automatically chosen ports to try, because processes of the node may use some of them. */
const MAX_TRIES = 64;

type ProbeResult = 'free' | 'taken' | 'no-address';

function resultOf(error: NodeJS.ErrnoException): ProbeResult {
  if (error.code === 'EADDRNOTAVAIL' || error.code === 'EAFNOSUPPORT') return 'no-address';
  return error.code === 'EADDRINUSE' ? 'taken' : 'free';
}

/** Reports whether a process of the node uses the port, by listening on it. */
function probe({ protocol, hostPort }: PortBinding, address: string): Promise<ProbeResult> {
  const ipv6Only = familyOf(address) === 6;
  return new Promise((resolve) => {
    if (protocol === 'tcp') {
      const server = createServer();
      server.once('error', (error) => resolve(resultOf(error)));
      server.listen({ host: address, port: hostPort, exclusive: true, ipv6Only }, () =>
        server.close(() => resolve('free')),
      );
    } else if (protocol === 'udp') {
      const socket = createSocket({ type: ipv6Only ? 'udp6' : 'udp4', ipv6Only });
      socket.once('error', (error) => {
        socket.close();
        resolve(resultOf(error));
      });
      socket.bind({ address, port: hostPort, exclusive: true }, () => socket.close(() => resolve('free')));
    } else resolve('free');
  });
}

/** Reports whether no process of the node uses the port. Throws INVALID_ARGUMENT for an address of another machine. */
async function isAvailable(binding: PortBinding): Promise<boolean> {
  const result = await probe(binding, binding.hostAddress || '0.0.0.0');
  if (result === 'no-address') {
    throw invalidArgument(
      `cannot publish a port on ${binding.hostAddress}: this node does not have the address`,
      { help: 'use an address of this node, or omit it to publish on all addresses' },
    );
  }
  return result === 'free' && (binding.hostAddress !== '' || (await probe(binding, '::')) !== 'taken');
}

async function chooseInRange(binding: PortBinding, used: readonly UsedPort[]): Promise<PortBinding> {
  for (const candidate of unusedInRange(binding, used)) if (await isAvailable(candidate)) return candidate;
  const { hostPort, lastHostPort, protocol } = binding;
  throw new SkepError(
    'ALREADY_EXISTS',
    `all ports ${hostPort}-${lastHostPort}/${protocol} of this node are in use`,
    {
      help: 'publish a larger range, or omit the node port to get a free one',
    },
  );
}

async function choosePort(
  binding: PortBinding,
  used: readonly UsedPort[],
  random: Random,
): Promise<PortBinding> {
  if (binding.lastHostPort !== undefined) return chooseInRange(binding, used);
  if (binding.hostPort !== 0) {
    requireFree(binding, used);
    if (await isAvailable(binding)) return binding;
    throw portInUseError(binding, 'a process on the node');
  }
  for (let attempt = 0; attempt < MAX_TRIES; attempt++) {
    const hostPort = freePort(binding, used, random.fraction());
    if (hostPort === null) break;
    const chosen = { ...binding, hostPort };
    if (await isAvailable(chosen)) return chosen;
  }
  throw new SkepError('RESOURCE_EXHAUSTED', `no free ${binding.protocol} port on this node`, {
    help: 'choose a port yourself, or remove containers that publish ports',
  });
}

/** Returns the bindings with free node ports. Throws ALREADY_EXISTS when a requested port is in use. */
export async function choosePorts(
  wanted: readonly PortBinding[],
  used: () => readonly UsedPort[],
  random: Random,
): Promise<readonly PortBinding[]> {
  const chosen: PortBinding[] = [];
  for (const binding of wanted) {
    const alreadyChosen = chosen.map((port) => ({ ...port, holder: 'the container itself' }));
    chosen.push(await choosePort(binding, [...used(), ...alreadyChosen], random));
  }
  return chosen;
}
