import type { NetworkState } from '../../../lib/domain/assignment.ts';
import type { Unanswered, Unreached } from '../../../lib/domain/objects.ts';
import { tryOr } from '../../../lib/errors.ts';
import { chainThatCutsOff } from '../../../lib/host-check/firewall-check.ts';
import { createListeners } from '../../../lib/listeners.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { Clock, Log } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { readForeignForwardChains } from '../../../platform/host-facts/read-host-facts.ts';
import { kernelText } from '../../../platform/host-facts/text-or-null.ts';
import { OVERLAY_LINK } from '../core/names.ts';
import {
  afterRound,
  avoidedNodes,
  forwardsPackets,
  NO_ROUNDS,
  type PeerRounds,
  planRound,
  reportedNodes,
  type Target,
  targetsOf,
} from './core/peer-rounds.ts';
import { type Echoes, startEchoes } from './echoes.ts';

const ROUND_MS = 1_000;
/** The last request of each round. If nothing answers, the fault is in the test, and the round does not count. */
const CONTROL_ADDRESS = '127.0.0.1';
/** After this many such rounds, the process is replaced, and no node is avoided. */
const MAX_BLIND_ROUNDS = 10;
/** How long a packet on the overlay counts as traffic. */
const TRAFFIC_ROUNDS = 60;
/** A node without traffic and suspects leaves out so many rounds after each. */
const REST_ROUNDS = 4;
const FIREWALL_PERIOD_MS = 30_000;

/** Finds the nodes whose kernels do not answer this node over the overlay. */
export interface PeerWatch {
  follow(networkState: NetworkState, nodeId: string): void;
  isAvoided(nodeId: string): boolean;
  /** Returns the nodes that have been avoided for a while. */
  reported(): readonly Unanswered[];
  /** Echo requests pass no forward chain, so those are read instead. */
  firewall(): Unreached['firewall'];
  onAvoided(listener: () => void): () => void;
  onReported(listener: () => void): () => void;
  close(): void;
}

interface PeerWatchOptions {
  readonly keeperBinaryPath: string;
  readonly clock: Clock;
  readonly log: Log;
}

interface State {
  targets: ReadonlyMap<string, Target>;
  isForwarding: boolean;
  rounds: PeerRounds;
  asked: ReadonlyMap<string, readonly string[]>;
  echoes: Echoes | undefined;
  blindRounds: number;
  /** The rounds since the last requests. */
  restedRounds: number;
}

/** Returns the number of packets that the overlay has sent, less the node's own ICMP messages. */
function readSentPackets(): number {
  const devices = kernelText('/proc/net/dev') ?? '';
  const protocols = kernelText('/proc/net/snmp') ?? '';
  const sent = new RegExp(`${OVERLAY_LINK}: *(?:\\d+ +){9}(\\d+)`).exec(devices)?.[1];
  const [names = [], counts = []] = (protocols.match(/^Icmp: .*/gm) ?? []).map((line) => line.split(' '));
  return Number(sent ?? 0) - Number(counts[names.indexOf('OutMsgs')] ?? 0);
}

/** Returns a function, to be called in each round, that reports whether the node has used the overlay lately. */
function followTraffic(): () => boolean {
  let before = Number.POSITIVE_INFINITY;
  let quietRounds = TRAFFIC_ROUNDS;
  return () => {
    const sent = readSentPackets();
    quietRounds = sent > before ? 0 : quietRounds + 1;
    before = sent;
    return quietRounds < TRAFFIC_ROUNDS;
  };
}

function stopAsking(state: State): void {
  state.echoes?.close();
  state.echoes = undefined;
  state.asked = new Map();
  state.rounds = NO_ROUNDS;
}

