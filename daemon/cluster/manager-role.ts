import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { newUnlockKey } from '../../lib/cluster/unlock-key.ts';
import { RAFT_PORT_OFFSET } from '../../lib/defaults.ts';
import type { DiskFault, Node, StoreObject } from '../../lib/domain/objects.ts';
import { assert, describeError, SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import type { HostPort } from '../../lib/network/host-port.ts';
import type { Clock, Log, Seams } from '../../lib/seams.ts';
import { createDelayedRun, runPeriodically } from '../../lib/time/timing.ts';
import { accountControl } from '../../manager/access/account-control.ts';
import { createControlApi } from '../../manager/api/control-api.ts';
import { createCallAuthorizer } from '../../manager/ca/authorize-call.ts';
import { createJoinToken } from '../../manager/ca/root-authority.ts';
import { createRootControl } from '../../manager/ca/rotate-root.ts';
import { UNIT_OF_ROLE } from '../../manager/ca/sign-certificate.ts';
import type { AskAuthority } from '../../manager/ca/sites/acme-client.ts';
import { clusterHandlers } from '../../manager/calls/cluster-handlers.ts';
import { controlHandlers } from '../../manager/calls/control-handlers.ts';
import { answerAtManager, type ControlAnswer } from '../../manager/calls/control-routes.ts';
import { identifyOnClusterPort } from '../../manager/calls/identify.ts';
import { createRelay } from '../../manager/calls/relay.ts';
import { createToLeader, type ToLeader } from '../../manager/calls/to-leader.ts';
import { probedPortOf } from '../../manager/dispatcher/core/liveness.ts';
import { parseStoreAddress } from '../../manager/etcd/core/records.ts';
import { createEtcdReplica } from '../../manager/etcd/etcd-replica.ts';
import { followLeadership } from '../../manager/leading.ts';
import { countAtManager, type ManagerCounts } from '../../manager/manager-counts.ts';
import { addressControl } from '../../manager/operations/addresses/address-control.ts';
import { createProviders } from '../../manager/operations/addresses/run-provider.ts';
import { alertControl } from '../../manager/operations/alerts/alert-control.ts';
import type { SendMessage } from '../../manager/operations/alerts/send-message.ts';
import { certificateControl } from '../../manager/operations/certificates/certificate-control.ts';
import { createImageResolver, withPlatformLookup } from '../../manager/operations/images/registry-answers.ts';
import { repositoryControl } from '../../manager/operations/repositories/repository-control.ts';
import { createWorkingCopies } from '../../manager/operations/repositories/working-copies.ts';
import { volumeCalls } from '../../manager/operations/volumes/volume-calls.ts';
import { keepLogRoom } from '../../manager/raft/log-room.ts';
import type { Member } from '../../manager/raft/member/member.ts';
import type { DataKeys, MemberStatus } from '../../manager/raft/member/thread-messages.ts';
import type { MemberTls } from '../../manager/raft/member/transport-settings.ts';
import { startRaftReplica } from '../../manager/raft/replica.ts';
import { membersInStore, membersOf, quorumControlOf } from '../../manager/raft-quorum.ts';
import { guardWrite } from '../../manager/rules/check/check-write.ts';
import { commonFormat } from '../../manager/store/core/manager-formats.ts';
import type { Replica } from '../../manager/store/replica.ts';
import { mayAffect } from '../../manager/store/store.ts';
import { nullIfMissing, replaceFile } from '../../platform/files.ts';
import { projectRoot } from '../../platform/project.ts';
import { findPortState } from '../../platform/try-ports.ts';
import { until } from '../../platform/until.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import type { QuorumInfo, RaftPeer } from '../../proto/messages.ts';
import type { Recorder } from '../../proto/recorder.ts';
import { managersMethods } from '../../proto/services.ts';
import type { RegistryClient } from '../../registry/registry-client.ts';
import type { Recorders } from '../audit/recorders.ts';
import { withAnyManager } from '../identity/ask-managers.ts';
import { channelCredentials } from '../identity/channel-credentials.ts';
import { followClusterLock } from '../identity/cluster-lock.ts';
import type { IdentityHolder, NodeIdentity } from '../identity/node-identity.ts';
import type { NodeSecrets, SecretsPaths } from '../identity/node-secrets.ts';
import { type EtcdFiles, readEtcdAccess } from '../options/etcd-access.ts';
import { createClusterPort } from './cluster-port.ts';

/** How long the only manager of a cluster may take to become the leader. Normally it does so immediately. */
const FIRST_LEAD_TIMEOUT_MS = 15_000;

export interface ManagerDependencies extends Seams {
  readonly dataRoot: string;
  readonly runRoot: string;
  readonly nodeId: string;
  /** 0 when etcd stores the state. */
  readonly raftId: number;
  /** `etcd://…`; empty when the managers store the state. */
  readonly storeAddress: string;
  readonly etcd: EtcdFiles;
  /** The Raft members, if this manager has just joined; otherwise empty. */
  readonly peers: readonly RaftPeer[];
  readonly listen: HostPort;
  /** The addresses at which other managers reach the API and the Raft port of this manager. */
  readonly address: string;
  readonly raftAddress: string;
  readonly identities: IdentityHolder;
  /** The node's secrets. The keys that encrypt the manager's data must already exist. */
  readonly secrets: NodeSecrets;
  /** Requests a certificate for a new key and saves it. */
  readonly renew: () => Promise<void>;
  /** The first objects of a new cluster; null for an existing one. */
  readonly first: readonly StoreObject[] | null;
  readonly onFailure: (error: SkepError) => void;
  readonly diskFault: () => DiskFault | undefined;
  /** Resolves image tags to digests. */
  readonly registry: RegistryClient;
  readonly askAuthority: AskAuthority;
  readonly send: SendMessage;
  readonly recorder: Recorder;
  readonly onOwnChanges: Recorders['ownChanges'];
}

export interface ManagerRole {
  /** The control API for the users of this node. It is not guarded; see daemon/calls/node-handlers.ts. */
  readonly answerControl: ControlAnswer;
  readonly replica: Replica;
  readonly toLeader: ToLeader;
  /** Returns the state of replication for `node inspect`. */
  quorumInfo(): Promise<QuorumInfo>;
  /** Returns the Raft status for metrics; null when etcd stores the state. */
  consensus(): Promise<MemberStatus | null>;
  readonly compareDisks: Member['compareDisks'];
  readonly counts: ManagerCounts;
  /** Resolves when this manager has been removed from the quorum. */
  leaveQuorum(): Promise<void>;
  close(): Promise<void>;
}

/** Returns the folder of all manager data, including the Raft folder and the keys that encrypt it. */
export function managerFolder(dataRoot: string): string {
  return join(dataRoot, 'manager');
}

/** Returns the folder of the Raft log and snapshots. */
export function raftFolder(dataRoot: string): string {
  return join(managerFolder(dataRoot), 'raft');
}

export const KEY_FILE = 'log.key';

/** Returns where a node keeps its certificate and data keys. */
export function secretsPaths(dataRoot: string): SecretsPaths {
  return { dataRoot, keyFile: join(managerFolder(dataRoot), KEY_FILE) };
}

export function dataKeysOf(secrets: NodeSecrets): DataKeys {
  const keys = secrets.keys();
  assert(keys !== null, 'a manager has keys before it has data');
  return keys.current().dataKeys;
}

export function memberTls(identity: NodeIdentity): MemberTls {
  const { rootCertificatePem, certificatePem, keyPem, clusterId } = identity;
  return {
    rootCertificatePem,
    certificatePem,
    keyPem,
    organization: clusterId,
    organizationalUnit: UNIT_OF_ROLE.manager,
  };
}

/** This manager's copy of the state; `member` is null when etcd stores the state. */
interface OpenReplica {
  readonly replica: Replica;
  readonly member: Member | null;
}

async function openEtcdReplica(dependencies: ManagerDependencies): Promise<OpenReplica> {
  const { nodeId, storeAddress, first, clock, random, log } = dependencies;
  const endpoints = parseStoreAddress(storeAddress);
  const access = await readEtcdAccess(dependencies.etcd);
  const isFirst = first !== null;
  return {
    replica: await createEtcdReplica({
      endpoints,
      access,
      nodeId,
      guard: guardWrite,
      isFirst,
      clock,
      random,
      log,
    }),
    member: null,
  };
}

async function openRaftReplica(dependencies: ManagerDependencies): Promise<OpenReplica> {
  const { raftId, nodeId, peers, raftAddress, listen, first, clock, log } = dependencies;
  const peerEntries = peers.map((peer) => [
    String(peer.raftId),
    { address: peer.raftAddress, commonName: peer.nodeId },
  ]);
  const replica = await startRaftReplica({
    guard: guardWrite,
    folder: raftFolder(dependencies.dataRoot),
    key: dataKeysOf(dependencies.secrets),
    raftId,
    nodeId,
    peers: { ...Object.fromEntries(peerEntries), [raftId]: { address: raftAddress, commonName: nodeId } },
    isFirst: first !== null,
    listen: `${listen.host}:${listen.port + RAFT_PORT_OFFSET}`,
    tls: memberTls(dependencies.identities.current()),
    onFailure: dependencies.onFailure,
    clock,
    log,
  });
  return { replica, member: replica.member };
}

async function openReplica(dependencies: ManagerDependencies): Promise<OpenReplica> {
  const { storeAddress, first, clock } = dependencies;
  const opened = await (storeAddress === '' ? openRaftReplica(dependencies) : openEtcdReplica(dependencies));
  if (first === null) return opened;
  const { replica } = opened;
  try {
    await untilLeading(replica, clock);
    await replica.store.update(() => first.map((object) => ({ kind: 'put', object })));
    return opened;
  } catch (thrown) {
    await replica.close();
    throw thrown;
  }
}

/** Resolves when this manager becomes the leader, which a sole manager does at once. Throws UNAVAILABLE on timeout. */
export async function untilLeading(replica: Replica, clock: Clock): Promise<void> {
  const isLeader = () => replica.leadership().isLeader;
  if (await until(clock, isLeader, { watch: replica.onLeadership, timeoutMs: FIRST_LEAD_TIMEOUT_MS })) return;
  throw new SkepError('UNAVAILABLE', 'the only manager of the cluster did not become the leader in time');
}

async function isMachineAnswering(node: Node): Promise<boolean> {
  const { host, port } = probedPortOf(node);
  return (await findPortState(host, port)) !== 'silent';
}

async function openWorkingCopies({ runRoot }: ManagerDependencies, folder: string) {
  const copies = createWorkingCopies({
    folder: join(folder, 'repositories'),
    keyFolder: join(runRoot, 'repository-keys'),
    program: [process.execPath, '--', join(projectRoot(), 'bin', 'skep')],
    socket: join(runRoot, 'skep.sock'),
  });
  // Remove git working copies left by a killed daemon now, because this manager may never become the leader again.
  await copies.clear();
  return copies;
}

/** Starts everything that a manager does in addition to a worker: store, control loops, and the cluster port. */
export async function startManager(dependencies: ManagerDependencies): Promise<ManagerRole> {
  const { clock, random, log, nodeId, raftId, identities } = dependencies;
  const folder = managerFolder(dependencies.dataRoot);
  await requireKnownFormat(folder);
  const copies = await openWorkingCopies(dependencies, folder);
  const { replica, member } = await openReplica(dependencies);
  const { store } = replica;
  const counts = countAtManager(replica);
  const quorum = member === null ? null : quorumControlOf(member, raftId);
  const resolve = withPlatformLookup(
    createImageResolver(dependencies.registry, clock),
    dependencies.registry,
  );
  const runProvider = createProviders();
  const leading = followLeadership({
    ...dependencies,
    runProvider,
    replica,
    quorum,
    resolve,
    copies,
    isMachineAnswering,
  });
  const toManagers = {
    replica,
    credentials: () => channelCredentials(identities),
    onRenewal: identities.watch,
    clock,
  };
  const toLeader = createToLeader({ ...toManagers, leading: leading.current });
  const relay = createRelay(toManagers);
  const api = createControlApi({
    store,
    nowMs: clock.nowMs,
    newId: () => newId(random),
    newJoinToken: (rootCertificatePem) => createJoinToken(rootCertificatePem, random),
    newUnlockKey: () => newUnlockKey(random),
    lateNodes: async () => leading.current()?.dispatcher.lateNodes() ?? [...store.view().nodes.values()],
    log,
  });
  const localRoots = () => identities.current().rootCertificatePem;
  const authorize = createCallAuthorizer({ store, localRoots, nowMs: clock.nowMs, log });
  const leader = { store, leading: toLeader.requireLeading, clock, random, log };
  const handlers = controlHandlers({
    api,
    root: createRootControl({ store, nowMs: clock.nowMs, random, log }),
    accounts: accountControl({ store, nowMs: clock.nowMs, random, log }),
    volumes: volumeCalls(leader),
    certificates: certificateControl(leader),
    repositories: repositoryControl(leader),
    addresses: addressControl({ ...leader, runProvider }),
    alerts: alertControl({ ...leader, send: dependencies.send }, dependencies),
    store,
    logBroker: () => toLeader.requireLeading().logBroker,
    dispatcher: () => toLeader.requireLeading().dispatcher,
    resolve,
  });
  const answerControl = answerAtManager(handlers, replica, toLeader);
  const readBarrier = () => replica.readBarrier();
  const port = createClusterPort({
    handlers: clusterHandlers({ toLeader, relay, answerControl, store, readBarrier, clock, random, log }),
    identify: identifyOnClusterPort(authorize),
    recorder: dependencies.recorder,
    caughtUp: async () => (toLeader.isLeading() ? undefined : readBarrier()),
    identities,
  });
  const { secrets, renew } = dependencies;
  const lock = followClusterLock({ secrets, replica, member, renew, clock, log });
  const unwatch = identities.watch((identity) => {
    // A worker certificate means that this manager was demoted and is about to stop.
    if (identity.role !== 'manager' || member === null) return;
    member.renew(memberTls(identity)).catch((thrown: unknown) => {
      log('warn', 'Connections to other managers still use the old certificate of this manager.', {
        error: describeError(thrown),
      });
    });
  });
  const stopAnnouncing = announceWhenMoved({ ...dependencies, replica, toLeader });
  const stopRecording = recordFormats(folder, replica, log);
  const stopReserving = member && keepLogRoom(raftFolder(dependencies.dataRoot), clock, log);
  async function close(): Promise<void> {
    stopAnnouncing();
    stopRecording();
    stopReserving?.();
    unwatch();
    lock.close();
    counts.close();
    // Close the replica first, so that a new leader can take over before clients reconnect.
    await replica.close();
    leading.close();
    toLeader.close();
    relay.close();
    port.close();
  }
  try {
    await port.listen(dependencies.listen);
  } catch (thrown) {
    await close();
    throw thrown;
  }
  return {
    answerControl,
    replica,
    toLeader,
    quorumInfo: () => quorumInfoOf(dependencies, { replica, member }),
    consensus: async () => (await member?.status()) ?? null,
    compareDisks: () => member?.compareDisks(),
    counts,
    leaveQuorum: () =>
      toLeader.run(
        ({ managers }) => managers.leave(nodeId),
        async (calls, settings) => void (await calls.leave({}, settings)),
      ),
    close,
  };
}

async function quorumInfoOf(
  { raftId, storeAddress }: ManagerDependencies,
  { replica, member }: OpenReplica,
): Promise<QuorumInfo> {
  const { isLeader, leaderId, term } = replica.leadership();
  const { store } = replica;
  const shared = { storeAddress, raftId, term, appliedIndex: store.view().index, leaderId: leaderId ?? '' };
  if (member === null) return { ...shared, members: membersInStore(store.view()) };
  const members = membersOf(await member.status()).map(
    ({ isVoter, isReachable, isCaughtUp: _, ...quorumMember }) => ({
      ...quorumMember,
      voter: isVoter,
      ...(isLeader ? { reachable: isReachable } : {}),
    }),
  );
  return { ...shared, members };
}

/** Returns the path of the file that records the newest format that the log may contain (docs/upgrades.md). */
function formatFilePath(folder: string): string {
  return join(folder, 'format');
}

/** Throws FAILED_PRECONDITION when a newer version of Skep has written the data. */
async function requireKnownFormat(folder: string): Promise<void> {
  const text = await nullIfMissing(readFile(formatFilePath(folder), 'utf8'));
  const format = Number(text) || 0;
  if (format <= LOG_FORMAT) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `${folder} was written by a newer version of Skep: it has format ${format}, this version supports ${LOG_FORMAT}`,
    { help: 'start the newer version, or restore a backup from before the upgrade' },
  );
}

