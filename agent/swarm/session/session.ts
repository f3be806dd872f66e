import { setMaxListeners } from 'node:events';
import type { IngressState, NetworkState } from '../../../lib/domain/assignment.ts';
import type { Node, NodeDescription, Task } from '../../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import type { Clock, Log, Random } from '../../../lib/seams.ts';
import { createDelayedRun, nextPauseMs } from '../../../lib/time/timing.ts';
import { inBursts } from '../../../platform/message-queue.ts';
import { pause } from '../../../platform/system-clock.ts';
import type {
  IngressOutcome,
  ManagerAddress,
  SessionMessage,
  SessionRequest,
} from '../../../proto/messages.ts';
import { createConnectionRates } from './connection-rates.ts';
import {
  type AssignmentState,
  applyAssignments,
  ingressStateOf,
  networkStateOf,
  tasksOf,
  touchesNetwork,
  webPortsOf,
  withdrawnOf,
} from './core/assignment-state.ts';
import {
  createLeaderWatch,
  findRoute,
  isNodeRefusal,
  isRemoval,
  jittered,
  type LeaderSearch,
  PAUSES,
  type Route,
  untilReachable,
} from './find-leader.ts';
import { createNeededServices, heartbeats } from './heartbeats.ts';
import { createLoadReports, type ReadLoad } from './load-reports.ts';
import {
  createManagerLinks,
  MACHINE_TIMEOUT_MS,
  type ManagerClient,
  type ManagerConnection,
  PATIENCE_MS,
} from './manager-links.ts';
import type { Witness } from './seen-state.ts';
import { retryWhileBusy, type StatusReporter } from './status-reporter.ts';

const CONFIRM_RETRY_MS = 500;
/** Each call and stream listens to the session's abort signal, and Node warns of a leak above ten listeners. */
const MAX_LISTENERS = 40;

export interface AssignedTasks {
  readonly tasks: ReadonlyMap<string, Task>;
  /** IDs of tasks that no node sends new connections to. */
  readonly withdrawn: ReadonlySet<string>;
  /** By the ID of the task: the ports that web requests arrive at. */
  readonly webPorts: ReadonlyMap<string, readonly number[]>;
}

export const NO_TASKS: AssignedTasks = { tasks: new Map(), withdrawn: new Set(), webPorts: new Map() };

export interface SessionDependencies {
  readonly nodeId: string;
  /** Returns the known manager addresses. The list changes as the managers report others. */
  readonly managers: () => readonly ManagerAddress[];
  /** The address at which a manager on this node would listen. */
  readonly ownManager?: string;
  readonly connectTo: (address: string) => ManagerConnection;
  readonly describeNode: () => NodeDescription;
  readonly reporter: StatusReporter;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly worker: { readonly assign: (assigned: AssignedTasks) => void };
  readonly network: {
    readonly apply: (networkState: NetworkState) => void;
    /** Resolves when the last network state is in the kernel. */
    readonly applied: () => Promise<void>;
    readonly serviceConnections: (serviceIds: readonly string[]) => Promise<ReadonlyMap<string, number>>;
    readonly resolvers: { readonly setTasks: (tasks: Iterable<Task>) => void };
  };
  readonly ingress: {
    readonly apply: (state: IngressState) => void;
    /** Resolves when requests are routed according to the last state. */
    readonly applied: () => Promise<void>;
    readonly outcome: () => IngressOutcome;
    /** Calls the listener when the outcome may have changed. Returns a function that unsubscribes. */
    readonly onChange: (listener: () => void) => () => void;
    /** Calls the listener while web requests wait for a service's first task. Returns a function that unsubscribes. */
    readonly onNeeded: (listener: (serviceId: string) => void) => () => void;
    readonly visitedServices: () => readonly string[];
  };
  /** Returns the load of some services on this node, by ID. An empty list stops the measurement. */
  readonly readLoad: ReadLoad;
  /** Called with the node as the managers see it, and their addresses. */
  readonly onSession: (message: SessionMessage) => void;
  /** Called in each session, when the kernel and the ingress have applied its first assignments. */
  readonly onServing?: () => void;
  /** Runs other streams to the same manager while the session is open. */
  readonly whileOpen: (address: string, sessionId: string, signal: AbortSignal) => Promise<void>;
  readonly witness?: Witness;
  /** Called when the managers do not know this node, or with ALREADY_EXISTS when another machine is this node. */
  readonly onRejected: (error: SkepError) => void;
}

