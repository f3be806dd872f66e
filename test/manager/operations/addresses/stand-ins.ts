import type { RequestListener } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { type JsonRecord, parseRecord } from '../../../../lib/text/json-fields.ts';

export interface StandInServer {
  readonly id: number;
  readonly name: string;
  readonly ipv4?: string;
  /** A /64 at Hetzner. */
  readonly ipv6?: string;
  readonly privateIp?: string;
  /** Another reserved IP that it has. */
  readonly otherIp?: string;
  readonly network?: number;
  /** The address is in the region `home`, which is the default. */
  readonly region?: string;
}

export interface StandInRecord {
  readonly id: string;
  readonly type: string;
  readonly name: string;
  readonly content: string;
  readonly proxied?: boolean;
  readonly ttl?: number;
}

interface Behavior {
  token: string;
  /** A late call takes effect even if its client has gone. */
  delayMs: number;
  /** The number of coming calls that get 429. */
  rateLimited: number;
  /** The number of coming changes that fail. */
  failedActions: number;
  readonly calls: string[];
}

export interface CloudState extends Behavior {
  /** A /64 for IPv6 at Hetzner. */
  address: string;
  servers: readonly StandInServer[];
  holder: number | undefined;
  actionMs: number;
  /** The number of coming changes that are refused because of a lock. */
  locked: number;
  needsUnassign: boolean;
  /** The action runs until this resolves. */
  onAssigned(server: StandInServer | undefined): unknown;
}

export interface DnsState extends Behavior {
  zone: string;
  records: readonly StandInRecord[];
  /** Gets the addresses of a name after each change. */
  onAssigned(addresses: readonly string[]): unknown;
}

export interface StandIn<State> {
  readonly handler: RequestListener;
  readonly state: State;
}

type CloudOptions = Pick<CloudState, 'address' | 'servers'> & Partial<CloudState>;
type Reply = readonly [status: number, body: unknown, headers?: Record<string, number>];
type Refuse = (status: number, code: string | number, message: string) => Reply;
type Route = (
  call: string,
  query: URLSearchParams,
  body: JsonRecord,
) => Reply | undefined | Promise<Reply | undefined>;

export const STAND_IN_TOKEN = 'stand-in-token';
/** So small that three servers need two pages. */
const PAGE_SIZE = 2;

function usualBehavior(): Behavior {
  return { token: STAND_IN_TOKEN, delayMs: 0, rateLimited: 0, failedActions: 0, calls: [] };
}

function take<Fault extends string>(state: Record<NoInfer<Fault>, number>, fault: Fault): boolean {
  if (state[fault] <= 0) return false;
  state[fault]--;
  return true;
}

function pageOf<Item>(all: readonly Item[], query: URLSearchParams) {
  const page = Number(query.get('page') ?? 1);
  const pages = Math.ceil(all.length / PAGE_SIZE);
  return {
    items: all.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE),
    pages,
    next: page < pages ? page + 1 : null,
  };
}

function serve(
  state: Behavior,
  refuse: Refuse,
  limit: (nowS: number) => Record<string, number>,
  route: Route,
): RequestListener {
  return async (request, response) => {
    const url = new URL(request.url ?? '', 'http://stand-in');
    const call = `${request.method} ${url.pathname}`;
    const body = parseRecord(await text(request).catch(() => '')) ?? {};
    state.calls.push(call);
    await sleep(state.delayMs, undefined, { ref: false });
    const now = new Date();
    const answer = async (): Promise<Reply> => {
      if (request.headers.authorization !== `Bearer ${state.token}`)
        return refuse(401, 'unauthorized', 'bad token');
      if (take(state, 'rateLimited')) {
        return [
          429,
          refuse(429, 'rate_limit_exceeded', 'too many calls')[1],
          limit(Math.floor(now.getTime() / 1_000)),
        ];
      }
      return (await route(call, url.searchParams, body)) ?? refuse(404, 'not_found', 'not found');
    };
    const [status, content, headers] = await answer();
    response.writeHead(status, { 'content-type': 'application/json', date: now.toUTCString(), ...headers });
    response.end(JSON.stringify(content));
  };
}

