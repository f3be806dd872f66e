import { nodeName } from '../../../lib/cluster/nodes.ts';
import {
  hasRebootMark,
  isMarkedBy,
  REBOOT_REQUIRED_PATH,
  withEarlierAvailability,
  withoutRebootMark,
  withRebootMark,
} from '../../../lib/cluster/reboot-mark.ts';
import { isWanted, type Node, type Service } from '../../../lib/domain/objects.ts';
import { describeError, failedPrecondition, hasCode, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { replicasOf } from '../../../lib/services/service-mode.ts';
import { formatDuration, MINUTE_MS } from '../../../lib/text/units.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import type { Context, Terminal } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags, textFlag } from '../../flag-values.ts';
import { clusterTitle, type SavedCluster } from '../../remote/saved-clusters.ts';
import { parseSshTarget } from '../../remote/ssh.ts';
import { InterruptedError, UsageError } from '../../usage.ts';
import { requireCluster } from './cluster.ts';
import {
  type Fault,
  failedHandover,
  faultsBeside,
  faultsOf,
  interruptions,
  isDataMoving,
  isPresent,
  needsDrain,
  pendingAddresses,
  pendingHandovers,
  pendingPorts,
  quorumWithout,
  REBOOT_SCRIPT,
  rebootRefusal,
  type SwarmFacts,
  servicesOn,
  strandedServices,
} from './core/reboot-plan.ts';
import { markedLines } from './core/server-facts.ts';
import { anotherRun, type Claim, openClaim, requireAbandoned } from './reboot-claim.ts';
import { type SwarmWatch, watchSwarm } from './reboot-watch.ts';
import { openServers, readPasswords, type Server } from './servers.ts';

const DEFAULT_TIMEOUT_MS = 15 * MINUTE_MS;
/** The time for the managers to create the tasks of a node that takes them again. */
const SETTLE_MS = 1_000;
/** The default lifetime of the DNS records of an address. */
const DNS_CACHE_MS = MINUTE_MS;
/** A fault that lasts longer is no passing effect of a handover, and the swarm needs the marked node back. */
const PASSING_FAULT_MS = 30_000;
/** As long as an update monitors a task by default. */
const STEADY_MS = 5_000;
/** One service that does not start must not keep the visitors of all others away. */
const OPEN_PORTS_MS = 2 * MINUTE_MS;
const BOOT_ID_PATH = '/proc/sys/kernel/random/boot_id';
const BOOT_SCRIPT = `id=$(cat ${BOOT_ID_PATH}) || exit
echo "skep:boot=$id"
[ ! -e ${REBOOT_REQUIRED_PATH} ] || echo skep:required=yes`;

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

/** Lets the tasks return, and then the visitors. */
async function release({ terminal, watch }: Run, name: string, claim: Claim): Promise<void> {
  const change: Claim['change'] = (edit) => watch.until(name, () => claim.change(edit).then(() => []));
  await change(withEarlierAvailability);
  try {
    await watch.pause(SETTLE_MS);
    await watch.until(name, async () => pendingPorts(await watch.facts(), claim.nodeId), OPEN_PORTS_MS);
  } catch (thrown) {
    // After Ctrl-C, the mark is still removed.
    if (hasCode(thrown, 'DEADLINE_EXCEEDED')) terminal.writeError(`Warning: ${describeError(thrown)}\n`);
  }
  await change(withoutRebootMark);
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

/** Returns the time that load balancers need to notice a change; 0 if none probes the server. */
async function balancerDelayMs({ watch }: Run, name: string): Promise<number> {
  const { healthPath } = await watch.infoOf(name);
  return healthPath?.isProbed === true ? healthPath.delayMs : 0;
}

async function waitFor({ terminal, watch }: Run, name: string, what: string, delayMs: number): Promise<void> {
  if (delayMs > 0) terminal.writeOut(`${name}: waiting ${formatDuration(delayMs)} for ${what}\n`);
  await watch.pause(delayMs);
}

async function untilVisitorsLeft(run: Run, { server: { name }, nodeId }: Candidate, before: SwarmFacts) {
  const { watch } = run;
  await watch.until(name, async () => pendingAddresses(await watch.facts(), nodeId));
  await watch.until(name, async () =>
    (await watch.infoOf(name)).healthPath?.state === 'ok' ? ['the health path does not fail yet'] : [],
  );
  const delayMs = await balancerDelayMs(run, name);
  await waitFor(run, name, 'load balancers', delayMs);
  if (before.addresses.some(({ spec, nodeIds }) => spec.way === 'dns' && nodeIds.includes(nodeId)))
    await waitFor(run, name, 'DNS caches', Math.max(0, DNS_CACHE_MS - delayMs));
}

/** Judges the swarm again after a wait. `node` is from before the mark. */
async function requireDispensable({ watch, accepted }: Run, name: string, node: Node, claim: Claim) {
  let facts = await watch.facts();
  const isAlone = () =>
    facts.nodes.every(({ id, spec }) => (id === node.id ? isMarkedBy(spec, claim.id) : !hasRebootMark(spec)));
  const faults = async () => {
    facts = await watch.facts();
    return isAlone() ? faultsBeside(facts, node.id, accepted).map(({ text }) => text) : [];
  };
  await watch.until(name, faults, PASSING_FAULT_MS);
  if (!isAlone()) throw anotherRun();
  requireRebootable(facts, node);
  await watch.pause(0);
}

/** Waits until the tasks of a drained node run elsewhere, and have not ended again at once. */
async function untilHandedOver(
  { terminal, watch }: Run,
  { server: { name }, nodeId }: Candidate,
  before: SwarmFacts,
): Promise<void> {
  const leaving = servicesOn(before, nodeId);
  let earlier = before;
  let failure: string | undefined;
  let steady = { tasks: '', sinceMs: 0 };
  await watch.until(name, async () => {
    const facts = await watch.facts();
    if (isDataMoving(facts, leaving)) earlier = facts;
    failure = failedHandover(earlier, facts, leaving);
    if (failure !== undefined) return [];
    const pending = pendingHandovers(facts, nodeId, leaving);
    const tasks = facts.tasks
      .filter((task) => isWanted(task) && leaving.some(({ id }) => id === task.serviceId))
      .map(({ id }) => id)
      .join();
    if (pending.length > 0 || tasks !== steady.tasks) steady = { tasks, sinceMs: terminal.nowMs() };
    const isNew = pending.length === 0 && tasks !== '' && terminal.nowMs() < steady.sinceMs + STEADY_MS;
    return isNew ? ['the new tasks have only just started'] : pending;
  });
  if (failure === undefined) return;
  throw failedPrecondition(`${name} was not rebooted: ${failure}`, {
    help: 'repair that, or keep the service on its node with a constraint',
  });
}

/** Drains the node and orders its reboot. The unit of skepd hands over the leadership during the shutdown. */
async function takeDown(run: Run, candidate: Candidate, before: SwarmFacts, claim: Claim): Promise<void> {
  const { terminal } = run;
  const { server, nodeId } = candidate;
  const node = nodeOf(before, candidate);
  await claim.take();
  if (before.nodes.length > 1) await untilVisitorsLeft(run, candidate, before);
  if (needsDrain(before, nodeId)) {
    await requireDispensable(run, server.name, node, claim);
    await claim.change((spec) => withRebootMark(spec, true));
    await untilHandedOver(run, candidate, before);
  }
  await server.resume();
  await requireDispensable(run, server.name, node, claim);
  terminal.writeOut(`${server.name}: rebooting\n`);
  const refusal = rebootRefusal(await server.attempt(REBOOT_SCRIPT));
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

async function bringBack(run: Run, name: string, claim: Claim, moved: readonly Service[]): Promise<void> {
  await untilInSwarm(run, name, claim.nodeId);
  await release(run, name, claim);
  await spreadAgain(run, moved);
  await untilWhole(run, name);
  run.terminal.writeOut(`${name}: back in the swarm\n`);
}

async function rebootOne(run: Run, candidate: Candidate, claim: Claim, onOrdered: () => void): Promise<void> {
  const { terminal, watch } = run;
  const { server, nodeId } = candidate;
  await untilWhole(run, server.name);
  const boot = await readBoot(server);
  // A server that has just booted may have had no probe yet.
  const delayMs = await balancerDelayMs(run, server.name);
  const facts = await watch.facts();
  requireRebootable(facts, nodeOf(facts, candidate));
  await warnOfInterruptions(run, server.name, facts, nodeOf(facts, candidate));
  await watch.pause(0);
  const warnOfMark = () =>
    terminal.writeError(
      `${server.name} may still be drained; to repair this, run: skep machine reboot --if-required ${server.name}\n`,
    );
  await takeDown(run, candidate, facts, claim).catch(async (thrown: unknown) => {
    await release(run, server.name, claim).catch(warnOfMark);
    throw thrown;
  });
  onOrdered();
  try {
    await watch.until(server.name, async () => {
      await server.resume();
      const now = await readBoot(server);
      return now.id === boot.id ? ['the server has not shut down'] : [];
    });
    await bringBack(run, server.name, claim, servicesOn(facts, nodeId));
  } catch (thrown) {
    warnOfMark();
    throw thrown;
  }
  await waitFor(run, server.name, 'load balancers', delayMs);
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

/** Finishes what an interrupted run has left. */
async function finishEarlierRun(run: Run, facts: SwarmFacts): Promise<void> {
  const { terminal, saved, watch } = run;
  let server: string | undefined;
  for (const node of facts.nodes.filter(({ spec }) => hasRebootMark(spec))) {
    server = serverOf(saved, node);
    const name = server ?? nodeName(node);
    terminal.writeOut(`${name}: checking whether an earlier reboot is still running\n`);
    await requireAbandoned(watch, node);
    terminal.writeOut(`${name}: finishing an earlier reboot\n`);
    const claim = openClaim(watch, node.id, node.spec);
    try {
      await claim.take();
      if (server !== undefined) await untilInSwarm(run, server, node.id);
      await release(run, name, claim);
    } finally {
      claim.close();
    }
    await spreadAgain(run, facts.services);
  }
  if (server === undefined) return;
  await untilWhole(run, server);
  await waitFor(run, server, 'load balancers', await balancerDelayMs(run, server));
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
  await finishEarlierRun(run, facts);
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
      const claim = openClaim(watch, candidate.nodeId);
      await rebootOne(run, candidate, claim, () => remaining.delete(server.name)).finally(claim.close);
    }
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
