import type { BackendItem, NetworkState } from '../../../../lib/domain/assignment.ts';
import { listDifference } from '../../../../lib/lists.ts';
import { formatBlock } from '../../../../lib/network/ip-address.ts';
import {
  type AnswerRecord,
  isIsolated,
  linkedRecords,
  networksOf,
  recordsOfName,
  TASK_LISTS,
} from './answers.ts';
import { createHomeFinder, type Home } from './homes.ts';
import {
  type AddressOwner,
  createNetworkStateIndexer,
  type IndexedNetwork,
  type NetworkStateIndex,
} from './name-index.ts';
import type { Resolver, Upstreams } from './resolvers.ts';
import { namesAffectedBy, reverseDomainsOf } from './zone-names.ts';

/** Values by their keys, as ../README.md describes them. Null removes a key. */
export type TableChange = Map<string, string | null>;

export interface TableInput {
  readonly networkState: NetworkState;
  /** Only the containers of this node ask its server. Without an ID, all count. */
  readonly nodeId: string;
  readonly upstreams: Upstreams;
}

/** The names that all clients with the same networks and stack share. */
interface Zone {
  readonly id: string;
  readonly networks: readonly IndexedNetwork[];
  readonly home: Home | undefined;
}

/** A calculation that yields whenever it has done much work. It has to end before the next one begins. */
export type Steps<Result> = Generator<void, Result, void>;

const NAMES_PER_STEP = 2_000;
const ABSENT = 'absent';
const REVERSE_ZONE = 'reverse';
const NODE_ZONE = 'node';

/** Returns a function that gives the whole table at its first call, and afterwards what has changed. */
export function createTablePlanner(homesIn = createHomeFinder()): (input: TableInput) => Steps<TableChange> {
  const indexOf = createNetworkStateIndexer();
  let before: NetworkState = { peers: [], networks: [], balancers: [], backends: [] };
  let zonesBefore = new Map<string, Zone>();
  let clientsBefore: TableChange = new Map();
  let zoneCount = 0;
  return function* (input) {
    const { balancers, backends } = input.networkState;
    const index = indexOf(input.networkState);
    const zones = new Map<string, Zone>();
    const homeOf = homesIn(input.networkState);
    const clients = clientEntries(index, input, (networks, client) => {
      const home = client && homeOf(client);
      const key = JSON.stringify([home?.id, networks.map(({ item }) => [item.id, item.name])]);
      const zone = zones.get(key) ?? zonesBefore.get(key) ?? { id: String(++zoneCount), networks, home };
      zones.set(key, zone);
      return zone;
    });
    const change = new Map([...clients].filter(([key, value]) => clientsBefore.get(key) !== value));
    for (const key of clientsBefore.keys()) if (!clients.has(key)) change.set(key, null);
    const services = changedItems(before.balancers, balancers);
    // Whether a task may have a name that a stack has too depends on its service.
    const stackless = services.filter((one) => one.kind === 'balancer' && one.stack === undefined);
    const changed = [
      ...services,
      ...stackless.flatMap(({ id }) => [...(index.tasks.get(id)?.values() ?? [])]),
      ...changedItems(before.backends, backends),
    ];
    let nameCount = 0;
    for (const [key, zone] of zones) {
      const isNew = !zonesBefore.has(key);
      const names = namesAffectedBy(index, zone.networks, isNew ? [...balancers, ...backends] : changed);
      for (const name of names) {
        if (++nameCount % NAMES_PER_STEP === 0) yield;
        if (!isWord(name)) continue;
        const answer = answerOf(index, zone, name);
        if (answer !== null || !isNew) change.set(`name ${zone.id} ${name}`, answer);
      }
    }
    [before, zonesBefore, clientsBefore] = [input.networkState, zones, clients];
    return change;
  };
}

/** The items of standalone containers are new objects in every state, so the content decides. */
function changedItems(
  before: readonly AddressOwner[],
  after: readonly AddressOwner[],
): readonly AddressOwner[] {
  const { removed, added } = listDifference(before, after);
  const without = (items: readonly AddressOwner[], others: readonly AddressOwner[]) => {
    const texts = new Set(items.length === 0 ? [] : others.map((item) => JSON.stringify(item)));
    return texts.size === 0 ? items : items.filter((item) => !texts.has(JSON.stringify(item)));
  };
  return [...without(removed, added), ...without(added, removed)];
}

