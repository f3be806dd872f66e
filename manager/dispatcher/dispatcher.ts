import { isNodeCutOff } from '../../lib/cluster/cut-off.ts';
import { MAX_CLOCK_OFFSET_MS } from '../../lib/cluster/nodes.ts';
import { HEARTBEATS_BEFORE_SILENT } from '../../lib/defaults.ts';
import type { AssignmentMessage } from '../../lib/domain/assignment.ts';
import type { Change, Node } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { hostOfPeer } from '../../lib/network/ip-address.ts';
import { isSameData } from '../../lib/same-data.ts';
import { scaleFromZero } from '../../lib/services/autoscale.ts';
import type { LoadWindows } from '../../lib/services/load-windows.ts';
import { createWakeup, type Wakeup } from '../../lib/time/timing.ts';
import { pause } from '../../platform/system-clock.ts';
import type {
  ConfirmRequest,
  DescribeRequest,
  Empty,
  HeartbeatResponse,
  ServiceConnectionsMessage,
  ServiceRate,
  SessionMessage,
  SessionReference,
  SessionRequest,
  UpdateTaskStatusRequest,
} from '../../proto/messages.ts';
import type { Handlers } from '../../proto/method.ts';
import type { dispatcherMethods } from '../../proto/services.ts';
import { addressPlans } from '../rules/addresses/address-status.ts';
import { requireEncryptingSession } from '../rules/swarm/encryption-admission.ts';
import { type Bookmark, bookmark, changedSince } from '../store/core/journal.ts';
import { commonFormat, managersHave } from '../store/core/manager-formats.ts';
import type { AppliedStates, Store, StoreView } from '../store/store.ts';
import { createStreamRounds, streamAssignments } from './assignment-stream.ts';
import { hearsOthers, heartbeatPeriodMs, jitteredPeriodMs, unknownNodes } from './core/liveness.ts';
import { createLoadRecorder, LOAD_PERIOD_MS } from './core/load-recorder.ts';
import { createNetworkStates, type NetworkStates } from './core/network-state.ts';
import {
  describeNode,
  forgetNode,
  noteClock,
  recordHeartbeat,
  registerNode,
  requireKnownNode,
} from './core/session-table.ts';
import { applyReports } from './core/task-status.ts';
import { createDrainTracker, type DrainTracker } from './drain-tracker.ts';
import { startMarkingLateNodes, waitForNodes } from './late-nodes.ts';
import { createMachineCheck, type MachineCheck } from './machine-check.ts';
import {
  admitNode,
  type CallingNode,
  callingNodeOf,
  createAdmission,
  createOpenSessions,
  type DispatcherOptions,
  endAllSessions,
  endSession,
  type OpenSession,
  type OpenSessions,
  probeMachine,
  requireOpenSession,
  requireRunning,
  startLivenessCheck,
  takeConfirmedVersion,
} from './open-sessions.ts';
import { createReportQueue } from './report-queue.ts';

/** The interval between messages about a service's connections. */
const CONNECTIONS_PERIOD_MS = 1_000;

