import { hasFullDisk, nodeName, quorumOf } from '../cluster/nodes.ts';
import { HEARTBEATS_BEFORE_SILENT } from '../defaults.ts';
import { nodeHas } from '../domain/abilities.ts';
import { isWanted, type Node, type Service, type Task, type Volume } from '../domain/objects.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../host-check/finding.ts';
import { shortList } from '../lists.ts';
import { copiesInUse, ownVolumes, slotsOf } from '../services/task-volumes.ts';
import { formatDuration } from '../text/units.ts';
import { labelFindings } from './label-findings.ts';

/** A daemon usually restarts within seconds, but a slow disk or an upgrade of other packages may take this long. */
const LONG_RESTART_MS = 30_000;
export const LONG_HEARTBEAT_MS = LONG_RESTART_MS / HEARTBEATS_BEFORE_SILENT;

/** A version's name, and the newest format of stored state that it reads. */
export interface Version {
  readonly name: string;
  readonly logFormat: number;
}

export interface UpgradeFacts {
  readonly target: Version;
  readonly nodes: readonly Node[];
  readonly services: readonly Service[];
  /** Including those that have ended. */
  readonly tasks: readonly Task[];
  /** The volumes that the managers track. */
  readonly volumes: readonly Volume[];
  readonly heartbeatPeriodMs: number;
  readonly replaceAfterMs: number;
  /** True if the managers form a Raft quorum; false if the state is in etcd, which has its own quorum. */
  readonly managersVote: boolean;
}

export interface UpgradeStep {
  readonly node: string;
  readonly role: 'worker' | 'manager' | 'leader';
  readonly version: string;
}

export interface UpgradePlan {
  /** True if all nodes already run the target version. The plan then describes a future upgrade. */
  readonly isDone: boolean;
  /** The nodes in upgrade order. */
  readonly steps: readonly UpgradeStep[];
  /** Interruptions to expect, and risks. */
  readonly findings: readonly Finding[];
}

const ROLES: readonly UpgradeStep['role'][] = ['worker', 'manager', 'leader'];

function versionOf({ description }: Node): Version {
  return { name: description?.engineVersion ?? 'unknown', logFormat: description?.logFormat ?? 0 };
}

function stepOf(node: Node): UpgradeStep {
  const role = node.spec.role === 'worker' ? 'worker' : node.manager?.leader === true ? 'leader' : 'manager';
  return { node: nodeName(node), role, version: versionOf(node).name };
}

/**
 * Sorts the nodes: workers first, because until the last manager is upgraded, the earlier version can still read the
 * stored state, and a rollback is possible. The leader is last, so that leadership changes only once.
 */
function inOrder(nodes: readonly Node[]): readonly UpgradeStep[] {
  return nodes
    .map(stepOf)
    .sort(
      (left, right) =>
        ROLES.indexOf(left.role) - ROLES.indexOf(right.role) ||
        left.node.localeCompare(right.node, 'en', { numeric: true }),
    );
}

/** Returns the effect of restarting a manager. */
function managersFinding(
  { nodes, managersVote }: UpgradeFacts,
  toUpgrade: readonly Node[],
): Finding | undefined {
  const managers = nodes.filter(({ manager }) => manager !== undefined);
  if (!managersVote || !toUpgrade.some((node) => managers.includes(node))) return undefined;
  const unreachable = managers.filter(({ manager }) => manager?.reachability !== 'reachable');
  const needed = quorumOf(managers.length);
  const full = managers.filter((node) => !unreachable.includes(node) && hasFullDisk(node));
  const spare = managers.length - unreachable.length - 1 - needed;
  if (spare >= 0 && spare < full.length) {
    return errorFinding(
      'managers',
      `the disk of ${shortList(full.map(nodeName))} is full: the quorum may be lost while another manager restarts`,
      'first free space there',
    );
  }
  if (spare >= 0) {
    return okFinding(
      'managers',
      `${managers.length - unreachable.length - 1} stay available while one restarts, and a quorum needs ${needed}`,
    );
  }
  if (unreachable.length > 0 && managers.length > 2) {
    const names = unreachable.map(nodeName);
    return errorFinding(
      'managers',
      `${shortList(names)} cannot be reached: the quorum is lost while another manager restarts`,
      `first bring it back or demote it: skep node demote ${names[0]}`,
    );
  }
  return warningFinding(
    'managers',
    'while a manager restarts, services cannot be changed and failed tasks are not replaced; running tasks continue',
    'three managers avoid this: skep node promote NODE',
  );
}

/**
 * Returns the services that would stop completely if a node counted as down during its restart, each with the reason.
 */
function atRisk({ services, tasks }: UpgradeFacts, toUpgrade: readonly Node[]): readonly string[] {
  const lost = new Set(toUpgrade.map(({ id }) => id));
  return services.flatMap(({ id, spec }) => {
    const running = tasks.filter((task) => task.serviceId === id && isWanted(task));
    if (spec.mode.kind !== 'replicated' || !running.some(({ nodeId }) => lost.has(nodeId))) return [];
    if (running.length === 1) return [`${spec.name} (its only task)`];
    const usesHostPorts = spec.endpoint.ports.some(({ publishMode }) => publishMode === 'host');
    return usesHostPorts ? [`${spec.name} (it publishes ports in host mode)`] : [];
  });
}

