import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { command, findProgram } from '../command.ts';
import { makeInitramfs } from '../initramfs.ts';
import { findKernel } from '../kernel.ts';

const SOURCES = join(projectRoot(), 'test', 'vm', 'systems');
/** Creating a system takes minutes, so all clones of a user share them. */
const CACHE = join(homedir(), '.cache', 'skep', 'systems');
/** The file is sparse, and only uses the space of its content. */
const DISK_MEBIBYTES = 6 * 1024;
const CREATION_TIMEOUT_MS = 60 * 60_000;
const NEEDED_PROGRAMS = ['qemu-system-x86_64', 'mmdebstrap', 'mke2fs', 'busybox', 'xz'];

/** Complete systems that tests boot, with packages in addition to systemd, AppArmor and nftables. */
export const SYSTEMS = {
  bookworm: { release: 'bookworm', packages: [] },
  trixie: { release: 'trixie', packages: [] },
  firewalls: { release: 'bookworm', packages: ['firewalld', 'ufw'] },
  selinux: { release: 'bookworm', packages: ['selinux-policy-default'], script: 'enforce-selinux.sh' },
  storage: { release: 'bookworm', packages: ['nfs-kernel-server', 'samba'] },
} as const satisfies Readonly<
  Record<string, { release: string; packages: readonly string[]; script?: string }>
>;
export type SystemName = keyof typeof SYSTEMS;

/** A cached system, whose disk is never changed. */
export interface System {
  readonly diskPath: string;
  readonly initramfsPath: string;
  readonly kernelPath: string;
}

/** The reason why this machine cannot boot these systems, or undefined. */
export function whyNoSystems(): string | undefined {
  if (process.platform !== 'linux' || process.arch !== 'x64') return 'needs Linux on x86-64';
  if (process.getuid?.() !== 0) return 'needs root';
  const missing = NEEDED_PROGRAMS.filter((name) => findProgram(name) === undefined);
  if (missing.length === 0) return undefined;
  return `${missing.join(', ')} missing (apt-get install qemu-system-x86 mmdebstrap e2fsprogs busybox-static xz-utils)`;
}

/** The scripts that change the files of a system after `make-system.sh`. */
const scriptOf = (name: SystemName): readonly string[] => {
  const system = SYSTEMS[name];
  return 'script' in system ? [system.script] : [];
};

/** A hash of the definition and scripts of a system, but not of the versions of Debian's packages. */
function fingerprint(name: SystemName): string {
  const hash = createHash('sha256').update(JSON.stringify([SYSTEMS[name], DISK_MEBIBYTES]));
  const inside = readdirSync(join(SOURCES, 'inside')).sort();
  const scripts = ['make-system.sh', ...scriptOf(name)];
  for (const file of [...scripts, ...inside.map((entry) => join('inside', entry))]) {
    hash.update(readFileSync(join(SOURCES, file)));
  }
  return hash.digest('hex').slice(0, 12);
}

function make(name: SystemName, folder: string): void {
  const { release, packages } = SYSTEMS[name];
  // Its mounts end with the namespace, so that the folder can always be removed.
  const argv = ['--mount', 'sh', join(SOURCES, 'make-system.sh'), release, folder, ...packages];
  command('unshare', argv, { timeoutMs: CREATION_TIMEOUT_MS });
  for (const script of scriptOf(name))
    command('unshare', ['--mount', 'sh', join(SOURCES, script), join(folder, 'root')]);
  finish(name, folder);
}

/** Makes the disk, kernel and initramfs from the files in `root`. */
function finish(name: SystemName, folder: string): void {
  const root = join(folder, 'root');
  const kernel = findKernel(root);
  if (kernel === undefined) throw new Error(`the packages of ${SYSTEMS[name].release} contain no kernel`);
  copyFileSync(kernel.imagePath, join(folder, 'kernel'));
  makeInitramfs(folder, root, kernel, findProgram('busybox') ?? 'busybox');
  command('mke2fs', ['-q', '-t', 'ext4', '-d', root, join(folder, 'disk.ext4'), `${DISK_MEBIBYTES}m`]);
  for (const left of ['root', 'initramfs']) rmSync(join(folder, left), { recursive: true });
}

const folderOf = (name: SystemName): string => join(CACHE, `${name}-${fingerprint(name)}`);

/** Returns a system from the user's cache. The first call creates it. */
export function obtainSystem(name: SystemName): System {
  const folder = folderOf(name);
  if (!existsSync(folder)) {
    const temporary = `${folder}.${process.pid}`;
    mkdirSync(temporary, { recursive: true });
    try {
      make(name, temporary);
      // Another clone may have created the same system in the meantime.
      if (!existsSync(folder)) renameSync(temporary, folder);
    } finally {
      rmSync(temporary, { recursive: true, force: true });
    }
  }
  return {
    diskPath: join(folder, 'disk.ext4'),
    initramfsPath: join(folder, 'initramfs.cpio'),
    kernelPath: join(folder, 'kernel'),
  };
}
