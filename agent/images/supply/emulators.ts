import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isSameData } from '../../../lib/same-data.ts';
import type { Clock } from '../../../lib/seams.ts';
import { runPeriodically } from '../../../lib/time/timing.ts';
import { platformOfHeader } from '../store/program-platform.ts';

const CHECK_PERIOD_MS = 10_000;

/** Returns the platforms for which an emulator, such as QEMU or Rosetta, is registered with the kernel. */
export async function emulatedPlatforms(folder = '/proc/sys/fs/binfmt_misc'): Promise<readonly string[]> {
  const read = (name: string) => readFile(join(folder, name), 'utf8').catch(() => '');
  if (!(await read('status')).startsWith('enabled')) return [];
  const names = await readdir(folder).catch(() => []);
  const platforms = (await Promise.all(names.map(read))).flatMap((entry) => {
    const [, magic = ''] = /^enabled\n.*\nmagic (\w+)/s.exec(entry) ?? [];
    return platformOfHeader(Buffer.from(magic, 'hex')) ?? [];
  });
  return [...new Set(platforms)].sort();
}

export interface Emulators {
  current(): readonly string[];
  /** Keeps `current` up to date until the returned function is called. A container may register one at any time. */
  follow(onChange: () => void): () => void;
}

export async function findEmulators(clock: Clock): Promise<Emulators> {
  let current = await emulatedPlatforms();
  return {
    current: () => current,
    follow: (onChange) =>
      runPeriodically(clock, CHECK_PERIOD_MS, async () => {
        const found = await emulatedPlatforms();
        if (isSameData(found, current)) return;
        current = found;
        onChange();
      }),
  };
}
