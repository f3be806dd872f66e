import type { Cluster } from '../../lib/domain/objects.ts';
import { describeError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import { DEFAULT_TRANSFER_PORT } from '../../lib/network/ports.ts';
import type { Clock, Log, Seams } from '../../lib/seams.ts';
import { createDelayedRun } from '../../lib/time/timing.ts';
import { commit } from '../../manager/api/control-api.ts';
import { decideRotation, rootsForNodes } from '../../manager/ca/core/root-rotation.ts';
import { createJoinToken } from '../../manager/ca/root-authority.ts';
import type { AskAuthority } from '../../manager/ca/sites/acme-client.ts';
import { startCertificateLoop } from '../../manager/ca/sites/certificate-loop.ts';
import { createDnsProviders } from '../../manager/ca/sites/dns-provider.ts';
import { CONTROLLERS, startControlLoop } from '../../manager/control-loop.ts';
import { createDispatcher, type Dispatcher } from '../../manager/dispatcher/dispatcher.ts';
import { createLogBroker, type LogBroker } from '../../manager/logbroker/log-broker.ts';
import { createManagers, type Managers } from '../../manager/quorum/managers.ts';
import type { QuorumControl } from '../../manager/quorum/quorum-control.ts';
import { startQuorumLoop } from '../../manager/quorum/quorum-loop.ts';
import type { Replica } from '../../manager/store/replica.ts';
import { mayAffect, type Store } from '../../manager/store/store.ts';
import { createTunnelBroker, type TunnelBroker } from '../../manager/tunnel/tunnel-broker.ts';
import { findPortState } from '../../platform/try-ports.ts';
import type { ClusterRoots, ManagerAddress } from '../../proto/messages.ts';
import { startImageTracking } from '../images/image-tracking.ts';
import type { ImageResolver } from '../images/registry-answers.ts';
import { type RepositoryLoop, startRepositoryLoop } from '../repositories/repository-loop.ts';
import type { WorkingCopies } from '../repositories/working-copies.ts';
import { startVolumeBackups, type VolumeBackups } from '../volumes/volume-backups.ts';
import { startVolumeMover, type VolumeMover } from '../volumes/volume-mover.ts';

/** The delay before the leader's services are restarted after the dispatcher failed to start. */
const RESTART_MS = 1_000;

/** The services that run only on the leader. */
export interface Leading {
  readonly dispatcher: Dispatcher;
  readonly logBroker: LogBroker;
  readonly tunnels: TunnelBroker;
  readonly volumeMover: VolumeMover;
  readonly volumeBackups: VolumeBackups;
  readonly repositories: Pick<RepositoryLoop, 'check'>;
  readonly managers: Managers;
  close(): void;
}

export interface LeadingDependencies extends Seams {
  readonly replica: Replica;
  readonly nodeId: string;
  /** Null when etcd keeps the state. */
  readonly quorum: QuorumControl | null;
  readonly resolve: ImageResolver;
  readonly askAuthority: AskAuthority;
  /** The git working copies of the repositories that stacks follow. */
  readonly copies: WorkingCopies;
}

/** Returns the addresses of all active managers for agents, this one first. */
export function managerAddresses(store: Store, nodeId: string): readonly ManagerAddress[] {
  return [...store.view().nodes.values()]
    .flatMap(({ id, manager }) => (manager === undefined ? [] : [{ nodeId: id, address: manager.address }]))
    .sort((left, right) => Number(right.nodeId === nodeId) - Number(left.nodeId === nodeId));
}

/** Caches `managerAddresses`, because thousands of sessions request the list after each change of the store. */
function followManagers(store: Store, nodeId: string) {
  let addresses: readonly ManagerAddress[] | undefined;
  const unwatch = store.watch((changes) => {
    if (mayAffect(changes, 'node')) addresses = undefined;
  });
  const current = (): readonly ManagerAddress[] => {
    addresses ??= managerAddresses(store, nodeId);
    return addresses;
  };
  return { current, close: unwatch };
}

/** Returns the root certificates for agents, computed once for each state of the cluster. */
function cacheRoots(store: Store): () => ClusterRoots | undefined {
  let cachedFor: Cluster | undefined;
  let roots: ClusterRoots | undefined;
  return () => {
    const { cluster, nodes } = store.view();
    if (cluster !== cachedFor) roots = cluster === undefined ? undefined : rootsForNodes(cluster, nodes.size);
    cachedFor = cluster;
    return roots;
  };
}

function beginLeading(dependencies: LeadingDependencies, onFailure: () => void): Leading {
  const { replica, nodeId, clock, random, log, resolve } = dependencies;
  const { store } = replica;
  const nextId = () => newId(random);
  const managers = followManagers(store, nodeId);
  const newJoinToken = (rootCertificatePem: string) => createJoinToken(rootCertificatePem, random);
  const dispatcher = createDispatcher({
    store,
    clock,
    random,
    log,
    managers: managers.current,
    isMachineAnswering: async ({ status, description }) => {
      const port = description?.transferPort ?? DEFAULT_TRANSFER_PORT;
      return (await findPortState(status.address, port)) !== 'silent';
    },
    roots: cacheRoots(store),
  });
  const logBroker = createLogBroker({ store, clock, newId: nextId, log });
  const tunnels = createTunnelBroker({ store, clock, newId: nextId });
  const volumeMover = startVolumeMover({ store, tunnels, clock, log });
  const volumeBackups = startVolumeBackups({ store, tunnels, clock, log });
  const loop = startControlLoop({
    store,
    controllers: CONTROLLERS,
    clock,
    newId: nextId,
    log,
    loads: dispatcher.loads,
  });
  const quorumDependencies = { store, quorum: dependencies.quorum, nodeId, clock, log };
  const quorumLoop = startQuorumLoop(quorumDependencies);
  const stopTracking = startImageTracking({ store, resolve, clock, log });
  const stopRotating = startRotationLoop({ store, newJoinToken, clock, log });
  const stopCertificates = startCertificateLoop({
    store,
    clock,
    random,
    log,
    ask: dependencies.askAuthority,
    changeRecord: createDnsProviders(),
    isAnswered: dispatcher.isAnswered,
  });
  const repositories = startRepositoryLoop({ store, copies: dependencies.copies, clock, log });
  dispatcher.start().catch((thrown: unknown) => {
    log('warn', 'This manager could not start as leader; retrying.', {
      error: describeError(thrown),
    });
    onFailure();
  });
  return {
    dispatcher,
    logBroker,
    tunnels,
    volumeMover,
    volumeBackups,
    repositories,
    managers: createManagers(quorumDependencies),
    close() {
      managers.close();
      volumeMover.close();
      volumeBackups.close();
      loop.close();
      quorumLoop.close();
      stopTracking();
      stopRotating();
      stopCertificates();
      repositories.close();
      dispatcher.stop();
      logBroker.stop();
      tunnels.stop();
    },
  };
}

export interface LeadershipWatcher {
  current(): Leading | null;
  close(): void;
}

/** Starts the leader's services for each term in which this manager leads, and stops them when the term ends. */
export function followLeadership(dependencies: LeadingDependencies): LeadershipWatcher {
  const { replica, clock, log } = dependencies;
  let current: { readonly term: number; readonly leading: Leading } | null = null;
  let cancelRestart: () => void = () => undefined;
  let isClosed = false;

  const end = (): void => {
    cancelRestart();
    current?.leading.close();
    current = null;
  };
  const reconcile = (): void => {
    const { isLeader, term } = replica.leadership();
    if (current !== null && (!isLeader || current.term !== term)) {
      log('info', 'This manager is no longer the leader.', { term: current.term });
      end();
    }
    if (isClosed || !isLeader || current !== null) return;
    log('info', 'This manager leads.', { term });
    const leading = beginLeading(dependencies, () => {
      if (current?.leading !== leading) return;
      cancelRestart = clock.schedule(RESTART_MS, () => {
        end();
        reconcile();
      });
    });
    current = { term, leading };
  };
  const unwatch = replica.onLeadership(reconcile);
  reconcile();
  return {
    current: () => current?.leading ?? null,
    close() {
      isClosed = true;
      unwatch();
      end();
    },
  };
}

/** During a root rotation, store changes within this time trigger a single check. */
const COALESCE_MS = 100;
/** How often a rotation is checked without a store change: to retry errors, and to notice expired node certificates. */
const CHECK_EVERY_MS = 30_000;

interface RotationLoopDependencies {
  readonly store: Store;
  readonly newJoinToken: (rootCertificatePem: string) => string;
  readonly clock: Clock;
  readonly log: Log;
}

/** Runs the steps of a root certificate rotation on the leader. Does nothing while no rotation is in progress. */
export function startRotationLoop({ store, newJoinToken, clock, log }: RotationLoopDependencies): () => void {
  const isRotating = () => store.view().cluster?.rootRotation !== undefined;
  let isDue = false;
  const next = createDelayedRun(clock, check);

  async function check(): Promise<void> {
    isDue = false;
    if (!isRotating()) return;
    try {
      const hasChanged = await commit(store, (view) => {
        const changes = decideRotation(view, clock.nowMs(), newJoinToken);
        return { changes, result: changes.length > 0 };
      });
      if (hasChanged && isRotating()) log('info', 'The new root now signs certificates.');
      else if (hasChanged) log('info', 'Completed the rotation of the cluster root.');
    } catch (thrown) {
      log('warn', 'A step of the root rotation failed; retrying.', {
        error: describeError(thrown),
      });
    }
    if (!isDue) next.in(CHECK_EVERY_MS);
  }

  const unwatch = store.watch(() => {
    if (isDue || !isRotating()) return;
    isDue = true;
    next.in(COALESCE_MS);
  });
  next.in(0);
  return () => {
    unwatch();
    next.close();
  };
}
