import type { BackendItem, NetworkState } from '../../lib/domain/assignment.ts';
import { describeError } from '../../lib/errors.ts';
import type { NetlinkMessage } from '../../lib/network/netlink-message.ts';
import type { EncryptionStage } from '../../lib/network/node-encryption.ts';
import type { Clock, Log } from '../../lib/seams.ts';
import { nextPauseMs, type RetryPauses, runPeriodically } from '../../lib/time/timing.ts';
import { createOffloadSwitch } from './checksum-offload.ts';
import type { ConnectionCleanup } from './connections/connection-cleanup.ts';
import {
  closedAddresses,
  closedPorts,
  endedAddresses,
  heirsOfAddresses,
  NO_STALE_TARGETS,
  openedPorts,
} from './connections/core/stale-connections.ts';
import type { LocalPort } from './core/address.ts';
import type { KernelLink, KernelState } from './core/kernel-state.ts';
import {
  createNetworkStateNarrower,
  hasSameItems,
  narrowToPeers,
  narrowToTasks,
} from './core/narrow-states.ts';
import { type NodeFacts, planNode, usesIpv6 } from './core/node-plan.ts';
import { type Changes, reconcile, sendsChecksumsThroughNat, stateOfPlan } from './core/reconcile.ts';
import { encryptionStage, linkWithAddress } from './core/underlay.ts';
import { usableNetworks } from './core/usable-networks.ts';
import type { Firewall } from './firewall/firewall.ts';
import { enableForwarding, type KernelSettings } from './host-settings.ts';
import type { KernelChanges } from './kernel-changes.ts';
import { contentOf, readKernelState, type SendNetlink, sendAll } from './kernel-port.ts';
import { type MeshPlan, planMesh } from './mesh/core/mesh-plan.ts';
import {
  applyMeshChange,
  changeSize,
  compareMesh,
  type MeshChange,
  meshChange,
  meshFamilies,
} from './mesh/mesh-pump.ts';
import { type Guard, needsGuard, READ_GENERATION } from './mesh/mesh-table.ts';
import type { RunNft } from './mesh/nft-command.ts';
import { createDriftCheck, QUICK_CHECK_MS } from './quick-check.ts';

const FULL_COMPARE_MS = 60_000;
/** So many full comparisons in a row are left out while nothing changes, or the node is behind. */
const MAX_SKIPPED_COMPARISONS = 9;
/** If a change takes this long, a full comparison would hold up the next ones until their tasks have stopped. */
const SLOW_CHANGE_MS = 1_000;
const RETRIES: RetryPauses = { firstMs: 100, longestMs: 15_000 };
/** Stale connections are cleaned up when no update is pending, or at the latest after this number of updates. */
const MAX_APPLIES_BEFORE_CLEANUP = 8;
/** The number of repairs that a log message describes. */
const MAX_NAMED_REPAIRS = 3;

export interface PumpOptions {
  /** `facts` and `localPorts` are called for each update. */
  readonly facts: () => NodeFacts;
  readonly localPorts: () => readonly LocalPort[];
  /** Returns the MTU of the overlay's device. */
  readonly mtu: (state: KernelState, facts: NodeFacts, stage: EncryptionStage) => number;
  readonly send: SendNetlink;
  readonly runNft: RunNft;
  readonly cleanup: ConnectionCleanup;
  readonly settings: KernelSettings;
  readonly hasIpv6: () => Promise<boolean>;
  readonly firewall: Firewall;
  readonly guard: Guard;
  /** The pump closes it. */
  readonly changes: KernelChanges;
  readonly clock: Clock;
  readonly log: Log;
  /** Called with the kernel's state after each reading, and whether it has IPv6. */
  readonly onState: (state: KernelState, ipv6: boolean) => void;
}

interface PumpContext extends PumpOptions {
  readonly narrow: ReturnType<typeof createNetworkStateNarrower>;
  readonly planMesh: ReturnType<typeof createMeshPlanner>;
  readonly compareTables: ReturnType<typeof createTableComparison>;
  readonly switchOffload: ReturnType<typeof createOffloadSwitch>;
}