/** The leader's side of all agent streams, created when a manager becomes leader. */
export interface Dispatcher {
  /** Marks ready nodes as unknown until they report. Resolves once that is stored. */
  start(): Promise<void>;
  /** Ends every session; the agents then look for the new leader. */
  stop(): void;
  /** Registers the node and sends updates about itself and the managers. Replaces the node's earlier session. */
  session(request: SessionRequest, caller: CallingNode): AsyncIterable<SessionMessage>;
  /** Yields the rate of new connections to a service, every second until `signal` is aborted. */
  serviceConnections(serviceId: string, signal: AbortSignal): AsyncIterable<ServiceConnectionsMessage>;
  /** The reported load of the services that need it, always up to date. */
  readonly loads: LoadWindows;
  readonly visitedNodes: (serviceId: string) => readonly string[];
  readonly applied: AppliedStates;
  /** Throws NOT_FOUND for an unknown session: the node must open a new one. */
  heartbeat(request: SessionReference, caller: Pick<CallingNode, 'nodeId'>): Promise<HeartbeatResponse>;
  describe(request: DescribeRequest, caller: Pick<CallingNode, 'nodeId'>): Promise<Empty>;
  /** Sends an agent all its assignments, then the changes to them. */
  assignments(request: SessionReference, caller: CallingNode): AsyncIterable<AssignmentMessage>;
  /** Confirms that the agent's kernel and ingress have applied all messages up to a sequence number. */
  confirm(request: ConfirmRequest, caller: Pick<CallingNode, 'nodeId'>): Promise<Empty>;
  /** Resolves once the statuses are stored. Unknown tasks are ignored. */
  updateTaskStatus(request: UpdateTaskStatusRequest, caller: Pick<CallingNode, 'nodeId'>): Promise<Empty>;
  /** Reports whether all nodes can answer the ACME challenge with this token. */
  isAnswered(token: string): boolean;
  /** Waits a few seconds at most until all nodes have applied the current network state, and returns those that have not. */
  lateNodes(): Promise<readonly Node[]>;
  hearsOthers(): boolean;
  /** Throws NOT_FOUND unless this is the node's current session. */
  requireSession(nodeId: string, sessionId: string): void;
}

interface Leader {
  isLeading(): boolean;
  /** Throws NOT_LEADER. */
  requireLeading(): { readonly dispatcher: Dispatcher };
  /** Empty without a known leader. */
  leaderAddress(): string;
}

/**
 * Returns the RPC handlers, which any node may call for itself. All calls except `leader` need the leader.
 * `authorize` throws unless the caller is a node of the cluster.
 */
export function dispatcherHandlers(leader: Leader): Handlers<typeof dispatcherMethods> {
  const dispatcher = () => leader.requireLeading().dispatcher;
  return {
    leader: async () => {
      const isSelf = leader.isLeading();
      return { isSelf, address: isSelf ? '' : leader.leaderAddress() };
    },
    async *session(request, call) {
      yield* dispatcher().session(request, callingNodeOf(call));
    },
    heartbeat: async (request, call) => dispatcher().heartbeat(request, call.caller),
    describe: async (request, call) => dispatcher().describe(request, call.caller),
    confirm: async (request, call) => dispatcher().confirm(request, call.caller),
    updateTaskStatus: async (request, call) => dispatcher().updateTaskStatus(request, call.caller),
    async *assignments(request, call) {
      yield* dispatcher().assignments(request, callingNodeOf(call));
    },
  };
}