export interface Session extends Describer {
  node(): Node | null;
  /** Reopens the session over a new connection, with the current credentials. */
  reopen(): void;
  close(): Promise<void>;
}

/** Returns a function that confirms a message once it is in effect, and again when the ingress fails or recovers. */
function startConfirming(
  { client, sessionId }: OpenSession,
  { network, ingress, clock }: SessionDependencies,
  signal: AbortSignal,
): (sequence: string) => void {
  let requested: string | undefined;
  const applied = async () => void (await Promise.all([network.applied(), ingress.applied()]));
  const confirm = createConfirmer(applied, async (sequence) => {
    if (signal.aborted) return;
    await client.confirm({ sessionId, sequence, ingress: ingress.outcome() }, { signal }).catch(async () => {
      // The session may outlast a failed call, and the leader asks only once.
      await pause(clock, CONFIRM_RETRY_MS, signal);
      repeat();
    });
  });
  function repeat(): void {
    if (requested !== undefined) confirm(requested);
  }
  if (!signal.aborted) signal.addEventListener('abort', ingress.onChange(repeat));
  return (sequence) => {
    requested = sequence;
    confirm(sequence);
  };
}

async function followAssignments(
  client: ManagerClient,
  sessionId: string,
  dependencies: SessionDependencies,
  signal: AbortSignal,
): Promise<void> {
  const { worker, network, ingress } = dependencies;
  let state: AssignmentState | null = null;
  let ingressState: IngressState | undefined;
  const confirmWhenApplied = startConfirming({ client, sessionId }, dependencies, signal);
  // A node that is behind goes straight to the newest state, or it would never catch up.
  for await (const messages of inBursts(client.assignments({ sessionId }, { signal }), dependencies.clock)) {
    signal.throwIfAborted();
    for (const message of messages) state = applyAssignments(state, message);
    if (state === null) throw new SkepError('DATA_LOSS', 'the assignments stream has a gap; reopening it');
    const isFirst = ingressState === undefined;
    if (ingressState === undefined || messages.some(touchesNetwork)) {
      network.apply(networkStateOf(state));
      ingressState = ingressStateOf(state);
      ingress.apply(ingressState);
    }
    if (isFirst) void Promise.all([network.applied(), ingress.applied()]).then(dependencies.onServing);
    const tasks = tasksOf(state);
    network.resolvers.setTasks(tasks.values());
    worker.assign({ tasks, withdrawn: withdrawnOf(state), webPorts: webPortsOf(state, ingressState) });
    const asking = messages.findLast(({ confirm }) => confirm === true);
    if (asking !== undefined) confirmWhenApplied(asking.resultsIn);
  }
  throw new SkepError('UNAVAILABLE', 'the manager ended the assignments stream');
}

async function followSessionMessages(
  messages: AsyncIterator<SessionMessage>,
  onMessage: (message: SessionMessage) => void,
): Promise<void> {
  for (;;) {
    const next = await messages.next();
    if (next.done === true) throw new SkepError('UNAVAILABLE', 'the manager ended the session');
    onMessage(next.value);
  }
}

interface OpenSession {
  readonly client: ManagerClient;
  readonly sessionId: string;
}

function heartbeatSources({ clock, network, ingress, readLoad, witness }: SessionDependencies) {
  return {
    onSeen: witness?.note,
    clock,
    connections: createConnectionRates((ids) => network.serviceConnections(ids), clock),
    loads: createLoadReports(readLoad, clock),
    visitedServices: ingress.visitedServices,
  };
}

function sessionRequest({ describeNode, reporter, witness }: SessionDependencies): SessionRequest {
  const seen = witness?.last();
  return { description: describeNode(), updates: reporter.waiting(), ...(seen && { seen }) };
}

/** Stops the tasks of this machine if another one has the node's session, and throws the error again. */
function stepAside({ worker, onRejected }: SessionDependencies, thrown: unknown): never {
  if (thrown instanceof SkepError && thrown.code === 'ALREADY_EXISTS') {
    worker.assign(NO_TASKS);
    onRejected(thrown);
  }
  throw thrown;
}