/** The input for plans that comes from the managers and the node. */
interface NetworkInputs {
  readonly networkState: NetworkState;
  readonly facts: NodeFacts;
  readonly localPorts: readonly LocalPort[];
}

/** The input of the last update that reached the kernel. */
interface Applied extends NetworkInputs, KernelFacts {}

/** The input for plans that comes from the kernel. */
interface KernelFacts {
  readonly links: readonly KernelLink[];
  readonly mtu: number;
  readonly ipv6: boolean;
  readonly hasDataPathAddress: boolean;
}

interface Waiter {
  readonly generation: number;
  readonly resolve: () => void;
}

interface PumpState {
  latest: NetworkState | null;
  known: Applied | null;
  /** Counts network states and requested comparisons; `done` is the latest generation that reached the kernel. */
  generation: number;
  done: number;
  fullWanted: boolean;
  firstCompare: boolean;
  /** True if a change was slow since the last full comparison was due. */
  isBehind: boolean;
  running: Promise<void> | null;
  retryMs: number;
  closed: boolean;
  waiters: readonly Waiter[];
  cancelRetry: () => void;
  cancelCleanup: () => void;
}

/** Applies network states to the kernel, one at a time, and repairs what other programs change. */
export type NetworkPump = ReturnType<typeof createNetworkPump>;

/** The first network state starts a full comparison. */
export function createNetworkPump(pumpOptions: PumpOptions) {
  const options: PumpContext = {
    ...pumpOptions,
    narrow: createNetworkStateNarrower(),
    planMesh: createMeshPlanner(),
    compareTables: createTableComparison(pumpOptions),
    switchOffload: createOffloadSwitch(pumpOptions),
  };
  const { log } = options;
  const state: PumpState = {
    latest: null,
    known: null,
    generation: 0,
    done: 0,
    fullWanted: true,
    firstCompare: true,
    isBehind: false,
    running: null,
    retryMs: 0,
    closed: false,
    waiters: [],
    cancelRetry: () => {},
    cancelCleanup: () => {},
  };
  const refresh = () => {
    state.generation++;
    startIfNeeded(options, state);
  };
  /** Requests a full comparison with the kernel. */
  const compare = () => {
    state.fullWanted = true;
    refresh();
  };
  const stopChecking = checkRegularly(options, state, compare);
  return {
    /** Only the latest state is applied. */
    apply: (networkState: NetworkState) => {
      for (const problem of usableNetworks(networkState).problems) {
        log('warn', 'A network is left out of the overlay.', { problem });
      }
      state.latest = networkState;
      refresh();
    },
    /** Must be called when `facts` or `localPorts` have changed. */
    refresh,
    compare,
    /** Resolves when the latest network state and all requested comparisons are done. */
    applied: (): Promise<void> =>
      state.latest === null || state.closed || state.done === state.generation
        ? Promise.resolve()
        : new Promise((resolve) => {
            state.waiters = [...state.waiters, { generation: state.generation, resolve }];
          }),
    /** Stops after the current update. Pending promises of `applied` resolve. */
    close: async () => {
      state.closed = true;
      state.cancelRetry();
      state.cancelCleanup();
      stopChecking();
      await state.running;
      state.done = state.generation;
      resolveWaiters(state);
    },
  };
}

