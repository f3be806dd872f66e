// The file systems that test hosts keep their data on. They are mounted outside the hosts, so they survive a power-off.

import { readFile, rm, writeFile } from 'node:fs/promises';
import { failedPrecondition } from '../lib/errors.ts';
import { pathExists } from '../platform/files.ts';
import { requireCommand, runCommand } from './command.ts';

export interface DiskConfig {
  /** The size of each host's data file system; absent = a plain folder, or a default size for disks. */
  readonly dataLimitBytes?: number;
  /** True for ext4 in an image file, which can be frozen. Otherwise a limited file system is in memory. */
  readonly hasDisks?: boolean;
}

const DEFAULT_DISK_BYTES = 8 * 1024 ** 3;

/** Returns the mount points at or below a folder, the deepest first. */
async function mountsBelow(folder: string): Promise<readonly string[]> {
  const mountinfo = await readFile('/proc/self/mountinfo', 'utf8');
  const points = mountinfo.split('\n').map((line) => line.split(' ')[4] ?? '');
  return points.filter((point) => point === folder || point.startsWith(`${folder}/`)).reverse();
}

async function isMounted(folder: string): Promise<boolean> {
  return (await mountsBelow(folder)).includes(folder);
}

export async function mountDisk(folder: string, { dataLimitBytes, hasDisks }: DiskConfig): Promise<void> {
  if (await isMounted(folder)) return;
  if (hasDisks === true) {
    const image = `${folder}.img`;
    const size = `${Math.floor((dataLimitBytes ?? DEFAULT_DISK_BYTES) / 1024)}k`;
    if (!(await pathExists(image))) await requireCommand(['mkfs.ext4', '-q', '-m', '0', image, size]);
    await requireCommand(['mount', '-o', 'loop,noinit_itable', image, folder]);
  } else if (dataLimitBytes !== undefined) {
    await requireCommand(['mount', '-t', 'tmpfs', '-o', `mode=755,size=${dataLimitBytes}`, 'tmpfs', folder]);
  }
}

export async function unmountBelow(folder: string): Promise<void> {
  for (const point of await mountsBelow(folder)) await requireCommand(['umount', point]);
}

/** The kernel cannot be asked, so a file beside the folder says so. */
export function isFrozen(folder: string): Promise<boolean> {
  return pathExists(`${folder}.frozen`);
}

/** Makes every write to the disk wait. */
export async function freezeDisk(folder: string): Promise<void> {
  // With any other folder, fsfreeze would freeze the disk of the machine.
  if (!(await pathExists(`${folder}.img`)) || !(await isMounted(folder))) {
    throw failedPrecondition('cannot freeze the disk of this host: it has none of its own', {
      help: 'start the playground with skep playground up --disks',
    });
  }
  if (await isFrozen(folder)) return;
  await writeFile(`${folder}.frozen`, '');
  await requireCommand(['fsfreeze', '--freeze', folder]);
}

/** Thaws the disks at or below a folder. A process that waits for one cannot be killed. */
export async function thawBelow(folder: string): Promise<void> {
  for (const point of await mountsBelow(folder)) {
    if (!(await isFrozen(point))) continue;
    await runCommand(['fsfreeze', '--unfreeze', point]);
    await rm(`${point}.frozen`, { force: true });
  }
}
