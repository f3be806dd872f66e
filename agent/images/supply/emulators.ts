import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isSameData } from '../../../lib/same-data.ts';
import type { Clock } from '../../../lib/seams.ts';

const CHECK_PERIOD_MS = 10_000;

/** Architectures by the class, byte order and machine in the header of their programs (elf(5)), in hexadecimal. */
const ELF_ARCHITECTURES: ReadonlyMap<string, string> = new Map([
  ['0101 0300', '386'],
  ['0201 3e00', 'amd64'],
  ['0101 2800', 'arm'],
  ['0201 b700', 'arm64'],
  ['0201 0201', 'loong64'],
  ['0102 0008', 'mips'],
  ['0101 0800', 'mipsle'],
  ['0202 0008', 'mips64'],
  ['0201 0800', 'mips64le'],
  ['0202 0015', 'ppc64'],
  ['0201 1500', 'ppc64le'],
  ['0201 f300', 'riscv64'],
  ['0202 0016', 's390x'],
]);

/** Returns the platforms for which an emulator, such as QEMU or Rosetta, is registered with the kernel. */
export async function emulatedPlatforms(folder = '/proc/sys/fs/binfmt_misc'): Promise<readonly string[]> {
  const read = (name: string) => readFile(join(folder, name), 'utf8').catch(() => '');
  if (!(await read('status')).startsWith('enabled')) return [];
  const names = await readdir(folder).catch(() => []);
  const platforms = (await Promise.all(names.map(read))).flatMap((entry) => {
    const [, layout, machine] = /^enabled\n.*\nmagic 7f454c46(\w{4})\w{24}(\w{4})/s.exec(entry) ?? [];
    const architecture = ELF_ARCHITECTURES.get(`${layout} ${machine}`);
    return architecture === undefined ? [] : `linux/${architecture}`;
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
    follow(onChange) {
      const check = (): void => {
        cancel = clock.schedule(CHECK_PERIOD_MS, check);
        void emulatedPlatforms().then((found) => {
          if (isSameData(found, current)) return;
          current = found;
          onChange();
        });
      };
      let cancel = clock.schedule(CHECK_PERIOD_MS, check);
      return () => cancel();
    },
  };
}