function describeInSessions(dependencies: SessionDependencies, state: SessionState): Describer {
  const { clock, random, log } = dependencies;
  const retry = createDelayedRun(clock, () => describer.describe());
  let pauseMs = 0;
  const describer: Describer = createDescriber(clock, async () => {
    const { open } = state;
    if (open === null) {
      state.hasUnsentDescription = true;
      return;
    }
    try {
      await open.client.describe({ sessionId: open.sessionId, description: dependencies.describeNode() });
      pauseMs = 0;
    } catch (thrown) {
      // The next session begins with a description.
      if (state.open !== open) return;
      if (pauseMs === 0)
        log('warn', 'Cannot send the new description of this node; retrying.', {
          error: describeError(thrown),
        });
      pauseMs = nextPauseMs(PAUSES, pauseMs);
      retry.in(jittered(random, pauseMs));
    }
  });
  return describer;
}

interface SessionState {
  open: OpenSession | null;
  openedAtMs: number;
  /** The description has changed since the last request for a session, before that was open. */
  hasUnsentDescription: boolean;
  node: Node | null;
  /** The manager to ask first. */
  likelyLeader: string | undefined;
  /** By address. Each error of a manager is logged once, because an outage may be long. */
  readonly lastErrors: Map<string, string>;
}

interface SessionContext extends SessionDependencies {
  readonly search: LeaderSearch;
  readonly state: SessionState;
  readonly describer: Describer;
}

/** Runs one session, until it fails, `abort` ends it, or there is a better route. */
async function runSession(context: SessionContext, route: Route, abort: AbortController): Promise<void> {
  const { search, state, reporter, clock, log } = context;
  const { signal } = abort;
  const { leader: address, via } = route;
  const isRelayed = via !== address;
  const link = search.links.take(via);
  const client = link.call;
  const awaitLeader = createLeaderWatch(search, route, link, (leader) => {
    if (leader !== state.likelyLeader) log('info', 'Another manager is now the leader.', { address: leader });
    state.likelyLeader = leader;
    abort.abort();
  });
  const handle = (message: SessionMessage): void => {
    state.node = message.node;
    context.onSession(message);
  };
  let stopListening = (): void => undefined;
  try {
    const request = { ...sessionRequest(context), ...(isRelayed && { isRelayed }) };
    state.hasUnsentDescription = false;
    const messages = client.session(request, { signal })[Symbol.asyncIterator]();
    const cancelTimeout = clock.schedule(PATIENCE_MS, () => abort.abort());
    const first = await awaitLeader(messages.next(), MACHINE_TIMEOUT_MS)
      .catch((thrown: unknown) => stepAside(context, thrown))
      .finally(cancelTimeout);
    if (first.done === true) throw new SkepError('UNAVAILABLE', `${address} did not open a session`);
    const { sessionId, heartbeatPeriodMs: periodMs } = first.value;
    handle(first.value);
    state.open = { client, sessionId };
    state.openedAtMs = clock.nowMs();
    state.lastErrors.clear();
    if (state.hasUnsentDescription) context.describer.describe();
    log('info', 'The session with a manager is open.', { address, ...(isRelayed && { via }) });
    const needed = createNeededServices();
    stopListening = context.ingress.onNeeded(needed.add);
    await Promise.race([
      followSessionMessages(messages, handle),
      heartbeats({ client, sessionId, periodMs, needed, awaitLeader, ...heartbeatSources(context) }, signal),
      followAssignments(client, sessionId, context, signal),
      reporter.run((updates) => {
        const send = () => client.updateTaskStatus({ sessionId, updates }, { signal });
        return retryWhileBusy(send, clock, signal);
      }, signal),
      context.whileOpen(via, sessionId, signal),
      ...(isRelayed ? [untilReachable(search, address, signal)] : []),
    ]);
  } finally {
    state.open = null;
    stopListening();
    link.release();
  }
}

/**
 * Keeps a session with the leader open: registers the node, sends heartbeats, follows the assignments, and reports
 * statuses. After a failure the session is reopened, with growing pauses.
 */
