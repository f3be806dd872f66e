import { rm } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { kernelHasWireGuard } from '../../agent/network/wireguard-support.ts';
import { newUnlockKey, parseUnlockKey } from '../../lib/cluster/unlock-key.ts';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import type { Cluster, NodeAvailability, StoreObject } from '../../lib/domain/objects.ts';
import { describeError, failedPrecondition, hasCode, SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { validateClusterSpec } from '../../lib/validation/cluster-spec.ts';
import { initialRanges } from '../../manager/allocator/initial-networks.ts';
import { decodeBackup, objectsOfBackup } from '../../manager/backup/backup-decoder.ts';
import { preparedForRestore } from '../../manager/backup/core/only-manager.ts';
import { signingRoot, trustedRootsPem } from '../../manager/ca/core/root-rotation.ts';
import { createRootAuthority } from '../../manager/ca/root-authority.ts';
import { FIRST_RAFT_ID, firstObjects } from '../../manager/new-cluster.ts';
import { reportMissingLeader } from '../../manager/operations/alerts/alert-loop.ts';
import { createSender } from '../../manager/operations/alerts/send-message.ts';
import { createKeyRing } from '../../manager/raft/keys/key-ring.ts';
import { seedMember } from '../../manager/raft/member/member-rescue.ts';
import { encodeParts } from '../../manager/store/replica.ts';
import { ifWritable } from '../../platform/files.ts';
import { readHostRoutes } from '../../platform/host-facts/host-routes.ts';
import { createSerialQueue } from '../../platform/slots.ts';
import { pause } from '../../platform/system-clock.ts';
import type {
  SwarmInitRequest,
  SwarmInitResponse,
  SwarmJoinRequest,
  SwarmJoinResponse,
  SwarmRestoreRequest,
} from '../../proto/messages.ts';
import { lockOf } from '../identity/cluster-lock.ts';
import { createFirstIdentity, removeIdentity } from '../identity/identity-file.ts';
import { joinCluster } from '../identity/join-cluster.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import {
  managerIsLocked,
  type NodeSecrets,
  newNodeSecrets,
  openNodeSecrets,
} from '../identity/node-secrets.ts';
import { registrySettings } from '../options/image-options.ts';
import { activate, isAdmittedManager, raftAddressOf } from './activation.ts';
import { currentAddresses } from './addresses.ts';
import { workerFolder } from './agent-role.ts';
import { checkJoin } from './check-join.ts';
import { outdatedFolder } from './disk-images.ts';
import { planEntry } from './entry-ports.ts';
import { forceNewCluster } from './force-new-cluster.ts';
import { dataKeysOf, type ManagerRole, managerFolder, raftFolder, secretsPaths } from './manager-role.ts';
import {
  type ActiveMember,
  type MembershipContext,
  type MembershipDependencies,
  requireManager,
} from './membership-context.ts';
import { loadNodeState, type NodeState, removeNodeState, saveNodeState } from './node-state.ts';
import { becomeManager, checkRole, untilCaughtUp } from './role-change.ts';
import { watchedManager } from './stopped-manager.ts';
import { releaseAddresses } from './swarm-addresses.ts';

const LEAVE_QUORUM_TIMEOUT_MS = 15_000;
const LEAVE_QUORUM_RETRY_MS = 200;

export interface Membership {
  /** Returns null outside a cluster. */
  active(): ActiveMember | null;
  /** Throws FAILED_PRECONDITION or UNAVAILABLE with the reason when this node has no manager. */
  requireManager(): ManagerRole;
  /** Returns why the managers refuse this node; empty when they do not. */
  rejection(): string;
  init(request: SwarmInitRequest): Promise<SwarmInitResponse>;
  /** The signal ends the wait for a manager. */
  join(request: SwarmJoinRequest, signal?: AbortSignal): Promise<SwarmJoinResponse>;
  leave(force: boolean): Promise<void>;
  /** Reports whether this manager waits for the unlock key. */
  isLocked(): boolean;
  /** Throws PERMISSION_DENIED for a wrong key. */
  unlock(unlockKey: string): Promise<void>;
  /** Creates a cluster from a backup, with this node as its only manager. */
  restore(request: RestoreRequest, backup: AsyncIterable<Uint8Array>): Promise<SwarmInitResponse>;
  /** Rejoins the cluster with the state on disk, after a start of the daemon. */
  resume(): Promise<void>;
  /** Disconnects from the cluster without leaving it. Containers keep running. */
  close(): Promise<void>;
}