/** Looks for the changes of other programs, until the returned function is called. */
function checkRegularly(options: PumpOptions, state: PumpState, compare: () => void): () => void {
  const { clock, changes, firewall } = options;
  const hasDrifted = createDriftCheck(options);
  let checkedVersion: number | undefined;
  let compared: { readonly version: number; readonly generation: number } | undefined;
  let skipped = 0;
  const stopComparing = runPeriodically(clock, FULL_COMPARE_MS, async () => {
    const version = changes.version(state.known?.links ?? []);
    const isSame = version === compared?.version && state.generation === compared.generation;
    const canWait = isSame || state.isBehind;
    state.isBehind = false;
    skipped =
      canWait && !(await firewall.needsPolling()) && skipped < MAX_SKIPPED_COMPARISONS ? skipped + 1 : 0;
    if (skipped > 0) return options.cleanup.warnWhenFull();
    compare();
    compared = { version, generation: state.generation };
  });
  const stopChecking = runPeriodically(clock, QUICK_CHECK_MS, async () => {
    const { known, running } = state;
    if (known === null || running !== null) return;
    await options.guard.check();
    const version = changes.version(known.links);
    if (version === checkedVersion) return;
    const drifted = await hasDrifted(known).catch(() => undefined);
    if (drifted === false) checkedVersion = version;
    // Ignore the result if an update was applied during the check, because the update may explain the difference.
    if (drifted === true && state.known === known && !state.closed) compare();
  });
  return () => {
    stopComparing();
    stopChecking();
    changes.close();
  };
}

function startIfNeeded(options: PumpContext, state: PumpState): void {
  if (state.closed || state.running !== null || state.latest === null) return;
  if (state.done === state.generation) return;
  state.cancelRetry();
  state.running = applyPending(options, state).finally(() => {
    state.running = null;
    // A network state may have arrived after the last check. After a failure the retry is already scheduled.
    if (state.retryMs === 0) startIfNeeded(options, state);
  });
}

async function applyPending(options: PumpContext, state: PumpState): Promise<void> {
  // Network states that arrive in the same turn of the event loop are applied together.
  await Promise.resolve();
  let applies = 0;
  while (!state.closed && state.latest !== null && state.done !== state.generation) {
    const current = state.generation;
    const { latest, fullWanted, known } = state;
    state.fullWanted = false;
    state.known = null;
    try {
      const startedAtMs = options.clock.nowMs();
      await options.cleanup.prepareFor(latest);
      // Applies new input first, so that the full comparison finds and logs only what the kernel lost.
      const applied = known === null ? null : await applyNetworkState(options, latest, known, 'running');
      state.isBehind ||= options.clock.nowMs() - startedAtMs > SLOW_CHANGE_MS;
      const phase = state.firstCompare ? 'start' : 'running';
      state.known =
        fullWanted || applied === null ? await applyNetworkState(options, latest, null, phase) : applied;
      await options.guard.set(needsGuard(latest, state.known.facts.nodeId, state.known.localPorts));
      state.firstCompare = false;
      state.done = current;
      state.retryMs = 0;
      resolveWaiters(state);
      applies++;
      if (state.done !== state.generation && applies < MAX_APPLIES_BEFORE_CLEANUP) continue;
      applies = 0;
      await options.cleanup.run(state.latest);
      scheduleCleanup(options, state);
    } catch (error) {
      state.fullWanted = true;
      state.retryMs = nextPauseMs(RETRIES, state.retryMs);
      options.log('error', 'The network could not be applied; retrying.', {
        error: describeError(error),
        retryMs: state.retryMs,
      });
      state.cancelRetry = options.clock.schedule(state.retryMs, () => startIfNeeded(options, state));
      return;
    }
  }
}

/** The cleanup only runs after an update, so its collected addresses need one, even without changes. */
function scheduleCleanup(options: PumpContext, state: PumpState): void {
  const { clock, cleanup } = options;
  const dueAtMs = cleanup.dueAtMs();
  state.cancelCleanup();
  if (dueAtMs === undefined || state.closed) return;
  state.cancelCleanup = clock.schedule(Math.max(0, dueAtMs - clock.nowMs()), () => {
    state.generation++;
    startIfNeeded(options, state);
  });
}

function resolveWaiters(state: PumpState): void {
  for (const waiter of state.waiters) if (waiter.generation <= state.done) waiter.resolve();
  state.waiters = state.waiters.filter((waiter) => waiter.generation > state.done);
}

