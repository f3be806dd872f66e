import type { BackendItem } from '../../../../lib/domain/assignment.ts';
import { type AddressBlock6, parseAddress6 } from '../../../../lib/network/ip-address.ts';
import { TASK_LISTS } from './answers.ts';
import {
  type AddressOwner,
  aliasKey,
  type IndexedNetwork,
  type NetworkStateIndex,
  namesOf,
} from './name-index.ts';

const ITEMS_AT_ONCE = 250;

function serviceOf(item: AddressOwner): string {
  return item.kind === 'backend' ? item.serviceId : item.id;
}

/**
 * Returns all names whose answers can depend on these items, for clients on these networks. The items may have left the
 * index. Names are in lower case, and also in the spelling of each service and container that has them.
 */
export function* namesAffectedBy(
  index: NetworkStateIndex,
  networks: readonly IndexedNetwork[],
  items: readonly AddressOwner[],
): Iterable<string> {
  const balancers = items.filter((item) => item.kind === 'balancer');
  const seen = new Set<string>();
  for (let start = 0; start < items.length; start += ITEMS_AT_ONCE) {
    const part = items.slice(start, start + ITEMS_AT_ONCE);
    // Only its tasks show in which zones a removed service without a VIP had its name.
    const serviceIds = new Set(part.map(serviceOf));
    for (const name of namesOfPart(index, networks, [
      ...part,
      ...balancers.filter(({ id }) => serviceIds.has(id)),
    ])) {
      if (!seen.has(name)) yield name;
      seen.add(name);
    }
  }
}

function namesOfPart(
  index: NetworkStateIndex,
  networks: readonly IndexedNetwork[],
  items: readonly AddressOwner[],
): ReadonlySet<string> {
  const ids = new Set(networks.map(({ item }) => item.id));
  const isVisible = ({ networkId }: { readonly networkId: string }) => ids.has(networkId);
  const aliasesOf = ({ attachments }: BackendItem) =>
    attachments.filter(isVisible).flatMap(({ aliases }) => aliases);
  const visibleAddresses = (item: AddressOwner) =>
    [...(item.kind === 'backend' ? item.attachments : item.vips)].filter(isVisible);
  const isInZone = (item: AddressOwner) => visibleAddresses(item).length > 0;
  const tasksOf = (id: string) => [...(index.tasks.get(id)?.values() ?? [])];
  const visible = items.filter(isInZone);
  const serviceIds = new Set(visible.map(serviceOf));
  // A task on other networks also counts for the name of its service.
  for (const id of new Set(items.map(serviceOf))) if (tasksOf(id).some(isInZone)) serviceIds.add(id);
  serviceIds.delete('');
  const backends = visible.filter((item) => item.kind === 'backend');
  const balancers = items.filter((item) => item.kind === 'balancer').filter(({ id }) => serviceIds.has(id));
  const ofServices = new Set([
    ...balancers.map(({ name }) => name),
    ...backends.flatMap(aliasesOf),
    ...[...serviceIds].flatMap((id) => index.servicesById.get(id)?.name ?? []),
    ...[...serviceIds].flatMap(tasksOf).flatMap(aliasesOf),
  ]);
  const ofContainers = backends.flatMap((item) => [
    ...namesOf(item),
    item.taskName,
    item.hostname ?? item.id,
  ]);
  const prefixes = ['', ...[...TASK_LISTS.keys()].map((label) => `${label}.`)];
  const suffixes = ['', ...networks.map(({ name }) => `.${name}`)];
  const plain = [
    ...spellingsOf(index, [...ofServices]).flatMap((name) => prefixes.map((prefix) => prefix + name)),
    ...spellingsOf(index, ofContainers),
  ];
  const names = plain.flatMap((name) => suffixes.map((suffix) => name + suffix));
  // The reverse name of a task is its host name only as long as nothing else has that name.
  const hostnames = new Set(
    names.flatMap((name) =>
      suffixes
        .filter((suffix) => name.endsWith(suffix))
        .map(({ length }) => name.slice(0, name.length - length)),
    ),
  );
  const namesakes = [...hostnames].flatMap((name) =>
    [...ids].flatMap((id) => index.singleContainers.get(aliasKey(id, name)) ?? []),
  );
  return new Set([...names, ...[...visible, ...namesakes].flatMap(visibleAddresses).flatMap(reverseNames)]);
}

function spellingsOf(index: NetworkStateIndex, names: readonly string[]): readonly string[] {
  const spellings = new Set(names);
  for (const lower of new Set(names.map((name) => name.toLowerCase()))) {
    spellings.add(lower);
    for (const { name } of index.services.get(lower) ?? []) spellings.add(name);
    for (const { taskName } of index.backends.get(lower) ?? []) spellings.add(taskName);
  }
  return [...spellings];
}

function reverseNames(holder: { readonly address: string; readonly address6?: string }): readonly string[] {
  const first = holder.address6 === undefined ? undefined : parseAddress6(holder.address6);
  return [
    `${holder.address.split('.').reverse().join('.')}.${IPV4.domain}`,
    ...(first === undefined ? [] : domainsOfBlock({ first, prefixLength: IPV6.bits }, IPV6)),
  ];
}

const IPV4 = { bits: 32, labelBits: 8, radix: 10, domain: 'in-addr.arpa' };
const IPV6 = { bits: 128, labelBits: 4, radix: 16, domain: 'ip6.arpa' };

/** Returns the domains that contain the reverse names of a network, and no others. */
export function reverseDomainsOf({ blocks, blocks6 }: IndexedNetwork): readonly string[] {
  return [
    ...blocks.flatMap((block) => domainsOfBlock({ ...block, first: BigInt(block.first) }, IPV4)),
    ...blocks6.flatMap((block) => domainsOfBlock(block, IPV6)),
  ];
}

function domainsOfBlock({ first, prefixLength }: AddressBlock6, family: typeof IPV4): readonly string[] {
  const { bits, labelBits, radix, domain } = family;
  const length = Math.ceil(prefixLength / labelBits);
  const start = first >> BigInt(bits - length * labelBits);
  return Array.from({ length: 2 ** (length * labelBits - prefixLength) }, (_, offset) => {
    const labels = Array.from({ length }, (_, place) =>
      BigInt.asUintN(labelBits, (start + BigInt(offset)) >> BigInt(place * labelBits)).toString(radix),
    );
    return [...labels, domain].join('.');
  });
}
