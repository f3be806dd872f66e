import { setMaxListeners } from 'node:events';
import type { IngressState, NetworkState } from '../../../lib/domain/assignment.ts';
import type { Node, NodeDescription, Task } from '../../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../../lib/errors.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { nextPauseMs, type RetryPauses } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import type {
  IngressOutcome,
  ManagerAddress,
  SessionMessage,
  SessionRequest,
} from '../../../proto/messages.ts';
import type { Connection } from '../../../proto/rpc.ts';
import type { dispatcherMethods } from '../../../proto/services.ts';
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
  createRouteSearch,
  directRoute,
  isNodeRefusal,
  managersToAsk,
  type Route,
  searchSlowdown,
  untilReachable,
} from './find-leader.ts';
import { createNeededServices, heartbeats } from './heartbeats.ts';
import { createLoadReports, type ReadLoad } from './load-reports.ts';
import type { Witness } from './seen-state.ts';
import { retryWhileBusy, type StatusReporter } from './status-reporter.ts';

const PAUSES: RetryPauses = { firstMs: 100, longestMs: 2_000 };
/** Pauses during an election, which takes about a second. */
const LEADERLESS_PAUSES: RetryPauses = { ...PAUSES, longestMs: 300 };
/** The timeout of a session's first message. */
const REGISTER_TIMEOUT_MS = 5_000;
const LEADER_TIMEOUT_MS = 2_000;
const CONFIRM_RETRY_MS = 500;
/** The timeout of the search for the leader doubles up to this limit while no manager answers in time. */
const MAX_SEARCH_TIMEOUT_MS = 8_000;
/** Each call and stream listens to the session's abort signal, and Node warns of a leak above ten listeners. */
const MAX_LISTENERS = 40;

export interface AssignedTasks {
  readonly tasks: ReadonlyMap<string, Task>;
  /** IDs of tasks that no node sends new connections to. */
  readonly withdrawn: ReadonlySet<string>;
  /** By the ID of the task: the ports that web requests arrive at. */
  readonly webPorts: ReadonlyMap<string, readonly number[]>;
}

export interface SessionDependencies {
  /** Returns the known manager addresses. The list changes as the managers report others. */
  readonly managers: () => readonly ManagerAddress[];
  readonly connectTo: (address: string) => Connection<typeof dispatcherMethods>;
  readonly describeNode: () => NodeDescription;
  readonly reporter: StatusReporter;
  readonly clock: Clock;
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
  };
  /** Returns the load of some services on this node, by ID. An empty list stops the measurement. */
  readonly readLoad: ReadLoad;
  /** Called with the node as the managers see it, and their addresses. */
  readonly onSession: (message: SessionMessage) => void;
  /** Runs other streams over the same connection while the session is open. */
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

