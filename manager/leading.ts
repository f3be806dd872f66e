import type { Cluster, Node } from '../lib/domain/objects.ts';
import { describeError } from '../lib/errors.ts';
import { newId } from '../lib/identifiers.ts';
import type { Seams } from '../lib/seams.ts';
import type { ClusterRoots, ManagerAddress } from '../proto/messages.ts';
import type { ObjectChange } from '../proto/method.ts';
import { rootsForNodes } from './ca/core/root-rotation.ts';
import { createJoinToken } from './ca/root-authority.ts';
import type { AskAuthority } from './ca/sites/acme-client.ts';
import { createDnsProviders } from './ca/sites/dns-provider.ts';
import { CONTROLLERS, type ControlLoopDependencies, startControlLoop } from './control-loop.ts';
import { createDispatcher, type Dispatcher } from './dispatcher/dispatcher.ts';
import { createLogBroker, type LogBroker } from './logbroker/log-broker.ts';
import { startProviderLoop } from './operations/addresses/provider-loop.ts';
import type { RunProvider } from './operations/addresses/run-provider.ts';
import { startAlertLoop } from './operations/alerts/alert-loop.ts';
import type { SendMessage } from './operations/alerts/send-message.ts';
import type { Tunnels } from './operations/call-node.ts';
import { startCertificateLoop } from './operations/certificates/certificate-steps.ts';
import { startRotationLoop } from './operations/certificates/root-rotation.ts';
import { startImageTracking } from './operations/images/image-tracking.ts';
import type { ImageResolver } from './operations/images/registry-answers.ts';
import { type RepositoryLoop, startRepositoryLoop } from './operations/repositories/repository-checks.ts';
import type { WorkingCopies } from './operations/repositories/working-copies.ts';
import { startVolumeOperations, type VolumeOperations } from './operations/volumes/volume-operations.ts';
import { createManagers, type Managers } from './quorum/managers.ts';
import type { QuorumControl } from './quorum/quorum-control.ts';
import { startQuorumLoop } from './quorum/quorum-loop.ts';
import { noticingStore } from './store/noticing-store.ts';
import type { Replica } from './store/replica.ts';
import { mayAffect, type Store } from './store/store.ts';
import { createTunnelBroker, type TunnelBroker } from './tunnel/tunnel-broker.ts';

/** The delay before the leader's services are restarted after the dispatcher failed to start. */
const RESTART_MS = 1_000;

/** The services that run only on the leader. */
export interface Leading {
  readonly dispatcher: Dispatcher;
  readonly logBroker: LogBroker;
  readonly tunnels: TunnelBroker & Tunnels;
  readonly volumes: VolumeOperations;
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
  /** Gets what the leader changes by itself, for the audit log. */
  readonly onOwnChanges?: (changes: readonly ObjectChange[]) => void;
  readonly askAuthority: AskAuthority;
  readonly send: SendMessage;
  readonly runProvider: RunProvider;
  /** The git working copies of the repositories that stacks follow. */
  readonly copies: WorkingCopies;
  /** Reports whether the machine of a silent node still answers connections. */
  readonly isMachineAnswering: (node: Node) => Promise<boolean>;
  /** Lets the simulation observe the controllers and audit them more often. */
  readonly controlLoop?: Pick<ControlLoopDependencies, 'controllers' | 'auditPeriodMs'>;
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
  const { onOwnChanges } = dependencies;
  const ownStore = onOwnChanges === undefined ? store : noticingStore(store, onOwnChanges);
  const nextId = () => newId(random);
  const managers = followManagers(store, nodeId);
  const newJoinToken = (rootCertificatePem: string) => createJoinToken(rootCertificatePem, random);
  const dispatcher = createDispatcher({
    store,
    nodeId,
    clock,
    random,
    log,
    managers: managers.current,
    isMachineAnswering: dependencies.isMachineAnswering,
    roots: cacheRoots(store),
  });
  const logBroker = createLogBroker({ store, clock, newId: nextId, log });
  const tunnels = { ...createTunnelBroker({ store, clock, newId: nextId }), view: () => store.view() };
  const volumes = startVolumeOperations({ store, tunnels, clock, log, newId: nextId });
  const loop = startControlLoop({
    store: ownStore,
    controllers: CONTROLLERS,
    clock,
    newId: nextId,
    log,
    loads: dispatcher.loads,
    visitedNodes: dispatcher.visitedNodes,
    applied: dispatcher.applied,
    leadingSinceMs: clock.nowMs(),
    ...dependencies.controlLoop,
  });
  const quorumDependencies = { store, quorum: dependencies.quorum, nodeId, clock, log };
  const quorumLoop = startQuorumLoop({ ...quorumDependencies, hearsOthers: dispatcher.hearsOthers });
  const stopTracking = startImageTracking({ store: ownStore, resolve, clock, log });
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
  const stopAlerts = startAlertLoop({ store, clock, random, log, send: dependencies.send });
  const stopProviders = startProviderLoop({ ...dependencies, store });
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
    volumes,
    repositories,
    managers: createManagers(quorumDependencies),
    close() {
      managers.close();
      volumes.close();
      loop.close();
      quorumLoop.close();
      stopTracking();
      stopRotating();
      stopCertificates();
      repositories.close();
      stopAlerts();
      stopProviders();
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
