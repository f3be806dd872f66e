import { mkdir, readdir, rm } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Node } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { formatDuration } from '../../../lib/text/units.ts';
import { LONG_HEARTBEAT_MS } from '../../../lib/upgrade/upgrade-plan.ts';
import { clientVersion } from '../../../platform/project.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { type Context, createContext } from '../../context.ts';
import { booleanFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { addressOfCluster } from '../../remote/saved-clusters.ts';
import { InterruptedError } from '../../usage.ts';
import { saveSnapshot } from '../swarm/swarm.ts';
import { formatFindings } from '../system/check.ts';
import { readPlan } from '../system/system.ts';
import { requireCluster, saveCluster } from './cluster.ts';
import { awaitDaemon, installOn, warnOfMissingPrograms } from './install.ts';
import { findPackages } from './package-file.ts';
import { openServers, readPasswords, type Server } from './servers.ts';

const READY_TIMEOUT_MS = 60_000;
const POLL_MS = 300;
const KEPT_SNAPSHOTS = 5;
const REST_UNCHANGED = 'the remaining servers were not upgraded';

/** A server before its upgrade. */
interface Candidate {
  readonly server: Server;
  /** Undefined when the daemon does not answer, as after an installation that failed. */
  readonly info: NodeInfo | undefined;
  readonly node: Node | undefined;
}

/** Returns workers, managers, then the leader, so that leadership changes only once. */
async function inUpgradeOrder(
  cluster: Context,
  servers: readonly Server[],
  nodeIds: Readonly<Record<string, string>>,
): Promise<readonly Candidate[]> {
  const { nodes } = await cluster.control().listNodes({});
  const candidates = await Promise.all(
    servers.map(async (server) => {
      const info = await server.node
        .local()
        .info({})
        .catch(() => undefined);
      return { server, info, node: nodes.find(({ id }) => id === (info?.nodeId ?? nodeIds[server.name])) };
    }),
  );
  const rank = ({ node }: Candidate) =>
    Number(node?.manager !== undefined) + Number(node?.manager?.leader === true);
  return candidates.toSorted((left, right) => rank(left) - rank(right));
}

/** Reports whether a server has the package of this version, and its daemon runs it. */
function isUpToDate({ server, info, node }: Candidate): boolean {
  const hasFormat = (node?.description?.logFormat ?? LOG_FORMAT) >= LOG_FORMAT;
  return server.facts.version === clientVersion() && info?.version === clientVersion() && hasFormat;
}

/** Prints the warnings of `system upgrade --plan`. Throws if restarting a manager would lose the quorum. */
async function requireSafePlan(cluster: Context, candidates: readonly Candidate[]): Promise<void> {
  const { findings } = await readPlan(cluster);
  // The longer heartbeat, which this command sets, is the remedy for `restarts`.
  const shown = findings.filter(({ state, subject }) => state !== 'fine' && subject !== 'restarts');
  cluster.terminal.writeError(formatFindings(shown, undefined));
  const quorum = shown.find(({ state, subject }) => state === 'fails' && subject === 'managers');
  const restartsVoter = candidates.some(({ node }) => node?.manager?.reachability === 'reachable');
  if (quorum !== undefined && restartsVoter)
    throw failedPrecondition('no server was upgraded, to keep the quorum', { help: quorum.remedy });
}

/** Saves the state of the swarm on this machine, and removes all but the newest snapshots of earlier upgrades. */
async function saveState(cluster: Context, name: string): Promise<void> {
  const { environment } = cluster.terminal;
  const home = environment.XDG_STATE_HOME || join(environment.HOME || homedir(), '.local', 'state');
  const folder = join(home, 'skep', name);
  const time = new Date(cluster.terminal.nowMs()).toISOString().replaceAll(':', '');
  try {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    await saveSnapshot(cluster, join(folder, `before-upgrade-${time}`));
  } catch (cause) {
    throw failedPrecondition('no server was upgraded, because the state of the swarm could not be saved', {
      cause,
      help: 'to upgrade without a snapshot, add --no-snapshot',
    });
  }
  const snapshots = (await readdir(folder)).filter((file) => /^before-upgrade-.*Z$/.test(file)).sort();
  for (const file of snapshots.slice(0, -KEPT_SNAPSHOTS)) await rm(join(folder, file));
}

/** Sets the heartbeat period. Retries, because the leader may just have restarted. */
async function setHeartbeat(cluster: Context, fromMs: number, heartbeatPeriodMs: number): Promise<void> {
  const deadlineMs = Date.now() + READY_TIMEOUT_MS;
  const unchanged = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
  for (;;) {
    try {
      const { version, spec } = await cluster.control().getCluster({ withoutTokens: true });
      // A period that the user has set meanwhile stays.
      if (spec.heartbeatPeriodMs !== fromMs) return;
      await cluster.control().updateCluster({ version, spec: { ...spec, heartbeatPeriodMs }, ...unchanged });
      return;
    } catch (thrown) {
      if (Date.now() > deadlineMs) throw thrown;
      await pause(POLL_MS);
    }
  }
}

/** Lengthens the heartbeat period. The saved cluster has the usual one, so that a later run can restore it. */
async function lengthenHeartbeat(cluster: Context, name: string): Promise<void> {
  const { heartbeatPeriodMs } = (await cluster.control().getCluster({ withoutTokens: true })).spec;
  if (heartbeatPeriodMs >= LONG_HEARTBEAT_MS) return;
  const saved = requireCluster(cluster, name).cluster;
  await saveCluster(cluster, name, { ...saved, usualHeartbeatMs: heartbeatPeriodMs });
  await setHeartbeat(cluster, heartbeatPeriodMs, LONG_HEARTBEAT_MS);
  cluster.terminal.writeOut(
    `The heartbeat period is ${formatDuration(LONG_HEARTBEAT_MS)} during the upgrade\n`,
  );
  // The longer period applies to each node from its next heartbeat on.
  await pause(2 * heartbeatPeriodMs);
}

async function restoreHeartbeat(cluster: Context, name: string): Promise<void> {
  const { usualHeartbeatMs, ...saved } = requireCluster(cluster, name).cluster;
  if (usualHeartbeatMs === undefined) return;
  try {
    await setHeartbeat(cluster, LONG_HEARTBEAT_MS, usualHeartbeatMs);
    await saveCluster(cluster, name, saved);
  } catch (thrown) {
    const command = `skep swarm update --dispatcher-heartbeat ${formatDuration(usualHeartbeatMs)}`;
    cluster.terminal.writeError(
      `Error: cannot restore the heartbeat period: ${describeError(thrown)}; later, run: ${command}\n`,
    );
    cluster.exitWith(1);
  }
}

async function isReady(cluster: Context, server: Server): Promise<boolean> {
  // With a long heartbeat period, the managers still list a node as ready while it is away.
  const { swarmState, nodeId, version } = await server.node.local().info({});
  if (swarmState === 'inactive') return true;
  const { status, manager, description } = await cluster.control().getNode({ reference: nodeId });
  const isReachable = manager === undefined || manager.reachability === 'reachable';
  return (
    swarmState === 'active' &&
    status.state === 'ready' &&
    isReachable &&
    description?.engineVersion === version
  );
}

/** Waits until an upgraded node is back in the swarm, so that only one node is away at a time. */
async function awaitReady(cluster: Context, server: Server): Promise<void> {
  const deadlineMs = Date.now() + READY_TIMEOUT_MS;
  // The calls may fail, because the restarting node may be the leader.
  while (!(await isReady(cluster, server).catch(() => false))) {
    if (Date.now() > deadlineMs) {
      throw new SkepError('DEADLINE_EXCEEDED', `${server.name} is not ready after the upgrade`, {
        help: `${REST_UNCHANGED}; check the log of the node: journalctl --unit skepd`,
      });
    }
    await pause(POLL_MS);
  }
}

async function upgradeOne(
  cluster: Context,
  { server, info: before }: Candidate,
  packagePath: string,
  remaining: readonly Candidate[],
) {
  await installOn(cluster, server, packagePath);
  const { pid, swarmState } = await awaitDaemon(server);
  if (pid === before?.pid) {
    throw failedPrecondition(`${server.name} has the package, but its daemon did not restart`, {
      help: `${REST_UNCHANGED}; run systemctl restart skepd there, then run this command again`,
    });
  }
  if (swarmState === 'locked') {
    const names = remaining.map((each) => each.server.name).join(' ');
    const next = names === '' ? '' : `, then run this command for the remaining servers: ${names}`;
    throw failedPrecondition(`${server.name} is upgraded, but its manager is locked after the restart`, {
      help: `run skep --host ssh://${server.name} swarm unlock${next}`,
    });
  }
  await awaitReady(cluster, server);
  cluster.terminal.writeOut(`${server.name}: upgraded\n`);
  await warnOfMissingPrograms(cluster, server);
}

export async function upgradeServers(context: Context, targets: readonly string[], flags: Flags) {
  const { terminal } = context;
  const { name, cluster: saved } = requireCluster(context, textFlag(flags, 'cluster'));
  const passwords = await readPasswords(context, booleanFlag(flags, 'sudoPasswordStdin') === true);
  const servers = await openServers(context, targets.length > 0 ? targets : saved.servers, passwords);
  const cluster = createContext(terminal, () => addressOfCluster(saved), context.exitWith);
  const packages = listFlag(flags, 'package');
  const outdated: Candidate[] = [];
  for (const candidate of await inUpgradeOrder(cluster, servers, saved.nodeIds ?? {})) {
    if (packages.length > 0 || !isUpToDate(candidate)) outdated.push(candidate);
    else terminal.writeOut(`${candidate.server.name}: already has version ${clientVersion()}\n`);
  }
  if (outdated.length === 0) return restoreHeartbeat(cluster, name);
  const packageOf = await findPackages(
    terminal,
    outdated.map(({ server }) => server),
    packages,
  );
  await requireSafePlan(cluster, outdated);
  if (flags.snapshot !== false) await saveState(cluster, name);
  let isInterrupted = false;
  const stopListening = terminal.onInterrupt(() => {
    isInterrupted = true;
  });
  try {
    await lengthenHeartbeat(cluster, name);
    for (const [index, candidate] of outdated.entries()) {
      if (isInterrupted) throw new InterruptedError();
      await upgradeOne(cluster, candidate, packageOf(candidate.server), outdated.slice(index + 1));
    }
  } catch (thrown) {
    throw isInterrupted ? new InterruptedError() : thrown;
  } finally {
    stopListening();
    await restoreHeartbeat(cluster, name);
  }
}