function readAnswers(state: State, { clock, log }: PeerWatchOptions): void {
  const answers = state.echoes?.takeAnswers() ?? new Set();
  state.blindRounds = answers.size === 0 ? state.blindRounds + 1 : 0;
  if (state.blindRounds === MAX_BLIND_ROUNDS)
    log('warn', 'Cannot test the overlay; all nodes get traffic.', { error: state.echoes?.error() ?? '' });
  if (answers.size > 0) {
    const results = [...state.asked].map(([id, all]) => [id, all.some((one) => answers.has(one))] as const);
    state.rounds = afterRound(state.rounds, state.targets, new Map(results), clock.nowMs());
  } else if (state.blindRounds % MAX_BLIND_ROUNDS === 0) stopAsking(state);
}

function runRound(state: State, options: PeerWatchOptions, hasTraffic: boolean): void {
  if (state.restedRounds === 0) readAnswers(state, options);
  const isIdle = !hasTraffic && state.rounds.suspects.size === 0 && state.blindRounds === 0;
  state.restedRounds = isIdle && state.restedRounds < REST_ROUNDS ? state.restedRounds + 1 : 0;
  if (state.restedRounds > 0) return;
  state.asked = planRound(state.rounds, state.targets, hasTraffic);
  state.echoes ??= tryOr(() => startEchoes(options.keeperBinaryPath), undefined);
  state.echoes?.send([...[...state.asked.values()].flat(), CONTROL_ADDRESS]);
}

function watchFirewall(state: State, clock: Clock, onChange: () => void) {
  let current: Unreached['firewall'];
  const stop = runPeriodically(clock, FIREWALL_PERIOD_MS, async () => {
    const name = state.isForwarding ? chainThatCutsOff(await readForeignForwardChains()) : undefined;
    if (name === current?.name) return;
    current = name === undefined ? undefined : { name, sinceMs: clock.nowMs() };
    onChange();
  });
  return { current: () => current, stop };
}

export function watchPeers(options: PeerWatchOptions): PeerWatch {
  const state: State = {
    targets: new Map(),
    isForwarding: false,
    rounds: NO_ROUNDS,
    asked: new Map(),
    echoes: undefined,
    blindRounds: 0,
    restedRounds: 0,
  };
  const [onAvoided, onReported] = [createListeners<[]>(), createListeners<[]>()];
  const firewall = watchFirewall(state, options.clock, onReported.call);
  const readTraffic = followTraffic();
  let pending: Parameters<typeof targetsOf> | undefined;
  let avoided: ReadonlySet<string> = new Set();
  let havePeersTasks = false;
  const stop = runPeriodically(options.clock, ROUND_MS, async () => {
    if (pending !== undefined) {
      const targets = targetsOf(...pending);
      state.targets = new Map(targets.map((one) => [one.id, one]));
      state.isForwarding = targets.length > 0 && forwardsPackets(...pending);
      havePeersTasks = targets.some(({ hasTasks }) => hasTasks);
    }
    const hasTraffic = havePeersTasks && readTraffic();
    pending = undefined;
    const reported = reportedNodes(state.rounds);
    if (state.targets.size === 0) stopAsking(state);
    else runRound(state, options, hasTraffic);
    const dropping = [...state.targets.values()].flatMap(({ id, dropsPackets }) => (dropsPackets ? id : []));
    const nodeIds = [...new Set([...avoidedNodes(state.rounds), ...dropping])];
    if (!isSameData(nodeIds, [...avoided])) {
      avoided = new Set(nodeIds);
      options.log('info', 'The nodes that the overlay does not reach have changed.', {
        nodeIds: nodeIds.join(),
      });
      onAvoided.call();
    }
    if (!isSameData(reported, reportedNodes(state.rounds))) onReported.call();
  });
  return {
    follow(...latest) {
      pending = latest;
    },
    isAvoided: (nodeId) => avoided.has(nodeId),
    reported: () => reportedNodes(state.rounds),
    firewall: firewall.current,
    onAvoided: onAvoided.add,
    onReported: onReported.add,
    close() {
      stop();
      firewall.stop();
      stopAsking(state);
    },
  };
}