function hourlyLimit(calls: number, resetInS: number) {
  return (nowS: number) => ({
    'ratelimit-limit': calls,
    'ratelimit-remaining': 0,
    'ratelimit-reset': nowS + resetInS,
  });
}

function createCloud(options: CloudOptions, words: Readonly<Record<'running' | 'done' | 'failed', string>>) {
  const state: CloudState = {
    ...usualBehavior(),
    holder: undefined,
    actionMs: 50,
    locked: 0,
    needsUnassign: false,
    onAssigned: () => undefined,
    ...options,
  };
  const actions: { id: number; status: string }[] = [];
  const running = () => actions.filter(({ status }) => status === words.running);
  return {
    state,
    running,
    isLocked: () => running().length > 0 || take(state, 'locked'),
    isTaken: (id: unknown) =>
      id !== undefined && state.holder !== undefined && (state.needsUnassign || id === state.holder),
    findAction: (call: string) => actions.find(({ id }) => call === `GET /actions/${id}`),
    start(serverId: unknown): Reply | undefined {
      const server = state.servers.find(({ id }) => id === serverId);
      if (server === undefined && serverId !== undefined) return undefined;
      const action = { id: actions.length + 1, status: words.running };
      const fails = take(state, 'failedActions');
      actions.push(action);
      setTimeout(async () => {
        if (!fails) {
          await state.onAssigned(server);
          state.holder = server?.id;
        }
        action.status = fails ? words.failed : words.done;
      }, state.actionMs).unref();
      return [201, { action }];
    },
  };
}

export function hetznerStandIn(options: CloudOptions): StandIn<CloudState> {
  const cloud = createCloud(options, { running: 'running', done: 'success', failed: 'error' });
  const { state } = cloud;
  const refuse: Refuse = (status, code, message) => [status, { error: { code, message } }];
  const describe = ({ id, name, ipv4, ipv6, privateIp, network = 1, region = 'home' }: StandInServer) => ({
    id,
    name,
    public_net: { ipv4: ipv4 ? { ip: ipv4 } : null, ipv6: ipv6 ? { ip: ipv6 } : null },
    private_net: privateIp ? [{ network, ip: privateIp }] : [],
    location: { network_zone: region },
  });
  const handler = serve(state, refuse, hourlyLimit(3_600, 3_600), (call, query, body) => {
    const list = (key: string, all: readonly unknown[]): Reply => {
      const { items, next } = pageOf(all, query);
      return [200, { [key]: items, meta: { pagination: { next_page: next } } }];
    };
    const type = state.address.includes(':') ? 'ipv6' : 'ipv4';
    const ip = {
      id: 7,
      ip: state.address,
      type,
      server: state.holder ?? null,
      blocked: false,
      home_location: { network_zone: 'home' },
    };
    if (call === 'GET /servers') return list('servers', state.servers.map(describe));
    if (call === 'GET /floating_ips') return list('floating_ips', [ip]);
    if (call === 'GET /floating_ips/7') return [200, { floating_ip: ip }];
    if (call === 'GET /floating_ips/7/actions' && query.get('status') === 'running')
      return list('actions', cloud.running());
    if (call === `POST /floating_ips/7/actions/${body.server === undefined ? 'unassign' : 'assign'}`) {
      if (cloud.isLocked()) return refuse(423, 'locked', 'an action is running');
      return cloud.isTaken(body.server)
        ? refuse(422, 'floating_ip_assigned', 'already assigned')
        : cloud.start(body.server);
    }
    const action = cloud.findAction(call);
    const error = action?.status === 'error' ? { code: 'action_failed', message: 'Action failed' } : null;
    return action && [200, { action: { ...action, error } }];
  });
  return { state, handler };
}