export function openSession(dependencies: SessionDependencies): Session {
  const { clock, random, log } = dependencies;
  const stop = new AbortController();
  let attempt = new AbortController();
  const state: SessionState = {
    open: null,
    openedAtMs: Number.POSITIVE_INFINITY,
    hasUnsentDescription: false,
    node: null,
    likelyLeader: undefined,
    lastErrors: new Map(),
  };
  const describer = describeInSessions(dependencies, state);
  const links = createManagerLinks(dependencies.connectTo, clock);
  const managers = () => {
    const known = dependencies.managers().map(({ address }) => address);
    return state.likelyLeader === undefined ? known : [...new Set([state.likelyLeader, ...known])];
  };
  const search = { managers, ownManager: dependencies.ownManager, links, clock, random };

  function noteFailure(address: string, thrown: unknown): void {
    const error = describeError(thrown);
    if (state.lastErrors.get(address) !== error)
      log('warn', 'The session with a manager ended.', { address, error });
    state.lastErrors.set(address, error);
  }

  async function runOnce(): Promise<void> {
    attempt = new AbortController();
    setMaxListeners(MAX_LISTENERS, attempt.signal);
    let route: Route | undefined;
    try {
      route = await findRoute(search, noteFailure, attempt.signal);
      state.likelyLeader = route.leader;
      await runSession({ ...dependencies, search, state, describer }, route, attempt);
    } catch (thrown) {
      if (attempt.signal.aborted) return;
      // Their replacements run elsewhere.
      if (isRemoval(thrown) && thrown.subject === dependencies.nodeId) dependencies.worker.assign(NO_TASKS);
      // On a relayed route, the leader may have refused the follower.
      if (isNodeRefusal(thrown) && route?.via === route?.leader) dependencies.onRejected(thrown);
      noteFailure(state.likelyLeader ?? '', thrown);
    } finally {
      attempt.abort();
    }
  }

  async function runForever(): Promise<void> {
    let pauseMs = 0;
    while (!stop.signal.aborted) {
      await runOnce();
      // Time spent connecting does not count, or the nodes would overload managers that are already slow to answer.
      if (clock.nowMs() - state.openedAtMs > PAUSES.longestMs) pauseMs = 0;
      state.openedAtMs = Number.POSITIVE_INFINITY;
      pauseMs = nextPauseMs(PAUSES, pauseMs);
      await pause(clock, jittered(random, pauseMs), stop.signal);
    }
  }

  function reopen(): void {
    attempt.abort();
    links.disconnect();
  }

  const running = runForever();
  return {
    ...describer,
    node: () => state.node,
    reopen,
    async close() {
      stop.abort();
      attempt.abort();
      await running;
      links.disconnect();
    },
  };
}

/**
 * Returns a function that confirms a sequence number to the managers once its network state is in effect. Calls run
 * one at a time, and only the latest waiting number is confirmed. `applied` and `confirm` must not reject.
 */
export function createConfirmer(
  applied: () => Promise<void>,
  confirm: (sequence: string) => Promise<void>,
): (sequence: string) => void {
  let waiting: string | undefined;
  let isBusy = false;

  async function work(): Promise<void> {
    isBusy = true;
    while (waiting !== undefined) {
      // Read before the wait, because later numbers may belong to a state that is not applied yet.
      const sequence = waiting;
      waiting = undefined;
      await applied();
      await confirm(sequence);
    }
    isBusy = false;
  }

  return (sequence) => {
    waiting = sequence;
    if (!isBusy) void work();
  };
}

/** The pause between two updates of the node's description, because images are added and removed in bursts. */
const DESCRIBE_PAUSE_MS = 200;

interface Describer {
  /** Descriptions are sent one at a time, with a pause after each. Requests in the meantime are combined. */
  describe(): void;
  /** Resolves once all descriptions requested so far have been sent. */
  described(): Promise<void>;
}

/** `send` must not throw. */
export function createDescriber(clock: Clock, send: () => Promise<void>): Describer {
  let isPausing = false;
  let isDue = false;
  let sent: Promise<void> = Promise.resolve();
  function run(): void {
    isPausing = true;
    isDue = false;
    sent = send().then(() => {
      clock.schedule(DESCRIBE_PAUSE_MS, () => {
        isPausing = false;
        if (isDue) run();
      });
    });
  }
  return {
    describe: () => {
      isDue = true;
      if (!isPausing) run();
    },
    described: async () => {
      await sent;
      if (isDue) run();
      await sent;
    },
  };
}
