import { nodeName, refuseManagerLoss } from '../../lib/cluster/nodes.ts';
import { formatHas } from '../../lib/domain/abilities.ts';
import type { ManagerStatus, Node } from '../../lib/domain/objects.ts';
import { describeError, failedPrecondition, hasCode, invalidArgument, SkepError } from '../../lib/errors.ts';
import { highestRaftId } from '../../lib/identifiers.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { pause } from '../../platform/system-clock.ts';
import type { JoinManagersResponse, ManagerEndpoints } from '../../proto/messages.ts';
import { formatOfObjects } from '../store/core/indexes.ts';
import { commonFormat, formatOfNode } from '../store/core/manager-formats.ts';
import { requireCluster, type Store, type StoreView } from '../store/store.ts';
import { isReachableNow, keepsQuorumWithout, observeMembers } from './core/members.ts';
import type { QuorumControl } from './quorum-control.ts';
import { removeMember } from './quorum-loop.ts';

/** The number of attempts for a membership change while another is in progress. */
const MAX_ATTEMPTS = 20;
const RETRY_MS = 250;
export const LEAVE_TIMEOUT_MS = 10_000;
/** The interval at which this manager checks that it is still the leader. */
const LEAVE_CHECK_MS = 250;

export interface ManagersDependencies {
  readonly store: Store;
  /** Null with etcd. */
  readonly quorum: QuorumControl | null;
  /** This manager's node. */
  readonly nodeId: string;
  readonly clock: Clock;
  readonly log: Log;
}

/** The membership requests of other managers to the leader. `nodeId` is the caller, according to its certificate. */
export type Managers = ReturnType<typeof createManagers>;

/** All methods reject with NOT_LEADER when this manager is not the leader. */
export function createManagers(dependencies: ManagersDependencies) {
  return {
    /**
     * Adds a node without Raft data to the quorum, as a learner with a new Raft ID. If the node was a member before and
     * lost its disk, its old member is removed.
     */
    join: (nodeId: string, endpoints: ManagerEndpoints): Promise<JoinManagersResponse> =>
      join(dependencies, nodeId, endpoints),
    /**
     * Makes the node a worker. Resolves once it has left the quorum, and rejects with UNAVAILABLE if that takes too long
     * or the leader changes.
     */
    leave: (nodeId: string) => leave(dependencies, nodeId),
    /** Rejects with NOT_FOUND if the node has the role manager, but no member in the quorum. */
    announce: (nodeId: string, endpoints: ManagerEndpoints) => announce(dependencies, nodeId, endpoints),
  };
}

const HOST_AND_PORT = /^(\[[0-9a-fA-F:.]+\]|[^\s:[\]]+):(\d{1,5})$/;

function requireEndpoint(name: string, text: string): void {
  const port = Number(HOST_AND_PORT.exec(text)?.[2] ?? 0);
  if (port >= 1 && port <= 65_535) return;
  throw invalidArgument(`a manager's ${name} must be host:port, not "${text.slice(0, 80)}"`);
}

function checkEndpoints(quorum: QuorumControl | null, endpoints: ManagerEndpoints): void {
  requireEndpoint('address', endpoints.address);
  if (quorum !== null) requireEndpoint('replication address', endpoints.raftAddress);
}

function requireManagerNode(view: StoreView, nodeId: string): Node {
  const node = view.nodes.get(nodeId);
  if (node === undefined) {
    throw new SkepError('PERMISSION_DENIED', `node ${nodeId} was removed from the cluster`);
  }
  if (node.spec.role === 'manager') return node;
  throw failedPrecondition(`node "${nodeName(node)}" is now a worker`, {
    help: `promote it: skep node promote ${nodeId}`,
  });
}

