import { spawn } from 'node:child_process';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { requireCommand, runCommand } from '../../../playground/command.ts';
import { eventually } from '../../harness/eventually.ts';
import type { Machine, ScriptResult } from './machine.ts';

const BOOT = join(projectRoot(), 'test', 'package', 'server', 'boot.sh');
const ENVIRONMENT = ['env', '-i', 'PATH=/usr/sbin:/usr/bin:/sbin:/bin', 'HOME=/root'];
const BOOT_TIMEOUT_MS = 5 * 60_000;
/** Tests if systemd has started all services. Some of them fail in namespaces, and the state is then `degraded`. */
const IS_UP = 'systemctl is-system-running | grep -qE "running|degraded"';

/**
 * Boots a copy of this machine's system in namespaces (`boot.sh`), or the system of a disk image. Each machine needs a
 * separate `folder`. The content of `files` in this folder is in /mnt of the machine.
 */
export async function bootInNamespaces(folder: string, diskPath = ''): Promise<Machine> {
  await mkdir(join(folder, 'files'), { recursive: true });
  const name = `skep-server-${process.pid}-${basename(folder)}`;
  const env = { ...process.env, SYSTEM_DISK: diskPath };
  const boot = spawn('sh', [BOOT, folder, name], { stdio: ['ignore', 'ignore', 'inherit'], env });
  const ended = new Promise((resolve) => boot.once('exit', resolve));
  const firstProcess = () => readFile(join(folder, 'process'), 'utf8').catch(() => '');
  const attempt = async (script: string): Promise<ScriptResult> => {
    const enter = ['nsenter', '--target', (await firstProcess()).trim(), '--all'];
    const { exitCode, stdout, stderr } = await runCommand([
      ...enter,
      ...ENVIRONMENT,
      'sh',
      '-c',
      `cd; ${script}`,
    ]);
    return { exitCode, output: stdout + stderr };
  };
  const untilUp = (before: string) => {
    const isUp = async () => {
      const process = await firstProcess();
      return process !== '' && process !== before && (await attempt(IS_UP)).exitCode === 0;
    };
    return eventually('systemd', isUp, BOOT_TIMEOUT_MS);
  };
  const close = async () => {
    boot.kill('SIGTERM');
    await ended;
    await rm(folder, { recursive: true, force: true });
  };
  try {
    await untilUp('');
  } catch (thrown) {
    await close();
    throw thrown;
  }
  return {
    name,
    attempt,
    reboot: async () => {
      const before = await firstProcess();
      await attempt('systemctl --no-block reboot');
      await untilUp(before);
    },
    close,
  };
}

/** Connects the machines of two folders, as 192.0.2.1 and 192.0.2.2, until one of them reboots. */
export async function joinByWire(folders: readonly [string, string]): Promise<void> {
  const processes = await Promise.all(
    folders.map(async (folder) => (await readFile(join(folder, 'process'), 'utf8')).trim()),
  );
  const enter = processes.map((process) => `nsenter --target ${process} --net --uts`);
  const script = [
    ...enter.map((each) => `${each} ip link delete eth0`),
    `${enter[0]} ip link add eth0 type veth peer name eth0 netns /proc/${processes[1]}/ns/net`,
    ...enter.flatMap((each, index) => [
      `${each} ip address add 192.0.2.${index + 1}/24 dev eth0`,
      `${each} ip link set eth0 up`,
      `${each} ip route add default via 192.0.2.${2 - index}`,
      `${each} hostname ${index === 0 ? 'one' : 'two'}`,
    ]),
  ];
  await requireCommand(['sh', '-ec', script.join('\n')]);
}