/** Creates the dispatcher, whose methods expect callers that are already authenticated. */
export function createDispatcher(options: DispatcherOptions): Dispatcher {
  const { store, clock, random } = options;
  const sessions = createOpenSessions();
  const machines = createMachineCheck(sessions, options);
  const awaitTurn = createAdmission(clock);
  const networkStates = createNetworkStates();
  const reports = createReportQueue(store, clock);
  const drains = createDrainTracker(networkStates, clock, () => rounds.request());
  const streamsToWake = createStreamSelector(sessions, networkStates, drains);
  const rounds = createStreamRounds(clock, () => streamsToWake(store.view()));
  const connections = createConnectionWatch();
  const loads = createLoadRecorder();
  const cleanUp: (() => void)[] = [];
  const applied: AppliedStates = {
    at(index) {
      drains.update(store.view());
      return drains.appliedAt(store.view(), index);
    },
  };

  return {
    loads: loads.windows,
    visitedNodes: loads.visitedNodes,
    applied,
    async start() {
      cleanUp.push(
        store.watch(() => rounds.request()),
        restoreDescriptionsAfterUpgrade(sessions, store),
        machines.startForgetting(),
        startMarkingLateNodes(options, applied),
        startLivenessCheck(sessions, options, clock.nowMs()),
      );
      await store.update((view) =>
        // Keep the status of nodes that report in the meantime.
        unknownNodes(view).filter(
          (change) => change.kind === 'put' && !sessions.table.sessions.has(change.object.id),
        ),
      );
    },
    stop() {
      if (sessions.stopped !== undefined) return;
      const reason = new SkepError('UNAVAILABLE', 'this manager is no longer the leader', {
        help: 'the agent finds the new leader automatically',
      });
      for (const undo of cleanUp) undo();
      rounds.stop();
      reports.stop(reason);
      endAllSessions(sessions, reason);
    },
    session: (request, caller) =>
      streamSession(sessions, { ...options, machines, awaitTurn }, request, caller),
    async *assignments(request, caller) {
      const session = requireOpenSession(sessions, caller.nodeId, request.sessionId);
      const sources = { networkStates, drains, noteMessage: rounds.noteMessage };
      yield* streamAssignments(store, sources, session, caller);
    },
    async heartbeat(request, caller) {
      const session = requireOpenSession(sessions, caller.nodeId, request.sessionId);
      const periodMs = jitteredPeriodMs(heartbeatPeriodMs(store.view()), random.fraction());
      const seenAtMs = clock.nowMs();
      const mayHaveWaited = seenAtMs - (session.beatAtMs ?? seenAtMs) > periodMs + MAX_CLOCK_OFFSET_MS / 2;
      session.beatAtMs = seenAtMs;
      recordHeartbeat(sessions.table, caller.nodeId, request.sessionId, { seenAtMs, periodMs });
      const untilMs = seenAtMs + periodMs * HEARTBEATS_BEFORE_SILENT;
      connections.note(caller.nodeId, request.serviceRates ?? [], untilMs);
      loads.noteVisits(caller.nodeId, request.visitedServices ?? []);
      if (request.load !== undefined) loads.record(store.view(), caller.nodeId, request.load, seenAtMs);
      if (request.neededServices?.length) wakeServices(store, request.neededServices, seenAtMs);
      if (request.sentAtMs !== undefined && !mayHaveWaited)
        compareClocks(store, caller.nodeId, request.sentAtMs, seenAtMs);
      const measuredServices = loads.services(store.view(), seenAtMs);
      return {
        periodMs,
        seen: machines.seen(),
        countedServices: connections.services(),
        measuredServices,
        ...(measuredServices.length === 0 ? {} : { loadPeriodMs: LOAD_PERIOD_MS }),
      };
    },
    async *serviceConnections(serviceId, signal) {
      const end = connections.begin(serviceId);
      try {
        while (!signal.aborted) {
          requireRunning(sessions);
          const sampledAtMs = clock.nowMs();
          const perSecond = connections.perSecond(serviceId, sampledAtMs);
          yield { sampledAtMs, ...(perSecond !== undefined && { perSecond }) };
          await pause(clock, CONNECTIONS_PERIOD_MS, signal);
        }
      } finally {
        end();
      }
    },
    async describe(request, caller) {
      requireOpenSession(sessions, caller.nodeId, request.sessionId).description = request.description;
      await store.update((view) => describeNode(view, caller.nodeId, request.description));
      return {};
    },
    async confirm(request, caller) {
      const session = requireOpenSession(sessions, caller.nodeId, request.sessionId);
      const version = takeConfirmedVersion(session, Number(request.sequence));
      drains.confirm(caller.nodeId, { version, ingress: request.ingress });
      return {};
    },
    async updateTaskStatus(request, caller) {
      requireOpenSession(sessions, caller.nodeId, request.sessionId);
      await reports.add(request.updates.map((update) => ({ nodeId: caller.nodeId, ...update })));
      return {};
    },
    hearsOthers: () => hearsOthers(sessions.table, options.nodeId, clock.nowMs()),
    isAnswered: drains.isAnswered,
    lateNodes: () => waitForNodes(options, applied),
    requireSession: (nodeId, sessionId) => void requireOpenSession(sessions, nodeId, sessionId),
  };
}

/** Starts a task of each service that was scaled to zero. Nodes repeat the request, so a failure does not matter. */
function wakeServices(store: Store, serviceIds: readonly string[], nowMs: number): void {
  const wake = ({ services }: StoreView): readonly Change[] =>
    serviceIds.flatMap((id) => {
      const service = services.get(id);
      const object = service && scaleFromZero(service, nowMs);
      return object === undefined ? [] : [{ kind: 'put', object }];
    });
  store.update(wake).catch(() => undefined);
}

