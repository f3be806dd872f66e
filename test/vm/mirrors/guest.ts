// Emulated machines with DRBD, each with a kernel of its own, that run the scripts of a test.

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { DrbdHost } from '../../../agent/volumes/mirrors/drbd.ts';
import { projectRoot } from '../../../platform/project.ts';
import { command } from '../command.ts';
import { buildImage, type Image } from '../image.ts';
import { type Kernel, obtainKernel } from '../kernel.ts';
import { obtainPackage } from '../packages.ts';

const SCRIPT_TIMEOUT_MS = 180_000;

export interface GuestSystem extends Image {
  readonly kernel: Kernel;
}

export interface SystemRequest {
  /** The release of Debian with the kernel; undefined = that of this machine. */
  readonly release?: string | undefined;
  /** The images of a node, which the system gets with Skep. Absent = it has no Skep. */
  readonly imageFolder?: string;
  /** More programs: their paths on this machine, and in the system. */
  readonly files?: Readonly<Record<string, string>>;
}

export function buildSystem(
  parent: string,
  { release, imageFolder, files }: SystemRequest = {},
): GuestSystem {
  const project = projectRoot();
  const cache = join(project, 'build/vm');
  const [kernel, tools] = [obtainKernel(cache, release), obtainPackage(cache, 'drbd-utils')];
  if ('why' in kernel) assert.fail(kernel.why);
  if (typeof tools !== 'string') assert.fail(tools.why);
  const folder = join(parent, kernel.release);
  mkdirSync(folder);
  const programs = ['/sbin/drbdsetup', '/sbin/drbdmeta', '/lib/drbd/drbdsetup-84'];
  const image = buildImage({
    ...{ folder, kernel, hasJournal: true, filters: [] },
    ...(imageFolder && { project, folders: { [imageFolder]: '/var/lib/skep/image' } }),
    initPath: join(project, 'test/vm/guest-init.sh'),
    files: {
      ...files,
      ...Object.fromEntries(programs.map((path) => [join(tools, path), path])),
      [join(project, 'test/vm/mirrors/serve-scripts.sh')]: '/usr/sbin/serve-scripts',
    },
  });
  rmSync(join(folder, 'root'), { recursive: true });
  return { ...image, kernel };
}

export interface GuestRequest {
  readonly folder: string;
  readonly name: string;
  readonly system: GuestSystem;
  readonly memoryMib: number;
  /** In a subnet with 24 bits. */
  readonly address: string;
  /** The type and options of qemu's -netdev. */
  readonly network: string;
  /** The command that enters the network namespace of the emulator; absent = none. */
  readonly prefix?: readonly string[];
  /** More options of qemu's -drive, each after a comma. */
  readonly driveOptions?: string;
}

export interface Guest extends DrbdHost {
  readonly name: string;
  readonly address: string;
  /** Runs a script, and returns its trimmed outputs. Rejects if it fails. */
  sh(script: string, timeoutMs?: number): Promise<string>;
  boot(): Promise<void>;
  cutPower(): Promise<void>;
  freeze(): void;
  wake(): void;
}

function emulatorOf(request: GuestRequest, disk: string): readonly string[] {
  const { folder, name, system, address } = request;
  const mac = `52:54:00:00:00:${Number(address.split('.')[3]).toString(16).padStart(2, '0')}`;
  return [
    ...(request.prefix ?? []),
    ...['setpriv', '--pdeathsig', 'KILL', 'qemu-system-x86_64', '-accel', 'tcg', '-cpu', 'Nehalem,+rdrand'],
    ...['-m', String(request.memoryMib), '-nodefaults', '-no-reboot', '-display', 'none'],
    ...['-chardev', `file,id=console,append=on,path=${join(folder, `${name}.log`)}`],
    ...['-serial', 'chardev:console', '-serial', 'stdio'],
    ...['-drive', `file=${disk},format=raw,if=virtio,cache=unsafe${request.driveOptions ?? ''}`],
    ...['-netdev', `${request.network},id=net`, '-device', `virtio-net-pci,netdev=net,romfile=,mac=${mac}`],
    ...['-kernel', system.kernel.imagePath, '-initrd', system.initramfsPath],
    ...['-append', 'console=ttyS0 loglevel=5 panic=-1 mitigations=off no_timer_check cryptomgr.notests'],
  ];
}

