import { type BackendItem, type BalancerItem, PRESENCES } from '../../../../lib/domain/assignment.ts';
import { isCutOff } from '../../../../lib/ingress/cut-off.ts';
import { formatAddress, formatAddress6, parseAddress } from '../../../../lib/network/ip-address.ts';
import type { Home } from './homes.ts';
import { aliasKey, type IndexedNetwork, type NetworkStateIndex, networkOfAddress } from './name-index.ts';

/** A VIP outlives its tasks, but the address of a task may be gone a second later. */
export const VIP_TTL_SECONDS = 5;
export const TASK_TTL_SECONDS = 1;

type TaskFilter = (task: BackendItem) => boolean;

/** The labels that list tasks, if the name of a service follows. */
export const TASK_LISTS: ReadonlyMap<string, TaskFilter> = new Map([
  ['tasks', isReady],
  ['all-tasks', mayRun],
]);

export interface AnswerRecord {
  readonly type: 'A' | 'AAAA' | 'PTR';
  readonly ttl: number;
  readonly data: string;
}

interface Answer {
  /** A name can exist without records. */
  readonly records: readonly AnswerRecord[];
  /** Lists of tasks rotate, to spread the load of clients that always use the first address. */
  readonly rotates: boolean;
}

/** The names that one client can resolve. */
interface Scope {
  readonly index: NetworkStateIndex;
  /** The client's networks in the order of its attachments, except the ingress network, which has no names. */
  readonly networks: readonly IndexedNetwork[];
  /** The name as the client spelled it. */
  readonly asked: string;
  readonly home: Home | undefined;
  /** Reports whether a service and its tasks count in this search. */
  readonly admits: (serviceId: string) => boolean;
}

interface NamedAddress {
  readonly address: string;
  readonly address6?: string | undefined;
}

interface NamedAddresses {
  readonly addresses: readonly NamedAddress[];
  readonly ttl: number;
  readonly rotates?: boolean;
}

/**
 * Resolves a name for the clients on these networks; null if it is unknown. Names are case-insensitive and may end with
 * `.<network>`. A name can be:
 * - a service or an alias, which resolves to the VIP, or to the ready tasks if there is no VIP;
 * - `tasks.` or `all-tasks.` followed by a service or an alias;
 * - the name, host name, ID or short ID of a task or container.
 */
export function recordsOfName(
  index: NetworkStateIndex,
  networks: readonly IndexedNetwork[],
  asked: string,
  home?: Home,
): Answer | null {
  const scope = { index, networks, asked, home, admits: () => true };
  const name = asked.toLowerCase();
  const address = addressOfReverseName(name);
  if (address !== null) {
    const data = nameOfAddress(scope, address);
    return data === null ? null : { records: [{ type: 'PTR', ttl: TASK_TTL_SECONDS, data }], rotates: false };
  }
  const found = lookUp(scope, name);
  return found && { records: recordsOf(found), rotates: found.rotates ?? false };
}

/** Resolves the aliases of `--link NAME:ALIAS`: names that one container uses for others in a shared network. */
export function linkedRecords(
  index: NetworkStateIndex,
  owner: BackendItem,
): ReadonlyMap<string, readonly AnswerRecord[]> {
  const pairs = (owner.links ?? []).map((link) => link.toLowerCase().split(':'));
  const records = new Map<string, readonly AnswerRecord[]>();
  for (const [, alias = ''] of pairs) {
    const linked = pairs
      .filter((pair) => pair[1] === alias)
      .flatMap(([name = '']) => index.backends.get(name) ?? []);
    const candidates = linked.flatMap(({ attachments }) => attachments);
    const addresses = owner.attachments.flatMap((attachment) =>
      candidates.filter(({ networkId }) => networkId === attachment.networkId),
    );
    if (addresses.length > 0) records.set(alias, recordsOf({ addresses, ttl: TASK_TTL_SECONDS }));
  }
  return records;
}