/** The next heartbeat repeats a write that fails. */
function compareClocks(store: Store, nodeId: string, sentAtMs: number, nowMs: number): void {
  const note = (view: StoreView) => noteClock(view, nodeId, sentAtMs - nowMs, nowMs);
  if (Number.isFinite(sentAtMs) && note(store.view()).length > 0) store.update(note).catch(() => undefined);
}

interface ReportedRates {
  readonly perSecond: number;
  readonly untilMs: number;
}

/** The connection rates of the services that users are watching, as reported with the heartbeats. */
interface ConnectionWatch {
  /** Returns the IDs of watched services. */
  services(): readonly string[];
  /** Starts watching a service; call the returned function once to stop. */
  begin(serviceId: string): () => void;
  /** Records a node's report, valid until the next one or `untilMs`. */
  note(nodeId: string, rates: readonly ServiceRate[], untilMs: number): void;
  /** Returns the total of all nodes; undefined without any report. */
  perSecond(serviceId: string, nowMs: number): number | undefined;
}

function createConnectionWatch(): ConnectionWatch {
  const watched = new Map<string, { viewers: number; readonly rates: Map<string, ReportedRates> }>();
  return {
    services: () => [...watched.keys()],
    begin(serviceId) {
      const service = watched.get(serviceId) ?? { viewers: 0, rates: new Map() };
      watched.set(serviceId, service);
      service.viewers++;
      return () => {
        service.viewers--;
        if (service.viewers === 0) watched.delete(serviceId);
      };
    },
    note(nodeId, rates, untilMs) {
      for (const { serviceId, perSecond } of rates)
        watched.get(serviceId)?.rates.set(nodeId, { perSecond, untilMs });
    },
    perSecond(serviceId, nowMs) {
      const rates = [...(watched.get(serviceId)?.rates.values() ?? [])].filter(
        ({ untilMs }) => untilMs >= nowMs,
      );
      return rates.length === 0 ? undefined : rates.reduce((sum, { perSecond }) => sum + perSecond, 0);
    },
  };
}

/** Returns a function that finds the streams affected by the last changes, and ends the sessions of removed nodes. */
function createStreamSelector(
  sessions: OpenSessions,
  networkStates: NetworkStates,
  drains: DrainTracker,
): (view: StoreView) => Iterable<Wakeup> {
  let mark: Bookmark | undefined;
  let lastSharedVersion = '';
  return (view) => {
    drains.update(view);
    networkStates.update(view);
    const sharedVersion = [networkStates.version(), drains.version(), drains.awaited()].join('/');
    const changed = changedSince(view.journal, mark);
    mark = bookmark(view.journal);
    const areNodesChanged = changed === undefined || changed.isClusterChanged || changed.nodes.size > 0;
    if (!areNodesChanged && sharedVersion === lastSharedVersion)
      return assignmentStreams(sessions, changed.nodesOfTasks);
    lastSharedVersion = sharedVersion;
    if (areNodesChanged) endSessionsOfRemovedNodes(sessions, view);
    return [...sessions.byNode.values()].flatMap(({ streams }) => [...streams]);
  };
}

function assignmentStreams({ byNode }: OpenSessions, nodeIds: ReadonlySet<string>): readonly Wakeup[] {
  return [...nodeIds].flatMap((nodeId) => byNode.get(nodeId)?.assignments ?? []);
}

function endSessionsOfRemovedNodes(sessions: OpenSessions, view: StoreView): void {
  for (const session of [...sessions.byNode.values()]) {
    if (view.nodes.has(session.nodeId)) continue;
    const message = `node ${session.nodeId} was removed from the cluster`;
    endSession(sessions, session, new SkepError('PERMISSION_DENIED', message));
  }
  for (const nodeId of [...sessions.table.heartbeats.keys()]) {
    if (!view.nodes.has(nodeId)) forgetNode(sessions.table, nodeId);
  }
}

/**
 * Stores the descriptions of all nodes again after the last manager was upgraded, because the store omits
 * parts that some managers cannot read.
 */