async function join(
  dependencies: ManagersDependencies,
  nodeId: string,
  endpoints: ManagerEndpoints,
): Promise<JoinManagersResponse> {
  const { store, quorum, log } = dependencies;
  checkEndpoints(quorum, endpoints);
  if (nodeId === dependencies.nodeId) {
    throw failedPrecondition(`node ${nodeId} is the leader and already a member`);
  }
  requireCompatibleVersion(store.view(), nodeId);
  requirePrivatePortsKnown(store.view(), endpoints.logFormat);
  requireRepositoryRolesKnown(store.view(), endpoints.logFormat);
  const highest = Math.max(0, ...((await quorum?.members()) ?? []).map(({ raftId }) => raftId));
  const raftId = await assignRaftId(dependencies, nodeId, endpoints, highest);
  if (quorum !== null) {
    await removeFormerMembers(dependencies, quorum, nodeId, raftId);
    await addMember(dependencies, quorum, { raftId, raftAddress: endpoints.raftAddress, nodeId });
  }
  log('info', 'A manager joined the quorum.', { nodeId, raftId, address: endpoints.address });
  const { cluster } = store.view();
  const peers = ((await quorum?.members()) ?? []).map(({ raftId, nodeId, raftAddress }) => ({
    raftId,
    nodeId,
    raftAddress,
  }));
  return { raftId, peers, storeAddress: cluster?.storeAddress ?? '', unlockKey: cluster?.unlockKey ?? '' };
}

/** Throws if the node cannot read the log, which may use any format that all current managers support. */
function requireCompatibleVersion(view: StoreView, nodeId: string): void {
  const { nodes } = view;
  const others = new Map(nodes);
  others.delete(nodeId);
  const joining = nodes.get(nodeId);
  // A new node that joins directly as a manager has sent no description yet, so its version cannot be checked.
  if (joining?.spec.role !== 'manager' || joining.description === undefined) return;
  const needed = Math.max(commonFormat({ nodes: others }), formatOfObjects(view));
  if (formatOfNode(joining) >= needed) return;
  throw failedPrecondition(
    `node "${nodeName(joining)}" runs an earlier version of Skep that cannot read the log of these managers`,
    { help: 'upgrade that node first; it then joins automatically' },
  );
}

/** As the leader, a manager of 0.3.0 would read private ports without their restrictions, and open them on all nodes. */
function requirePrivatePortsKnown({ services }: StoreView, logFormat = 0): void {
  if (formatHas(logFormat, 'privatePorts')) return;
  const service = [...services.values()].find(({ spec }) => spec.endpoint.ports.some(({ access }) => access));
  if (service === undefined) return;
  throw failedPrecondition(
    `this node runs an earlier version of Skep, which would open the private ports of service "${service.spec.name}"`,
    { help: 'upgrade it first; it then joins automatically' },
  );
}

/** As the leader, a manager of 0.3.0 would deploy the commits of a deployer with all rights. */
function requireRepositoryRolesKnown({ repositories }: StoreView, logFormat = 0): void {
  const limited = [...repositories.values()].find(({ spec }) => spec.role !== undefined);
  if (formatHas(logFormat, 'roles') || limited === undefined) return;
  throw failedPrecondition(
    `this node runs an earlier version of Skep, which would give all rights to the repository of stack "${limited.spec.name}"`,
    { help: 'upgrade it first; it then joins automatically' },
  );
}

/** Stores the node's new Raft ID before it is used, so that no ID is ever assigned twice. */
async function assignRaftId(
  { store, quorum }: ManagersDependencies,
  nodeId: string,
  { address, raftAddress }: ManagerEndpoints,
  highestMember: number,
): Promise<number> {
  let raftId = 0;
  await store.update((view) => {
    const { isLeftBehind: _, ...node } = requireManagerNode(view, nodeId);
    const cluster = requireCluster(view);
    const status = { address, leader: false, reachability: 'unknown' } as const;
    if (quorum === null) {
      const manager: ManagerStatus = { ...status, raftId: 0, raftAddress: '' };
      return [{ kind: 'put', object: { ...node, manager } }];
    }
    raftId = Math.max(highestRaftId(view), highestMember) + 1;
    return [
      { kind: 'put', object: { ...cluster, lastRaftId: raftId } },
      { kind: 'put', object: { ...node, manager: { ...status, raftId, raftAddress } } },
    ];
  });
  return raftId;
}

/** Removes the old member of a node that lost its disk. If that is not possible now, the quorum loop does it later. */
async function removeFormerMembers(
  { clock, log }: ManagersDependencies,
  quorum: QuorumControl,
  nodeId: string,
  raftId: number,
): Promise<void> {
  const { members } = observeMembers(new Map(), await quorum.members(), clock.nowMs());
  const former = members.find((member) => member.nodeId === nodeId && member.raftId < raftId);
  if (former === undefined || !keepsQuorumWithout(members, former.raftId, isReachableNow)) return;
  try {
    await removeMember(quorum, former.raftId);
  } catch (thrown) {
    log('debug', 'Cannot remove the former member of a node yet.', {
      nodeId,
      raftId: former.raftId,
      error: describeError(thrown),
    });
  }
}

