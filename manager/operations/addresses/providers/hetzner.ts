import { failedPrecondition } from '../../../../lib/errors.ts';
import type { ProviderRequest } from '../run-provider.ts';
import { type ApiDescription, openApi } from './api.ts';
import type { Action, FindFloatingIp } from './floating-ip.ts';
import { covers, type Server } from './match-servers.ts';

interface Location {
  readonly network_zone?: string;
}

interface HetznerIp {
  readonly id: number;
  /** A /64 for IPv6. */
  readonly ip: string;
  readonly type: 'ipv4' | 'ipv6';
  readonly server: number | null;
  readonly blocked: boolean;
  readonly home_location: Location;
}

interface HetznerServer {
  readonly id: number;
  readonly name: string;
  readonly public_net: Readonly<Record<HetznerIp['type'], { readonly ip: string } | null>>;
  readonly private_net: readonly { readonly network: number; readonly ip: string }[];
  readonly location?: Location;
  /** The older place of the location. */
  readonly datacenter?: { readonly location: Location };
}

interface Envelope {
  readonly error?: { readonly code: string; readonly message: string } | null;
  readonly meta?: { readonly pagination?: { readonly next_page: number | null } };
}

interface HetznerAction extends Pick<Envelope, 'error'> {
  readonly id: number;
  readonly status: 'running' | 'success' | 'error';
}

const HETZNER: ApiDescription<Envelope> = {
  name: 'Hetzner',
  endpoint: 'https://api.hetzner.cloud/v1',
  options: [],
  tokenRights: 'the permission "Read & Write"',
  pageSize: 50,
  hasNextPage: (body) => Boolean(body.meta?.pagination?.next_page),
  refusalOf: (body) => body.error ?? undefined,
  // Calls become available gradually, and the reset is when all are. A move needs about ten.
  waitS: ({ resetInS, calls }) => (10 * resetInS) / calls,
};

function toAction({ id, status, error }: HetznerAction): Action {
  const failure = status === 'error' ? (error?.message ?? 'Hetzner gives no reason') : undefined;
  return { id, isDone: status === 'success', failure };
}

function obstacleOf(server: HetznerServer, ip: HetznerIp): string | undefined {
  const zone = (server.location ?? server.datacenter?.location)?.network_zone;
  const home = ip.home_location.network_zone;
  if (zone && home && zone !== home)
    return `its server is in the network zone ${zone}, and the address in ${home}`;
  return server.public_net[ip.type] ? undefined : `its server has no primary IP of the type ${ip.type}`;
}

function toServer(server: HetznerServer, ip: HetznerIp): Server {
  return {
    id: server.id,
    name: server.name,
    publicBlocks: [server.public_net.ipv4, server.public_net.ipv6].flatMap((primary) => primary?.ip ?? []),
    privateAddresses: server.private_net.map((link) => ({ network: String(link.network), address: link.ip })),
    obstacle: obstacleOf(server, ip),
  };
}

export function openHetzner(request: ProviderRequest): FindFloatingIp {
  const api = openApi(HETZNER, request);
  return async () => {
    const all = await api.list<HetznerIp>('/floating_ips', 'floating_ips');
    const ip = all.find((one) => covers(one.ip, request.address));
    if (ip === undefined) {
      throw failedPrecondition(`${request.address} is not a floating IP of the token's project at Hetzner`, {
        help: 'create the floating IP and the token in the project of the servers',
      });
    }
    if (ip.blocked) throw failedPrecondition(`Hetzner has blocked ${ip.ip}`, { help: 'ask its support' });
    const path = `/floating_ips/${ip.id}`;
    return {
      servers: (await api.list<HetznerServer>('/servers', 'servers')).map((server) => toServer(server, ip)),
      holder: ip.server ?? undefined,
      async read() {
        const running = await api.list(`${path}/actions`, 'actions', { status: 'running' });
        const { server } = await api.call<HetznerIp>('GET', path, 'floating_ip');
        return { holder: server ?? undefined, isBusy: running.length > 0 };
      },
      assign: async (server) =>
        toAction(await api.call('POST', `${path}/actions/assign`, 'action', { server })),
      unassign: async () => toAction(await api.call('POST', `${path}/actions/unassign`, 'action', {})),
      readAction: async (id) => toAction(await api.call('GET', `/actions/${id}`, 'action')),
      isLocked: ({ providerCode }) => providerCode === 'locked' || providerCode === 'conflict',
      isAlreadyAssigned: ({ providerCode }) => providerCode === 'floating_ip_assigned',
    };
  };
}
