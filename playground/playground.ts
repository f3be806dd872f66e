import { type ChildProcess, spawn } from 'node:child_process';
import { readdir, rm, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { quorumOf } from '../lib/cluster/nodes.ts';
import { invalidArgument, SkepError } from '../lib/errors.ts';
import { pathExists } from '../platform/files.ts';
import { projectRoot } from '../platform/project.ts';
import {
  bootHost,
  findInit,
  type HostProcesses,
  hostPath,
  inGroups,
  inspectHost,
  powerOff,
  signalQuietly,
} from './boot.ts';
import { type Hierarchy, readHierarchies, removeEmptyGroup, removeGroups, subgroupNames } from './cgroup.ts';
import { type CommandOptions, type CommandResult, exitCodeOf, runCommand } from './command.ts';
import {
  type ConfigOptions,
  type PlaygroundConfig,
  planConfig,
  releaseSubnet,
  requireConfig,
  requireHost,
  savePlaygroundConfig,
} from './config.ts';
import {
  CGROUP_ROOT,
  CLIENT_HOST,
  DATA_ROOT,
  DEFAULT_PLAYGROUND,
  type HostPaths,
  hostNames,
  hostNumber,
  hostPaths,
  inBatches,
  RUN_ROOT,
  requirePlaygroundName,
} from './core/names.ts';
import { type NatKind, outerAddress, privateAddresses } from './core/nat.ts';
import { freezeDisk, isFrozen, thawBelow, unmountBelow } from './disks.ts';
import { awaitAnswer, formSwarm } from './form.ts';
import {
  type CutDirection,
  cutHosts,
  cutOneWay,
  cutPartly,
  daemonHosts,
  ensureSwitch,
  hostsFile,
  type PartialCut,
  removeCuts,
  removeSwitch,
  setCable,
} from './wires.ts';

/** A killed process ends immediately, unless it is blocked in a system call. */
const DEATH_TIMEOUT_MS = 20_000;
const DEATH_POLL_MS = 20;
/** Real workers take no processor time from their managers. Here, a hundred would leave them a hundredth. */
const WORKERS_PER_WEIGHT = 5;
/** The number of consecutive checks without a daemon before it counts as killed. */
const CHECKS_WITHOUT_DAEMON = 3;

/** The option `daemon` replaces skepd by another command, for tests of the playground. No swarm is formed then. */
export interface UpOptions extends ConfigOptions {
  readonly name?: string;
  /** False leaves the daemons as they are, for `swarm init` and `swarm join` by hand. */
  readonly formsSwarm?: boolean;
  /** Called with a sentence about each step. */
  readonly onProgress?: (sentence: string) => void;
}

/** Powered off, daemon killed, daemon paused, network cut in both directions, in one or for some packets, disk frozen. */
export type HostFault =
  'stopped' | 'killed' | 'paused' | 'cut' | 'cut inbound' | 'cut outbound' | 'cut partly' | 'frozen';

export interface HostState {
  readonly host: string;
  readonly role: 'manager' | 'worker' | 'client';
  /** The address that other hosts see. */
  readonly address: string;
  /** The router of the host, and its address behind it; absent without a router. */
  readonly nat?: NatKind;
  readonly privateAddress?: string;
  /** The most severe fault. */
  readonly state: 'running' | HostFault;
  /** All faults, most severe first. */
  readonly faults: readonly HostFault[];
  /** The PID of the host's init; absent when it is stopped. */
  readonly pid?: number;
  /** The daemon's socket on the machine. */
  readonly socket?: string;
}

export interface PlaygroundState extends PlaygroundConfig {
  readonly hosts: readonly HostState[];
}

/** Returns the names of all playgrounds, including those of which only directories or control groups are left. */
export async function playgroundNames(): Promise<readonly string[]> {
  const hierarchies = await readHierarchies();
  const folders = await Promise.all([RUN_ROOT, DATA_ROOT].map((root) => readdir(root).catch(() => [])));
  // Names starting with a dot are shared by all playgrounds.
  const names = new Set([
    ...folders.flat().filter((name) => !name.startsWith('.')),
    ...(await subgroupNames(hierarchies, CGROUP_ROOT)),
  ]);
  return [...names].sort();
}

function daemonCommand(config: PlaygroundConfig, host: string): readonly string[] {
  if (host === CLIENT_HOST) return [];
  if (config.daemon.length > 0) return config.daemon.map((word) => word.replaceAll('{host}', host));
  const { cgroup } = hostPaths(config.name, host);
  const skepd = join(projectRoot(), 'bin', 'skepd');
  const hostFlags = ['--hostname', host, '--cgroup-parent', `/${cgroup}/containers`];
  return [skepd, ...hostFlags, ...(config.daemonOptions ?? [])];
}

async function boot(
  hierarchies: readonly Hierarchy[],
  config: PlaygroundConfig,
  host: string,
): Promise<void> {
  const isManager = (hostNumber(host) ?? Number.POSITIVE_INFINITY) <= config.managers;
  await bootHost(hierarchies, {
    name: config.name,
    host,
    layout: config,
    hostsFile: join(RUN_ROOT, config.name, 'hosts'),
    daemon: daemonCommand(config, host),
    disk: host === CLIENT_HOST ? {} : config,
    cpuWeight: isManager ? 1 + Math.floor(config.workers / WORKERS_PER_WEIGHT) : 1,
  });
}

/** Boots a host unless it is running; returns true if it booted. A host with an interrupted boot is restarted. */
async function ensureHost(
  hierarchies: readonly Hierarchy[],
  config: PlaygroundConfig,
  host: string,
): Promise<boolean> {
  const paths = hostPaths(config.name, host);
  const started = await pathExists(join(paths.control, 'go'));
  if (started && (await findInit(hierarchies, paths.cgroup)) !== undefined) return false;
  await powerOff(hierarchies, paths.cgroup);
  await boot(hierarchies, config, host);
  return true;
}

/** Lets a killed daemon restart, and resumes a paused daemon. */
async function reviveDaemon(hierarchies: readonly Hierarchy[], paths: HostPaths): Promise<void> {
  await rm(join(paths.control, 'hold'), { force: true });
  const { daemon } = await inspectHost(hierarchies, paths);
  if (daemon?.paused === true) signalQuietly(daemon.pid, 'SIGCONT');
}

function requireRoot(): void {
  if (process.getuid?.() === 0) return;
  throw new SkepError(
    'PERMISSION_DENIED',
    'a playground needs root to create namespaces, network interfaces and control groups',
    { help: 'run it as root' },
  );
}

/** Starts the missing parts of a playground and forms a swarm. Does nothing when everything exists. */
export async function up(options: UpOptions = {}): Promise<PlaygroundState> {
  const name = options.name ?? DEFAULT_PLAYGROUND;
  const report = options.onProgress ?? (() => undefined);
  requirePlaygroundName(name);
  requireRoot();
  const hierarchies = await readHierarchies();
  const config = await planConfig(name, options);
  await savePlaygroundConfig(config);
  const hosts = hostNames(config.managers + config.workers);
  await writeFile(join(RUN_ROOT, name, 'hosts'), hostsFile(config, hosts));
  await ensureSwitch(name, config);
  const bootedHosts: string[] = [];
  for (const batch of inBatches(hosts)) {
    const results = await Promise.all(batch.map((host) => ensureHost(hierarchies, config, host)));
    const booted = batch.filter((_, index) => results[index]);
    if (booted.length > 0) report(`booted ${booted.join(', ')}`);
    bootedHosts.push(...booted);
    await Promise.all(batch.map((host) => reviveDaemon(hierarchies, hostPaths(name, host))));
    if (config.daemon.length === 0 && batch.at(-1) !== hosts.at(-1))
      await Promise.all(booted.map((host) => awaitAnswer(name, host)));
  }
  if (options.formsSwarm === false)
    await Promise.all(daemonHosts(hosts).map((host) => awaitAnswer(name, host)));
  else if (config.daemon.length === 0) {
    const members = daemonHosts(hosts);
    await formSwarm({ name, layout: config, hosts: members, managers: config.managers, onProgress: report });
    report(`${members.length} nodes are ready`);
    if (bootedHosts.length > 0 && config.managers > 1 && config.managers % 2 === 0) {
      const tolerance = (managers: number) =>
        `${managers} managers tolerate the loss of ${managers - quorumOf(managers)}`;
      report(`${tolerance(config.managers)}; ${tolerance(config.managers + 1)}`);
    }
  }
  return status(name);
}

async function faultsOf(
  { init, daemon }: HostProcesses,
  paths: HostPaths,
  cut: HostFault | undefined,
): Promise<readonly HostFault[]> {
  if (init === undefined) return ['stopped'];
  const held = daemon === undefined && (await pathExists(join(paths.control, 'hold')));
  return [
    ...(held ? (['killed'] as const) : []),
    ...(daemon?.paused === true ? (['paused'] as const) : []),
    ...(cut === undefined ? [] : [cut]),
    ...((await isFrozen(paths.data)) ? (['frozen'] as const) : []),
  ];
}

export async function status(name: string = DEFAULT_PLAYGROUND): Promise<PlaygroundState> {
  const config = await requireConfig(name);
  const hierarchies = await readHierarchies();
  const hosts = hostNames(config.managers + config.workers);
  const cuts = await cutHosts(name, hosts);
  const states = hosts.map(async (host, index): Promise<HostState> => {
    const paths = hostPaths(name, host);
    const processes = await inspectHost(hierarchies, paths);
    const faults = await faultsOf(processes, paths, cuts.get(host));
    const nat = config.nat?.[host];
    return {
      host,
      role: host === CLIENT_HOST ? 'client' : index < config.managers ? 'manager' : 'worker',
      address: outerAddress(config, host),
      ...(nat === undefined ? {} : { nat, privateAddress: privateAddresses(host).host }),
      state: faults[0] ?? 'running',
      faults,
      ...(processes.init === undefined ? {} : { pid: processes.init }),
      ...(host === CLIENT_HOST ? {} : { socket: paths.socket }),
    };
  });
  return { ...config, hosts: await Promise.all(states) };
}

/** Removes a playground completely, also after an interrupted `up`; does nothing when there is none. */
export async function down(name: string = DEFAULT_PLAYGROUND): Promise<void> {
  requirePlaygroundName(name);
  const hierarchies = await readHierarchies();
  const group = `${CGROUP_ROOT}/${name}`;
  await thawBelow(join(DATA_ROOT, name));
  await Promise.all(
    (await subgroupNames(hierarchies, group)).map((host) => powerOff(hierarchies, `${group}/${host}`)),
  );
  await powerOff(hierarchies, group);
  await removeGroups(hierarchies, group);
  await removeSwitch(name);
  await releaseSubnet(name);
  for (const root of [RUN_ROOT, DATA_ROOT]) {
    await unmountBelow(join(root, name));
    await rm(join(root, name), { recursive: true, force: true });
  }
  if ((await playgroundNames()).length > 0) return;
  await removeEmptyGroup(hierarchies, CGROUP_ROOT);
  // No playground is left, so remove the shared directories. /var/lib/skep stays if a real node has data in it.
  for (const folder of [RUN_ROOT, DATA_ROOT, '/var/lib/skep']) await rmdir(folder).catch(() => undefined);
}

export async function stopHost(name: string, host: string): Promise<void> {
  await thawHost(name, host);
  await powerOff(await readHierarchies(), hostPaths(name, host).cgroup);
}

/** Boots a stopped host with its data, or starts its killed daemon, and waits for the daemon. */
export async function startHost(name: string, host: string): Promise<void> {
  const config = await requireHost(name, host);
  const hierarchies = await readHierarchies();
  await ensureSwitch(name, config);
  await ensureHost(hierarchies, config, host);
  const { daemon } = await inspectHost(hierarchies, hostPaths(name, host));
  if (daemon?.paused === true) {
    throw new SkepError('FAILED_PRECONDITION', `the daemon of ${host} is paused`, {
      help: `resume it: skep playground resume ${host}`,
    });
  }
  if (host !== CLIENT_HOST) await releaseDaemon(name, host);
}

/** Disconnects a host from the network, in both directions or in one; the host keeps running. */
export async function cutHost(name: string, host: string, direction: CutDirection = 'both'): Promise<void> {
  await requireInit(name, host);
  if (direction === 'both') await setCable(name, host, false);
  else await cutOneWay(name, host, direction);
}

export async function cutHostPartly(name: string, host: string, cut: PartialCut): Promise<void> {
  const { peer, port = 1, lossPercent = 100 } = cut;
  await requireInit(name, host);
  if (peer !== undefined) await requireHost(name, peer);
  if (peer === host) throw invalidArgument(`cannot cut ${host} from itself`);
  if (port < 1 || port > 65_535) throw invalidArgument(`invalid port ${port}: ports are from 1 to 65535`);
  if (lossPercent < 1 || lossPercent > 100)
    throw invalidArgument(`invalid loss ${lossPercent}: it is a percentage from 1 to 100`);
  await cutPartly(name, host, cut);
}

export async function freezeHost(name: string, host: string): Promise<void> {
  await requireInit(name, host);
  await freezeDisk(hostPaths(name, host).data);
}

export async function thawHost(name: string, host: string): Promise<void> {
  await requireHost(name, host);
  await thawBelow(hostPaths(name, host).data);
}

/** Reconnects a host to the network. */
export async function healHost(name: string, host: string): Promise<void> {
  await requireInit(name, host);
  await removeCuts(name, host);
  await setCable(name, host, true);
}

async function requireInit(name: string, host: string): Promise<number> {
  await requireHost(name, host);
  const pid = await findInit(await readHierarchies(), hostPaths(name, host).cgroup);
  if (pid !== undefined) return pid;
  throw new SkepError('FAILED_PRECONDITION', `the host ${host} is stopped`, {
    help: `start it: skep playground start ${host}`,
  });
}

/** Returns the command line that runs `argv` on a host, in the caller's directory: hosts share the machine's files. */
async function insideHost(name: string, host: string, argv: readonly string[]): Promise<readonly string[]> {
  const pid = await requireInit(name, host);
  const namespaces = ['--mount', '--uts', '--net', '--pid'];
  const enter = ['nsenter', '--target', String(pid), ...namespaces, `--wdns=${process.cwd()}`, '--'];
  return inGroups(await readHierarchies(), hostPaths(name, host).cgroup, [...enter, ...argv]);
}

function environmentInside(name: string, host: string): Readonly<Record<string, string | undefined>> {
  const { DOCKER_CONTEXT: _, SKEP_HOST: _outer, ...environment } = process.env;
  // Hosts share the home folder, so without SKEP_HOST their commands would go to the user's saved cluster.
  // The client has no daemon, and saves its own logins.
  return {
    ...environment,
    PATH: hostPath(),
    ...(host === CLIENT_HOST
      ? { XDG_CONFIG_HOME: `${hostPaths(name, host).data}/config` }
      : { SKEP_HOST: 'unix:///run/skep/skep.sock' }),
    DOCKER_HOST: 'unix:///run/skep/docker.sock',
  };
}

/** Runs a command on a host and collects its output. Resolves for every exit code. */
export async function execInHost(
  name: string,
  host: string,
  argv: readonly string[],
  options: CommandOptions = {},
): Promise<CommandResult> {
  const environment = { ...environmentInside(name, host), ...options.environment };
  return runCommand(await insideHost(name, host, argv), { ...options, environment });
}

/** Starts a command on a host with pipes for all its streams. */
export async function spawnInHost(
  name: string,
  host: string,
  argv: readonly string[],
): Promise<ChildProcess> {
  const [program = '', ...args] = await insideHost(name, host, argv);
  return spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'], env: environmentInside(name, host) });
}

/** Runs a command on a host with the streams of this process; returns its exit code. */
export async function attachToHost(name: string, host: string, argv: readonly string[]): Promise<number> {
  const [program = '', ...args] = await insideHost(name, host, argv);
  // Ctrl-C is for the command on the host; this process ends after it.
  const ignore = () => undefined;
  process.on('SIGINT', ignore);
  try {
    return await new Promise((resolve, reject) => {
      const child = spawn(program, args, { stdio: 'inherit', env: environmentInside(name, host) });
      child.on('error', reject);
      child.on('close', (code, signal) => resolve(exitCodeOf(code, signal)));
    });
  } finally {
    process.off('SIGINT', ignore);
  }
}

async function requireDaemon(name: string, host: string): Promise<number> {
  await requireInit(name, host);
  const { daemon } = await inspectHost(await readHierarchies(), hostPaths(name, host));
  if (daemon !== undefined) return daemon.pid;
  throw new SkepError('FAILED_PRECONDITION', `the daemon of ${host} is not running`);
}

/** Kills the daemon repeatedly until it stays down, because init may have been restarting it. */
async function killUntilGone(name: string, host: string): Promise<void> {
  const hierarchies = await readHierarchies();
  const deadlineMs = Date.now() + DEATH_TIMEOUT_MS;
  for (let checksWithoutDaemon = 0; checksWithoutDaemon < CHECKS_WITHOUT_DAEMON;) {
    const { daemon } = await inspectHost(hierarchies, hostPaths(name, host));
    checksWithoutDaemon = daemon === undefined ? checksWithoutDaemon + 1 : 0;
    if (daemon !== undefined) signalQuietly(daemon.pid, 'SIGKILL');
    if (Date.now() > deadlineMs) throw new SkepError('INTERNAL', `cannot kill the daemon of ${host}`);
    await pause(DEATH_POLL_MS);
  }
}

/** Kills only the daemon of a host. The host's init restarts it unless `hold` is set. */
export async function killDaemon(
  name: string,
  host: string,
  options: { readonly hold?: boolean; readonly signal?: 'KILL' | 'TERM' | 'STOP' | 'CONT' } = {},
): Promise<void> {
  await requireInit(name, host);
  const signal = options.signal ?? 'KILL';
  const hold = options.hold === true;
  if (hold) await writeFile(join(hostPaths(name, host).control, 'hold'), '');
  if (hold && signal === 'KILL') return killUntilGone(name, host);
  const { daemon } = await inspectHost(await readHierarchies(), hostPaths(name, host));
  if (daemon !== undefined) signalQuietly(daemon.pid, `SIG${signal}`);
  else if (!hold) throw new SkepError('FAILED_PRECONDITION', `the daemon of ${host} is not running`);
}

/** Restarts the daemon of a host after {@link killDaemon} with `hold`, and waits until it answers. */
export async function releaseDaemon(name: string, host: string): Promise<void> {
  const config = await requireHost(name, host);
  await rm(join(hostPaths(name, host).control, 'hold'), { force: true });
  if (config.daemon.length === 0) await awaitAnswer(name, host);
}

/** Kills the daemon of a host and keeps it down until {@link startHost} is called. Containers keep running. */
export async function killHost(name: string, host: string): Promise<void> {
  await requireDaemon(name, host);
  await killDaemon(name, host, { hold: true });
}

export async function pauseHost(name: string, host: string): Promise<void> {
  signalQuietly(await requireDaemon(name, host), 'SIGSTOP');
}

export async function resumeHost(name: string, host: string): Promise<void> {
  signalQuietly(await requireDaemon(name, host), 'SIGCONT');
}