async function addMember(
  { store, clock }: ManagersDependencies,
  quorum: QuorumControl,
  member: Parameters<QuorumControl['add']>[0],
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    if (store.view().nodes.get(member.nodeId)?.manager?.raftId !== member.raftId) {
      throw new SkepError('CONFLICT', `node ${member.nodeId} was assigned another Raft ID`, {
        help: 'try again',
      });
    }
    try {
      await quorum.add(member);
      return;
    } catch (thrown) {
      // An earlier attempt without a response may have succeeded.
      if (hasCode(thrown, 'ALREADY_EXISTS')) return;
      if (!hasCode(thrown, 'UNAVAILABLE') || attempt >= MAX_ATTEMPTS) throw thrown;
    }
    await pause(clock, RETRY_MS);
  }
}

async function leave(dependencies: ManagersDependencies, nodeId: string): Promise<void> {
  const { store, quorum, clock, log } = dependencies;
  let isFirstRequest = false;
  await store.update((view) => {
    const node = view.nodes.get(nodeId);
    if (node?.spec.role !== 'manager') return [];
    isFirstRequest = true;
    const refusal = refuseManagerLoss({
      leaving: node,
      nodes: view.nodes.values(),
      verb: 'demoted',
      managersVote: quorum !== null,
    });
    if (refusal !== undefined) throw refusal;
    return [{ kind: 'put', object: { ...node, spec: { ...node.spec, role: 'worker' } } }];
  });
  if (isFirstRequest) log('info', 'A manager is leaving the quorum.', { nodeId });
  const untilMs = clock.nowMs() + LEAVE_TIMEOUT_MS;
  while (store.view().nodes.get(nodeId)?.manager !== undefined) {
    await requireStillLeading(store, nodeId);
    if (clock.nowMs() >= untilMs)
      throw stillMemberError(nodeId, 'the removal is taking longer than expected');
    await pause(clock, LEAVE_CHECK_MS);
  }
}

async function requireStillLeading(store: Store, nodeId: string): Promise<void> {
  try {
    await store.update(() => []);
  } catch (thrown) {
    throw stillMemberError(nodeId, 'another manager is becoming the leader', thrown);
  }
}

/** Uses UNAVAILABLE, because NOT_LEADER would imply that nothing has changed, and the node is already a worker. */
function stillMemberError(nodeId: string, reason: string, cause?: unknown): SkepError {
  return new SkepError('UNAVAILABLE', `node ${nodeId} is still part of the quorum: ${reason}`, {
    help: 'try again in a moment',
    cause,
  });
}

async function announce(
  { store, quorum, log, nodeId: leaderId }: ManagersDependencies,
  nodeId: string,
  endpoints: ManagerEndpoints,
): Promise<void> {
  checkEndpoints(quorum, endpoints);
  const { address } = endpoints;
  const raftAddress = quorum === null ? '' : endpoints.raftAddress;
  let raftId = 0;
  await store.update((view) => {
    const node = requireManagerNode(view, nodeId);
    if (node.manager === undefined) {
      throw new SkepError('NOT_FOUND', `node "${nodeName(node)}" has not joined the quorum yet`, {
        help: 'wait until the node has joined as a manager',
      });
    }
    raftId = node.manager.raftId;
    if (node.manager.address === address && node.manager.raftAddress === raftAddress) return [];
    // The session decides which machine is the node.
    if (nodeId !== leaderId && (node.description?.advertiseAddress ?? address) !== address) {
      throw new SkepError('CONFLICT', `node "${nodeName(node)}" has no session from ${address} yet`, {
        help: 'skep info on that machine shows why',
      });
    }
    return [{ kind: 'put', object: { ...node, manager: { ...node.manager, address, raftAddress } } }];
  });
  if (quorum === null) return;
  const member = (await quorum.members()).find((candidate) => candidate.raftId === raftId);
  if (member === undefined || member.raftAddress === raftAddress) return;
  await quorum.announce(raftId, raftAddress);
  log('info', 'The address of a manager changed.', { nodeId, raftId, raftAddress });
}
