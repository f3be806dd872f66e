import { readdir, stat } from 'node:fs/promises';

const PROCESSORS = '/sys/devices/system/cpu';

/** Returns the CPU thermal paths to mask, because they reveal other containers' activity (GHSA-6fw5-f8r9-fgfm). */
export async function thermalPaths(): Promise<readonly string[]> {
  const names = await readdir(PROCESSORS).catch(() => []);
  const paths = names
    .filter((name) => /^cpu\d+$/.test(name))
    .map((name) => `${PROCESSORS}/${name}/thermal_throttle`);
  const states = await Promise.all(paths.map((path) => stat(path).catch(() => null)));
  return paths.filter((_, index) => states[index] !== null);
}
