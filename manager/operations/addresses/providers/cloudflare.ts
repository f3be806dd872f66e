import { isIPv6 } from 'node:net';
import { domainToASCII } from 'node:url';
import { failedPrecondition, invalidArgument } from '../../../../lib/errors.ts';
import type { ProviderNode, ProviderRequest } from '../run-provider.ts';
import { type Api, type ApiDescription, ApiError, openApi, type ProviderState } from './api.ts';
import { canonicalAddress } from './match-servers.ts';

interface DnsRecord {
  readonly id: string;
  readonly name: string;
  readonly type: string;
  readonly content: string;
  readonly proxied?: boolean;
}

interface Envelope {
  readonly errors?: readonly { readonly code: number; readonly message: string }[];
  readonly result_info?: { readonly total_pages?: number };
}

const CLOUDFLARE: ApiDescription<Envelope> = {
  name: 'Cloudflare',
  endpoint: 'https://api.cloudflare.com/client/v4',
  options: ['proxied', 'ttl'],
  tokenRights: 'the permissions "Zone: Read" and "DNS: Edit" for the zone',
  pageSize: 50,
  hasNextPage: (body, page) => page < (body.result_info?.total_pages ?? 0),
  refusalOf: (body) => body.errors?.[0],
  // It counts calls over five minutes.
  waitS: () => 300,
};

const AUTOMATIC_TTL = 1;
const RECORD_EXISTS = ['81057', '81058'];
const RECORD_IS_GONE = ['81044'];

function readSettings({ address, options }: ProviderRequest) {
  const name = address.toLowerCase().replace(/\.$/, '');
  if (!/^(\*\.)?([\w-]{1,63}\.)+[a-z][a-z\d-]+$/.test(name)) {
    throw invalidArgument(`cloudflare needs a DNS name such as www.example.com, not "${address}"`);
  }
  const { ttl = '60', proxied } = options;
  const ttlS = Number(ttl);
  if (!/^\d+$/.test(ttl) || (ttlS !== AUTOMATIC_TTL && (ttlS < 60 || ttlS > 86_400))) {
    throw invalidArgument(`the option ttl must be 60 to 86400 seconds, or 1 for automatic, not "${ttl}"`);
  }
  if (proxied !== undefined && proxied !== 'true' && proxied !== 'false') {
    throw invalidArgument(`the option proxied must be true or false, not "${proxied}"`);
  }
  return { name, ttlS, isProxied: proxied === undefined ? undefined : proxied === 'true' };
}

/** The API may return an international name in Unicode. */
function hasName(named: { readonly name: string }, name: string): boolean {
  return domainToASCII(named.name) === name;
}

/** Returns the ID of the closest active zone. Records in any other would reach no visitor. */
async function findZone(api: Api, name: string): Promise<string> {
  for (let rest = name.replace(/^\*\./, ''); rest.includes('.'); rest = rest.slice(rest.indexOf('.') + 1)) {
    const zones = await api.list<{ id: string; name: string }>('/zones', 'result', {
      name: rest,
      status: 'active',
    });
    const zone = zones.find((one) => hasName(one, rest));
    if (zone !== undefined) return zone.id;
  }
  throw failedPrecondition(`the token sees no active zone for ${name} at Cloudflare`, {
    help: `use a token with ${CLOUDFLARE.tokenRights}`,
  });
}

async function readRecords(api: Api, path: string, name: string): Promise<readonly DnsRecord[]> {
  const records = (await api.list<DnsRecord>(path, 'result', { name })).filter((record) =>
    hasName(record, name),
  );
  const alias = records.find(({ type }) => type === 'CNAME');
  if (alias !== undefined) {
    throw failedPrecondition(`${name} is a CNAME for ${alias.content}, so it cannot have A or AAAA records`, {
      help: 'remove the CNAME at Cloudflare, or use another name',
    });
  }
  return records
    .filter(({ type }) => type === 'A' || type === 'AAAA')
    .map((record) => ({ ...record, content: canonicalAddress(record.content) }));
}

function addressesOf(nodes: readonly ProviderNode[]): readonly string[] {
  return [...new Set(nodes.flatMap((node) => node.publicAddresses.map(canonicalAddress)))];
}

function stateOf(records: readonly DnsRecord[], { nodes, wanted }: ProviderRequest): ProviderState {
  const published = records.map(({ content }) => content);
  const isWithin = (node: ProviderNode, all: readonly string[]) =>
    addressesOf([node]).every((own) => all.includes(own));
  const present = nodes.filter((node) => node.publicAddresses.length > 0 && isWithin(node, published));
  // A node that only shares the addresses of wanted nodes has no record that could be removed.
  const needed = addressesOf(present.filter(({ id }) => wanted.includes(id)));
  const assigned = present.filter((node) => wanted.includes(node.id) || !isWithin(node, needed));
  const explained = addressesOf(assigned);
  const unusable = nodes.filter((node) => node.publicAddresses.length === 0);
  return {
    assigned: assigned.map(({ id }) => id),
    foreign: published.filter((address) => !explained.includes(address)),
    unusable: Object.fromEntries(unusable.map(({ id }) => [id, 'it has no public address'])),
  };
}

/** A late call of an earlier attempt may have made the same change. */
function ignore(codes: readonly string[]): (error: unknown) => void {
  return (error) => {
    if (!(error instanceof ApiError && codes.includes(error.providerCode))) throw error;
  };
}

export async function runCloudflare(request: ProviderRequest): Promise<ProviderState> {
  const { name, ttlS, isProxied } = readSettings(request);
  const api = openApi(CLOUDFLARE, request);
  const path = `/zones/${await findZone(api, name)}/dns_records`;
  const before = await readRecords(api, path, name);
  if (request.operation === 'status') return stateOf(before, request);

  const wanted = addressesOf(request.nodes.filter(({ id }) => request.wanted.includes(id)));
  if (wanted.length === 0) {
    throw failedPrecondition(
      `the records of ${name} stay as they are, because no chosen node has a public address`,
    );
  }
  const missingIn = (records: readonly DnsRecord[]) =>
    wanted.filter((own) => !records.some((one) => one.content === own));
  const surplusIn = (records: readonly DnsRecord[]) =>
    records.filter(({ content }) => !wanted.includes(content));
  const unconfirmed = () =>
    failedPrecondition(`Cloudflare does not show the records that were set for ${name}`, {
      help: 'check whether another program changes them',
    });
  const proxied = isProxied ?? before.some((record) => record.proxied);
  const failures: unknown[] = [];
  for (const content of missingIn(before)) {
    const record = {
      type: isIPv6(content) ? 'AAAA' : 'A',
      name,
      content,
      proxied,
      ttl: proxied ? AUTOMATIC_TTL : ttlS,
    };
    await api
      .call('POST', path, 'result', record)
      .catch(ignore(RECORD_EXISTS))
      .catch((error: unknown) => failures.push(error));
    if (failures.length > 0) break;
  }
  const extended = await readRecords(api, path, name);
  // The record of a lost node goes as long as a good one stays.
  if (missingIn(extended).length === wanted.length) throw failures[0] ?? unconfirmed();
  for (const { id } of surplusIn(extended)) {
    await api.call('DELETE', `${path}/${id}`, 'result').catch(ignore(RECORD_IS_GONE));
  }
  const after = await readRecords(api, path, name);
  if (missingIn(after).length > 0 || surplusIn(after).length > 0) throw failures[0] ?? unconfirmed();
  return stateOf(after, request);
}
