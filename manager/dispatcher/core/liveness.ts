import { isSilent, replaceAfterMs } from '../../../lib/cluster/nodes.ts';
import { DEFAULT_CLUSTER_SPEC, HEARTBEATS_BEFORE_SILENT } from '../../../lib/defaults.ts';
import type { Change, Node, NodeState } from '../../../lib/domain/objects.ts';
import { encryptionStageOf } from '../../../lib/network/node-encryption.ts';
import { DEFAULT_TRANSFER_PORT } from '../../../lib/network/ports.ts';
import type { StoreView } from '../../store/store.ts';
import type { Heartbeat, ProbeResult, SessionTable } from './session-table.ts';

/** The additional time for agents to find a new leader: one failed attempt (5 s) and a pause (2 s). */
export const LEADER_START_GRACE_MS = 7_000;
/**
 * Once most nodes have connected to a new leader, the remaining nodes count as disconnected after this time. They may
 * have failed together with the previous leader, so their tasks get no new connections. Their tasks are not replaced.
 */
export const DISCONNECTED_AFTER_MS = 800;
/** The interval at which a new leader checks whether most nodes have connected, while some are still missing. */
const CHECK_AGAIN_MS = 200;
/** A node without a heartbeat for so many periods is suspect: the leader tries to connect to its machine. */
const PERIODS_BEFORE_SUSPICION = 1.25;
const PERIODS_BETWEEN_PROBES = 0.25;
/** The minimum interval between checks, which limits the work in a cluster with thousands of nodes. */
const PERIODS_BETWEEN_CHECKS = 0.1;
/** The random part of the heartbeat period, which keeps agents from synchronizing. */
const PERIOD_JITTER = 0.1;

export function heartbeatPeriodMs(view: StoreView): number {
  return view.cluster?.spec.heartbeatPeriodMs ?? DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs;
}

/** Returns the heartbeat period for an agent: up to 10% more or less; `fraction` is random from 0 to 1. */
export function jitteredPeriodMs(periodMs: number, fraction: number): number {
  return Math.round(periodMs * (1 - PERIOD_JITTER + 2 * PERIOD_JITTER * fraction));
}

export interface LivenessDecision {
  readonly changes: readonly Change[];
  /** Nodes whose session missed too many heartbeats. */
  readonly expired: readonly string[];
  /** Nodes whose machine the leader should try to reach now. */
  readonly suspects: readonly string[];
  /** When the nodes must be checked again; undefined if all of them are down. */
  readonly nextAtMs: number | undefined;
}

/** The leader that checks the nodes. */
export interface Term {
  readonly leaderId: string;
  /** Empty if it is unknown. */
  readonly formerLeaderId: string;
  readonly startedAtMs: number;
}

export function beginTerm({ nodes }: StoreView, leaderId: string, startedAtMs: number): Term {
  const former = [...nodes.values()].find(({ manager }) => manager?.leader === true);
  return { leaderId, formerLeaderId: former?.id ?? '', startedAtMs };
}

/**
 * Compares the heartbeats with the nodes' stored state. A node with a session is ready. It is silent, and shown as
 * disconnected, after HEARTBEATS_BEFORE_SILENT periods without a heartbeat, or earlier if its machine does not answer
 * either. It is down when the swarm's `replaceAfterMs` have passed too. A new leader counts that time from its own
 * start, and gives every node LEADER_START_GRACE_MS more for its heartbeats. Once most nodes have a session with it, the
 * others count as disconnected. The former leader does so without that majority, because its loss is the usual cause.
 */