/** Returns the networks of the task with this address. */
export function networksOf(index: NetworkStateIndex, client: string): readonly IndexedNetwork[] {
  for (const owner of index.owners.get(client) ?? []) {
    if (owner.kind !== 'backend') continue;
    return owner.attachments.flatMap(({ networkId }) => index.networks.get(networkId) ?? []);
  }
  return [];
}

/**
 * Reports whether the client has only internal networks. Its questions are not forwarded, because it could send data
 * out with them. A task whose attachments are not in the network state yet is judged by its address.
 */
export function isIsolated(
  index: NetworkStateIndex,
  client: string,
  attached: readonly IndexedNetwork[],
): boolean {
  if (attached.length === 0) return networkOfAddress(index, client)?.item.internal ?? false;
  const networks = attached.map(({ item }) => item);
  const task = index.owners.get(client)?.find((owner) => owner.kind === 'backend');
  const balancer = task && index.servicesById.get(task.serviceId);
  return networks.every(({ internal }) => internal) || isCutOff(balancer, networks);
}

function recordsOf({ addresses, ttl }: NamedAddresses): readonly AnswerRecord[] {
  const records: AnswerRecord[] = [];
  for (const { address, address6 } of addresses) {
    records.push({ type: 'A', ttl, data: address });
    if (address6 !== undefined) records.push({ type: 'AAAA', ttl, data: address6 });
  }
  return records;
}

/**
 * Searches the client's stack first. A name of that stack never leads to another stack, and to what has no stack only if
 * the stack has it on no network of the client.
 */
function lookUp(scope: Scope, name: string): NamedAddresses | null {
  const search = (part: Scope) => addressesOfName(part, name) ?? scopedAddresses(part, name);
  const { home } = scope;
  if (home === undefined) return search(scope);
  const own = search({ ...scope, admits: (id) => home.serviceIds.has(id) });
  if (own !== null) return own;
  const [label = ''] = name.split('.', 1);
  const meanings = TASK_LISTS.has(label) ? [name, name.slice(label.length + 1)] : [name];
  const claimed = meanings.filter((one) => home.names.has(one));
  if (claimed.length === 0) return search(scope);
  const isInReach = scope.networks.some(({ name: network }) =>
    claimed.some((one) => one.endsWith(`.${network}`) || home.names.has(`${one}.${network}`)),
  );
  return isInReach ? null : search({ ...scope, admits: (id) => hasNoStack(scope.index, id) });
}

/** A single container has no service. A task that outlives its service may be of any stack. */
function hasNoStack({ servicesById }: NetworkStateIndex, serviceId: string): boolean {
  const service = servicesById.get(serviceId);
  return service === undefined ? serviceId === '' : service.stack === undefined;
}

/** Resolves `name.network` for each network of the client. Names of networks may contain dots. */
function scopedAddresses(scope: Scope, name: string): NamedAddresses | null {
  for (const network of scope.networks) {
    const suffix = `.${network.name}`;
    if (!name.endsWith(suffix)) continue;
    const found = addressesOfName({ ...scope, networks: [network] }, name.slice(0, -suffix.length));
    if (found !== null) return found;
  }
  return null;
}

function addressesOfName(scope: Scope, name: string): NamedAddresses | null {
  const service = serviceNamed(scope, name);
  if (service !== null) return serviceAddresses(scope, service, name);
  const [label = ''] = name.split('.', 1);
  const isListed = TASK_LISTS.get(label);
  if (isListed !== undefined) {
    const tasks = tasksOfName(scope, name.slice(label.length + 1), isListed);
    if (tasks !== null) return tasks;
  }
  const backends = sameSpellingFirst(scope, scope.index.backends.get(name), ({ taskName }) => taskName);
  for (const backend of backends.filter(({ serviceId }) => scope.admits(serviceId))) {
    const addresses = inClientNetworks(scope, backend.attachments);
    if (addresses.length > 0) return { addresses, ttl: TASK_TTL_SECONDS };
  }
  return aliasAddresses(scope, name);
}

