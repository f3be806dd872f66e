import type { Server } from 'node:net';
import { join } from 'node:path';
import type { IngressState } from '../../../lib/domain/assignment.ts';
import type { WebProblem } from '../../../lib/domain/objects.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import { digestOf } from '../../../lib/images/digest.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { nextPauseMs, type RetryPauses, runPeriodically } from '../../../lib/time/timing.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { IngressOutcome } from '../../../proto/messages.ts';
import { EMPTY_FOLDER, sharedSections, type WebServerFacts } from './core/configuration.ts';
import { type IngressPlan, planIngress, type Refusals } from './core/ingress-plan.ts';
import { WAITING_SOCKET } from './core/scripts.ts';
import type { WorkerProcesses } from './core/worker-state.ts';
import {
  checkConfiguration,
  clearErrors,
  findHaproxy,
  type HaproxyPaths,
  masterSocketPath,
  signalProcess,
  startHaproxy,
  startLogWriter,
  stopHaproxy,
} from './haproxy-process.ts';
import { type MarkedFrame, writeIngressFiles } from './ingress-files.ts';
import {
  findRefusals,
  problemsOf,
  refusalsIn,
  refusedRoutes,
  startFailure,
  startProblems,
} from './refused-parts.ts';
import { listenToHaproxy } from './runtime-socket.ts';
import { startWatchdog } from './watchdog.ts';
import { connectWorkers, RefusedCommand, type Workers } from './workers.ts';

/** Changes within this time cause only one reload. */
const RELOAD_DEBOUNCE_MS = 10;
/** How often to check that HAProxy is still running and still needed. */
const CHECK_MS = 1_000;
/** How often the workers' state is reread and compared with the plan, and disabled servers are deleted. */
const COMPARE_MS = 300_000;
/** After the last route is removed, HAProxy keeps running for at most this long to finish open requests. */
const LINGER_MS = 30_000;
const RETRIES: RetryPauses = { firstMs: 200, longestMs: 30_000 };
const RELOAD_TIMEOUT_MS = 60_000;
const POLL_MS = 5;