export function checkNodes(
  view: StoreView,
  table: SessionTable,
  term: Term,
  nowMs: number,
): LivenessDecision {
  const changes: Change[] = [];
  const expired: string[] = [];
  const suspects: string[] = [];
  const hasMostHeartbeats = receivesMostHeartbeats(view, table, nowMs);
  let nextAtMs: number | undefined;
  const disconnectedAtMs = term.startedAtMs + DISCONNECTED_AFTER_MS;
  const hasMostSessions = isMajorityConnected(view, table);
  for (const node of view.nodes.values()) {
    const hasSession = table.sessions.has(node.id);
    // This code runs on that node, so a late heartbeat only shows that the machine is busy.
    if (node.id === term.leaderId) {
      if (hasSession && node.status.state !== 'ready') changes.push(withState(node, 'ready', ''));
      continue;
    }
    const last = table.heartbeats.get(node.id);
    const expectedSinceMs = Math.max(term.startedAtMs, node.createdAtMs);
    const heartbeat = last ?? {
      seenAtMs: Math.max(term.startedAtMs + LEADER_START_GRACE_MS, expectedSinceMs),
      periodMs: heartbeatPeriodMs(view),
    };
    const missedAtMs = heartbeat.seenAtMs + HEARTBEATS_BEFORE_SILENT * heartbeat.periodMs;
    const probe = table.probes.get(node.id);
    const isMachineGone = probe?.isAnswering === false && probe.triedAtMs >= suspectAtMs(heartbeat);
    if (nowMs < missedAtMs && !(isMachineGone && hasMostHeartbeats)) {
      // When many heartbeats are late, this manager is busy, and probes would only add to its load.
      const probeAtMs = hasMostHeartbeats ? nextProbeMs(heartbeat, probe) : Number.POSITIVE_INFINITY;
      if (nowMs >= probeAtMs) suspects.push(node.id);
      const earliestCheckMs = nowMs + PERIODS_BETWEEN_CHECKS * heartbeat.periodMs;
      nextAtMs = Math.min(nextAtMs ?? missedAtMs, missedAtMs, Math.max(probeAtMs, earliestCheckMs));
      if (hasSession && node.status.state !== 'ready') changes.push(withState(node, 'ready', ''));
      if (node.status.state === 'unknown' && !hasSession && last === undefined) {
        if (nowMs < disconnectedAtMs) nextAtMs = Math.min(nextAtMs, disconnectedAtMs);
        else if (!hasMostSessions && node.id !== term.formerLeaderId)
          nextAtMs = Math.min(nextAtMs, nowMs + CHECK_AGAIN_MS);
        else changes.push(withState(node, 'disconnected', 'not connected to the new leader yet'));
      }
      continue;
    }
    if (hasSession) expired.push(node.id);
    if (node.status.state === 'down') continue;
    const downAtMs =
      (last === undefined ? expectedSinceMs : suspectAtMs(last)) + replaceAfterMs(view.cluster?.spec);
    if (nowMs < downAtMs) nextAtMs = Math.min(nextAtMs ?? downAtMs, downAtMs);
    changes.push(...markSilent(node, nowMs < downAtMs ? 'disconnected' : 'down', nowMs));
  }
  return { changes, expired, suspects, nextAtMs };
}

function markSilent(node: Node, state: NodeState, nowMs: number): readonly Change[] {
  const { status } = node;
  const message = 'no heartbeat';
  if (status.state === state && status.message === message) return [];
  return [withState(node, state, message, status.downSinceMs ?? nowMs)];
}

/** Returns the port at which a running machine answers probes; undefined if it may drop them, as with `--encrypt`. */
export function probedPortOf({ description }: Node): number | undefined {
  if (encryptionStageOf(description?.encryption?.stage) !== 'off') return undefined;
  return description?.transferPort ?? DEFAULT_TRANSFER_PORT;
}

function suspectAtMs({ seenAtMs, periodMs }: Heartbeat): number {
  return seenAtMs + PERIODS_BEFORE_SUSPICION * periodMs;
}

/**
 * Returns when to probe a node's machine again. A machine that did not answer the probe at the start of its session is
 * not probed again, because a firewall may block all probes.
 */
function nextProbeMs(heartbeat: Heartbeat, probe: ProbeResult | undefined): number {
  if (probe === undefined) return Number.POSITIVE_INFINITY;
  const retryAtMs = probe.triedAtMs + PERIODS_BETWEEN_PROBES * heartbeat.periodMs;
  return Math.max(suspectAtMs(heartbeat), retryAtMs);
}

/** Reports whether at least half of the nodes send heartbeats in time. If not, this manager may be cut off. */
function receivesMostHeartbeats(view: StoreView, table: SessionTable, nowMs: number): boolean {
  let upCount = 0;
  let onTimeCount = 0;
  for (const node of view.nodes.values()) {
    if (isSilent(node)) continue;
    const heartbeat = table.heartbeats.get(node.id);
    upCount++;
    if (heartbeat !== undefined && nowMs < suspectAtMs(heartbeat)) onTimeCount++;
  }
  return 2 * onTimeCount >= upCount;
}

/** Reports whether more than half of the nodes that are not silent have a session. */
function isMajorityConnected(view: StoreView, table: SessionTable): boolean {
  let upCount = 0;
  for (const node of view.nodes.values()) if (!isSilent(node)) upCount += 1;
  return 2 * table.sessions.size > upCount;
}

/** Returns changes that mark all ready nodes as unknown, until their agents report to the new leader. */
export function unknownNodes(view: StoreView): readonly Change[] {
  const changes: Change[] = [];
  for (const node of view.nodes.values()) {
    if (node.status.state !== 'ready') continue;
    changes.push(withState(node, 'unknown', 'waiting for the first heartbeat after a change of leader'));
  }
  return changes;
}

function withState(node: Node, state: NodeState, message: string, downSinceMs?: number): Change {
  const { address } = node.status;
  const status = { state, message, address, ...(downSinceMs === undefined ? {} : { downSinceMs }) };
  return { kind: 'put', object: { ...node, status } };
}
