import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  hasRebootMark,
  REBOOT_REQUIRED_PATH,
  withoutRebootMark,
  withRebootMark,
} from '../../../lib/cluster/reboot-mark.ts';
import type { Node, Service } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import { formatDuration, MINUTE_MS } from '../../../lib/text/units.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import type { Context, Terminal } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags, textFlag } from '../../flag-values.ts';
import { clusterTitle, type SavedCluster } from '../../remote/saved-clusters.ts';
import { parseSshTarget } from '../../remote/ssh.ts';
import { InterruptedError, UsageError } from '../../usage.ts';
import { changeNode } from '../node/manage.ts';
import { requireCluster } from './cluster.ts';
import {
  type Fault,
  faultsOf,
  interruptions,
  isPresent,
  needsDrain,
  pendingHandovers,
  quorumWithout,
  type SwarmFacts,
  servicesOn,
  strandedServices,
} from './core/reboot-plan.ts';
import { markedLines } from './core/server-facts.ts';
import { type SwarmWatch, watchSwarm } from './reboot-watch.ts';
import { openServers, readPasswords, type Server } from './servers.ts';

const DEFAULT_TIMEOUT_MS = 15 * MINUTE_MS;
/** The time for the managers to create the tasks of a node that takes them again. */
const SETTLE_MS = 1_000;
/** The default lifetime of the DNS records of an address. */
const DNS_CACHE_MS = MINUTE_MS;
const BOOT_ID_PATH = '/proc/sys/kernel/random/boot_id';
const BOOT_SCRIPT = `id=$(cat ${BOOT_ID_PATH}) || exit
echo "skep:boot=$id"
[ ! -e ${REBOOT_REQUIRED_PATH} ] || echo skep:required=yes`;
/** A refusal is printed, because an exit code could also mean that the reboot has cut the connection. */
const REBOOT_SCRIPT = 'text=$(systemctl reboot 2>&1) || [ $? -gt 128 ] || echo skep:refused=$text';

interface Run {
  readonly terminal: Terminal;
  readonly saved: SavedCluster;
  readonly watch: SwarmWatch;
  /** The faults that `--force` has found at the start. */
  readonly accepted: readonly Fault[];
}

interface Candidate {
  readonly server: Server;
  readonly nodeId: string;
}

async function readBoot(server: Server) {
  const values = markedLines(await server.run(BOOT_SCRIPT));
  const id = values.get('boot')?.[0];
  if (!id) throw new SkepError('INTERNAL', `cannot read the boot ID of ${server.name}`);
  return { id, isRequired: values.has('required') };
}

function nodeOf({ nodes }: SwarmFacts, { server, nodeId }: Candidate): Node {
  const node = nodes.find(({ id }) => id === nodeId);
  if (node === undefined) throw failedPrecondition(`${server.name} is not a node of this swarm`);
  return node;
}

function serverOf({ servers, nodeIds }: SavedCluster, node: Node | undefined): string | undefined {
  return node && servers.find((name) => nodeIds?.[name] === node.id);
}

function requireRebootable(facts: SwarmFacts, node: Node): void {
  const name = nodeName(node);
  if (quorumWithout(facts, node) === 'lost') {
    throw failedPrecondition(`without ${name}, the managers would lose the quorum`, {
      help: 'first repair the others: skep node ls',
    });
  }
  const stranded = strandedServices(facts, node);
  if (stranded.length === 0) return;
  throw failedPrecondition(`${name} takes no new tasks, so ${shortList(stranded)} would not start again`, {
    help: `first run: skep node update --availability active ${name}`,
  });
}

function untilWhole({ watch, accepted }: Run, name: string): Promise<void> {
  return watch.until(name, async () => faultsOf(await watch.facts(), accepted).map(({ text }) => text));
}

function restoreAvailability({ watch }: Run, name: string, nodeId: string): Promise<void> {
  return watch.until(name, async () => {
    await watch.call((cluster) => changeNode(cluster, nodeId, withoutRebootMark));
    return [];
  });
}

async function warnOfInterruptions({ terminal, watch }: Run, name: string, facts: SwarmFacts, node: Node) {
  const updateNode = { reference: node.id, version: node.version, spec: withRebootMark(node.spec, true) };
  // The node may have changed meanwhile, and the plan only makes the warnings more exact.
  const plan = await watch.call((cluster) =>
    cluster
      .control()
      .planChange({ updateNode })
      .catch(() => undefined),
  );
  const warn = (text: string) => terminal.writeError(`Warning: ${name}: ${text}\n`);
  if (quorumWithout(facts, node) === 'pauses')
    warn('the swarm accepts no changes and replaces no tasks until this manager is back');
  for (const text of interruptions(facts, node.id, plan?.moves ?? [])) warn(text);
}

