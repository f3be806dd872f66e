import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { requireCommand } from '../../../playground/command.ts';
import { type Machine, runOn, type ScriptResult } from '../../package/server/machine.ts';
import { CommandPort } from './commands.ts';
import type { System } from './system.ts';

const MEMORY_MEBIBYTES = 1536;
/** On a busy machine, an emulated boot takes minutes. */
const BOOT_TIMEOUT_MS = 20 * 60_000;
const SCRIPT_TIMEOUT_MS = 20 * 60_000;
const SOCKET_POLL_MS = 50;
const MOUNT_FILES = 'mount -o ro /dev/vdb /mnt';
/** A machine accepts scripts early in its boot, before it has all its processes and its address. */
const WAIT_FOR_BOOT = `systemctl is-system-running --wait
  until ip -4 route show dev eth0 | grep --quiet .; do sleep 0.3; done`;
/** The unit waits a minute for the daemon's socket, which an emulator on a busy machine exceeds. */
const AWAIT_DAEMON = `mkdir -p /run/systemd/system/skepd.service.d
cat >/run/systemd/system/skepd.service.d/emulator.conf <<'END'
[Service]
ExecStartPost=-timeout 600 /bin/sh -c 'until [ -S /run/skep/skep.sock ] || ! kill -0 "$$MAINPID"; do sleep 1; done'
END`;
const CONSOLE_TAIL_CHARACTERS = 4000;

export interface EmulatedOptions {
  /** The name of the machine, and its host name. */
  readonly name: string;
  readonly system: System;
  /** Selects the address in a network of two machines: 192.0.2.1 or 192.0.2.2. */
  readonly number: 1 | 2;
  /** The folder with the sockets of the network, which both machines share. */
  readonly networkFolder?: string;
  /** A folder whose content the machine has in /mnt, also after a reboot. */
  readonly files?: string;
  readonly kernelParameters?: readonly string[];
}

/** The folder with the sockets and the console output of a running machine. */
export const machineFolder = (name: string): string => join(tmpdir(), `skep-system-${name}`);
export const commandSocket = (name: string): string => join(machineFolder(name), 'commands');
export const consolePath = (name: string): string => join(machineFolder(name), 'console');

/** A single machine also needs a network device, or else its boot waits for one. Its packets are lost. */
function network({ name, number, networkFolder = machineFolder(name) }: EmulatedOptions): readonly string[] {
  const card = ['-device', `virtio-net-pci,netdev=network,romfile=,mac=52:54:00:00:00:0${number}`];
  const end = (side: 'local' | 'remote', of: number) =>
    `${side}.type=unix,${side}.path=${join(networkFolder, String(of))}`;
  return ['-netdev', `dgram,id=network,${end('local', number)},${end('remote', 3 - number)}`, ...card];
}

function emulatorArguments(options: EmulatedOptions, filesDisk?: string): readonly string[] {
  const { system, name } = options;
  const parameters = [
    // On a busy machine, the emulated time stamp counter is wrong, and timeouts in the machine would end too early.
    ...['tsc=unstable', 'clocksource=hpet'],
    // systemd must not stop services that are only slow.
    ...['systemd.default_timeout_start_sec=1800', 'systemd.service_watchdogs=0'],
    ...['console=ttyS0', 'panic=-1', 'mitigations=off', 'net.ifnames=0', `systemd.hostname=${name}`],
    ...(options.kernelParameters ?? ['security=apparmor']),
  ];
  const disk = (path: string, more: string) => ['-drive', `file=${path},format=raw,if=virtio,${more}`];
  return [
    ...['-accel', 'tcg,thread=multi,tb-size=1024', '-cpu', 'max', '-smp', '2'],
    ...['-m', String(MEMORY_MEBIBYTES)],
    ...['-nodefaults', '-no-user-config', '-display', 'none', '-device', 'virtio-rng-pci'],
    ...['-serial', `file:${consolePath(name)}`],
    // All changes are discarded when the emulator stops.
    ...disk(system.diskPath, 'snapshot=on,cache=unsafe'),
    ...(filesDisk === undefined ? [] : disk(filesDisk, 'readonly=on')),
    ...['-device', 'virtio-serial-pci', '-device', 'virtserialport,chardev=commands,name=skep.commands'],
    ...['-chardev', `socket,id=commands,path=${commandSocket(name)},server=on,wait=off`],
    ...network(options),
    ...['-kernel', system.kernelPath, '-initrd', system.initramfsPath, '-append', parameters.join(' ')],
  ];
}