/** Sends only the difference from the last update if the kernel's state is known; otherwise compares everything. */
async function applyNetworkState(
  options: PumpContext,
  networkState: NetworkState,
  known: Applied | null,
  phase: 'start' | 'running',
): Promise<Applied> {
  const inputs = { networkState, facts: options.facts(), localPorts: options.localPorts() };
  if (known === null) return { ...inputs, ...(await compareWithKernel(options, inputs, phase)) };
  // The phase `start` prevents the changes from being logged as repairs.
  if (needsKernelFacts(known, inputs))
    return { ...inputs, ...(await compareWithKernel(options, inputs, 'start')) };
  await applyDifference(options, known, inputs);
  return { ...known, ...inputs };
}

/** Only a full comparison writes the kernel's settings for IPv6, and finds the MTU and the source address. */
function needsKernelFacts(before: NetworkInputs, after: NetworkInputs): boolean {
  return (
    usesIpv6(before.networkState) !== usesIpv6(after.networkState) ||
    before.facts.dataPathAddress !== after.facts.dataPathAddress ||
    encryptionStage(before.networkState, before.facts.nodeId) !==
      encryptionStage(after.networkState, after.facts.nodeId)
  );
}

/** Keeps the last plan, because each step of a rolling update begins with the result of the one before. */
function createMeshPlanner(): (inputs: NetworkInputs) => MeshPlan {
  let last: (NetworkInputs & { readonly plan: MeshPlan }) | undefined;
  return ({ networkState, facts, localPorts }) => {
    if (
      last?.facts !== facts ||
      last.localPorts !== localPorts ||
      !hasSameItems(last.networkState, networkState)
    )
      last = { networkState, facts, localPorts, plan: planMesh(networkState, facts, localPorts) };
    return last.plan;
  };
}

/** Listing the tables takes processes, so it is left out if neither side has changed since they were equal. */
function createTableComparison(options: PumpOptions) {
  let equal: { readonly inputs: NetworkInputs; readonly generation: Buffer } | undefined;
  return async (inputs: NetworkInputs, plan: MeshPlan): Promise<MeshChange> => {
    const generation = contentOf(await sendAll(options.send, [READ_GENERATION]));
    const isSame = (['networkState', 'facts', 'localPorts'] as const).every(
      (key) => equal?.inputs[key] === inputs[key],
    );
    if (isSame && equal?.generation.equals(generation)) return { kind: 'none' };
    const change = await compareMesh(options, plan);
    equal = change.kind === 'none' ? { inputs, generation } : undefined;
    return change;
  };
}

/** Reads the kernel's state, and changes it to match the input. */
async function compareWithKernel(
  options: PumpContext,
  { networkState, facts, localPorts }: NetworkInputs,
  phase: 'start' | 'running',
): Promise<KernelFacts> {
  const before = await readKernelState(options.send);
  const ipv6 = await enableForwarding(options.settings, before.links, usesIpv6(networkState));
  options.onState(before, ipv6);
  if (!ipv6 && usesIpv6(networkState) && phase === 'start')
    options.log('warn', 'The kernel of this node has no IPv6, so its tasks only have IPv4 addresses.', {});
  const mtu = options.mtu(before, facts, encryptionStage(networkState, facts.nodeId));
  const hasDataPathAddress = linkWithAddress(before, facts.dataPathAddress) !== undefined;
  const nodePlan = planNode(networkState, facts, mtu, ipv6, hasDataPathAddress);
  await options.switchOffload(sendsChecksumsThroughNat(nodePlan, before));
  const changes = reconcile(nodePlan, before);
  const plan = planMesh(networkState, facts, localPorts);
  const mesh = await options.compareTables({ networkState, facts, localPorts }, plan);
  await applyChangesInOrder(options, changes, mesh);
  await options.firewall.open(networkState, facts);
  options.cleanup.addOrphans();
  // While a port was missing from the ruleset, its packets went to the node itself. End those UDP flows.
  if (mesh.kind !== 'none') options.cleanup.add({ ...NO_STALE_TARGETS, opened: openedPorts(null, plan) });
  if (phase === 'running') logRepairs(options.log, changes, mesh);
  return { links: before.links, mtu, ipv6, hasDataPathAddress };
}