export interface IngressOptions {
  readonly place: HaproxyPaths;
  readonly facts: WebServerFacts;
  /** Returns the installed version of HAProxy. */
  readonly version: () => string;
  /** Returns a new key and self-signed certificate. */
  readonly createNodeCertificate: () => Promise<string>;
  /** Called repeatedly with the ID of a service while web requests wait for its first task. */
  readonly onNeeded: (serviceId: string) => void;
  /** Called when HAProxy leaves out other services or certificates than before. */
  readonly onProblems: (problems: readonly WebProblem[]) => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** Serves the web requests for services through HAProxy, which outlives the daemon. */
export interface Ingress {
  /** Sets the managers' latest state. Only the latest one is applied. */
  apply(state: IngressState): void;
  /** Resolves when HAProxy has applied the latest state, or is not running. */
  applied(): Promise<void>;
  /** Returns what is not served of the last state that `applied` has resolved for. */
  outcome(): IngressOutcome;
  /** Must be called after another version of HAProxy was installed. */
  restart(): void;
  activity: Workers['activity'];
  openRequests: Workers['openRequests'];
  activityOfServices: Workers['activityOfServices'];
  activityOfLogins: Workers['activityOfLogins'];
  /** Ends HAProxy, and removes everything that it needed. */
  end(): Promise<void>;
  /** Stops the updates. HAProxy keeps running. */
  close(): Promise<void>;
}

interface Waiter {
  readonly generation: number;
  readonly resolve: () => void;
}

interface State {
  readonly options: IngressOptions;
  readonly workers: Workers;
  latest: IngressState | undefined;
  refusals: Refusals;
  problems: readonly WebProblem[];
  outcome: IngressOutcome;
  /** Increases with each new state or requested update; `done` is the latest generation that HAProxy has applied. */
  generation: number;
  done: number;
  running: Promise<void> | undefined;
  waiters: readonly Waiter[];
  /** The plan with which the current worker started; undefined = unknown. */
  loaded: IngressPlan | undefined;
  /** Receives the messages of HAProxy's scripts. */
  listener: Server | undefined;
  /** The master process; undefined while HAProxy should not run. */
  master: number | undefined;
  unneededSinceMs: number | undefined;
  comparedAtMs: number;
  retryMs: number;
  cancelRetry: () => void;
  isClosed: boolean;
}

function isNeeded({ sections, maps, healthPort }: IngressPlan): boolean {
  return sections.size > 0 || maps.challenges.size > 0 || healthPort !== undefined;
}

/** Returns the sections that all services share, and a digest of the whole configuration and the HAProxy version. */
function markedFrame({ facts, version }: IngressOptions, plan: IngressPlan): MarkedFrame {
  const frame = sharedSections(facts, plan);
  return {
    frame,
    mark: digestOf(new TextEncoder().encode([version(), frame, ...plan.sections.values()].join('\n'))),
  };
}

/** Reports whether a worker that started with `loaded` can serve a plan without a reload. */
function hasAllSections(loaded: IngressPlan | undefined, plan: IngressPlan): boolean {
  return (
    loaded !== undefined &&
    loaded.isOnlyForHealth === plan.isOnlyForHealth &&
    loaded.hasRates === plan.hasRates &&
    isSameData([loaded.rules, loaded.trustedProxies], [plan.rules, plan.trustedProxies]) &&
    [...plan.sections].every(([head, text]) => loaded.sections.get(head) === text)
  );
}

/** HAProxy did not start or reload, and its check names an error in the configuration. */
class RefusedConfiguration extends SkepError {}

/** Creates the ingress, which does nothing until the first call of `apply`. */
export function createIngress(options: IngressOptions): Ingress {
  const { clock, place } = options;
  const state: State = {
    options,
    workers: connectWorkers(masterSocketPath(place)),
    latest: undefined,
    refusals: new Map(),
    problems: [],
    outcome: { refusals: [] },
    generation: 0,
    done: 0,
    running: undefined,
    waiters: [],
    loaded: undefined,
    listener: undefined,
    master: undefined,
    unneededSinceMs: undefined,
    comparedAtMs: clock.nowMs(),
    retryMs: 0,
    cancelRetry: () => undefined,
    isClosed: false,
  };
  const stopChecking = runPeriodically(clock, CHECK_MS, async () => check(state));
  const watchdog = startWatchdog(options, () => state.master !== undefined || state.running !== undefined);
  const close = async () => {
    state.isClosed = true;
    state.cancelRetry();
    stopChecking();
    await state.running;
    watchdog.close();
    state.listener?.close();
    state.done = state.generation;
    releaseWaiters(state);
  };
  return {
    apply(latest) {
      if (state.latest !== undefined && isSameState(state.latest, latest)) return;
      state.latest = latest;
      requestUpdate(state);
    },
    applied: () =>
      state.done === state.generation
        ? Promise.resolve()
        : new Promise((resolve) => {
            state.waiters = [...state.waiters, { generation: state.generation, resolve }];
          }),
    outcome: () => state.outcome,
    restart() {
      state.refusals = new Map();
      state.loaded = undefined;
      requestUpdate(state);
    },
    activity: async () =>
      state.master !== undefined && watchdog.hasClients() ? state.workers.activity() : new Map(),
    openRequests: () =>
      state.master === undefined ? Promise.resolve(new Map()) : state.workers.openRequests(),
    activityOfServices: (services) =>
      state.master === undefined ? Promise.resolve(new Map()) : state.workers.activityOfServices(services),
    activityOfLogins: async (ids) =>
      state.master === undefined ? new Map() : state.workers.activityOfLogins(ids),
    async end() {
      await close();
      await stopHaproxy(place);
    },
    close,
  };
}

/** Compares items by identity, because an unchanged item is the same object in both states. */
function isSameState(before: IngressState, after: IngressState): boolean {
  const lists = ['balancers', 'backends', 'certificates', 'challenges'] as const;
  return (
    before.health === after.health &&
    before.networkId === after.networkId &&
    isSameData(before.trustedProxies, after.trustedProxies) &&
    isSameData(before.judgedGrpcServices, after.judgedGrpcServices) &&
    isSameData(before.dashboard, after.dashboard) &&
    lists.every(
      (name) =>
        before[name].length === after[name].length &&
        before[name].every((item, index) => item === after[name][index]),
    )
  );
}

function requestUpdate(state: State): void {
  state.generation++;
  wake(state);
}

function wake(state: State): void {
  if (state.isClosed || state.running !== undefined || state.latest === undefined) return;
  if (state.done === state.generation) return;
  state.cancelRetry();
  state.running = applyLatest(state).finally(() => {
    state.running = undefined;
    if (state.retryMs === 0) wake(state);
  });
}

async function applyLatest(state: State): Promise<void> {
  const { clock, log } = state.options;
  // States that arrive in the same turn are applied together.
  await Promise.resolve();
  while (!state.isClosed && state.latest !== undefined && state.done !== state.generation) {
    const { generation, latest } = state;
    try {
      await applyState(state, latest);
      state.done = generation;
      state.retryMs = 0;
      releaseWaiters(state);
    } catch (thrown) {
      state.workers.forget();
      state.retryMs = nextPauseMs(RETRIES, state.retryMs);
      log('error', 'HAProxy does not serve the latest web routes; retrying.', {
        error: describeError(thrown),
        retryMs: state.retryMs,
      });
      // Release the waiters if HAProxy is not running: no request can then reach a task that is stopping.
      if ((await processesOf(state)) === undefined) {
        const failure = startFailure(describeError(thrown));
        state.outcome = { refusals: [], failure };
        reportProblems(state, startProblems(latest, failure));
        state.done = generation;
        releaseWaiters(state);
      }
      state.cancelRetry = clock.schedule(state.retryMs, () => requestUpdate(state));
      return;
    }
  }
}

function releaseWaiters(state: State): void {
  for (const waiter of state.waiters) if (waiter.generation <= state.done) waiter.resolve();
  state.waiters = state.waiters.filter((waiter) => waiter.generation > state.done);
}

/** Applies a state without the services and certificates that HAProxy refuses. */
async function applyState(state: State, latest: IngressState): Promise<void> {
  const { options } = state;
  state.refusals = refusalsIn(latest, state.refusals);
  try {
    await applyPlan(state, planIngress(latest, state.refusals));
  } catch (thrown) {
    if (!(thrown instanceof RefusedConfiguration)) throw thrown;
    // A reload uses the newest state, which may be later than `latest`.
    const newest = state.latest ?? latest;
    const found = await findRefusals(newest, state.refusals, async (candidate, refusals) => {
      await writeFiles(state, planIngress(candidate, refusals));
      return checkConfiguration(options.place);
    });
    if (found.size === 0) throw thrown;
    state.refusals = refusalsIn(newest, new Map([...state.refusals, ...found]));
    state.workers.forget();
    await applyPlan(state, planIngress(newest, state.refusals));
  }
  state.outcome = { refusals: refusedRoutes(latest, state.refusals) };
  const problems = problemsOf(state.latest ?? latest, state.refusals);
  if (!reportProblems(state, problems)) return;
  for (const problem of problems)
    options.log('warn', 'HAProxy serves the other sites without a part that it refuses.', { ...problem });
}

/** Returns false if the problems have not changed. */
function reportProblems(state: State, problems: readonly WebProblem[]): boolean {
  if (isSameData(problems, state.problems)) return false;
  state.problems = problems;
  state.options.onProblems(problems);
  return true;
}

/** Applies a plan. The worker is updated before any reload, so that ended tasks get no requests during it. */
async function applyPlan(state: State, plan: IngressPlan): Promise<void> {
  const { workers, options } = state;
  const found = await processesOf(state);
  if (!isNeeded(plan)) {
    if (found === undefined) return stopHaproxy(options.place);
    state.unneededSinceMs ??= options.clock.nowMs();
  } else {
    state.unneededSinceMs = undefined;
    if (found === undefined) return start(state, plan);
  }
  if (state.master !== found.master) await Promise.all([startLogWriter(options.place), listen(state)]);
  state.master = found.master;
  if (state.loaded === undefined && found.current !== undefined) {
    const isSame = (await workers.mark(found.current)) === markedFrame(options, plan).mark;
    if (isSame) state.loaded = plan;
  }
  let mustReload = found.current === undefined;
  await updateWorker(state, plan, found).catch((thrown: unknown) => {
    if (!(thrown instanceof RefusedCommand)) throw thrown;
    // A reload may load what does not fit into a command, such as a large certificate, or else shows the culprit.
    mustReload = true;
  });
  if (!mustReload && hasAllSections(state.loaded, plan)) return;
  await pause(options.clock, RELOAD_DEBOUNCE_MS);
  const newest = state.latest === undefined ? plan : planIngress(state.latest, state.refusals);
  const current = await reload(state, newest, found);
  await updateWorker(state, newest, current);
}

/** Returns HAProxy's processes; undefined if it is not running. Retries while the master is busy with a reload. */
async function processesOf(state: State): Promise<WorkerProcesses | undefined> {
  for (;;) {
    const found = await state.workers.processes();
    if (found !== undefined) return found;
    const isKnown = state.master !== undefined && signalProcess(state.master, 0);
    if (!isKnown && (await findHaproxy(state.options.place)).length === 0) return undefined;
    await pause(state.options.clock, POLL_MS);
  }
}

async function updateWorker(state: State, plan: IngressPlan, { current }: WorkerProcesses): Promise<void> {
  if (current !== undefined) await state.workers.update(current, plan, hasAllSections(state.loaded, plan));
}

async function writeFiles({ options }: State, plan: IngressPlan): Promise<void> {
  const { place, createNodeCertificate } = options;
  await writeIngressFiles(place.folder, plan, markedFrame(options, plan), createNodeCertificate);
}

async function start(state: State, plan: IngressPlan): Promise<void> {
  const { options } = state;
  // Workers may have survived their master.
  await stopHaproxy(options.place);
  await writeFiles(state, plan);
  await listen(state);
  await startHaproxy(options.place).catch(async (thrown: unknown) => {
    const reason = await checkConfiguration(options.place);
    throw reason === ''
      ? thrown
      : new RefusedConfiguration('UNAVAILABLE', `HAProxy failed to start: ${reason}`);
  });
  state.master = (await processesOf(state))?.master;
  if (state.master === undefined) throw new SkepError('UNAVAILABLE', 'HAProxy ended right after its start');
  state.loaded = plan;
  options.log('info', 'HAProxy serves web requests.', { pid: state.master });
}

/** Opens the socket on which HAProxy's Lua scripts report the services that requests are waiting for. */
async function listen(state: State): Promise<void> {
  const { place, onNeeded } = state.options;
  state.listener?.close();
  state.listener = await listenToHaproxy(join(place.folder, EMPTY_FOLDER, WAITING_SOCKET), onNeeded);
}

/** Starts a worker with a new configuration, which takes over the sockets of the current one. */
async function reload(state: State, plan: IngressPlan, before: WorkerProcesses): Promise<WorkerProcesses> {
  const { options, workers } = state;
  await writeFiles(state, plan);
  await workers.reload(RELOAD_TIMEOUT_MS).catch((thrown: unknown) => {
    // The reload may still succeed, so the next attempt has to ask what is loaded.
    state.loaded = undefined;
    throw thrown;
  });
  const deadlineMs = options.clock.nowMs() + RELOAD_TIMEOUT_MS;
  while (options.clock.nowMs() < deadlineMs) {
    const processes = await processesOf(state);
    if (processes === undefined) throw new SkepError('UNAVAILABLE', 'HAProxy ended during a reload');
    if (processes.reloads !== before.reloads && processes.hasFailed) break;
    if (processes.reloads !== before.reloads && processes.current !== undefined) {
      state.loaded = plan;
      return processes;
    }
    await pause(options.clock, POLL_MS);
  }
  const reason = await checkConfiguration(options.place);
  const Failure = reason === '' ? SkepError : RefusedConfiguration;
  throw new Failure('INTERNAL', `HAProxy failed to reload and keeps its previous configuration: ${reason}`);
}

/** Restarts HAProxy if it has exited, stops it if it is no longer needed, and periodically starts a full comparison. */
async function check(state: State): Promise<void> {
  const { master, options, workers, running, unneededSinceMs } = state;
  if (master === undefined || running !== undefined || state.isClosed) return;
  const nowMs = options.clock.nowMs();
  if (!signalProcess(master, 0)) {
    options.log('error', 'HAProxy has ended; restarting it.', {});
    state.master = undefined;
    state.loaded = undefined;
    return requestUpdate(state);
  }
  if (unneededSinceMs !== undefined && (await isIdle(workers, nowMs - unneededSinceMs)))
    return endUnneeded(state);
  if (nowMs - state.comparedAtMs < COMPARE_MS) return;
  state.comparedAtMs = nowMs;
  state.running = compare(state)
    .catch(() => undefined)
    .finally(() => {
      state.running = undefined;
      requestUpdate(state);
    });
}

async function isIdle(workers: Workers, unneededForMs: number): Promise<boolean> {
  if (unneededForMs >= LINGER_MS) return true;
  const open = await workers.openRequests().catch(() => new Map<string, number>());
  return [...open.values()].every((count) => count === 0);
}

function endUnneeded(state: State): void {
  if (state.running !== undefined || state.unneededSinceMs === undefined) return;
  state.master = undefined;
  state.loaded = undefined;
  state.unneededSinceMs = undefined;
  state.running = stopHaproxy(state.options.place)
    .catch((thrown: unknown) => {
      state.options.log('warn', 'Cannot stop HAProxy.', { error: describeError(thrown) });
    })
    .finally(() => {
      state.running = undefined;
      wake(state);
    });
}

async function compare({ workers, options }: State): Promise<void> {
  const found = await workers.processes();
  if (found === undefined) return;
  workers.forget();
  if (found.current !== undefined) await workers.clean(found.current).catch(() => undefined);
  await Promise.all([startLogWriter(options.place), clearErrors(options.place)]);
}