function requireInactive(context: MembershipContext): void {
  if (context.isLocked) throw managerIsLocked();
  if (context.active === null) return;
  throw failedPrecondition('this node is already part of a swarm', {
    help: 'to leave the swarm first, use skep swarm leave',
  });
}

async function init(context: MembershipContext, request: SwarmInitRequest): Promise<SwarmInitResponse> {
  if (request.forceNewCluster) return forceNewCluster(context, request);
  requireInactive(context);
  validateClusterSpec(request.spec);
  if (request.spec.encrypt === true && !(await kernelHasWireGuard(context.engine.executor.netlink))) {
    throw failedPrecondition(
      'cannot encrypt the traffic between nodes: the kernel of this node has no WireGuard',
      {
        help: 'run modprobe wireguard on Linux 5.6 or later, then try again',
      },
    );
  }
  const { options, clock, random } = context;
  const { addresses, dataPathPortFor, requireDataPath, report } = await planEntry(options, request);
  const dataPathPort = dataPathPortFor(request.spec.dataPathPort);
  await requireDataPath(dataPathPort);
  const nowMs = clock.nowMs();
  const authority = await createRootAuthority({ nowMs, random });
  const clusterId = newId(random);
  const nodeId = newId(random);
  const { certificateExpiryMs: expiryMs } = request.spec;
  const identity = await createFirstIdentity({ authority, clusterId, nodeId, nowMs, expiryMs, random });
  const state: NodeState = {
    nodeId,
    clusterId,
    role: 'manager',
    raftId: request.storeAddress === '' ? FIRST_RAFT_ID : 0,
    storeAddress: request.storeAddress,
    ...addresses,
    dataPathPort,
    managers: [{ nodeId, address: addresses.advertiseAddress }],
  };
  const ranges = initialRanges(request.spec.defaultAddressPools, await readHostRoutes());
  const { cluster, objects } = firstObjects({
    request: { ...request, spec: { ...request.spec, dataPathPort } },
    ranges,
    authority,
    clusterId,
    nodeId,
    advertiseAddress: state.advertiseAddress,
    raftId: state.raftId,
    raftAddress: raftAddressOf(state),
    unlockKey: request.spec.autolockManagers ? newUnlockKey(random) : '',
    certificateExpiresAtMs: identity.expiresAtMs,
    nowMs,
    random,
  });
  const response = await becomeFirstManager(context, { state, identity, cluster, objects });
  return { ...response, ...report(dataPathPort), ...(!ranges.areFree && { hasNoFreeRange: true }) };
}

async function join(
  context: MembershipContext,
  request: SwarmJoinRequest,
  signal?: AbortSignal,
): Promise<SwarmJoinResponse> {
  requireInactive(context);
  const { options } = context;
  const remote = splitHostPort(request.remoteAddress, DEFAULT_API_PORT);
  const remoteAddress = `${remote.host}:${remote.port}`;
  const { addresses, transferPort, requireDataPath, report } = await planEntry(options, request, remote.port);
  const identity = await joinCluster({
    address: remoteAddress,
    token: request.token,
    signal,
    hasWireguard: await kernelHasWireGuard(context.engine.executor.netlink),
    availability: (request.availability || 'active') as NodeAvailability,
    check: (ask) => checkJoin({ ...addresses, remoteAddress, transferPort, requireDataPath }, ask),
  });
  // A leader of release 0.4.0 or earlier names the port only now.
  await requireDataPath(identity.dataPathPort);
  const state: NodeState = {
    nodeId: identity.nodeId,
    clusterId: identity.clusterId,
    role: identity.role,
    raftId: 0,
    storeAddress: '',
    ...addresses,
    dataPathPort: identity.dataPathPort,
    managers: [{ nodeId: '', address: remoteAddress }],
  };
  // Save the identity first: the managers already know the node, so a restarted daemon must use the same identity.
  const secrets = newNodeSecrets(secretsPaths(options.dataRoot));
  await secrets.save(identity);
  await saveNodeState(options.dataRoot, state);
  try {
    await activate(context, state, { identity, secrets }, null);
  } catch (thrown) {
    await removeClusterData(context);
    throw thrown;
  }
  if (identity.role === 'manager') await enterQuorum(context);
  return {
    nodeId: identity.nodeId,
    role: identity.role,
    ...(identity.encrypts === true && { encrypts: true }),
    ...report(identity.dataPathPort),
  };
}

