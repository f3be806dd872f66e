import { newObject } from '../../../lib/domain/new-object.ts';
import { isTerminal, type Network, type NetworkSpec } from '../../../lib/domain/objects.ts';
import { taskName } from '../../../lib/identifiers.ts';
import {
  blockContains,
  formatBlock,
  parseAddress,
  usableOfNetwork,
} from '../../../lib/network/ip-address.ts';
import type { NetworkServiceUse, NetworkUse, NetworkUser } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { checkedChanges } from '../check/check-write.ts';
import { findNetwork } from '../find.ts';
import type { Outcome, RuleContext } from '../rule.ts';

/** Stores a new network; the allocator assigns its subnet. Throws when the name or subnet is in use. */
export function createNetworkRule(
  view: StoreView,
  context: RuleContext,
  spec: NetworkSpec,
): Outcome<Network> {
  const network: Network = {
    kind: 'network',
    ...newObject(context),
    spec,
    subnet: '',
  };
  return { changes: checkedChanges(view, [{ kind: 'put', object: network }]), result: network };
}

export function removeNetworkRule(view: StoreView, reference: string): Outcome<Network> {
  const network = findNetwork(view, reference);
  return { changes: [{ kind: 'remove', objectKind: 'network', id: network.id }], result: network };
}

/** The maximum number of listed tasks and containers; all are counted. */
const MAX_USERS_LISTED = 1_000;

function usersOf(view: StoreView, networkId: string): readonly NetworkUser[] {
  const users: NetworkUser[] = [];
  for (const attachment of view.attachments.values()) {
    const { containerId, containerName, nodeId, address, address6 } = attachment;
    if (attachment.networkId !== networkId || address === '') continue;
    const container = { id: containerId, name: containerName, nodeId, serviceId: '', address };
    users.push({ kind: 'container', ...container, ...(address6 === undefined ? {} : { address6 }) });
  }
  for (const task of view.tasksOfNetwork(networkId)) {
    if (isTerminal(task.status.state)) continue;
    const held = task.attachments.find((attachment) => attachment.networkId === networkId);
    if (held === undefined) continue;
    const { id, nodeId, serviceId } = task;
    const { address, address6 } = held;
    const user = { id, name: taskName(task), nodeId, serviceId, address };
    users.push({ kind: 'task', ...user, ...(address6 === undefined ? {} : { address6 }) });
  }
  return users;
}

function servicesOf(view: StoreView, network: Network, users: readonly NetworkUser[]): NetworkServiceUse[] {
  const tasks = new Map<string, number>();
  for (const { serviceId } of users) tasks.set(serviceId, (tasks.get(serviceId) ?? 0) + 1);
  const services: NetworkServiceUse[] = [];
  for (const { id, spec, endpoint } of view.services.values()) {
    const vip = endpoint?.vips.find(({ networkId }) => networkId === network.id);
    const isAttached = spec.task.networks.some(({ target }) => target === network.id);
    if (vip === undefined && !isAttached && !tasks.has(id)) continue;
    services.push({
      id,
      name: spec.name,
      tasks: tasks.get(id) ?? 0,
      ...(vip === undefined ? {} : { vip: vip.address }),
      ...(vip?.address6 === undefined ? {} : { vip6: vip.address6 }),
    });
  }
  return services;
}

export function networkUse(view: StoreView, network: Network): NetworkUse {
  const users = usersOf(view, network.id);
  const services = servicesOf(view, network, users);
  const held = [...users.map(({ address }) => address), ...services.flatMap(({ vip }) => vip ?? [])];
  const addresses = held.flatMap((text) => parseAddress(text) ?? []);
  const subnets = usableOfNetwork(network).map(({ block, count }) => ({
    subnet: formatBlock(block),
    usable: count,
    used: addresses.filter((address) => blockContains(block, address)).length,
  }));
  return {
    network,
    subnets,
    services,
    users: users.slice(0, MAX_USERS_LISTED),
    userCount: users.length,
  };
}
