import { newNode } from '../../../lib/cluster/new-node.ts';
import type { Change, ManagerStatus, Node, StoreObject } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { highestRaftId } from '../../../lib/identifiers.ts';
import type { ManagerEndpoints } from '../../../proto/messages.ts';
import { withDoubt } from '../../rules/volumes/volume-places.ts';
import type { StoreView } from '../../store/store.ts';

const RESTORED_MESSAGE = 'restored; not connected yet';

/** The manager that remains after a restore or a loss of the quorum. */
export interface OnlyManager {
  /** An existing node or a new one. */
  readonly nodeId: string;
  /** The Raft address is empty with etcd, which needs no Raft IDs. */
  readonly endpoints: ManagerEndpoints;
  readonly certificateExpiresAtMs: number;
  /** The node's existing Raft ID; absent to assign a new one. */
  readonly raftId?: number;
}

/**
 * Returns the changes that leave a cluster with a single manager, whose Raft ID is by default above all earlier ones.
 * All other nodes become workers, and the status of every node is unknown. Join tokens, unlock key, services and tasks
 * are unchanged. After a loss of the quorum, these must be the first changes. If they do not fit in one transaction,
 * keep their order: the former managers come first. Throws FAILED_PRECONDITION without a cluster.
 */
export function changesForOnlyManager(
  view: Pick<StoreView, 'cluster' | 'nodes' | 'volumes'>,
  self: OnlyManager,
): readonly Change[] {
  return objectsForOnlyManager(view, self).map((object) => ({ kind: 'put', object }));
}

function objectsForOnlyManager(
  view: Pick<StoreView, 'cluster' | 'nodes' | 'volumes'>,
  self: OnlyManager,
): readonly StoreObject[] {
  const { cluster } = view;
  if (cluster === undefined) throw new SkepError('FAILED_PRECONDITION', 'there is no cluster to continue');
  const others = [...view.nodes.values()].filter(({ id }) => id !== self.nodeId);
  const highest = highestRaftId(view);
  const hasRaft = self.endpoints.raftAddress !== '';
  const raftId = hasRaft ? (self.raftId ?? highest + 1) : 0;
  const { wentBackAtMs: _, ...accepted } = cluster;
  return [
    {
      ...accepted,
      lastRaftId: Math.max(highest, raftId),
      storeAddress: hasRaft ? '' : cluster.storeAddress,
    },
    asOnlyManager(view.nodes.get(self.nodeId), self, raftId),
    ...others.filter(isManager).map(asWorker),
    // The nodes of a replicated volume may have followed plans that this state lacks.
    ...[...view.volumes.values()].flatMap((volume) =>
      volume.mirror ? { ...volume, mirror: { ...volume.mirror, reports: [], isUnconfirmed: true } } : [],
    ),
    ...others.filter((node) => !isManager(node)).map(asWorker),
    ...[...view.volumes.values()].flatMap((volume) => {
      const doubted = withDoubt(view, volume);
      return doubted === volume ? [] : doubted;
    }),
  ];
}

/**
 * Returns the objects of a backup with the changes for a single manager. Changed objects get `version`, which must be
 * above the index of the backup, and the time `nowMs`. All others stay the same.
 */
export function preparedForRestore(
  objects: readonly StoreObject[],
  self: OnlyManager,
  { version, nowMs }: { readonly version: number; readonly nowMs: number },
): readonly StoreObject[] {
  const nodes = objects.flatMap((object) => (object.kind === 'node' ? [[object.id, object] as const] : []));
  const volumes = objects.flatMap((object) =>
    object.kind === 'volume' ? [[object.id, object] as const] : [],
  );
  const cluster = objects.find((object) => object.kind === 'cluster');
  const changedObjects = objectsForOnlyManager(
    { cluster, nodes: new Map(nodes), volumes: new Map(volumes) },
    self,
  );
  const changed = new Map(changedObjects.map((object) => [keyOf(object), object] as const));
  const withVersion = (object: StoreObject): StoreObject => ({ ...object, version, updatedAtMs: nowMs });
  const existing = objects.map((object) => {
    const replacement = changed.get(keyOf(object));
    changed.delete(keyOf(object));
    return replacement === undefined ? object : withVersion(replacement);
  });
  return [
    ...existing,
    ...[...changed.values()].map((object) => ({ ...withVersion(object), createdAtMs: nowMs })),
  ];
}

function keyOf({ kind, id }: StoreObject): string {
  return `${kind} ${id}`;
}

function isManager({ spec, manager }: Node): boolean {
  return spec.role === 'manager' || manager !== undefined;
}

/** Also a worker is left behind, because it may have been promoted after this state. */
function asWorker({ manager: _, ...node }: Node): Node {
  return {
    ...node,
    spec: { ...node.spec, role: 'worker' },
    status: unknownStatus(node),
    isLeftBehind: true,
    areFoldersCompared: false,
  };
}

function asOnlyManager(node: Node | undefined, self: OnlyManager, raftId: number): Node {
  const { nodeId, endpoints, certificateExpiresAtMs } = self;
  const spec = { role: 'manager', availability: 'active' } as const;
  const { isLeftBehind: _, ...base } =
    node ?? newNode(nodeId, spec, certificateExpiresAtMs, RESTORED_MESSAGE);
  const manager: ManagerStatus = {
    raftId,
    address: endpoints.address,
    raftAddress: endpoints.raftAddress,
    leader: true,
    reachability: 'reachable',
  };
  return {
    ...base,
    spec: { ...base.spec, role: 'manager' },
    status: unknownStatus(base),
    areFoldersCompared: false,
    manager,
    certificateExpiresAtMs,
  };
}

function unknownStatus({ status }: Pick<Node, 'status'>): Node['status'] {
  return { state: 'unknown', message: RESTORED_MESSAGE, address: status.address };
}