/** Drains the node and orders its reboot. The unit of skepd hands over the leadership during the shutdown. */
async function takeDown(run: Run, candidate: Candidate, before: SwarmFacts): Promise<void> {
  const { terminal, watch } = run;
  const { server, nodeId } = candidate;
  const drains = needsDrain(before, nodeId);
  await watch.call((cluster) => changeNode(cluster, nodeId, (spec) => withRebootMark(spec, drains)));
  const leaving = servicesOn(before, nodeId);
  if (drains)
    await watch.until(server.name, async () => pendingHandovers(await watch.facts(), nodeId, leaving));
  if (
    drains &&
    before.addresses.some(({ spec, nodeIds }) => spec.way === 'dns' && nodeIds.includes(nodeId))
  ) {
    terminal.writeOut(`${server.name}: waiting ${formatDuration(DNS_CACHE_MS)} for DNS caches\n`);
    await watch.pause(DNS_CACHE_MS);
  }
  const facts = await watch.facts();
  requireRebootable(facts, nodeOf(before, candidate));
  if (facts.nodes.some(({ id, spec }) => hasRebootMark(spec) !== (id === nodeId)))
    throw failedPrecondition('another skep machine reboot is running', { help: 'wait until it has ended' });
  await server.resume();
  await watch.pause(0);
  terminal.writeOut(`${server.name}: rebooting\n`);
  const refusal = markedLines(await server.run(REBOOT_SCRIPT).catch(() => '')).get('refused')?.[0];
  if (refusal !== undefined) throw failedPrecondition(`${server.name} refuses to reboot: ${refusal}`);
}

async function untilInSwarm({ watch }: Run, name: string, nodeId: string): Promise<void> {
  let isLocked = false;
  await watch.until(name, async () => {
    const { swarmState, healthPath } = await watch.infoOf(name);
    isLocked = swarmState === 'locked';
    if (isLocked) return [];
    const state = healthPath?.state;
    if (state === 'starting' || state === 'stopping') return [`the node is ${state}`];
    const node = await watch.call((cluster) => cluster.control().getNode({ reference: nodeId }));
    return swarmState === 'active' && isPresent(node) ? [] : ['the node is not back in the swarm'];
  });
  if (!isLocked) return;
  throw failedPrecondition(`the manager on ${name} is locked after the reboot`, {
    help: `run skep --host ssh://${name} swarm unlock`,
  });
}

/** Otherwise the replicas of a service would gather on one node, and stop together with its drain. */
async function spreadAgain({ terminal, watch }: Run, services: readonly Service[]): Promise<void> {
  for (const { id, spec } of services) {
    if (replicasOf(spec.mode) < 2 || spec.task.placement.strategy === 'binpack') continue;
    await watch.call(async (cluster) => {
      await cluster
        .control()
        .rebalanceService({ reference: id })
        .catch((thrown: unknown) => {
          terminal.writeError(`Warning: cannot rebalance ${spec.name}: ${describeError(thrown)}\n`);
        });
    });
  }
}

async function bringBack(run: Run, name: string, nodeId: string, moved: readonly Service[]): Promise<void> {
  const { terminal, watch } = run;
  await untilInSwarm(run, name, nodeId);
  await restoreAvailability(run, name, nodeId);
  await watch.pause(SETTLE_MS);
  await spreadAgain(run, moved);
  await untilWhole(run, name);
  terminal.writeOut(`${name}: back in the swarm\n`);
}

/** A server that has just booted may have had no probe yet, so the next one tells whether there is a balancer. */
async function untilBalancersNotice({ terminal, watch }: Run, returned: string, next: string): Promise<void> {
  const paths = await Promise.all(
    [returned, next].map(async (name) => (await watch.infoOf(name)).healthPath),
  );
  const delayMs = Math.max(...paths.map((path) => (path?.isProbed === true ? path.delayMs : 0)));
  if (delayMs === 0) return;
  terminal.writeOut(`${returned}: waiting ${formatDuration(delayMs)} for load balancers\n`);
  await watch.pause(delayMs);
}

async function rebootOne(run: Run, candidate: Candidate, onOrdered: () => void): Promise<void> {
  const { terminal, watch } = run;
  const { server, nodeId } = candidate;
  await untilWhole(run, server.name);
  const boot = await readBoot(server);
  const facts = await watch.facts();
  requireRebootable(facts, nodeOf(facts, candidate));
  await warnOfInterruptions(run, server.name, facts, nodeOf(facts, candidate));
  await watch.pause(0);
  const warnOfMark = () =>
    terminal.writeError(
      `${server.name} may still be drained; to repair this, run: skep machine reboot --if-required ${server.name}\n`,
    );
  await takeDown(run, candidate, facts).catch(async (thrown: unknown) => {
    await restoreAvailability(run, server.name, nodeId).catch(warnOfMark);
    throw thrown;
  });
  onOrdered();
  try {
    await watch.until(server.name, async () => {
      const now = await server
        .resume()
        .then(() => readBoot(server))
        .catch(() => undefined);
      if (now === undefined) return ['the server does not answer'];
      return now.id === boot.id ? ['the server has not shut down'] : [];
    });
    await bringBack(run, server.name, nodeId, servicesOn(facts, nodeId));
  } catch (thrown) {
    warnOfMark();
    throw thrown;
  }
}