type Client = Connection<typeof dispatcherMethods>['call'];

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
  client: Client,
  sessionId: string,
  dependencies: SessionDependencies,
  signal: AbortSignal,
): Promise<void> {
  const { worker, network, ingress } = dependencies;
  let state: AssignmentState | null = null;
  let ingressState: IngressState | undefined;
  const confirmWhenApplied = startConfirming({ client, sessionId }, dependencies, signal);
  for await (const message of client.assignments({ sessionId }, { signal })) {
    state = applyAssignments(state, message);
    if (state === null) throw new SkepError('DATA_LOSS', 'the assignments stream has a gap; reopening it');
    if (ingressState === undefined || touchesNetwork(message)) {
      network.apply(networkStateOf(state));
      ingressState = ingressStateOf(state);
      ingress.apply(ingressState);
    }
    const tasks = tasksOf(state);
    network.resolvers.setTasks(tasks.values());
    worker.assign({ tasks, withdrawn: withdrawnOf(state), webPorts: webPortsOf(state, ingressState) });
    if (message.confirm === true) confirmWhenApplied(message.resultsIn);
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
  readonly client: Client;
  readonly sessionId: string;
}

function heartbeatSources({ clock, managers, connectTo, network, readLoad, witness }: SessionDependencies) {
  return {
    onSeen: witness?.note,
    clock,
    connectTo,
    managers: () => managers().map((manager) => manager.address),
    connections: createConnectionRates((ids) => network.serviceConnections(ids), clock),
    loads: createLoadReports(readLoad, clock),
  };
}

/** Asks a manager for the leader's address; null if the route leads to it. Throws NOT_LEADER if it knows none. */
async function askForLeader(
  client: Client,
  route: Route,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<string | null> {
  const { isSelf, address } = await client.leader({}, { timeoutMs, signal });
  const leader = isSelf ? route.via : address;
  if (leader === '') throw new SkepError('NOT_LEADER', 'the managers have no leader');
  return leader === route.leader ? null : leader;
}

function sessionRequest({ describeNode, reporter, witness }: SessionDependencies): SessionRequest {
  const seen = witness?.last();
  return { description: describeNode(), updates: reporter.waiting(), ...(seen && { seen }) };
}

/** Stops the tasks of this machine if another one has the node's session, and throws the error again. */
function stepAside({ worker, onRejected }: SessionDependencies, thrown: unknown): never {
  if (thrown instanceof SkepError && thrown.code === 'ALREADY_EXISTS') {
    worker.assign({ tasks: new Map(), withdrawn: new Set(), webPorts: new Map() });
    onRejected(thrown);
  }
  throw thrown;
}

function describeInSessions(dependencies: SessionDependencies, current: () => OpenSession | null): Describer {
  const { clock, log } = dependencies;
  const describer: Describer = createDescriber(clock, async () => {
    const open = current();
    if (open === null) return;
    const { client, sessionId } = open;
    await client
      .describe({ sessionId, description: dependencies.describeNode() })
      .catch((thrown: unknown) => {
        // The session outlasts a late answer, and the managers may be waiting for a volume or an image.
        if (hasCode(thrown, 'DEADLINE_EXCEEDED')) return describer.describe();
        log('warn', 'Cannot send the new description of this node; the next session sends it.', {
          error: describeError(thrown),
        });
      });
  });
  return describer;
}

/**
 * Keeps a session with a manager open: registers the node, sends heartbeats, follows the assignments, and reports
 * statuses. After a failure the session is reopened with the next manager, with growing pauses.
 */
export function openSession(dependencies: SessionDependencies): Session {
  const { clock, log, reporter, connectTo } = dependencies;
  const findRoute = createRouteSearch();
  const stop = new AbortController();
  let open: OpenSession | null = null;
  let openedAtMs = Number.POSITIVE_INFINITY;
  let node: Node | null = null;
  let slowdown = 1;
  let searchTimeoutMs = LEADER_TIMEOUT_MS;
  const lastErrors = new Map<string, string>();
  let endCurrent: () => void = () => undefined;

  function handle(message: SessionMessage): void {
    node = message.node;
    slowdown = searchSlowdown(message);
    searchTimeoutMs = LEADER_TIMEOUT_MS * slowdown;
    dependencies.onSession(message);
  }

  /** Runs one session. Resolves with the leader's address if another manager is the leader. */
  async function runOnce(route: Route): Promise<string | null> {
    const { leader: address, via } = route;
    const isRelayed = via !== address;
    const connection = connectTo(via);
    const abort = new AbortController();
    setMaxListeners(MAX_LISTENERS, abort.signal);
    const end = () => abort.abort();
    endCurrent = end;
    stop.signal.addEventListener('abort', end);
    const client = connection.call;
    let stopListening = (): void => undefined;
    try {
      const leader = await askForLeader(client, route, searchTimeoutMs, abort.signal);
      if (leader !== null) return leader;
      const request = { ...sessionRequest(dependencies), ...(isRelayed && { isRelayed }) };
      const messages = client.session(request, { signal: abort.signal })[Symbol.asyncIterator]();
      const cancelTimeout = clock.schedule(REGISTER_TIMEOUT_MS * slowdown, end);
      const first = await messages
        .next()
        .catch((thrown: unknown) => stepAside(dependencies, thrown))
        .finally(cancelTimeout);
      if (first.done === true) throw new SkepError('UNAVAILABLE', `${address} did not open a session`);
      const { sessionId } = first.value;
      handle(first.value);
      open = { client, sessionId };
      openedAtMs = clock.nowMs();
      lastErrors.clear();
      log('info', 'The session with a manager is open.', { address, ...(isRelayed && { via }) });
      const needed = createNeededServices();
      stopListening = dependencies.ingress.onNeeded(needed.add);
      const periodMs = first.value.heartbeatPeriodMs;
      const session = { client, sessionId, address, periodMs, slowdown, needed };
      const newLeader = await Promise.race([
        followSessionMessages(messages, handle),
        heartbeats({ ...session, ...heartbeatSources(dependencies) }, abort.signal),
        followAssignments(client, sessionId, dependencies, abort.signal),
        reporter.run((updates) => {
          const send = () => client.updateTaskStatus({ sessionId, updates }, { signal: abort.signal });
          return retryWhileBusy(send, clock, abort.signal);
        }, abort.signal),
        dependencies.whileOpen(via, sessionId, abort.signal),
        ...(isRelayed
          ? [untilReachable({ lost: address, connectTo, timeoutMs: searchTimeoutMs, clock }, abort.signal)]
          : []),
      ]);
      if (typeof newLeader !== 'string') return null;
      if (newLeader !== address) log('info', 'Another manager is now the leader.', { address: newLeader });
      return newLeader;
    } finally {
      open = null;
      stopListening();
      stop.signal.removeEventListener('abort', end);
      end();
      connection.close();
    }
  }

  async function search(lost: string): Promise<Route> {
    const known = dependencies.managers().map((manager) => manager.address);
    const managers = managersToAsk(known, lost);
    if (managers.length === 0) throw new SkepError('UNAVAILABLE', 'this node has no manager address');
    try {
      return await findRoute({ managers, lost, connectTo, timeoutMs: searchTimeoutMs, clock }, stop.signal);
    } catch (thrown) {
      // Wait longer next time, or overloaded managers spend their time on handshakes with nodes that have given up.
      const isLate = hasCode(thrown, 'DEADLINE_EXCEEDED');
      if (isLate && searchTimeoutMs < MAX_SEARCH_TIMEOUT_MS) searchTimeoutMs *= 2;
      throw thrown;
    }
  }

  async function runForever(): Promise<void> {
    let pauseMs = 0;
    let leader: string | null = null;
    let address = '';
    while (!stop.signal.aborted) {
      const wasRedirected = leader !== null;
      let pauses = PAUSES;
      let route = directRoute(leader ?? address);
      try {
        if (!wasRedirected) route = await search(address);
        address = route.leader;
        leader = null;
        leader = await runOnce(route);
        // Two managers that each name the other as the leader must not cause a loop without pauses.
        if (leader !== null && !wasRedirected) continue;
      } catch (thrown) {
        if (stop.signal.aborted) return;
        // On a relayed route, the leader may have refused the follower.
        if (isNodeRefusal(thrown) && route.via === route.leader) dependencies.onRejected(thrown);
        if (hasCode(thrown, 'NOT_LEADER')) pauses = LEADERLESS_PAUSES;
        const error = describeError(thrown);
        // Each error of a manager is logged once, because an outage may be long.
        if (lastErrors.get(address) !== error) {
          log('warn', 'The session with a manager ended.', { address, error });
        }
        lastErrors.set(address, error);
      }
      // Reset the backoff only after a session has stayed open for a while. Time spent connecting does not count, or
      // the nodes would overload managers that are already slow to answer.
      if (clock.nowMs() - openedAtMs > PAUSES.longestMs) pauseMs = 0;
      openedAtMs = Number.POSITIVE_INFINITY;
      pauseMs = nextPauseMs(pauses, pauseMs);
      await pause(clock, pauseMs * slowdown, stop.signal);
    }
  }

  const running = runForever();
  return {
    ...describeInSessions(dependencies, () => open),
    node: () => node,
    reopen: () => endCurrent(),
    async close() {
      stop.abort();
      await running;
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
