import { isSilent, MAX_CLOCK_OFFSET_MS, MAX_SYMPTOMS } from '../../../lib/cluster/nodes.ts';
import { HEARTBEATS_BEFORE_SILENT } from '../../../lib/defaults.ts';
import type {
  Change,
  Node,
  NodeDescription,
  NodeEncryption,
  Unreached,
} from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { hostOfPeer } from '../../../lib/network/ip-address.ts';
import { encryptionStageOf } from '../../../lib/network/node-encryption.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { managersHave } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';

export interface Session {
  readonly id: string;
  readonly nodeId: string;
  readonly isRelayed?: boolean;
}

/** The time of a node's last heartbeat, and the period until the next one. */
export interface Heartbeat {
  readonly seenAtMs: number;
  /** The period last sent to the agent. */
  readonly periodMs: number;
  /** How long after its time it came; absent for the first one. */
  readonly lateByMs?: number;
}

/** The leader's knowledge of the agents. Changed only by the functions of this file. */
export interface SessionTable {
  /** By node ID: only the newest session of each node. */
  readonly sessions: Map<string, Session>;
  /** By node ID; kept when a session ends. */
  readonly heartbeats: Map<string, Heartbeat>;
  /** By node ID: whether the machine accepted the leader's last connection attempt. */
  readonly probes: Map<string, LastProbe>;
  /** The time of the last check. A heartbeat with an earlier time came while the clock was wrong for a moment. */
  checkedAtMs?: number;
}

export interface ProbeResult {
  readonly isAnswering: boolean;
  readonly triedAtMs: number;
}

export interface LastProbe extends ProbeResult {
  /** Failures only count after a first success, because a firewall may block all probes. */
  readonly hasAnswered: boolean;
  readonly isFirstFailure: boolean;
}

export function createSessionTable(): SessionTable {
  return { sessions: new Map(), heartbeats: new Map(), probes: new Map() };
}

/** Adds the node's session and returns the one that it replaces. */
export function openSession(
  table: SessionTable,
  session: Session,
  heartbeat: Heartbeat,
): Session | undefined {
  const previous = table.sessions.get(session.nodeId);
  table.sessions.set(session.nodeId, session);
  recordContact(table, session.nodeId, heartbeat);
  // The leader's probes do not reach such a node, although it is alive.
  if (session.isRelayed === true) table.probes.delete(session.nodeId);
  return previous;
}

/** Ends the session unless it was replaced. */
export function closeSession(table: SessionTable, session: Pick<Session, 'id' | 'nodeId'>): void {
  if (table.sessions.get(session.nodeId)?.id === session.id) table.sessions.delete(session.nodeId);
}

/** Records a heartbeat. Returns false for an unknown session. */
export function recordHeartbeat(
  table: SessionTable,
  nodeId: string,
  sessionId: string,
  heartbeat: Heartbeat,
): boolean {
  if (table.sessions.get(nodeId)?.id !== sessionId) return false;
  const { seenAtMs, periodMs } = table.heartbeats.get(nodeId) ?? heartbeat;
  recordContact(table, nodeId, {
    ...heartbeat,
    lateByMs: Math.max(0, heartbeat.seenAtMs - seenAtMs - periodMs),
  });
  return true;
}

/** Records that the node is alive, whether or not it has a session. */
export function recordContact(table: SessionTable, nodeId: string, heartbeat: Heartbeat): void {
  table.heartbeats.set(nodeId, {
    ...heartbeat,
    seenAtMs: Math.max(heartbeat.seenAtMs, table.checkedAtMs ?? 0),
  });
}

/**
 * Leaves out time that the leader has not observed: its process stood still, or its clock was set. A node that was on
 * time may have sent heartbeats meanwhile, so it counts as seen now.
 */
export function skipTime(table: SessionTable, skippedMs: number, nowMs: number): void {
  for (const [nodeId, { seenAtMs, periodMs }] of table.heartbeats) {
    const wasOnTime = (table.checkedAtMs ?? 0) < seenAtMs + HEARTBEATS_BEFORE_SILENT * periodMs;
    const shiftedMs = wasOnTime && table.sessions.has(nodeId) ? nowMs : Math.min(nowMs, seenAtMs + skippedMs);
    table.heartbeats.set(nodeId, { seenAtMs: shiftedMs, periodMs });
  }
  for (const [nodeId, probe] of table.probes)
    table.probes.set(nodeId, { ...probe, triedAtMs: Math.min(nowMs, probe.triedAtMs + skippedMs) });
}

export function recordProbe(table: SessionTable, nodeId: string, probe: ProbeResult): void {
  const last = table.probes.get(nodeId);
  const hasAnswered = probe.isAnswering || last?.hasAnswered === true;
  table.probes.set(nodeId, {
    ...probe,
    hasAnswered,
    isFirstFailure: !probe.isAnswering && last?.isAnswering === true,
  });
}

export function forgetNode(table: SessionTable, nodeId: string): void {
  table.sessions.delete(nodeId);
  table.heartbeats.delete(nodeId);
  table.probes.delete(nodeId);
}

/** The maximum number of stored images per node, because each change rewrites the whole description. */
const MAX_IMAGES_KEPT = 2_000;

/** The maximum number of WireGuard keys stored per node, because every node gets all keys. A node normally has two. */
const MAX_KEYS_KEPT = 4;

/** The maximum number of trusted roots stored per node: more than can be valid at once, even after many rotations. */
const MAX_ROOTS_KEPT = 100;