async function applyDifference(options: PumpContext, known: Applied, inputs: NetworkInputs): Promise<void> {
  const onlyStateChanged = known.facts === inputs.facts && known.localPorts === inputs.localPorts;
  const { before, after } = onlyStateChanged
    ? options.narrow(known.networkState, inputs.networkState)
    : { before: known.networkState, after: inputs.networkState };
  const { mtu, ipv6, hasDataPathAddress } = known;
  const tasks = onlyStateChanged ? narrowToTasks(before, after) : { before, after };
  const heirs = heirsOfAddresses(tasks.before, tasks.after);
  if (heirs.length > 0) return applyInTwoSteps(options, known, inputs, new Set(heirs));
  const withPeersOf = (pair: typeof tasks, backends: readonly BackendItem[]) =>
    onlyStateChanged ? narrowToPeers(pair, known.facts.nodeId, backends) : pair;
  const routed = withPeersOf(tasks, [...tasks.before.backends, ...tasks.after.backends]);
  const balanced = withPeersOf({ before, after }, []);
  const planBefore = planNode(routed.before, known.facts, mtu, ipv6, hasDataPathAddress);
  const planAfter = planNode(routed.after, inputs.facts, mtu, ipv6, hasDataPathAddress);
  const changes = reconcile(planAfter, stateOfPlan(planBefore, known.links));
  const plans = {
    before: options.planMesh({ ...known, networkState: balanced.before }),
    after: options.planMesh({ ...inputs, networkState: balanced.after }),
  };
  const mesh = meshChange(plans.before, plans.after, await meshFamilies(options));
  await applyChangesInOrder(options, changes, mesh);
  await options.firewall.follow(inputs.networkState, inputs.facts);
  const ended = endedAddresses(tasks.before, tasks.after);
  const closed = closedAddresses(known.localPorts, inputs.localPorts);
  options.cleanup.addDrained(ended.drained);
  options.cleanup.add({
    gone: new Set([...ended.gone, ...closed]),
    unready: ended.unready,
    opened: openedPorts(plans.before, plans.after),
    closed: closedPorts(plans.before, plans.after),
  });
}

/** Ends the connections to an address while no task has it. They would otherwise reach the next one, of any service. */
async function applyInTwoSteps(
  options: PumpContext,
  known: Applied,
  inputs: NetworkInputs,
  heirs: ReadonlySet<BackendItem>,
): Promise<void> {
  const { networkState } = inputs;
  const backends = networkState.backends.filter((backend) => !heirs.has(backend));
  const between = { ...inputs, networkState: { ...networkState, backends } };
  await applyDifference(options, known, between);
  await options.cleanup.prepareFor(networkState);
  await applyDifference(options, { ...known, ...between }, inputs);
}

/** Routes are added before the rules that use them, and removed after them. */
async function applyChangesInOrder(options: PumpOptions, changes: Changes, mesh: MeshChange): Promise<void> {
  await sendAll(options.send, changes.additions);
  await applyMeshChange(options, mesh);
  await sendAll(options.send, changes.removals);
}

function logRepairs(log: Log, changes: Changes, mesh: MeshChange): void {
  const messages = [...changes.additions, ...changes.removals];
  if (messages.length === 0 && mesh.kind === 'none') return;
  log('warn', 'Repaired parts of the network that another program had removed or changed.', {
    changes: messages.length,
    kinds: countKinds(messages),
    first: messages
      .slice(0, MAX_NAMED_REPAIRS)
      .map(({ description }) => description)
      .join('; '),
    ruleset: mesh.kind,
    rulesetChanges: changeSize(mesh),
  });
}

/** Returns text such as `2 add route, 1 delete rule`: the first two words of each description, with their number. */
function countKinds(messages: readonly NetlinkMessage[]): string {
  const counts = new Map<string, number>();
  for (const { description } of messages) {
    const kind = description.split(' ', 2).join(' ');
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  return [...counts].map(([kind, count]) => `${count} ${kind}`).join(', ');
}