function restartFinding(facts: UpgradeFacts, toUpgrade: readonly Node[]): Finding {
  const silentMs = facts.heartbeatPeriodMs * HEARTBEATS_BEFORE_SILENT;
  // An earlier leader replaces the tasks of a node as soon as it is silent.
  const hasEarlierManager = facts.nodes.some(
    ({ manager, description }) => manager !== undefined && !nodeHas({ description }, 'standIns'),
  );
  const allowedMs = hasEarlierManager ? silentMs : Math.max(silentMs, facts.replaceAfterMs);
  const effect = `a node counts as down when its daemon is away for ${formatDuration(allowedMs)}, and its tasks are replaced`;
  if (allowedMs >= LONG_RESTART_MS) return okFinding('restarts', effect);
  const risks = atRisk(facts, toUpgrade);
  const interrupted = risks.length === 0 ? '' : `; this would interrupt ${shortList(risks)}`;
  const period = (periodMs: number) => `skep swarm update --dispatcher-heartbeat ${formatDuration(periodMs)}`;
  return warningFinding(
    'restarts',
    `${effect}${interrupted}`,
    `${period(LONG_HEARTBEAT_MS)}, and after the upgrade ${period(facts.heartbeatPeriodMs)}`,
  );
}

/**
 * Warns if the leader runs the first release of Skep, which does not report the `logFormat` of the nodes. If the old
 * and the new version have the same name, the plan then cannot tell which nodes are already upgraded.
 */
function leaderVersionFinding({ nodes, target }: UpgradeFacts): Finding | undefined {
  const leader = nodes.find(({ manager }) => manager?.leader === true);
  if (leader === undefined || target.logFormat === 0) return undefined;
  const { name, logFormat } = versionOf(leader);
  if (name !== target.name || logFormat > 0) return undefined;
  return warningFinding(
    'version',
    `the leader ${nodeName(leader)} has an earlier version, which does not report the nodes already upgraded`,
    'skip the nodes that you have upgraded',
  );
}

/** Returns the volumes of slots and of single tasks for which the managers cannot tell which node has the data. */
function volumeFindings({ services, tasks, nodes, volumes }: UpgradeFacts): readonly Finding[] {
  const decided = volumes.filter(({ nodeId, spec }) => nodeId !== '' || spec.scope === 'each-node');
  const own = services.flatMap((service) => slotsOf(service).flatMap((slot) => ownVolumes(service, slot)));
  const names = new Set(own.map(({ name }) => name));
  for (const { id } of decided) names.delete(id);
  return [...names].sort().flatMap((name) => {
    const { nodeIds, areRunning } = copiesInUse(name, tasks, nodes);
    // The first two releases do not report their volumes.
    const mayBeAnywhere = !areRunning && nodes.some((node) => !nodeHas(node, 'boundVolumes'));
    if (nodeIds.length < 2 && !mayBeAnywhere) return [];
    const holders = shortList(nodes.filter(({ id }) => nodeIds.includes(id)).map(nodeName));
    const doubt = nodeIds.length < 2 ? 'no task uses it now' : `${holders} each have one`;
    const effect = areRunning
      ? 'it stays separate on each node'
      : 'if several nodes have one, its tasks wait after the upgrade';
    return [
      warningFinding(
        'volumes',
        `it is not clear which node has the data of volume ${name}, because ${doubt}; ${effect}`,
        `after the upgrade, choose the node: skep volume create ${name} --node NODE`,
      ),
    ];
  });
}

export function planUpgrade(facts: UpgradeFacts): UpgradePlan {
  const { target, nodes } = facts;
  const newer = nodes.filter((node) => versionOf(node).logFormat > target.logFormat);
  const others = nodes.filter((node) => !newer.includes(node));
  const outdated = others.filter((node) => {
    const { name, logFormat } = versionOf(node);
    return name !== target.name || logFormat !== target.logFormat;
  });
  const isDone = outdated.length === 0;
  const toUpgrade = isDone ? others : outdated;
  const findings: Finding[] = [];
  if (newer.length > 0) {
    findings.push(
      errorFinding(
        'version',
        `${shortList(newer.map(nodeName))} ${newer.length === 1 ? 'has' : 'have'} a newer version than this client, ${target.name}`,
        'run skep system upgrade --plan on a node with the newer version',
      ),
    );
  }
  findings.push(
    okFinding(
      'containers',
      'keep running, with their connections and published ports; DNS is unavailable while the daemon of their node restarts',
    ),
  );
  findings.push(restartFinding(facts, toUpgrade), ...volumeFindings(facts));
  findings.push(...labelFindings(nodes, facts.services));
  const leaderRisk = leaderVersionFinding(facts);
  if (leaderRisk !== undefined) findings.push(leaderRisk);
  const managerRisk = managersFinding(facts, toUpgrade);
  if (managerRisk !== undefined) findings.push(managerRisk);
  const down = toUpgrade.filter(({ status }) => status.state === 'down').map(nodeName);
  if (down.length > 0) {
    findings.push(
      warningFinding(
        'nodes',
        `${shortList(down)} ${down.length === 1 ? 'is' : 'are'} down`,
        'upgrade it when it is back, before the managers',
      ),
    );
  }
  return { isDone, steps: inOrder(toUpgrade), findings };
}