function restoreDescriptionsAfterUpgrade({ byNode }: OpenSessions, store: Store): () => void {
  let format = commonFormat(store.view());
  return store.watch((changes) => {
    if (!changes.some((change) => change.kind === 'put' && change.object.kind === 'node')) return;
    const before = format;
    format = commonFormat(store.view());
    if (format <= before) return;
    const complete = (view: StoreView) =>
      [...byNode.values()].flatMap((session) => describeCompletely(view, session));
    // If this manager is no longer the leader, the nodes send their descriptions to the next leader.
    store.update(complete).catch(() => undefined);
  });
}

function describeCompletely(
  view: StoreView,
  { nodeId, description }: Pick<OpenSession, 'nodeId' | 'description'>,
): readonly Change[] {
  if (!managersHave(view, 'fullDescriptions') || !view.nodes.has(nodeId)) return [];
  return describeNode(view, nodeId, description);
}

/** Registers the node and sends updates about itself and the managers until the session ends. */
async function* streamSession(
  sessions: OpenSessions,
  options: DispatcherOptions & { readonly machines: MachineCheck; readonly awaitTurn: () => Promise<void> },
  request: SessionRequest,
  caller: CallingNode,
): AsyncGenerator<SessionMessage> {
  const { nodeId, signal } = caller;
  await options.awaitTurn();
  requireRunning(sessions);
  if (signal.aborted) return;
  const address = hostOfPeer(caller.address);
  const reports = request.updates.map((update) => ({ nodeId, ...update }));
  // Before the contact counts, so that a refused node goes down and its tasks are replaced.
  requireEncryptingSession(options.store.view(), request.description.logFormat);
  // The session only opens once the node is stored as ready. A check in between must not find it silent.
  await options.machines.accept(nodeId, address, request);
  // In one transaction, so that a node that lost its containers never appears as ready with running tasks.
  await options.store.update((view) => [
    ...registerNode(view, nodeId, request, address, options.clock.nowMs()),
    ...applyReports(view, reports, options.clock.nowMs()),
  ]);
  // The store omits parts of a description that some manager cannot read. Registering the first manager may have
  // lifted that restriction, so store the description again.
  await options.store.update((view) => describeCompletely(view, { nodeId, ...request }));
  requireRunning(sessions);
  if (signal.aborted) return;
  const session = admitNode(sessions, options, caller, request);
  const stream = createWakeup(signal);
  session.streams.add(stream);
  options.log('info', 'A node opened a session.', { nodeId, address });
  void probeMachine(sessions, options, nodeId);
  try {
    let last: SessionMessage | undefined;
    while (!signal.aborted) {
      if (session.ended !== undefined) throw session.ended;
      const message = sessionMessage(options, session);
      if (last === undefined || hasRelevantChange(last, message)) yield message;
      last = message;
      await stream.next();
    }
  } finally {
    if (session.ended === undefined) {
      options.log('info', 'The session of a node ended.', { nodeId });
      endSession(sessions, session, new SkepError('CANCELLED', `the session of node ${nodeId} ended`));
    }
  }
}

function sessionMessage(options: DispatcherOptions, session: OpenSession): SessionMessage {
  const view = options.store.view();
  const roots = options.roots?.();
  const node = requireKnownNode(view, session.nodeId);
  const plans = addressPlans(view, node);
  return {
    sessionId: session.id,
    heartbeatPeriodMs: heartbeatPeriodMs(view),
    managers: options.managers(),
    node,
    ...(plans.length > 0 && { addresses: { items: plans } }),
    ...(isNodeCutOff(view.nodes, node) && { isCutOff: true }),
    nodeCount: view.nodes.size,
    ...(roots === undefined ? {} : { roots }),
  };
}

/** Reports whether the message contains a change that matters to the agent. */
function hasRelevantChange(last: SessionMessage, message: SessionMessage): boolean {
  return (
    last.heartbeatPeriodMs !== message.heartbeatPeriodMs ||
    last.isCutOff !== message.isCutOff ||
    last.node.routerAddress !== message.node.routerAddress ||
    !isSameData(last.node.spec, message.node.spec) ||
    !isSameData(last.managers, message.managers) ||
    !isSameData(last.addresses, message.addresses) ||
    last.roots?.certificatesPem !== message.roots?.certificatesPem ||
    last.roots?.signingRoot !== message.roots?.signingRoot
  );
}