/** Returns a guest that is switched off. Its disk survives a loss of power. */
export function createGuest(request: GuestRequest): Guest {
  const { folder, name, system, address } = request;
  const disk = join(folder, `${name}.ext4`);
  command('cp', ['--sparse=always', system.diskPath, disk]);
  const waiting = new Map<number, (code: string, output: string) => void>();
  let emulator: ChildProcess | undefined;
  let lastId = 0;
  const answerTo = (id: number, timeoutMs: number) =>
    new Promise<string>((resolve, reject) => {
      const timer = setTimeout(() => waiting.get(id)?.('none', 'no answer'), timeoutMs);
      waiting.set(id, (code, output) => {
        clearTimeout(timer);
        waiting.delete(id);
        if (code === '0') resolve(output.trim());
        else reject(new Error(`${name}: exit code ${code}: ${output}`));
      });
    });
  const sh = async (script: string, timeoutMs = SCRIPT_TIMEOUT_MS) => {
    assert.ok(emulator, `${name} is switched off`);
    emulator.stdin?.write(`${++lastId} ${Buffer.from(script).toString('base64')}\n`);
    return answerTo(lastId, timeoutMs);
  };
  return {
    ...{ name, address, sh },
    run(script, variables) {
      const lines = Object.entries(variables).map(
        ([key, text]) => `${key}='${text.replaceAll("'", "'\\''")}'`,
      );
      return sh([...lines, script].join('\n'));
    },
    read: (path) => sh(`cat ${path}`).catch(() => null),
    async boot() {
      const [program = '', ...argv] = emulatorOf(request, disk);
      const child = spawn(program, argv, { stdio: ['pipe', 'pipe', 'inherit'] });
      emulator = child;
      child.stdin.on('error', () => undefined);
      child.once('exit', () => {
        if (!child.killed)
          console.log(
            `${name} has stopped:\n${readFileSync(join(folder, `${name}.log`), 'utf8').slice(-4_000)}`,
          );
        emulator = undefined;
        for (const end of waiting.values()) end('none', 'it is switched off');
      });
      createInterface(child.stdout).on('line', (line) => {
        const [id, code = '', output = ''] = line.split(' ');
        waiting.get(Number(id))?.(code, Buffer.from(output, 'base64').toString());
      });
      await answerTo(0, SCRIPT_TIMEOUT_MS);
      await sh(
        `hostname ${name}; ln -sfn /run/lock /var/lock; ip address add ${address}/24 dev eth0; ip link set eth0 up`,
      );
    },
    async cutPower() {
      if (emulator?.kill('SIGKILL')) await once(emulator, 'exit');
    },
    freeze: () => void emulator?.kill('SIGSTOP'),
    wake: () => void emulator?.kill('SIGCONT'),
  };
}

/** Boots two small guests with a cable between them. */
export async function bootPair(
  folder: string,
  systems: readonly GuestSystem[],
  driveOptions = '',
): Promise<readonly [Guest, Guest]> {
  const guestOf = (own: number, other: number) =>
    createGuest({
      ...{ folder, name: `g${own}`, memoryMib: 256, address: `10.0.0.${own}`, driveOptions },
      system: systems[(own - 1) % systems.length] ?? assert.fail('no system'),
      network: `dgram,local.type=unix,local.path=${folder}/${own},remote.type=unix,remote.path=${folder}/${other}`,
    });
  const guests = [guestOf(1, 2), guestOf(2, 1)] as const;
  await Promise.all(guests.map((guest) => guest.boot()));
  return guests;
}
