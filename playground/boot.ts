import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { SkepError } from '../lib/errors.ts';
import { projectRoot } from '../platform/project.ts';
import {
  createGroups,
  groupProcesses,
  type Hierarchy,
  hostProcesses,
  joinFiles,
  removeGroups,
  setCpuWeight,
  thawGroups,
} from './cgroup.ts';
import { CGROUP_ROOT, type HostPaths, hostPaths } from './core/names.ts';
import type { Layout } from './core/nat.ts';
import { type DiskConfig, mountDisk } from './disks.ts';
import { connectHost } from './wires.ts';

/** A boot usually takes milliseconds, but longer on a busy machine. */
const BOOT_TIMEOUT_MS = 20_000;
const BOOT_POLL_MS = 20;
/** A killed process ends immediately, unless it is blocked in a system call. */
const DEATH_TIMEOUT_MS = 20_000;

/**
 * All test hosts together get the CPU weight of this many processes. With the default weight of one process, the
 * daemons would miss each other's heartbeats while a few other programs are busy.
 */
const CPU_WEIGHT_OF_HOSTS = 4;

/** Joins the control groups given before `--`, then executes the command after it. */
const JOIN_SCRIPT = 'while [ "$1" != -- ]; do echo 0 > "$1" || exit 125; shift; done; shift; exec "$@"';

/**
 * The init of a test host. It sets up the mounts, writes `mounted` to file descriptor 3, and waits for the line `go` on
 * stdin, which means that the network exists. Then it keeps the daemon running, and reaps orphans. If stdin closes
 * without that line, it exits. Arguments: the directories control, data and run, the hosts file, the host's name, and
 * the daemon's command if any.
 */
const INIT_SCRIPT = `
set -e
control=$1 data=$2 run=$3 hosts=$4 name=$5
shift 5
echo "$name" > /proc/sys/kernel/hostname
stage=$control/stage
mkdir -p "$stage"
mount -t tmpfs -o mode=755,size=64m tmpfs "$stage"
mkdir -p "$stage/skep" "$stage/playground" "$stage/lock"
mount --bind "$run" "$stage/skep"
mount --bind "$control" "$stage/playground"
mount --bind "$data" /var/lib/skep
mount --bind "$hosts" /etc/hosts
if [ -e "$control/resolv.conf" ] && [ -e /etc/resolv.conf ]; then
  mount --bind "$control/resolv.conf" /etc/resolv.conf
fi
mount --rbind "$stage" /run
echo mounted >&3
exec 3>&-
read -r go
exec < /dev/null
set +e
cd /
while :; do
  if [ $# -eq 0 ]; then sleep 3600
  elif [ -e /run/playground/hold ]; then sleep 0.1
  else
    "$@" &
    echo $! > /run/playground/pid
    wait $!
    rm -f /run/playground/pid
    sleep 0.1
  fi
done
`;

/** Returns the PATH of a test host, starting with Skep's commands. */
export function hostPath(): string {
  const inherited = process.env.PATH ?? '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
  return `${join(projectRoot(), 'bin')}:${inherited}`;
}

/** Wraps `argv` in a command that first joins the control groups of a test host. */
export function inGroups(
  hierarchies: readonly Hierarchy[],
  cgroup: string,
  argv: readonly string[],
): readonly string[] {
  return ['sh', '-c', JOIN_SCRIPT, 'sh', ...joinFiles(hierarchies, cgroup), '--', ...argv];
}

async function lastLines(path: string, count: number): Promise<string> {
  const text = await readFile(path, 'utf8').catch(() => '');
  return text.trim().split('\n').slice(-count).join(' | ');
}

/** Waits until the init of a host writes to `report` that its mounts exist, and returns its PID. */
async function awaitMounts(
  hierarchies: readonly Hierarchy[],
  { name, host }: HostPlan,
  report: Readable,
): Promise<number> {
  const { cgroup, log } = hostPaths(name, host);
  const signal = AbortSignal.timeout(BOOT_TIMEOUT_MS);
  // An init that fails ends without a report; the reason is in its log.
  const isMounted = await Promise.race([
    once(report, 'data', { signal }).then(() => true),
    once(report, 'end', { signal }).then(() => false),
  ]).catch(() => false);
  const pid = isMounted ? await findInit(hierarchies, cgroup) : undefined;
  if (pid !== undefined) return pid;
  const output = await lastLines(log, 3);
  throw new SkepError('INTERNAL', `the test host ${host} did not start: ${output || 'without output'}`);
}

export interface HostPlan {
  readonly name: string;
  readonly host: string;
  readonly layout: Layout;
  readonly hostsFile: string;
  /** The command line of the daemon; empty for a host without a daemon. */
  readonly daemon: readonly string[];
  readonly disk: DiskConfig;
  /** Its share of busy processors, relative to the other hosts. */
  readonly cpuWeight: number;
}

