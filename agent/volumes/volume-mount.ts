import { lookup } from 'node:dns/promises';
import { readFile, realpath, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { SkepError } from '../../lib/errors.ts';
import { volumeMountOf } from '../../lib/validation/volume-driver.ts';
import { nullIfMissing } from '../../platform/files.ts';
import { type ProgramResult, runUntilExit } from '../../platform/run-program.ts';

/** A server that does not answer within this time fails the start of the container. */
const MOUNT_TIMEOUT_MS = 30_000;
const UNMOUNT_TIMEOUT_MS = 10_000;

/** Escapes a field of a mount table, fstab(5). */
export function escapeField(text: string): string {
  return text.replace(/[\s\\#]/g, (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`);
}

export async function isMountPoint(path: string): Promise<boolean> {
  // The mount table lists resolved paths. Resolve only the parent, because an unresponsive server would block access to
  // the folder itself.
  const parent = await nullIfMissing(realpath(dirname(path)));
  if (parent === null) return false;
  const table = await readFile('/proc/self/mountinfo', 'utf8');
  const field = escapeField(join(parent, basename(path)));
  return table.split('\n').some((line) => line.split(' ')[4] === field);
}

async function addressOf(volume: string, host: string): Promise<string> {
  try {
    return (await lookup(host)).address;
  } catch (cause) {
    throw new SkepError('UNAVAILABLE', `volume ${volume}: the server ${host} was not found`, {
      help: 'check the name of the server and the DNS settings of this node',
      cause,
    });
  }
}

/**
 * Mounts a volume's storage on a folder. The options may contain a password, so they are passed in the file `table`,
 * which only root can read. The caller removes the file. Throws UNAVAILABLE when the server does not answer in time.
 */
export async function mountVolume(
  volume: string,
  options: Readonly<Record<string, string>>,
  folder: string,
  table: string,
): Promise<void> {
  const { type, device, options: mountOptions, address } = volumeMountOf(options);
  const allOptions = [...mountOptions];
  if (address !== undefined) allOptions.push(`${address.option}=${await addressOf(volume, address.host)}`);
  const line = [device, folder, type, allOptions.join(',') || 'defaults', '0', '0']
    .map(escapeField)
    .join(' ');
  await writeFile(table, `${line}\n`, { mode: 0o600 });
  // The kernel gets the options as they are: programs such as mount.nfs may not be installed.
  const command = ['--internal-only', '--no-canonicalize', '--fstab', table, folder];
  const end = await runUntilExit('mount', command, { timeoutMs: MOUNT_TIMEOUT_MS });
  if (end.code === 0) return;
  const where = address === undefined ? device : `${address.host} (${device})`;
  if (end.signal !== null) {
    throw new SkepError(
      'UNAVAILABLE',
      `volume ${volume}: ${where} did not answer within ${MOUNT_TIMEOUT_MS / 1_000} s`,
    );
  }
  throw new SkepError('FAILED_PRECONDITION', `volume ${volume}: cannot mount ${where}: ${reasonOf(end)}`, {
    help:
      address === undefined
        ? `check the options of the volume, and that the kernel supports ${type}`
        : `check the options of the volume, and that the server exports ${device} to this node`,
  });
}

/** Mounts a folder, with what is mounted below it, on the folder of a volume. */
export async function bindFolder(volume: string, source: string, folder: string): Promise<void> {
  const end = await runUntilExit('mount', ['--rbind', '--make-rprivate', '--', source, folder], {
    timeoutMs: MOUNT_TIMEOUT_MS,
  });
  if (end.code === 0) return;
  throw new SkepError('FAILED_PRECONDITION', `volume ${volume}: cannot mount ${source}: ${reasonOf(end)}`);
}

function reasonOf({ stderr }: ProgramResult): string {
  return (stderr.trim().split('\n')[0] ?? '').replace(/^mount: (?:\S+: )?/, '');
}

/** Unmounts a volume's storage if it is mounted. Containers that still use it keep their own mount. */
export async function unmountVolume(folder: string): Promise<void> {
  while (await isMountPoint(folder)) {
    const end = await runUntilExit('umount', ['--lazy', '--no-canonicalize', folder], {
      timeoutMs: UNMOUNT_TIMEOUT_MS,
    });
    if (end.code !== 0) throw new SkepError('INTERNAL', `cannot unmount ${folder}: ${end.stderr.trim()}`);
  }
}