/**
 * Waits until a node that joined as a manager is ready. If that fails, the node keeps trying in the background, and the
 * join command reports the failure.
 */
async function enterQuorum(context: MembershipContext): Promise<void> {
  const { active } = context;
  if (active === null) return;
  try {
    if (active.manager === null) await becomeManager(context, active);
    if (active.manager !== null) await untilCaughtUp(context, active.manager);
  } catch (thrown) {
    context.cancelRoleCheck = context.clock.schedule(0, () => checkRole(context));
    throw new SkepError('UNAVAILABLE', 'this node joined the swarm, but is not ready as a manager yet', {
      help: 'the node keeps trying; skep info shows its progress',
      cause: thrown,
    });
  }
}

async function leave(context: MembershipContext, force: boolean): Promise<void> {
  const { active } = context;
  if (context.isLocked) return leaveLocked(context, force);
  if (active === null) throw failedPrecondition('this node is not part of a swarm');
  if (active.manager === null && isAdmittedManager(active.state) && !force) {
    throw failedPrecondition(
      'this node may have the only copy of the cluster state, but its manager is not running',
      { help: 'see the reason with skep info, or use --force to leave anyway and delete this copy' },
    );
  }
  if (active.manager !== null) {
    const managers = countManagers(active.manager);
    if (!force) throw managerLeaveError(managers);
    if (managers > 1) await leaveQuorum(context, active.manager);
  }
  context.cancelRoleCheck();
  active.renewal.stop();
  await active.agent.leave();
  await active.manager?.close();
  context.active = null;
  context.rejection = '';
  await removeClusterData(context);
}

/** Leaves while locked, which only deletes the local state. The other managers must remove the node from the quorum. */
async function leaveLocked(context: MembershipContext, force: boolean): Promise<void> {
  if (!force) throw managerIsLocked();
  await releaseAddresses(context);
  context.isLocked = false;
  await context.engine.network.leave();
  await removeClusterData(context);
}

/** Removes this manager from the quorum. A failure is only logged, because the other managers may be unreachable. */
async function leaveQuorum({ clock, log }: MembershipContext, manager: ManagerRole): Promise<void> {
  const deadlineMs = clock.nowMs() + LEAVE_QUORUM_TIMEOUT_MS;
  for (;;) {
    try {
      return await manager.leaveQuorum();
    } catch (thrown) {
      // If this manager is the leader, it first hands over leadership. Retry, so that the new leader removes it.
      if (hasCode(thrown, 'UNAVAILABLE') && clock.nowMs() < deadlineMs) {
        await pause(clock, LEAVE_QUORUM_RETRY_MS);
        continue;
      }
      log('warn', 'Cannot remove this manager from the quorum; it leaves anyway.', {
        error: describeError(thrown),
      });
      return;
    }
  }
}

function countManagers({ replica }: ManagerRole): number {
  const nodes = [...replica.store.view().nodes.values()];
  return Math.max(1, nodes.filter((node) => node.manager !== undefined).length);
}

function managerLeaveError(managers: number): SkepError {
  if (managers === 1) {
    return failedPrecondition(
      'this node is the last manager: if it leaves, the cluster and all its services, secrets and configs are lost',
      { help: 'to leave anyway, use --force' },
    );
  }
  const remaining = managers - 1;
  const toleratedFailures = Math.floor((remaining - 1) / 2);
  return failedPrecondition(
    `this node is one of ${managers} managers; if it leaves, ${remaining} remain, and ${toleratedFailures} of them can fail without losing the quorum`,
    { help: 'demote it first with skep node demote, or use --force to leave anyway' },
  );
}

