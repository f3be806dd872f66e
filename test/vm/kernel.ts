import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { attempt } from './command.ts';
import { aptOptionsOf, type Lacking, obtainPackage } from './packages.ts';

/** Depends on the package with Debian's newest kernel for virtual machines. */
const KERNEL_PACKAGE = 'linux-image-cloud-amd64';
const QUERY_TIMEOUT_MS = 120_000;

/** A kernel from an unpacked package that is not installed. */
export interface Kernel {
  readonly imagePath: string;
  /** Contains lib/modules/<release>. */
  readonly folder: string;
  readonly release: string;
}

/** Finds the kernel in a folder with an unpacked package. */
export function findKernel(folder: string): Kernel | undefined {
  const boot = join(folder, 'boot');
  if (!existsSync(boot)) return undefined;
  const image = readdirSync(boot).find((name) => name.startsWith('vmlinuz-'));
  if (image === undefined) return undefined;
  return { imagePath: join(boot, image), folder, release: image.slice('vmlinuz-'.length) };
}

/** Downloads Debian's cloud kernel to `cache`, by default of the release of this machine. */
export function obtainKernel(cache: string, release?: string): Kernel | Lacking {
  const folderName = release === undefined ? 'kernel' : `kernel-${release}`;
  const known = findKernel(join(cache, folderName));
  if (known !== undefined) return known;
  const options = release === undefined ? [] : aptOptionsOf(cache, release);
  if ('why' in options) return options;
  const query = [...options, 'depends', KERNEL_PACKAGE];
  const depends = attempt('apt-cache', query, { timeoutMs: QUERY_TIMEOUT_MS });
  const name = /Depends: (linux-image-\S+)/.exec(depends ?? '')?.[1];
  if (name === undefined) return { why: `apt knows no ${KERNEL_PACKAGE}` };
  const folder = obtainPackage(cache, folderName, name, options);
  if (typeof folder !== 'string') return folder;
  return findKernel(folder) ?? { why: `${name} contains no kernel` };
}