/** Returns the node's real version. Release 0.2.0 calls itself 0.1.0, but unlike 0.1.0 it reports a log format. */
function versionOf({ engineVersion, logFormat = 0 }: NodeDescription): string {
  return engineVersion === '0.1.0' && logFormat > 0 ? '0.2.0' : engineVersion;
}

/** The maximum number of unreached nodes stored per node, because their sum grows with the square of all nodes. */
const MAX_UNREACHED_KEPT = 100;
const MAX_CHAIN_NAME_LENGTH = 200;

/** Keeps nodes that are not down before the others, because only they delay the next stage. */
function limitEncryption({ nodes }: StoreView, { stage, unreachedNodeIds }: NodeEncryption): NodeEncryption {
  const known = [...new Set(unreachedNodeIds)].filter((id) => nodes.has(id));
  const rank = (id: string) => (nodes.get(id)?.status.state === 'down' ? 1 : 0);
  const kept = known.sort((left, right) => rank(left) - rank(right)).slice(0, MAX_UNREACHED_KEPT);
  return { stage: encryptionStageOf(stage), unreachedNodeIds: kept.sort() };
}

function limitUnreached({ nodes, tasks, firewall }: Unreached): Unreached {
  return {
    nodes: nodes.slice(0, MAX_UNREACHED_KEPT),
    tasks: tasks.slice(0, MAX_UNREACHED_KEPT),
    ...(firewall && { firewall: { ...firewall, name: firewall.name.slice(0, MAX_CHAIN_NAME_LENGTH) } }),
  };
}

function withLimits(view: StoreView, reported: NodeDescription): NodeDescription {
  const description = {
    ...reported,
    engineVersion: versionOf(reported),
    ...(reported.symptoms && { symptoms: { items: reported.symptoms.items.slice(0, MAX_SYMPTOMS) } }),
    ...(reported.unreached && { unreached: limitUnreached(reported.unreached) }),
    ...(reported.encryption && { encryption: limitEncryption(view, reported.encryption) }),
  };
  const { images, encryptionKeys = [], trustedRoots = [] } = description;
  const isWithinLimits = images.length <= MAX_IMAGES_KEPT && encryptionKeys.length <= MAX_KEYS_KEPT;
  if (isWithinLimits && trustedRoots.length <= MAX_ROOTS_KEPT) return description;
  return {
    ...description,
    images: images.slice(0, MAX_IMAGES_KEPT),
    ...(trustedRoots.length === 0 ? {} : { trustedRoots: trustedRoots.slice(0, MAX_ROOTS_KEPT) }),
    ...(encryptionKeys.length === 0 ? {} : { encryptionKeys: encryptionKeys.slice(0, MAX_KEYS_KEPT) }),
  };
}

/** Throws PERMISSION_DENIED when the node was removed from the cluster. */
export function requireKnownNode(view: StoreView, nodeId: string): Node {
  const node = view.nodes.get(nodeId);
  if (node !== undefined) return node;
  throw new SkepError('PERMISSION_DENIED', `node ${nodeId} was removed from the cluster`, {
    help: 'on that node: skep swarm leave --force, then skep swarm join',
  });
}

export function describeNode(
  view: StoreView,
  nodeId: string,
  description: NodeDescription,
): readonly Change[] {
  const node = requireKnownNode(view, nodeId);
  const limited = withLimits(view, description);
  if (isSameData(node.description, limited)) return [];
  return [{ kind: 'put', object: { ...node, description: limited } }];
}

export function isLoopback(address: string): boolean {
  return address === '::1' || address.startsWith('127.');
}

/** Replaces a loopback address, from which the leader's own agent connects, with the address of the manager. */
export function reachableAddress({ manager }: Node, address: string): string {
  return isLoopback(address) && manager !== undefined ? hostOfPeer(manager.address) : address;
}

/** Returns the changes for a new session: the node is ready, with this address and description. */
export function registerNode(
  view: StoreView,
  nodeId: string,
  { description, isRelayed = false }: { readonly description: NodeDescription; readonly isRelayed?: boolean },
  address: string,
  nowMs: number,
): readonly Change[] {
  const node = requireKnownNode(view, nodeId);
  const status = {
    state: 'ready',
    message: '',
    address: reachableAddress(node, address),
    ...(isRelayed && { isRelayed }),
  } as const;
  const limited = withLimits(view, description);
  if (isSameData(node.status, status) && isSameData(node.description, limited)) return [];
  const isBack = isSilent(node) || (isRelayed && node.status.isRelayed !== true);
  const times = isBack && managersHave(view, 'brokenLinks') ? { reconnectedAtMs: nowMs } : {};
  return [{ kind: 'put', object: { ...node, ...times, description: limited, status } }];
}

/** Returns the change if a node's clock has become wrong or right, or was set again. */
export function noteClock(
  view: StoreView,
  nodeId: string,
  aheadMs: number,
  nowMs: number,
): readonly Change[] {
  const stored = view.nodes.get(nodeId);
  if (stored === undefined) return [];
  const { clockOffset, ...node } = stored;
  if (Math.abs(aheadMs) < MAX_CLOCK_OFFSET_MS / 2)
    return clockOffset === undefined ? [] : [{ kind: 'put', object: node }];
  const isKnown = Math.abs(aheadMs - (clockOffset?.aheadMs ?? 0)) < MAX_CLOCK_OFFSET_MS;
  if (isKnown || !managersHave(view, 'clockOffsets')) return [];
  return [{ kind: 'put', object: { ...node, clockOffset: { aheadMs, sinceMs: nowMs } } }];
}