/** Makes a disk image with the files of a folder. */
async function makeFilesDisk(folder: string, files: string): Promise<string> {
  const path = join(folder, 'files.ext4');
  const size = await requireCommand(['du', '--summarize', '--block-size=1M', files]);
  const mebibytes = Math.ceil(Number.parseInt(size, 10) * 1.1) + 16;
  await requireCommand([
    'mke2fs',
    '-q',
    '-t',
    'ext4',
    '-O',
    '^has_journal',
    '-d',
    files,
    path,
    `${mebibytes}m`,
  ]);
  return path;
}

/** Stops the emulator immediately, like a power failure. */
async function endEmulator(emulator: ChildProcess): Promise<void> {
  if (emulator.exitCode !== null || emulator.signalCode !== null) return;
  const ended = new Promise((resolve) => emulator.once('exit', resolve));
  emulator.kill('SIGKILL');
  await ended;
}

/** Connects for each call, because the port accepts one connection, and `main.ts` in another process may need it. */
export async function usePort<Result>(
  name: string,
  use: (port: CommandPort) => Promise<Result>,
): Promise<Result> {
  const port = await CommandPort.open(commandSocket(name));
  try {
    return await use(port);
  } finally {
    port.close();
  }
}

async function untilListening(emulator: ChildProcess, name: string): Promise<void> {
  while (!existsSync(commandSocket(name))) {
    if (emulator.exitCode !== null) throw new Error('the emulator did not start');
    await pause(SOCKET_POLL_MS);
  }
}

/** Boots a system in an emulator. It can only connect to the other machine of its network. */
export async function bootEmulated(options: EmulatedOptions): Promise<Machine> {
  const { name } = options;
  const folder = machineFolder(name);
  await mkdir(folder);
  const filesDisk = options.files === undefined ? undefined : await makeFilesDisk(folder, options.files);
  const emulator = spawn('qemu-system-x86_64', emulatorArguments(options, filesDisk), {
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  const endAtOnce = () => {
    emulator.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  };
  process.once('exit', endAtOnce);
  const close = async () => {
    process.off('exit', endAtOnce);
    await endEmulator(emulator);
    await rm(folder, { recursive: true, force: true });
  };
  try {
    await untilListening(emulator, name);
    let bootId = await usePort(name, (port) => port.ready(BOOT_TIMEOUT_MS));
    const attempt = (script: string): Promise<ScriptResult> =>
      usePort(name, (port) => port.run(script, SCRIPT_TIMEOUT_MS));
    const machine: Machine = {
      name,
      attempt,
      reboot: async () => {
        await attempt('systemctl --no-block reboot');
        bootId = await usePort(name, (port) => port.ready(BOOT_TIMEOUT_MS, bootId));
        if (filesDisk !== undefined) await runOn(machine, MOUNT_FILES);
      },
      close,
    };
    await runOn(machine, WAIT_FOR_BOOT);
    await runOn(machine, AWAIT_DAEMON);
    if (filesDisk !== undefined) await runOn(machine, MOUNT_FILES);
    return machine;
  } catch (cause) {
    const consoleText = await readFile(consolePath(name), 'utf8').catch(() => '');
    await close();
    throw new Error(`${name} did not boot:\n${consoleText.slice(-CONSOLE_TAIL_CHARACTERS)}`, { cause });
  }
}
