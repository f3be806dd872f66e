import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { lstat, readdir, readFile, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { quorumOf } from '../../../lib/cluster/nodes.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import {
  configuredOption,
  DAEMON_CONFIG_PATH,
  daemonConfigFindings,
} from '../../../lib/host-check/daemon-config.ts';
import { shortList } from '../../../lib/lists.ts';
import { nullIfMissing, pathExists } from '../../../platform/files.ts';
import { lockFolder } from '../../../platform/folder-lock.ts';
import { projectRoot } from '../../../platform/project.ts';
import type { NodeInfo } from '../../../proto/messages.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../../../proto/method.ts';
import { type Context, requireLocalDaemon } from '../../context.ts';
import type { SkepCommand } from '../../usage.ts';
import { confirm } from '../confirm.ts';
import { askDaemon } from './check.ts';

/** The time for the daemon to exit after its containers have stopped. */
const END_TIMEOUT_MS = 30_000;
const END_POLL_MS = 100;

interface ResetFlags {
  readonly volumes?: boolean;
  readonly force?: boolean;
  readonly dataRoot?: string;
  readonly cgroupParent?: string;
}

interface NodePaths {
  readonly dataRoot: string;
  readonly runRoot: string;
  readonly cgroupParent: string;
}

/** Returns the parent control group from the daemon's command line, the only place that has it. */
async function cgroupParentOf(pid: number): Promise<string | undefined> {
  const argv = (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).split('\0');
  const index = argv.findIndex((word) => word === '--cgroup-parent' || word.startsWith('--cgroup-parent='));
  return index < 0 ? undefined : (argv[index]?.split('=')[1] ?? argv[index + 1]);
}

