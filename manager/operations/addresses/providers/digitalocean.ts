import { isIPv6 } from 'node:net';
import { failedPrecondition } from '../../../../lib/errors.ts';
import type { JsonRecord } from '../../../../lib/text/json-fields.ts';
import type { ProviderRequest } from '../run-provider.ts';
import { type ApiDescription, ApiError, openApi } from './api.ts';
import type { Action, FindFloatingIp } from './floating-ip.ts';
import { canonicalAddress, type Server } from './match-servers.ts';

interface Link {
  readonly ip_address: string;
  readonly type: 'public' | 'private';
}

interface Droplet {
  readonly id: number;
  readonly name: string;
  readonly region: { readonly slug: string };
  readonly vpc_uuid?: string;
  readonly networks: { readonly v4?: readonly Link[]; readonly v6?: readonly Link[] };
}

/** IPv4 has `region` and `locked`, and IPv6 has `region_slug`. */
interface ReservedIp {
  readonly ip: string;
  readonly droplet?: Droplet | null;
  readonly region?: Droplet['region'];
  readonly region_slug?: string;
  readonly locked?: boolean;
}

interface Envelope {
  readonly id?: string;
  readonly message?: string;
  readonly links?: { readonly pages?: { readonly next?: string } };
}

const DIGITALOCEAN: ApiDescription<Envelope> = {
  name: 'DigitalOcean',
  endpoint: 'https://api.digitalocean.com/v2',
  options: [],
  tokenRights: 'the scopes reserved_ip:read, reserved_ip:update, droplet:read and actions:read',
  pageSize: 200,
  hasNextPage: (body) => Boolean(body.links?.pages?.next),
  refusalOf: ({ id, message }) => ({ code: id, message }),
  // The headers describe the hour. If calls remain, the limit per minute was reached.
  waitS: ({ resetInS, remaining }) => (remaining > 0 ? 60 : resetInS),
};

function toAction({ id, status }: { readonly id: number; readonly status: string }): Action {
  return {
    id,
    isDone: status === 'completed',
    failure: status === 'errored' ? 'DigitalOcean gives no reason' : undefined,
  };
}

function obstacleOf(
  { id, region, networks }: Droplet,
  ip: ReservedIp,
  all: readonly ReservedIp[],
): string | undefined {
  const other = all.find((one) => one.ip !== ip.ip && one.droplet?.id === id);
  if (other !== undefined) return `its Droplet has ${other.ip}, and can only have one reserved IP`;
  const home = ip.region?.slug ?? ip.region_slug;
  if (region.slug !== home) return `its Droplet is in ${region.slug}, and the address in ${home}`;
  return isIPv6(ip.ip) && !networks.v6?.length ? 'IPv6 is not enabled on its Droplet' : undefined;
}

function toServer(droplet: Droplet, ip: ReservedIp, all: readonly ReservedIp[]): Server {
  const links = [...(droplet.networks.v4 ?? []), ...(droplet.networks.v6 ?? [])];
  const addressesOf = (type: Link['type']) =>
    links.filter((link) => link.type === type).map((link) => link.ip_address);
  const network = droplet.vpc_uuid ?? droplet.region.slug;
  return {
    id: droplet.id,
    name: droplet.name,
    publicBlocks: addressesOf('public'),
    privateAddresses: addressesOf('private').map((address) => ({ network, address })),
    obstacle: obstacleOf(droplet, ip, all),
  };
}

export function openDigitalOcean(request: ProviderRequest): FindFloatingIp {
  const api = openApi(DIGITALOCEAN, request);
  const address = canonicalAddress(request.address);
  const isV6 = isIPv6(address);
  const listPath = isV6 ? '/reserved_ipv6' : '/reserved_ips';
  const path = `${listPath}/${address}`;
  const read = () => api.call<ReservedIp>('GET', path, isV6 ? 'reserved_ipv6' : 'reserved_ip');
  const start = async (body: JsonRecord) =>
    toAction(await api.call('POST', `${path}/actions`, 'action', body));
  return async () => {
    const ip = await read().catch((error: unknown) => {
      if (!(error instanceof ApiError) || error.status !== 404) throw error;
      throw failedPrecondition(`${address} is not a reserved IP of the token's team at DigitalOcean`, {
        help: 'reserve an address in the data center of the Droplets',
      });
    });
    const all = await api.list<ReservedIp>(listPath, isV6 ? 'reserved_ipv6s' : 'reserved_ips');
    return {
      servers: (await api.list<Droplet>('/droplets', 'droplets')).map((droplet) =>
        toServer(droplet, ip, all),
      ),
      holder: ip.droplet?.id,
      async read() {
        const { droplet, locked } = await read();
        return { holder: droplet?.id, isBusy: locked === true };
      },
      assign: (id) => start({ type: 'assign', droplet_id: id }),
      unassign: () => start({ type: 'unassign' }),
      readAction: async (id) => toAction(await api.call('GET', `/actions/${id}`, 'action')),
      // All these refusals have the same code, so only their text tells them apart.
      isLocked: ({ status, message }) => status === 422 && /pending|\blocked|in progress/i.test(message),
      // If it is the Droplet that already has an address, unassigning this one would not help.
      isAlreadyAssigned: ({ status, message }) =>
        status === 422 && /\bIP(v6)? (\S+ )?is already assigned/i.test(message),
    };
  };
}