/** Returns tasks of a service, or of all services with this alias. */
function tasksOfName(scope: Scope, name: string, isListed: TaskFilter): NamedAddresses | null {
  const service = serviceNamed(scope, name);
  if (service !== null) return listedTasks(scope, service.id, isListed);
  for (const network of scope.networks) {
    const services = servicesWithAlias(scope, network, name);
    if (services.length === 0) continue;
    const networkScope = { ...scope, networks: [network] };
    return {
      addresses: services.flatMap((id) => listedTasks(networkScope, id, isListed).addresses),
      ttl: TASK_TTL_SECONDS,
      rotates: true,
    };
  }
  return null;
}

function servicesWithAlias(
  { index, admits }: Scope,
  network: IndexedNetwork,
  alias: string,
): readonly string[] {
  return [...(index.aliasServices.get(aliasKey(network.item.id, alias))?.keys() ?? [])].filter(admits);
}

/** Puts names with the spelling of the question first. Names of containers may differ only in letter case. */
function sameSpellingFirst<Item>(
  { asked }: Scope,
  items: readonly Item[] = [],
  nameOf: (item: Item) => string,
): readonly Item[] {
  const isNamed = (item: Item): boolean => asked.includes(nameOf(item));
  return items.length < 2 ? items : [...items.filter(isNamed), ...items.filter((item) => !isNamed(item))];
}

function serviceNamed(scope: Scope, name: string): BalancerItem | null {
  for (const service of sameSpellingFirst(scope, scope.index.services.get(name), (item) => item.name)) {
    if (!scope.admits(service.id)) continue;
    if (inClientNetworks(scope, service.vips).length > 0) return service;
    for (const task of scope.index.tasks.get(service.id)?.values() ?? []) {
      if (inClientNetworks(scope, task.attachments).length > 0) return service;
    }
  }
  return null;
}

function serviceAddresses(scope: Scope, service: BalancerItem, name: string): NamedAddresses {
  const addresses = service.mode === 'vip' ? inClientNetworks(scope, service.vips) : [];
  if (addresses.length > 0) return { addresses, ttl: VIP_TTL_SECONDS };
  // Without a VIP, the name of the service can also be the host name of its task.
  const tasks = [...(scope.index.tasks.get(service.id)?.values() ?? [])];
  const named = tasks.filter(({ ready, hostname }) => ready || hostname?.toLowerCase() === name);
  return taskAddresses(scope, holdersAmong(named));
}

function listedTasks(scope: Scope, serviceId: string, isListed: TaskFilter): NamedAddresses {
  return taskAddresses(scope, [...(scope.index.tasks.get(serviceId)?.values() ?? [])].filter(isListed));
}

function taskAddresses(scope: Scope, backends: readonly BackendItem[]): NamedAddresses {
  const addresses = backends.flatMap(({ attachments }) => inClientNetworks(scope, attachments));
  return { addresses, ttl: TASK_TTL_SECONDS, rotates: true };
}

/** An alias of a task resolves to its whole service; any other alias resolves to a single container. */
function aliasAddresses(scope: Scope, name: string): NamedAddresses | null {
  for (const network of scope.networks) {
    const networkScope = { ...scope, networks: [network] };
    const services = servicesWithAlias(scope, network, name);
    const all = scope.index.singleContainers.get(aliasKey(network.item.id, name)) ?? [];
    const named = all.filter(({ serviceId }) => scope.admits(serviceId));
    // The alias of a service wins against the host name of a task.
    const containers = services.length === 0 ? named : named.filter(({ serviceId }) => serviceId === '');
    if (services.length === 0 && containers.length === 0) continue;
    const found = services.map((id): NamedAddresses => {
      const service = scope.index.servicesById.get(id);
      return service === undefined
        ? listedTasks(networkScope, id, isReady)
        : serviceAddresses(networkScope, service, name);
    });
    if (containers.length > 0) found.push(taskAddresses(networkScope, holdersAmong(containers)));
    return {
      addresses: found.flatMap(({ addresses }) => addresses),
      ttl: Math.min(VIP_TTL_SECONDS, ...found.map(({ ttl }) => ttl)),
      rotates: found.some(({ rotates }) => rotates),
    };
  }
  return null;
}