/** Records a log format on disk as soon as all managers support it, because entries may use it from then on. */
function recordFormats(folder: string, { store }: Pick<Replica, 'store'>, log: Log): () => void {
  let recorded = 0;
  const check = () => {
    const format = commonFormat(store.view());
    if (format <= recorded) return;
    recorded = format;
    replaceFile(formatFilePath(folder), `${format}\n`).catch((thrown: unknown) => {
      recorded = 0;
      log('warn', 'Cannot record the format of the log.', { reason: describeError(thrown) });
    });
  };
  check();
  return store.watch((changes) => {
    if (mayAffect(changes, 'node')) check();
  });
}

/** How often a manager repeats the announcement of its new addresses until the store has them. */
const ANNOUNCE_RETRY_MS = 2_000;

interface AnnounceDependencies extends ManagerDependencies {
  readonly replica: Replica;
  readonly toLeader: ToLeader;
}

/**
 * Notifies the leader when the current addresses of this manager differ from the stored addresses. A manager is
 * identified by its certificate, so its addresses may change.
 */
function announceWhenMoved(dependencies: AnnounceDependencies): () => void {
  const { nodeId, address, raftAddress, replica, clock, log } = dependencies;
  let isBusy = false;

  const hasMoved = (): boolean => {
    const stored = replica.store.view().nodes.get(nodeId)?.manager;
    return stored !== undefined && (stored.address !== address || stored.raftAddress !== raftAddress);
  };
  const check = async (): Promise<void> => {
    if (isBusy || !hasMoved()) return;
    isBusy = true;
    try {
      await announce(dependencies);
      log('info', 'Announced the new address of this manager.', { address, raftAddress });
    } catch (thrown) {
      log('warn', 'The new address of this manager could not be announced; retrying.', {
        address,
        error: describeError(thrown),
      });
    }
    isBusy = false;
    next.in(ANNOUNCE_RETRY_MS);
  };
  const next = createDelayedRun(clock, check);
  // This copy of the store may lack the last change of the address, which the leader then goes on using.
  const stopSearching = runPeriodically(clock, ANNOUNCE_RETRY_MS, async () => {
    if (replica.leadership().leaderId !== null) stopSearching();
    else await announce(dependencies).catch(() => undefined);
  });
  const unwatch = replica.store.watch(() => void check());
  void check();
  return () => {
    unwatch();
    stopSearching();
    next.close();
  };
}

/** Sends the new addresses to the leader through any manager, because a moved manager may not know the leader. */
async function announce(dependencies: AnnounceDependencies): Promise<void> {
  const { nodeId, address, raftAddress, replica, toLeader, identities } = dependencies;
  const request = { address, raftAddress };
  if (toLeader.isLeading()) return toLeader.requireLeading().managers.announce(nodeId, request);
  const others = [...replica.store.view().nodes.values()].flatMap(({ id, manager }) =>
    id === nodeId || manager === undefined ? [] : [manager.address],
  );
  await withAnyManager(managersMethods, others, identities, (calls) => calls.announce(request));
}