/** Returns the data directory of skepd.conf. Throws FAILED_PRECONDITION if the file leaves a doubt. */
export function configuredDataRoot(config: string): string {
  const help = 'name the data directory with --data-root';
  const fault = daemonConfigFindings(DAEMON_CONFIG_PATH, config).find(({ state }) => state === 'fails');
  if (fault !== undefined)
    throw failedPrecondition(`the data directory is not known: ${fault.text}`, { help });
  const dataRoot = configuredOption(config, '--data-root') ?? '/var/lib/skep';
  if (/^\/[^\\"']*$/.test(dataRoot)) return dataRoot;
  throw failedPrecondition(`the --data-root of ${DAEMON_CONFIG_PATH} is not a plain, absolute path`, {
    help,
  });
}

async function findPaths(info: NodeInfo | null, flags: ResetFlags): Promise<NodePaths> {
  const runningGroup = info === null ? undefined : await cgroupParentOf(info.pid);
  const config = info === null ? ((await nullIfMissing(readFile(DAEMON_CONFIG_PATH, 'utf8'))) ?? '') : '';
  return {
    dataRoot: info?.dataRoot ?? flags.dataRoot ?? configuredDataRoot(config),
    runRoot: info?.runRoot ?? '/run/skep',
    cgroupParent:
      runningGroup ?? flags.cgroupParent ?? configuredOption(config, '--cgroup-parent') ?? '/skep',
  };
}

/** Stops all containers and the daemon. A running daemon would recreate what the reset removes. */
async function stopDaemon(context: Context, { pid, swarmState }: NodeInfo): Promise<void> {
  if (swarmState !== 'inactive') {
    await context.local().swarmLeave({ force: true }, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
    context.terminal.writeOut('left the swarm\n');
  }
  await context.local().stopNode({}, { timeoutMs: STOP_TIMEOUT_MS });
  for (let waitedMs = 0; await pathExists(`/proc/${pid}`); waitedMs += END_POLL_MS) {
    if (waitedMs >= END_TIMEOUT_MS) {
      throw new SkepError('DEADLINE_EXCEEDED', `the daemon (process ${pid}) does not stop`, {
        help: 'stop it with systemctl stop skepd, then run this command again',
      });
    }
    await pause(END_POLL_MS);
  }
  context.terminal.writeOut('removed process skepd\n');
}

/** Removes Skep's kernel objects with the script that the packages also run. */
async function clearKernel({ terminal }: Context, { cgroupParent, runRoot }: NodePaths): Promise<void> {
  const script = join(projectRoot(), 'packaging', 'end-node.sh');
  const child = spawn('sh', [script, cgroupParent, runRoot], { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = once(child, 'close');
  child.stdout.setEncoding('utf8');
  let output = '';
  for await (const text of child.stdout) output += text;
  for (const line of output.split('\n').filter(Boolean)) terminal.writeOut(`removed ${line}\n`);
  const [exitCode] = await ended;
  if (exitCode !== 0) {
    throw failedPrecondition('processes of Skep are still running, so the data was not deleted', {
      help: 'stop them or restart the machine, then run this command again',
    });
  }
}

async function reset(context: Context, flags: ResetFlags): Promise<void> {
  requireLocalDaemon(context, 'skep system reset');
  const { terminal } = context;
  if (process.getuid?.() !== 0) {
    throw new SkepError('PERMISSION_DENIED', 'only root can reset this machine', {
      help: 'run it as root',
    });
  }
  const info = await askDaemon(context);
  const paths = await findPaths(info, flags);
  await (info === null ? requireUnused(paths.dataRoot) : requireSameFiles(info));
  const removesVolumes = flags.volumes === true;
  const volumes = await volumeNames(paths.dataRoot);
  const loss: ResetLoss = { info, dataRoot: paths.dataRoot, volumes, removesVolumes };
  if (flags.force === true) for (const line of swarmWarnings(loss)) terminal.writeError(`${line}\n`);
  else if (!(await confirm(terminal, resetQuestion(loss)))) return;
  if (info !== null) await stopDaemon(context, info);
  await clearKernel(context, paths);
  const removed: string[] = [];
  await removeData(paths.dataRoot, removesVolumes, (path) => {
    removed.push(path);
    terminal.writeOut(`removed ${path}\n`);
  });
  if (removed.length === 0) {
    terminal.writeOut(
      `Nothing to remove in ${paths.dataRoot}. If the node keeps its data elsewhere, name that folder with --data-root.\n`,
    );
    return;
  }
  const kept = removesVolumes || volumes.length === 0 ? '' : ', except for the volumes';
  terminal.writeOut(`All data of Skep was removed${kept}. To start again: systemctl start skepd\n`);
}

export function addReset(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('reset')
    .description('Stop Skep and remove all its data from this machine, except for volumes');
  command
    .option('--volumes', 'Remove the volumes too')
    .option('-f, --force', 'Do not prompt for confirmation')
    .option('--data-root <folder>', 'Data directory if no daemon is running (default from skepd.conf)')
    .option(
      '--cgroup-parent <group>',
      'Parent control group of containers if no daemon is running (default from skepd.conf)',
    );
  command.action((flags: ResetFlags) => reset(context, flags));
}

/** What a reset would delete, for the confirmation prompt. */
export interface ResetLoss {
  /** Null when the daemon does not answer. */
  readonly info: Pick<NodeInfo, 'swarmState' | 'role' | 'nodeId' | 'containersRunning' | 'quorum'> | null;
  readonly dataRoot: string;
  readonly volumes: readonly string[];
  readonly removesVolumes: boolean;
}

function managerWarning({ quorum }: NonNullable<ResetLoss['info']>): string {
  if (quorum === undefined) {
    return 'This node is a manager that is locked or stopped. It counts towards the quorum until you demote it on another manager.';
  }
  if (quorum.storeAddress !== '')
    return `This node is a manager; the state of its swarm remains in ${quorum.storeAddress}.`;
  const voters = quorum.members.filter(({ voter }) => voter).length;
  if (voters <= 1) {
    return 'This node is the only manager: the swarm is lost, with all services, secrets and configs. Save them first: skep swarm snapshot save FILE';
  }
  const spare = voters - 1 - quorumOf(voters);
  const consequence =
    spare < 0
      ? 'without it, the others lose the quorum'
      : `without it, the others tolerate the loss of ${spare} more`;
  return `This node is one of ${voters} managers: ${consequence}. Demote it first: skep node demote NODE`;
}

/** Returns warnings about the effect on the swarm; empty when the node is not in a swarm. */
export function swarmWarnings({ info }: Pick<ResetLoss, 'info'>): readonly string[] {
  if (info === null || info.swarmState === 'inactive') return [];
  if (info.role === 'manager' || info.swarmState === 'locked') return [managerWarning(info)];
  return ['This node leaves its swarm; the managers replace its tasks on other nodes.'];
}

export function resetQuestion(loss: ResetLoss): string {
  const { info, dataRoot, volumes, removesVolumes } = loss;
  const running = info?.containersRunning ?? 0;
  const keptVolumesText =
    volumes.length === 0 ? '' : `Its ${volumes.length} volumes remain in ${dataRoot}/volumes.`;
  const lines = [
    ...swarmWarnings(loss),
    `This removes ${running === 0 ? 'all' : `all ${running} running`} containers of this node, with images, logs and networks.`,
    removesVolumes && volumes.length > 0
      ? `It permanently deletes ${volumes.length} volumes with their content: ${shortList(volumes)}.`
      : keptVolumesText,
  ];
  return `${lines.filter(Boolean).join('\n')}\nDo you want to continue? [y/N] `;
}

const VOLUMES = 'volumes';
/** Skep's files in the data directory; others are left alone. */
const SKEP_FILES: readonly string[] = [
  VOLUMES,
  'manager.outdated',
  ...'audit build certificates containers containers.local image manager networks node.json probe probe.new reserve skepd.lock worker'.split(
    ' ',
  ),
];

/** Returns the names of the volumes from their directories, because the daemon may not be running. */
async function volumeNames(dataRoot: string): Promise<readonly string[]> {
  const names = await readdir(join(dataRoot, VOLUMES)).catch((): string[] => []);
  return names.filter((name) => !name.startsWith('.'));
}

/** Throws when something is mounted below a directory, as its content would be deleted. */
async function requireNoMounts(folder: string): Promise<void> {
  const mounts = (await readFile('/proc/self/mountinfo', 'utf8')).split('\n');
  const points = mounts.map((line) => line.split(' ')[4] ?? '');
  const inside = points.find((point) => point === folder || point.startsWith(`${folder}/`));
  if (inside === undefined) return;
  throw failedPrecondition(`a file system is mounted at ${inside}, and its content would be deleted`, {
    help: `umount ${inside}, then run this command again`,
  });
}

/** Returns the PID of the current or last daemon of the data directory. */
async function lockOwnerOf(dataRoot: string): Promise<string | undefined> {
  const text = await readFile(join(dataRoot, 'skepd.lock'), 'utf8').catch(() => '');
  return /"pid":(\d+)/.exec(text)?.[1];
}

/**
 * Throws FAILED_PRECONDITION when the path of the data directory leads to different files for the daemon and for this
 * command. That happens when the daemon runs in a playground host or a container.
 */
export async function requireSameFiles({ dataRoot, pid }: Pick<NodeInfo, 'dataRoot' | 'pid'>): Promise<void> {
  if ((await lockOwnerOf(dataRoot)) === String(pid)) return;
  throw failedPrecondition(`the running daemon does not use the data directory ${dataRoot}`, {
    help: 'run this command where the daemon runs, for example: skep playground exec HOST -- skep system reset',
  });
}

/** Throws FAILED_PRECONDITION while a daemon uses the data directory, even if it does not answer. */
async function requireUnused(dataRoot: string): Promise<void> {
  const pid = await lockOwnerOf(dataRoot);
  const argv = pid === undefined ? '' : await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  const isNamed = argv.includes('skepd');
  // A daemon that has started on a full disk could not write its PID.
  const lock = (await pathExists(dataRoot)) ? await lockFolder(dataRoot) : undefined;
  await lock?.close();
  if (!isNamed && lock !== null) return;
  throw failedPrecondition(
    `skepd${isNamed ? ` (process ${pid})` : ''} uses ${dataRoot} and does not answer`,
    {
      help: 'stop it first: systemctl stop skepd',
    },
  );
}

/** Deletes Skep's files in the data directory, volumes only with `removesVolumes`; `onRemove` gets each path. */
async function removeData(
  dataRoot: string,
  removesVolumes: boolean,
  onRemove: (path: string) => void,
): Promise<void> {
  const names = await readdir(dataRoot).catch((): string[] => []);
  const removed = names.filter((name) => SKEP_FILES.includes(name) && (removesVolumes || name !== VOLUMES));
  const paths = removed.map((name) => join(dataRoot, name));
  for (const path of paths) await requireNoMounts(path);
  for (const path of paths) {
    await rm(path, { recursive: true, force: true });
    onRemove(path);
  }
  await removeWebLogs(join(dataRoot, 'web'), onRemove);
}

/** A data directory such as `/srv` may have a folder of this name with the user's own files. */
async function removeWebLogs(folder: string, onRemove: (path: string) => void): Promise<void> {
  const names = await readdir(folder).catch(() => undefined);
  if (names === undefined) return;
  const logs = names.filter((name) => name.startsWith('access.log')).map((name) => join(folder, name));
  for (const path of logs) {
    await rm(path, { force: true });
    onRemove(path);
  }
  if (logs.length === names.length && (await lstat(folder)).isDirectory()) await rmdir(folder);
}

/** The timeout for stopping all containers. It is long, because their grace periods may be long. */
const STOP_TIMEOUT_MS = 60 * 60_000;

export function addStop(parent: SkepCommand, context: Context): void {
  parent
    .command('stop')
    .description('Stop all containers of this node in order, then the daemon, as during a shutdown')
    .action(async () => {
      await context.local().stopNode({}, { timeoutMs: STOP_TIMEOUT_MS });
    });
}
