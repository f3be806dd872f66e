import { chmodSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { command } from './command.ts';
import type { Kernel } from './kernel.ts';

/** Drivers that the machine needs to mount its disk. */
const DISK_DRIVERS = ['virtio_pci', 'virtio_blk'];

/**
 * Lists the module files of drivers in the order to load them. `dependencies` and `builtin` are the texts of modules.dep
 * and modules.builtin, which names the drivers that need no file.
 */
export function loadOrder(
  dependencies: string,
  builtin: string,
  drivers: readonly string[],
): readonly string[] {
  const lines = dependencies.split('\n').map((line) => line.split(':'));
  const order: string[] = [];
  for (const driver of drivers) {
    const [file, needed = ''] =
      lines.find(([path = '']) => basename(path).replace(/\.xz$/, '') === `${driver}.ko`) ?? [];
    if (file === undefined && new RegExp(`/${driver}\\.ko$`, 'm').test(builtin)) continue;
    if (file === undefined) throw new Error(`the kernel has no module ${driver}`);
    const needs = needed.trim() === '' ? [] : needed.trim().split(' ').reverse();
    for (const path of [...needs, file]) if (!order.includes(path)) order.push(path);
  }
  return order;
}

/**
 * Makes an initramfs that mounts the disk and starts its init. `root` contains the modules of the kernel, and `busybox`
 * must be static.
 */
export function makeInitramfs(folder: string, root: string, kernel: Kernel, busybox: string): string {
  const stage = join(folder, 'initramfs');
  for (const name of ['bin', 'modules', 'proc', 'sys', 'dev', 'root'])
    mkdirSync(join(stage, name), { recursive: true });
  copyFileSync(busybox, join(stage, 'bin/busybox'));
  chmodSync(join(stage, 'bin/busybox'), 0o755);
  const modules = join(root, 'usr/lib/modules', kernel.release);
  const [dependencies = '', builtin = ''] = ['modules.dep', 'modules.builtin'].map((name) =>
    readFileSync(join(modules, name), 'utf8'),
  );
  const order = loadOrder(dependencies, builtin, DISK_DRIVERS);
  for (const path of order) copyFileSync(join(modules, path), join(stage, 'modules', basename(path)));
  // Newer releases of Debian compress modules.
  command('sh', [
    '-c',
    'for file in "$0"/*.xz; do [ ! -e "$file" ] || xz -d "$file"; done',
    join(stage, 'modules'),
  ]);
  const script = [
    '#!/bin/busybox sh',
    'export PATH=/bin; /bin/busybox --install -s /bin',
    'mount -t devtmpfs dev /dev',
    ...order.map((path) => `insmod /modules/${basename(path, '.xz')}`),
    'while [ ! -e /dev/vda ]; do sleep 0.1; done',
    'mount -t ext4 /dev/vda /root && exec switch_root /root /sbin/init',
    '',
  ];
  writeFileSync(join(stage, 'init'), script.join('\n'), { mode: 0o755 });
  const path = join(folder, 'initramfs.cpio');
  command('sh', ['-c', 'find . | busybox cpio -o -H newc > "$1"', 'sh', path], { cwd: stage });
  return path;
}
