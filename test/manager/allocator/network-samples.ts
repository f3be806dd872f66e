import {
  type Attachment,
  isTerminal,
  type NetworkAttachmentSpec,
  type StoreObject,
  type Task,
} from '../../../lib/domain/objects.ts';
import { decideAllocation } from '../../../manager/allocator/allocation.ts';
import { objectsOf } from '../../../manager/store/core/indexes.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { cluster, NOW_MS, network, settle, taskSpec } from '../api/cluster-samples.ts';

export const POOL_6 = 'fd12:3456:789a::/48';
export const CLUSTER_6 = cluster({ spec: { ...cluster().spec, defaultAddressPool6: POOL_6 } });

/** Returns a cluster that assigns /29 subnets of the pool. */
export function smallCluster(pool: string): StoreObject {
  const spec = { ...cluster().spec, defaultAddressPools: [pool], defaultAddressPoolMaskLength: 29 };
  return cluster({ spec: { ...spec, defaultAddressPool6: POOL_6 }, routerSubnet: '10.255.0.0/24' });
}

export function network6(id: string, subnet: string, subnet6: string) {
  return { ...network(id, { ipv6: true }, subnet), subnet6 };
}

export function on(target: string, fields: Partial<NetworkAttachmentSpec> = {}) {
  return taskSpec({ networks: [{ target, aliases: [], ...fields }] });
}

export function attachment(containerId: string, changes: Partial<Attachment> = {}): Attachment {
  return {
    kind: 'attachment',
    id: `a-${containerId}`,
    version: 1,
    createdAtMs: NOW_MS,
    updatedAtMs: NOW_MS,
    networkId: 'net',
    nodeId: 'n1',
    containerId,
    containerName: containerId,
    aliases: [],
    address: '',
    ...changes,
  };
}

/** Returns the state after the allocator has made all its decisions. */
export function allocated(objects: readonly StoreObject[], nowMs = NOW_MS): StoreView {
  return settle(decideAllocation, objects, nowMs).view;
}

/** Returns the objects of the view after the change, without those for which it returns undefined. */
export function changed(
  view: StoreView,
  change: (object: StoreObject) => StoreObject | undefined,
): readonly StoreObject[] {
  return [...objectsOf(view)].flatMap((object) => change(object) ?? []);
}

export function ended(task: Task): Task {
  return { ...task, status: { ...task.status, state: 'FAILED' } };
}

/** Returns each address of services, active tasks and containers with the id of its holder. */
export function heldAddresses(view: StoreView): readonly (readonly [address: string, holder: string])[] {
  const both = (held: { readonly address: string; readonly address6?: string }) =>
    [held.address, held.address6 ?? ''].filter((text) => text !== '');
  return [
    ...[...view.services.values()].flatMap(({ id, endpoint }) =>
      (endpoint?.vips ?? []).flatMap(both).map((text) => [text, id] as const),
    ),
    ...[...view.tasks.values()]
      .filter(({ status }) => !isTerminal(status.state))
      .flatMap(({ id, attachments }) => attachments.flatMap(both).map((text) => [text, id] as const)),
    ...[...view.attachments.values()].flatMap((one) => both(one).map((text) => [text, one.id] as const)),
  ];
}