/** Returns the attachments or VIPs that are in the client's networks, in the order of these networks. */
function inClientNetworks<T extends { readonly networkId: string }>(
  scope: Scope,
  candidates: readonly T[],
): readonly T[] {
  return scope.networks.flatMap(({ item }) => candidates.filter(({ networkId }) => networkId === item.id));
}

function nameOfAddress(scope: Scope, address: string): string | null {
  for (const owner of scope.index.owners.get(address) ?? []) {
    const candidates = owner.kind === 'backend' ? owner.attachments : owner.vips;
    const match = inClientNetworks(scope, candidates).find((candidate) =>
      [candidate.address, candidate.address6].includes(address),
    );
    const network = match && scope.index.networks.get(match.networkId);
    if (network === undefined) continue;
    const suffix = `.${network.item.name}`;
    if (owner.kind !== 'backend') return `${owner.name}${suffix}`;
    const { hostname, hostnameSlot, taskName } = owner;
    const names =
      hostname === undefined || hostnameSlot === undefined ? [] : [hostname, `${hostname}${suffix}`];
    return names.find((name) => leadsOnlyTo(scope, name.toLowerCase(), address)) ?? `${taskName}${suffix}`;
  }
  return null;
}

/** Programs that admit peers by their names look up the reverse name again. */
function leadsOnlyTo(scope: Scope, name: string, address: string): boolean {
  const [found, ...others] = lookUp(scope, name)?.addresses ?? [];
  return others.length === 0 && [found?.address, found?.address6].includes(address);
}

const SUFFIX = '.in-addr.arpa';
const SUFFIX6 = '.ip6.arpa';
/** The number of labels before `SUFFIX6`. Each contains four bits of the address. */
const LABELS6 = 32;

/** Returns the address in a name such as `2.1.0.10.in-addr.arpa`, in lower case; null for all other names. */
function addressOfReverseName(name: string): string | null {
  if (name.endsWith(SUFFIX)) {
    const value = parseAddress(name.slice(0, -SUFFIX.length).split('.').reverse().join('.'));
    return value === undefined ? null : formatAddress(value);
  }
  if (!name.endsWith(SUFFIX6)) return null;
  const labels = name.slice(0, -SUFFIX6.length).split('.').reverse();
  if (labels.length !== LABELS6 || !labels.every((label) => /^[0-9a-f]$/.test(label))) return null;
  return formatAddress6(BigInt(`0x${labels.join('')}`));
}

function isReady({ ready }: BackendItem): boolean {
  return ready;
}

function mayRun({ presence }: BackendItem): boolean {
  return presence !== 'waiting' && presence !== 'abandoned';
}

function rankOf({ presence = 'started' }: BackendItem): number {
  return PRESENCES.indexOf(presence);
}

/**
 * Returns which of the containers with the same name it stands for: the ready ones. If there are none and the name
 * belongs to one slot, it stands for the task that runs there, because members need each other to become ready.
 */
function holdersAmong(named: readonly BackendItem[]): readonly BackendItem[] {
  const ready = named.filter(isReady);
  if (ready.length > 0) return ready;
  const [first] = [...named].sort((left, right) => rankOf(left) - rankOf(right));
  if (first?.hostnameSlot === undefined) return [];
  const isShared = named.some(
    ({ serviceId, hostnameSlot, presence }) =>
      presence !== 'abandoned' && (serviceId !== first.serviceId || hostnameSlot !== first.hostnameSlot),
  );
  return isShared ? [] : [first];
}