/** Returns workers, managers, then the leader, so that leadership changes only once. */
async function findCandidates(context: Context, run: Run, names: readonly string[], flags: Flags) {
  const passwords = await readPasswords(context, booleanFlag(flags, 'sudoPasswordStdin') === true);
  const servers = await openServers(context, names, passwords);
  if (servers.length < names.length)
    throw failedPrecondition('no server was rebooted, because some cannot be used', {
      help: 'repair them, or name the others',
    });
  const facts = await run.watch.facts();
  const ownBootId = (await textOrNull(BOOT_ID_PATH))?.trim();
  const candidates = new Map<string, Candidate>();
  for (const server of servers) {
    const { id, isRequired } = await readBoot(server);
    if (booleanFlag(flags, 'ifRequired') === true && !isRequired) {
      run.terminal.writeOut(`${server.name}: needs no reboot\n`);
      continue;
    }
    if (id === ownBootId) {
      throw failedPrecondition(`no server was rebooted, because this command runs on ${server.name}`, {
        help: 'run it on another machine, or name only the other servers',
      });
    }
    const { nodeId } = await server.node.local().info({});
    requireRebootable(facts, nodeOf(facts, { server, nodeId }));
    candidates.set(nodeId, { server, nodeId });
  }
  const rank = (candidate: Candidate) => {
    const { manager } = nodeOf(facts, candidate);
    return Number(manager !== undefined) + Number(manager?.leader === true);
  };
  return [...candidates.values()].sort((left, right) => rank(left) - rank(right));
}

function selectServers(
  saved: SavedCluster,
  { nodes }: SwarmFacts,
  targets: readonly string[],
): readonly string[] {
  if (targets.length === 0) return saved.servers;
  return targets.map((text) => {
    const name =
      serverOf(
        saved,
        nodes.find((node) => nodeName(node) === text),
      ) ?? parseSshTarget(text).text;
    if (saved.servers.includes(name)) return name;
    throw new SkepError('NOT_FOUND', `${text} is not a server of the cluster`, {
      help: `its servers are ${saved.servers.join(', ')}`,
    });
  });
}

/** Finishes what an interrupted run has left, and returns the server that it was about. */
async function finishEarlierRun(run: Run, facts: SwarmFacts): Promise<string | undefined> {
  let name: string | undefined;
  for (const node of facts.nodes.filter(({ spec }) => hasRebootMark(spec))) {
    name = serverOf(run.saved, node);
    run.terminal.writeOut(`${name ?? nodeName(node)}: finishing an earlier reboot\n`);
    if (name !== undefined) await untilInSwarm(run, name, node.id);
    await restoreAvailability(run, name ?? nodeName(node), node.id);
    await run.watch.pause(SETTLE_MS);
    await spreadAgain(run, facts.services);
  }
  if (name !== undefined) await untilWhole(run, name);
  return name;
}

async function rebootAll(
  context: Context,
  base: Omit<Run, 'accepted'>,
  targets: readonly string[],
  flags: Flags,
) {
  const { terminal, saved, watch } = base;
  const facts = await watch.facts();
  const names = selectServers(saved, facts, targets);
  const run = { ...base, accepted: booleanFlag(flags, 'force') === true ? faultsOf(facts) : [] };
  let returned = await finishEarlierRun(run, facts);
  const candidates = await findCandidates(context, run, names, flags);
  const faults = faultsOf(await watch.facts(), run.accepted).map(({ text }) => text);
  if (candidates.length > 0 && faults.length > 0) {
    throw failedPrecondition(`no server was rebooted, because ${shortList(faults)}`, {
      help: 'repair this first, or accept it with --force',
    });
  }
  const remaining = new Set(candidates.map(({ server }) => server.name));
  try {
    for (const candidate of candidates) {
      const { server } = candidate;
      await server.resume();
      if (returned !== undefined) await untilBalancersNotice(run, returned, server.name);
      await rebootOne(run, candidate, () => remaining.delete(server.name));
      returned = server.name;
    }
    // A script may go on with the next server.
    if (returned !== undefined) await untilBalancersNotice(run, returned, returned);
  } finally {
    if (remaining.size > 0) terminal.writeError(`Not rebooted: ${[...remaining].join(' ')}\n`);
  }
}

export async function rebootServers(context: Context, targets: readonly string[], flags: Flags) {
  const { terminal } = context;
  const timeoutMs = durationFlag(flags, 'timeout') ?? DEFAULT_TIMEOUT_MS;
  if (timeoutMs <= 0) throw new UsageError('--timeout must be longer than 0s', 'use a duration such as 15m');
  const { name, cluster: saved } = requireCluster(context, textFlag(flags, 'cluster'));
  terminal.writeError(`On ${clusterTitle(name, saved)}\n`);
  const interrupted = new AbortController();
  const stopListening = terminal.onInterrupt(() => interrupted.abort());
  const watch = watchSwarm(context, saved, timeoutMs, interrupted.signal);
  try {
    await rebootAll(context, { terminal, saved, watch }, targets, flags);
  } catch (thrown) {
    throw interrupted.signal.aborted ? new InterruptedError() : thrown;
  } finally {
    stopListening();
  }
}