/** Removes everything on disk that belongs to the cluster. */
async function removeClusterData({ options: { dataRoot } }: MembershipContext): Promise<void> {
  await removeNodeState(dataRoot);
  await removeIdentity(dataRoot);
  await rm(managerFolder(dataRoot), { recursive: true, force: true });
  await rm(outdatedFolder(dataRoot), { recursive: true, force: true });
  await rm(workerFolder(dataRoot), { recursive: true, force: true });
}

/** Rejoins the cluster with the state on disk. A locked manager stays locked if `unlockKey` is null. */
async function resume(context: MembershipContext, unlockKey: Uint8Array | null): Promise<void> {
  const { options, log } = context;
  const { dataRoot } = options;
  const stored = await loadNodeState(dataRoot);
  if (stored === null) return;
  const opened = await openNodeSecrets(secretsPaths(dataRoot), stored.role === 'manager', unlockKey);
  if (opened === undefined) {
    throw new SkepError(
      'DATA_LOSS',
      `${dataRoot} belongs to a node of a cluster, but contains no certificate`,
      {
        help: `restore the folder ${dataRoot}/certificates, or remove ${dataRoot}/node.json and join the cluster again`,
      },
    );
  }
  context.isLocked = opened.kind === 'locked';
  if (opened.kind === 'locked') {
    log('warn', 'This manager is locked, and waits for the unlock key.');
    return;
  }
  const { secrets } = opened;
  if (stored.role === 'manager' && secrets.keys() === null) await secrets.addKeys(null);
  const state = withCurrentAddress(context, stored);
  if (state !== stored) await ifWritable(saveNodeState(dataRoot, state));
  await activate(context, state, opened, null);
  checkRole(context);
}

async function unlock(context: MembershipContext, text: string): Promise<void> {
  if (!context.isLocked) {
    throw failedPrecondition('this node is not locked', {
      help: 'it does not need the unlock key',
    });
  }
  await resume(context, parseUnlockKey(text));
}

/** Updates the advertised address if it changed while the daemon was down. The managers are notified later. */
function withCurrentAddress({ options, log }: MembershipContext, state: NodeState): NodeState {
  try {
    const current = currentAddresses(state, options.advertiseAddress, networkInterfaces());
    if (current === state) return state;
    log('info', 'The address of this node has changed.', { address: current.advertiseAddress });
    const { confirmed = { advertiseAddress: state.advertiseAddress, ownAddresses: [] } } = state;
    return { ...state, ...current, confirmed };
  } catch (thrown) {
    log('debug', 'Keeping the advertised address of this node.', { reason: describeError(thrown) });
    return state;
  }
}

async function close(context: MembershipContext): Promise<void> {
  const { active } = context;
  if (active === null) return;
  context.cancelRoleCheck();
  active.renewal.stop();
  // Close the manager first, so that another manager can become the leader without delay.
  await active.manager?.close();
  await active.agent.close();
}

export function createMembership(dependencies: MembershipDependencies): Membership {
  const runSerially = createSerialQueue();
  const context: MembershipContext = {
    ...dependencies,
    active: null,
    rejection: '',
    standing: 'node',
    activatedAtMs: 0,
    isLocked: false,
    runSerially,
    checkRole: () => checkRole(context),
    cancelRoleCheck: () => undefined,
  };
  const send = createSender(registrySettings(context.options).certificateFolders);
  const stopReporting = reportMissingLeader({ clock: context.clock, send }, () => watchedManager(context));
  return {
    active: () => context.active,
    requireManager: () => requireManager(context),
    rejection: () => context.rejection,
    init: (request) => runSerially(() => init(context, request)),
    join: (request, signal) => runSerially(() => join(context, request, signal)),
    leave: (force) => runSerially(() => leave(context, force)),
    isLocked: () => context.isLocked,
    unlock: (unlockKey) => runSerially(() => unlock(context, unlockKey)),
    restore: (request, backup) =>
      runSerially(async () => {
        requireInactive(context);
        return restoreBackup(context, request, backup);
      }),
    resume: () => runSerially(() => resume(context, null)),
    close: () => runSerially(() => close(context)).finally(stopReporting),
  };
}