/** Returns everything but the names in networks: the zones of each client, and what happens to unknown names. */
function clientEntries(
  index: NetworkStateIndex,
  { networkState, nodeId, upstreams }: TableInput,
  zoneOf: (networks: readonly IndexedNetwork[], client: BackendItem | undefined) => Zone,
): TableChange {
  const entries = nodeResolverEntries(upstreams);
  entries.set('client 0.0.0.0/0', `${REVERSE_ZONE} ${NODE_ZONE}`);
  for (const network of index.networks.values()) {
    for (const domain of reverseDomainsOf(network))
      entries.set(`name ${REVERSE_ZONE} ${domain}`, ABSENT).set(`below ${REVERSE_ZONE} ${domain}`, ABSENT);
    if (!network.item.internal) continue;
    for (const block of network.blocks) entries.set(`client ${formatBlock(block)}`, REVERSE_ZONE);
  }
  const local = networkState.backends.filter((backend) => nodeId === '' || backend.nodeId === nodeId);
  const owners = new Map(
    local.flatMap((item) => item.attachments.map(({ address }) => [address, item] as const)),
  );
  for (const client of new Set([...owners.keys(), ...upstreams.ofClients.keys()])) {
    const attached = networksOf(index, client);
    const zone = zoneOf(
      attached.filter(({ item }) => !item.ingress),
      owners.get(client),
    );
    for (const key of clusterOnlyKeys(zone)) entries.set(key, ABSENT);
    const zones = [zone.id, REVERSE_ZONE];
    const links = linkAnswers(index, owners.get(client));
    for (const [alias, answer] of links) entries.set(`name links-${client} ${alias}`, answer);
    if (links.size > 0) zones.unshift(`links-${client}`);
    const own = upstreams.ofClients.get(client);
    if (own !== undefined) entries.set(`forward ${client}`, resolversText(own));
    if (!isIsolated(index, client, attached)) zones.push(own === undefined ? NODE_ZONE : client);
    entries.set(`client ${client}/32`, zones.join(' '));
  }
  return entries;
}

/** Returns the only part of the table that needs no network state. */
export function nodeResolverEntries({ ofNode }: Upstreams): TableChange {
  return new Map([[`forward ${NODE_ZONE}`, resolversText(ofNode)]]);
}

/**
 * Returns the keys for names that cannot exist outside the cluster, because their last label contains `_`. Names in a
 * stack do, and top-level domains never. A network name without `_`, such as `dev`, could also be a domain.
 */
function clusterOnlyKeys({ id, networks }: Zone): readonly string[] {
  if (networks.length === 0) return [];
  const domains = networks.filter(({ name }) => isWord(name) && name.includes('_') && !name.includes('.'));
  return [
    ...[...TASK_LISTS.keys()].map((label) => `before-underscore ${id} ${label}`),
    ...domains.map(({ name }) => `below ${id} ${name}`),
  ];
}

function linkAnswers(index: NetworkStateIndex, owner: BackendItem | undefined): ReadonlyMap<string, string> {
  const links = owner === undefined ? [] : [...linkedRecords(index, owner)];
  return new Map(
    links
      .filter(([alias]) => isWord(alias))
      .map(([alias, records]) => [alias, `fixed${recordsText(records)}`]),
  );
}

/** A spelling with capitals only has an entry if it has an answer of its own. */
function answerOf(index: NetworkStateIndex, zone: Zone, name: string): string | null {
  const found = recordsOfName(index, zone.networks, name, zone.home);
  if (found === null) return null;
  const answer = `${found.rotates ? 'rotating' : 'fixed'}${recordsText(found.records)}`;
  const lower = name.toLowerCase();
  return lower !== name && answer === answerOf(index, zone, lower) ? null : answer;
}

function recordsText(records: readonly AnswerRecord[]): string {
  return records.map(({ type, ttl, data }) => (isWord(data) ? ` ${type} ${ttl} ${data}` : '')).join('');
}

function resolversText(resolvers: readonly Resolver[]): string {
  return resolvers.flatMap(({ address, port }) => (isWord(address) ? [address, port] : [])).join(' ');
}

/** Users choose names, which must not become further words or lines of the table. `?` is reserved by the server. */
function isWord(text: string): boolean {
  return /^[!->@-~]{1,255}$/.test(text);
}

export function changeText(change: TableChange): string {
  return `${[...change].map(([key, value]) => (value === null ? key : `${key}\t${value}`)).join('\n')}\n\n`;
}

/** Leaves out a change that was not written to its end. */
export function parseTable(text: string): TableChange {
  const table: TableChange = new Map();
  for (const line of text.slice(0, text.lastIndexOf('\n\n') + 1).split('\n')) {
    const [key = '', value] = line.split('\t');
    if (value === undefined) table.delete(key);
    else table.set(key, value);
  }
  return table;
}
