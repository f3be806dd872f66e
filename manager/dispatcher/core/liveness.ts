import { hasMissedHeartbeats, isAbsent, isSilent, replaceAfterMs } from '../../../lib/cluster/nodes.ts';
import { DEFAULT_CLUSTER_SPEC, HEARTBEATS_BEFORE_SILENT } from '../../../lib/defaults.ts';
import type { Change, Node, NodeState } from '../../../lib/domain/objects.ts';
import { encryptionStageOf, innerAddress, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import { DEFAULT_TRANSFER_PORT } from '../../../lib/network/ports.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import type { Heartbeat, LastProbe, SessionTable } from './session-table.ts';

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
/** Every node gets this multiple of the usual delay of heartbeats as additional time. */
const SLACK_FACTOR = 3;
const MAX_SLACK_MS = 10_000;
/** So many nodes are rarely late for reasons of their own, and the leader doubts itself. */
export const MANY_NODES = 4;
/** The last nodes return long after the first, so a doubt goes on for twice as long as its cause, up to this time. */
export const MAX_AFTERMATH_MS = 60_000;
/** How long a doubt spares a node whose machine answers. */
const MAX_SPARED_MS = 180_000;
const PERIODS_BETWEEN_PROBES_IN_DOUBT = 5;
const DOWN_INTERVAL_MS = 2_000;
/** The time for nodes to return to a leader that was cut off. */
const RETURN_MS = 15_000;

export function heartbeatPeriodMs(view: StoreView): number {
  return view.cluster?.spec.heartbeatPeriodMs ?? DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs;
}

/** Returns the heartbeat period for an agent: up to 10% more or less; `fraction` is random from 0 to 1. */
export function jitteredPeriodMs(periodMs: number, fraction: number): number {
  return Math.round(periodMs * (1 - PERIOD_JITTER + 2 * PERIOD_JITTER * fraction));
}

export interface LivenessDecision {
  readonly changes: readonly Change[];
  /** Nodes whose session ends. One that is only late keeps it, because a new one costs more than a heartbeat. */
  readonly expired: readonly string[];
  /** Nodes whose machine the leader should try to reach now. */
  readonly suspects: readonly string[];
  /** When the nodes must be checked again; undefined if all of them are down. */
  readonly nextAtMs: number | undefined;
  /** For the next check. */
  readonly doubt: Doubt | undefined;
}

/** The time in which many nodes are late, and its aftermath (docs/decisions/0062-being-late.md). */
interface Doubt {
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly nextDownAtMs: number;
}

/** The leader that checks the nodes. */
export interface Term {
  readonly leaderId: string;
  /** Empty if it is unknown. */
  readonly formerLeaderId: string;
  readonly startedAtMs: number;
  readonly doubt?: Doubt | undefined;
}

/** Leaves out time that the leader has not observed. */
export function shiftTerm({ doubt, ...term }: Term, byMs: number): Term {
  return {
    ...term,
    startedAtMs: term.startedAtMs + byMs,
    doubt: doubt && {
      sinceMs: doubt.sinceMs + byMs,
      untilMs: doubt.untilMs + byMs,
      nextDownAtMs: doubt.nextDownAtMs + byMs,
    },
  };
}

export function beginTerm({ nodes }: StoreView, leaderId: string, startedAtMs: number): Term {
  const former = [...nodes.values()].find(({ manager }) => manager?.leader === true);
  return { leaderId, formerLeaderId: former?.id ?? '', startedAtMs };
}

/** One look at all nodes. */
interface Check {
  readonly view: StoreView;
  readonly table: SessionTable;
  readonly term: Term;
  readonly nowMs: number;
  readonly slackMs: number;
  readonly hasMostHeartbeats: boolean;
  readonly hasMostSessions: boolean;
  /** True while no node reaches this leader, and another manager can take over. */
  readonly mayHandOver: boolean;
  readonly changes: Change[];
  readonly expired: string[];
  readonly suspects: string[];
  nextAtMs: number | undefined;
  doubt: Doubt | undefined;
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
  const check: Check = {
    view,
    table,
    term,
    nowMs,
    slackMs: slackOf(view, table),
    hasMostHeartbeats: receivesMostHeartbeats(view, table, nowMs),
    hasMostSessions: isMajorityConnected(view, table),
    mayHandOver:
      !hearsOthers(table, term.leaderId, nowMs) &&
      [...view.nodes.values()].some(
        ({ id, manager }) => id !== term.leaderId && manager?.reachability === 'reachable',
      ),
    changes: [],
    expired: [],
    suspects: [],
    nextAtMs: undefined,
    doubt: nextDoubt(view, table, term, nowMs),
  };
  for (const node of view.nodes.values()) {
    // This code runs on that node, so a late heartbeat only shows that the machine is busy.
    if (node.id === term.leaderId) keepReady(check, node);
    else checkNode(check, node);
  }
  return check;
}

function slackOf(view: StoreView, table: SessionTable): number {
  const delaysMs = [...view.nodes.values()]
    .flatMap((node) => (isSilent(node) ? [] : (table.heartbeats.get(node.id)?.lateByMs ?? 0)))
    .sort((one, other) => one - other);
  const medianMs = delaysMs[Math.floor((delaysMs.length - 1) / 2)] ?? 0;
  return Math.min(MAX_SLACK_MS, SLACK_FACTOR * medianMs);
}

function nextDoubt(
  view: StoreView,
  table: SessionTable,
  { doubt, leaderId }: Term,
  nowMs: number,
): Doubt | undefined {
  const lasting = doubt !== undefined && nowMs < doubt.untilMs ? doubt : undefined;
  const late = [...view.nodes.values()].filter(({ id, status }) => {
    const heartbeat = table.heartbeats.get(id);
    return status.state !== 'down' && (heartbeat === undefined || nowMs >= suspectAtMs(heartbeat));
  });
  if (late.length < MANY_NODES) return lasting;
  const { sinceMs = nowMs, nextDownAtMs = nowMs } = lasting ?? {};
  // The next check comes within a period.
  const untilMs = nowMs + 2 * heartbeatPeriodMs(view) + Math.min(MAX_AFTERMATH_MS, 2 * (nowMs - sinceMs));
  const mayBeCutOff =
    nowMs < sinceMs + MAX_SPARED_MS - RETURN_MS &&
    !hearsOthers(table, leaderId, nowMs) &&
    late.every(({ id }) => id === leaderId || table.probes.get(id)?.isAnswering === false);
  return { sinceMs, untilMs, nextDownAtMs: mayBeCutOff ? nowMs + RETURN_MS : nextDownAtMs };
}

/** Reports whether any node besides the leader's own sends heartbeats. */
export function hearsOthers({ heartbeats }: SessionTable, leaderId: string, nowMs: number): boolean {
  for (const [id, { seenAtMs, periodMs }] of heartbeats)
    if (id !== leaderId && nowMs < seenAtMs + HEARTBEATS_BEFORE_SILENT * periodMs) return true;
  return false;
}

function checkAgainAt(check: Check, atMs: number): void {
  check.nextAtMs = Math.min(check.nextAtMs ?? atMs, atMs);
}

function checkNode(check: Check, node: Node): void {
  const { view, table, term, nowMs, slackMs, doubt } = check;
  const last = table.heartbeats.get(node.id);
  const expectedSinceMs = Math.max(term.startedAtMs, node.createdAtMs);
  const { seenAtMs, periodMs } = last ?? {
    seenAtMs: Math.max(term.startedAtMs + LEADER_START_GRACE_MS, expectedSinceMs),
    periodMs: heartbeatPeriodMs(view),
  };
  const lateSinceMs = last === undefined ? expectedSinceMs : suspectAtMs(last);
  const missedAtMs = seenAtMs + HEARTBEATS_BEFORE_SILENT * periodMs + slackMs;
  const probe = table.probes.get(node.id);
  const isMachineGone = probe?.hasAnswered === true && !probe.isAnswering && probe.triedAtMs >= lateSinceMs;
  const isInTime = nowMs < missedAtMs && !(isMachineGone && check.hasMostHeartbeats);
  if (isInTime || doubt !== undefined) planProbe(check, node, { lateSinceMs, periodMs }, probe);
  const isSpared =
    doubt !== undefined &&
    nowMs < lateSinceMs + MAX_SPARED_MS &&
    (probe?.isAnswering ?? node.id !== term.formerLeaderId);
  if (isInTime) {
    checkAgainAt(check, missedAtMs);
    // More slack alone brings no node back.
    if (nowMs < missedAtMs - slackMs) keepReady(check, node);
    if (last === undefined && !isSpared) awaitFirstSession(check, node);
  } else if (!isSpared) {
    loseNode(check, node, lateSinceMs + replaceAfterMs(view.cluster?.spec) + slackMs, isMachineGone);
  } else if (!isAbsent(node) && !hasMissedHeartbeats(node)) {
    check.changes.push(
      withState(node, 'unknown', 'no heartbeat, like many other nodes; its machine answers', nowMs),
    );
  }
}

function keepReady({ view, table, nowMs, changes }: Check, node: Node): void {
  const session = table.sessions.get(node.id);
  if (session === undefined || node.status.state === 'ready') return;
  const { isRelayed = false } = session;
  const status = {
    state: 'ready',
    message: '',
    address: node.status.address,
    ...(isRelayed && { isRelayed }),
  } as const;
  const times = isSilent(node) && managersHave(view, 'brokenLinks') ? { reconnectedAtMs: nowMs } : {};
  changes.push({ kind: 'put', object: { ...node, ...times, status } });
}

function awaitFirstSession(check: Check, node: Node): void {
  const { term, nowMs } = check;
  if (node.status.state !== 'unknown') return;
  const disconnectedAtMs = term.startedAtMs + DISCONNECTED_AFTER_MS;
  if (nowMs < disconnectedAtMs) checkAgainAt(check, disconnectedAtMs);
  else if (!check.hasMostSessions && node.id !== term.formerLeaderId)
    checkAgainAt(check, nowMs + CHECK_AGAIN_MS);
  else check.changes.push(withState(node, 'disconnected', 'not connected to the new leader yet'));
}

function loseNode(check: Check, node: Node, dueAtMs: number, isMachineGone: boolean): void {
  const { table, nowMs, doubt } = check;
  const downAtMs = Math.max(dueAtMs, doubt?.nextDownAtMs ?? dueAtMs);
  // The time of a spared node has passed already, so one lost probe would be its end.
  const awaitsProbe = doubt !== undefined && table.probes.get(node.id)?.isFirstFailure === true;
  const awaitsLeader = check.mayHandOver && nowMs < dueAtMs + MAX_SPARED_MS;
  const isDown = nowMs >= downAtMs && !awaitsProbe && !awaitsLeader;
  if (table.sessions.has(node.id) && (isDown || isMachineGone)) check.expired.push(node.id);
  if (node.status.state === 'down') return;
  if (nowMs < downAtMs) checkAgainAt(check, downAtMs);
  if (isDown && doubt !== undefined) check.doubt = { ...doubt, nextDownAtMs: nowMs + DOWN_INTERVAL_MS };
  check.changes.push(...markSilent(node, isDown ? 'down' : 'disconnected', nowMs));
}

function markSilent(node: Node, state: NodeState, nowMs: number): readonly Change[] {
  const { status } = node;
  const message = 'no heartbeat';
  if (status.state === state && status.message === message) return [];
  return [withState(node, state, message, status.downSinceMs ?? nowMs)];
}

/** Returns where a running machine answers probes. With `--encrypt`, the port is only open inside WireGuard. */
export function probedPortOf({ description, routerAddress, status }: Node) {
  const isInside = sendsEncrypted(encryptionStageOf(description?.encryption?.stage)) && routerAddress !== '';
  return {
    host: isInside ? innerAddress(routerAddress) : status.address,
    port: description?.transferPort ?? DEFAULT_TRANSFER_PORT,
  };
}

function suspectAtMs({ seenAtMs, periodMs }: Heartbeat): number {
  return seenAtMs + PERIODS_BEFORE_SUSPICION * periodMs;
}

/** When many heartbeats are late, this manager may be busy, so it probes later and less often. */
function planProbe(
  check: Check,
  node: Node,
  { lateSinceMs, periodMs }: { readonly lateSinceMs: number; readonly periodMs: number },
  probe: LastProbe | undefined,
): void {
  const { nowMs, slackMs, doubt, hasMostHeartbeats } = check;
  const isUseful = doubt !== undefined || (hasMostHeartbeats && probe?.hasAnswered === true);
  if (!isUseful || node.status.state === 'down') return;
  const periods = doubt === undefined ? PERIODS_BETWEEN_PROBES : PERIODS_BETWEEN_PROBES_IN_DOUBT;
  const atMs = Math.max(
    lateSinceMs + slackMs + (hasMostHeartbeats ? 0 : periodMs),
    (probe?.triedAtMs ?? Number.NEGATIVE_INFINITY) + periods * periodMs,
  );
  if (nowMs >= atMs) check.suspects.push(node.id);
  checkAgainAt(check, Math.max(atMs, nowMs + PERIODS_BETWEEN_CHECKS * periodMs));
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