type RestoreRequest = NonNullable<SwarmRestoreRequest['header']>;

/**
 * Creates a cluster from a backup, with this node as its only manager. The cluster keeps its certificate authority, so
 * that the old nodes are accepted. For a damaged backup, throws DATA_LOSS before anything is stored.
 */
async function restoreBackup(
  context: MembershipContext,
  request: RestoreRequest,
  backup: AsyncIterable<Uint8Array>,
): Promise<SwarmInitResponse> {
  const { options, clock, random } = context;
  const { addresses, requireDataPath, report } = await planEntry(options, request);
  const decoded = await decodeBackup(backup);
  const objects = await objectsOfBackup(decoded);
  const cluster = objects.find((object) => object.kind === 'cluster');
  if (cluster === undefined) throw new SkepError('DATA_LOSS', 'the backup contains no cluster');
  const { dataPathPort } = cluster.spec;
  await requireDataPath(dataPathPort);
  const nodeId = newId(random);
  const nowMs = clock.nowMs();
  const identity = await createFirstIdentity({
    authority: signingRoot(cluster),
    rootsPem: trustedRootsPem(cluster),
    clusterId: cluster.id,
    nodeId,
    nowMs,
    expiryMs: cluster.spec.certificateExpiryMs,
    random,
  });
  const stateWithoutRaftId: NodeState = {
    nodeId,
    clusterId: cluster.id,
    role: 'manager',
    raftId: 0,
    storeAddress: '',
    ...addresses,
    dataPathPort,
    managers: [{ nodeId, address: addresses.advertiseAddress }],
  };
  const version = decoded.header.index + 1;
  const self = {
    nodeId,
    endpoints: { address: addresses.advertiseAddress, raftAddress: raftAddressOf(stateWithoutRaftId) },
    certificateExpiresAtMs: identity.expiresAtMs,
  };
  const prepared = preparedForRestore(objects, self, { version, nowMs });
  const thisNode = prepared.find(({ id }) => id === nodeId);
  const state = {
    ...stateWithoutRaftId,
    raftId: thisNode?.kind === 'node' ? (thisNode.manager?.raftId ?? 0) : 0,
  };
  const seed = (secrets: NodeSecrets) =>
    seedMember({
      folder: raftFolder(options.dataRoot),
      key: createKeyRing(dataKeysOf(secrets)),
      id: state.raftId,
      address: self.endpoints.raftAddress,
      commonName: nodeId,
      index: version,
      parts: encodeParts(prepared),
    });
  const response = await becomeFirstManager(context, { state, identity, cluster, objects: null, seed });
  return { ...response, ...report(dataPathPort) };
}

interface FirstManager {
  readonly state: NodeState;
  readonly identity: NodeIdentity;
  readonly cluster: Cluster;
  /** The first objects of the store; null when `seed` wrote them. */
  readonly objects: readonly StoreObject[] | null;
  readonly seed?: (secrets: NodeSecrets) => Promise<void>;
}

/** Starts the first manager of a new cluster. Returns the token and address that other nodes need to join. */
async function becomeFirstManager(
  context: MembershipContext,
  { state, identity, cluster, objects, seed }: FirstManager,
): Promise<SwarmInitResponse> {
  const { dataRoot } = context.options;
  // Files left by an earlier attempt would be mistaken for this cluster's log.
  await rm(managerFolder(dataRoot), { recursive: true, force: true });
  const secrets = newNodeSecrets(secretsPaths(dataRoot));
  await secrets.addKeys(lockOf(cluster).unlockKey);
  await seed?.(secrets);
  await activate(context, state, { identity, secrets }, objects);
  await secrets.save(identity);
  await saveNodeState(dataRoot, state);
  return {
    nodeId: state.nodeId,
    workerToken: cluster.joinTokens.worker,
    managerAddress: state.advertiseAddress,
    unlockKey: cluster.unlockKey,
  };
}