/** Boots a stopped test host: groups, namespaces, mounts, network, then its daemon. */
export async function bootHost(hierarchies: readonly Hierarchy[], plan: HostPlan): Promise<void> {
  const paths = hostPaths(plan.name, plan.host);
  // Clears /run and the control groups, as a reboot does. A stale socket would look like a running daemon.
  await removeGroups(hierarchies, paths.cgroup);
  await rm(paths.run, { recursive: true, force: true });
  await rm(paths.control, { recursive: true, force: true });
  for (const folder of [paths.data, paths.run, paths.control, join(paths.log, '..'), '/var/lib/skep']) {
    await mkdir(folder, { recursive: true });
  }
  // Nothing listens there, so look-ups fail at once instead of waiting for a server that they cannot reach.
  if (plan.layout.isOffline === true)
    await writeFile(join(paths.control, 'resolv.conf'), 'nameserver 127.0.0.1\n');
  await mountDisk(paths.data, plan.disk);
  await createGroups(hierarchies, paths.cgroup);
  await setCpuWeight(hierarchies, CGROUP_ROOT, CPU_WEIGHT_OF_HOSTS);
  await setCpuWeight(hierarchies, paths.cgroup, plan.cpuWeight);
  const log = await open(paths.log, 'a');
  const namespaces = [
    '--mount',
    '--propagation',
    'private',
    '--uts',
    '--net',
    '--pid',
    '--fork',
    '--mount-proc',
  ];
  const init = [
    'sh',
    '-c',
    INIT_SCRIPT,
    'init',
    paths.control,
    paths.data,
    paths.run,
    plan.hostsFile,
    plan.host,
  ];
  const [program = '', ...args] = inGroups(hierarchies, paths.cgroup, [
    'unshare',
    ...namespaces,
    ...init,
    ...plan.daemon,
  ]);
  const child = spawn(program, args, {
    detached: true,
    stdio: ['pipe', log.fd, log.fd, 'pipe'],
    env: { PATH: hostPath(), HOME: '/root', LANG: process.env.LANG ?? 'C.UTF-8' },
    cwd: '/',
  });
  const failed = new Promise<never>((_, reject) => {
    child.once('error', reject);
  });
  child.unref();
  const [stdin, report] = [child.stdio[0] as Writable, child.stdio[3] as Readable];
  try {
    const pid = await Promise.race([awaitMounts(hierarchies, plan, report), failed]);
    await connectHost(plan.name, plan.host, plan.layout, pid);
    await writeFile(join(paths.control, 'go'), '');
    await finished(stdin.end('go\n'), { readable: false });
  } finally {
    stdin.destroy();
    report.destroy();
    await log.close();
  }
}

/** Kills all processes in a test host's groups at once, init first, like a power failure. */
export async function powerOff(hierarchies: readonly Hierarchy[], cgroup: string): Promise<void> {
  const deadlineMs = Date.now() + DEATH_TIMEOUT_MS;
  const init = await findInit(hierarchies, cgroup);
  if (init !== undefined) signalQuietly(init, 'SIGKILL');
  for (;;) {
    const pids = await groupProcesses(hierarchies, cgroup);
    if (pids.length === 0) return;
    if (Date.now() > deadlineMs) {
      throw new SkepError('INTERNAL', `cannot kill the processes ${pids.join(', ')} of ${cgroup}`);
    }
    for (const pid of pids) signalQuietly(pid, 'SIGKILL');
    await thawGroups(hierarchies, cgroup);
    await pause(BOOT_POLL_MS);
  }
}

/** Sends a signal. Does nothing if the process has already ended. */
export function signalQuietly(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has ended.
  }
}

/** Process data from the kernel (proc(5)). */
interface ProcessStatus {
  /** The PIDs of the process in each PID namespace, from that of this command to the innermost. */
  readonly pids: readonly number[];
  /** The letter of its state; empty when the process does not exist. */
  readonly state: string;
}

export function parseStatus(text: string): ProcessStatus {
  const pids = /^NSpid:\s+(.*)$/m.exec(text)?.[1]?.split(/\s+/) ?? [];
  return { pids: pids.map(Number), state: /^State:\s+(\w)/m.exec(text)?.[1] ?? '' };
}

/** Reports whether the process is alive, runs in a direct child of our PID namespace, and has `pid` in that child. */
export function isInside({ pids, state }: ProcessStatus, pid: number): boolean {
  return pids.length === 2 && pids[1] === pid && state !== 'Z' && state !== 'X';
}

/** The PIDs of a test host's main processes, as seen from the machine. A process that is not running is absent. */
export interface HostProcesses {
  readonly init?: number;
  readonly daemon?: { readonly pid: number; readonly paused: boolean };
}

async function statusesIn(
  hierarchies: readonly Hierarchy[],
  cgroup: string,
): Promise<readonly ProcessStatus[]> {
  const pids = await hostProcesses(hierarchies, cgroup);
  return Promise.all(
    pids.map(async (pid) => parseStatus(await readFile(`/proc/${pid}/status`, 'utf8').catch(() => ''))),
  );
}

/** Returns the PID of a test host's init; undefined when the host is off. */
export async function findInit(
  hierarchies: readonly Hierarchy[],
  cgroup: string,
): Promise<number | undefined> {
  return (await statusesIn(hierarchies, cgroup)).find((status) => isInside(status, 1))?.pids[0];
}

/** Returns a test host's init and daemon. The init writes the daemon's PID in its namespace to a file. */
export async function inspectHost(
  hierarchies: readonly Hierarchy[],
  paths: HostPaths,
): Promise<HostProcesses> {
  const statuses = await statusesIn(hierarchies, paths.cgroup);
  const init = statuses.find((status) => isInside(status, 1))?.pids[0];
  const daemonPid = Number(await readFile(join(paths.control, 'pid'), 'utf8').catch(() => '0'));
  const daemon = daemonPid > 1 ? statuses.find((status) => isInside(status, daemonPid)) : undefined;
  const pid = daemon?.pids[0];
  return {
    ...(init === undefined ? {} : { init }),
    ...(pid === undefined ? {} : { daemon: { pid, paused: daemon?.state === 'T' } }),
  };
}
