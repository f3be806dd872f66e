import { networkInterfaces } from 'node:os';
import { failedPrecondition } from '../../lib/errors.ts';
import { changesForOnlyManager } from '../../manager/backup/core/only-manager.ts';
import { createKeyRing } from '../../manager/raft/keys/key-ring.ts';
import { forceSingleVoter } from '../../manager/raft/member/member-rescue.ts';
import type { SwarmInitRequest, SwarmInitResponse } from '../../proto/messages.ts';
import { isAdmittedManager, raftAddressOf, startManagerOf } from './activation.ts';
import { resolveNodeAddresses } from './addresses.ts';
import { dataKeysOf, type ManagerRole, raftFolder, untilLeading } from './manager-role.ts';
import type { ActiveMember, MembershipContext } from './membership-context.ts';
import { type NodeState, saveNodeState } from './node-state.ts';

/** Stays well below the store's limit of 2,000 changes per transaction. */
const CHANGES_PER_TRANSACTION = 1_000;

/**
 * Makes this node the only manager after the quorum is permanently lost. The cluster continues with the state on this
 * node's disk, and all other nodes become workers. Throws FAILED_PRECONDITION on a node that is not a manager.
 */
export async function forceNewCluster(
  context: MembershipContext,
  request: SwarmInitRequest,
): Promise<SwarmInitResponse> {
  const { active } = context;
  if (active === null || !isAdmittedManager(active.state)) {
    throw failedPrecondition('cannot create a new cluster from this node: it is not a manager', {
      help: 'run the command on a manager of the lost swarm, or restore a backup: skep swarm snapshot restore',
    });
  }
  if (active.state.storeAddress !== '') {
    throw failedPrecondition(`this swarm stores its state in ${active.state.storeAddress}`, {
      help: '--force-new-cluster does not apply to etcd: restore its quorum with etcdctl',
    });
  }
  const { options, log } = context;
  const { outdatedRaftId: _, ...state } = withAddresses(context, active.state, request);
  const { nodeId, raftId } = state;
  const { manager } = active;
  active.manager = null;
  await manager?.close();
  const { removed, lastIndex } = await forceSingleVoter({
    folder: raftFolder(options.dataRoot),
    key: createKeyRing(dataKeysOf(active.secrets)),
    id: raftId,
    address: raftAddressOf(state),
    commonName: nodeId,
    log,
  });
  log('warn', 'This manager continues alone. The other managers must not return with their old data.', {
    removed: removed.join(),
    lastIndex,
  });
  await saveNodeState(options.dataRoot, state);
  active.state = state;
  active.managerFailure = '';
  context.standing = 'node';
  active.manager = await startManagerOf(context, state, active, { first: null, peers: [] });
  return becomeOnlyManager(context, active, active.manager);
}

function withAddresses(
  context: MembershipContext,
  state: NodeState,
  { advertiseAddress, listenAddress, dataPathAddress }: SwarmInitRequest,
): NodeState {
  if (advertiseAddress === '' && listenAddress === '' && dataPathAddress === '') return state;
  const addresses = {
    advertiseAddress,
    listenAddress: listenAddress || state.listenAddress,
    dataPathAddress,
  };
  return { ...state, ...resolveNodeAddresses(context.options, addresses, networkInterfaces()) };
}

/** Waits for leadership, then records this node in the store as the only manager. Safe to repeat. */
async function becomeOnlyManager(
  { clock }: MembershipContext,
  { state, identities }: ActiveMember,
  { replica }: ManagerRole,
): Promise<SwarmInitResponse> {
  const { nodeId, raftId, advertiseAddress } = state;
  await untilLeading(replica, clock);
  const { store } = replica;
  const changes = changesForOnlyManager(store.view(), {
    nodeId,
    raftId,
    endpoints: { address: advertiseAddress, raftAddress: raftAddressOf(state) },
    certificateExpiresAtMs: identities.current().expiresAtMs,
  });
  for (let offset = 0; offset < changes.length; offset += CHANGES_PER_TRANSACTION) {
    await store.update(() => changes.slice(offset, offset + CHANGES_PER_TRANSACTION));
  }
  const { cluster } = store.view();
  return {
    nodeId,
    workerToken: cluster?.joinTokens.worker ?? '',
    managerAddress: advertiseAddress,
    unlockKey: '',
  };
}