export function digitalOceanStandIn(options: CloudOptions): StandIn<CloudState> {
  const cloud = createCloud(options, { running: 'in-progress', done: 'completed', failed: 'errored' });
  const { state } = cloud;
  const refuse: Refuse = (status, id, message) => [status, { id, message }];
  const link = (type: string, address?: string) => (address ? [{ type, ip_address: address }] : []);
  const describe = ({ id, name, ipv4, ipv6, privateIp, network = 1, region = 'home' }: StandInServer) => ({
    id,
    name,
    region: { slug: region },
    vpc_uuid: `vpc-${network}`,
    networks: { v4: [...link('private', privateIp), ...link('public', ipv4)], v6: link('public', ipv6) },
  });
  const handler = serve(state, refuse, hourlyLimit(5_000, 10), (call, query, body) => {
    const droplets = state.servers.map(describe);
    const isV6 = state.address.includes(':');
    const path = `/${isV6 ? 'reserved_ipv6' : 'reserved_ips'}/${state.address}`;
    if (call === 'GET /reserved_ips' || call === 'GET /reserved_ipv6') {
      const others = state.servers.flatMap((server) =>
        server.otherIp ? { ip: server.otherIp, droplet: describe(server) } : [],
      );
      const own = { ip: state.address, droplet: droplets.find(({ id }) => id === state.holder) ?? null };
      return [200, { [isV6 ? 'reserved_ipv6s' : 'reserved_ips']: [own, ...others], links: {} }];
    }
    if (call === 'GET /droplets') {
      const { items, next } = pageOf(droplets, query);
      return [200, { droplets: items, links: next ? { pages: { next: `/droplets?page=${next}` } } : {} }];
    }
    if (call === `GET ${path}`) {
      const ip = { ip: state.address, droplet: droplets.find(({ id }) => id === state.holder) ?? null };
      if (isV6) return [200, { reserved_ipv6: { ...ip, region_slug: 'home' } }];
      return [200, { reserved_ip: { ...ip, region: { slug: 'home' }, locked: cloud.running().length > 0 } }];
    }
    if (
      call === `POST ${path}/actions` &&
      body.type === (body.droplet_id === undefined ? 'unassign' : 'assign')
    ) {
      if (cloud.isLocked())
        return refuse(422, 'unprocessable_entity', 'Droplet already has a pending event.');
      if (cloud.isTaken(body.droplet_id))
        return refuse(422, 'unprocessable_entity', 'The IP is already assigned.');
      return cloud.start(body.droplet_id);
    }
    const action = cloud.findAction(call);
    return action && [200, { action }];
  });
  return { state, handler };
}

export function cloudflareStandIn(options: Pick<DnsState, 'zone'> & Partial<DnsState>): StandIn<DnsState> {
  const state: DnsState = { ...usualBehavior(), records: [], onAssigned: () => undefined, ...options };
  const refuse: Refuse = (status, code, message) => [
    status,
    { success: false, errors: [{ code, message }], result: null },
  ];
  const change = async (result: StandInRecord, records: readonly StandInRecord[]): Promise<Reply> => {
    if (take(state, 'failedActions')) return refuse(500, 1000, 'internal error');
    state.records = records;
    const ofName = records.filter(({ name, type }) => name === result.name && ['A', 'AAAA'].includes(type));
    await state.onAssigned(ofName.map(({ content }) => content));
    return [200, { success: true, errors: [], result }];
  };
  let created = 0;
  const route: Route = (call, query, body) => {
    const list = <Item extends { name: string }>(all: readonly Item[]): Reply => {
      const { items, pages } = pageOf(
        all.filter(({ name }) => name === (query.get('name') ?? name)),
        query,
      );
      return [200, { success: true, errors: [], result: items, result_info: { total_pages: pages } }];
    };
    if (call === 'GET /zones') return list([{ id: 'z1', name: state.zone }]);
    if (call === 'GET /zones/z1/dns_records') return list(state.records);
    if (call === 'POST /zones/z1/dns_records') {
      const record = { ...body, id: `new${++created}` } as StandInRecord;
      if (record.content.includes(':') !== (record.type === 'AAAA'))
        return refuse(400, 9005, 'invalid content');
      const exists = state.records.some(
        ({ name, content }) => name === record.name && content === record.content,
      );
      return exists ? refuse(400, 81058, 'the record exists') : change(record, [...state.records, record]);
    }
    const record = state.records.find(({ id }) => call === `DELETE /zones/z1/dns_records/${id}`);
    return record
      ? change(
          record,
          state.records.filter((one) => one !== record),
        )
      : refuse(404, 81044, 'no such record');
  };
  return { state, handler: serve(state, refuse, () => ({ 'retry-after': 10 }), route) };
}
