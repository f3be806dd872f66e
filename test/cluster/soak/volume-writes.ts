import { readFile } from 'node:fs/promises';
import { execInHost } from '../../../playground/playground.ts';
import { eventually, requireSkep, skep, type TestCluster } from '../test-cluster.ts';

/**
 * Appends a unique line to the volume in `/data`. If this succeeds, which it may not on a full disk, acknowledges the
 * line in the file `$ACKNOWLEDGED`, which no fault affects.
 */
export const WRITE_LINE =
  'read -r id </proc/sys/kernel/random/uuid && echo "$id" >>/data/lines && echo "$id" >>"$ACKNOWLEDGED"';

/** Returns the lines of a file that tasks append to. It does not exist before their first line. */
export async function readLines(file: string): Promise<readonly string[]> {
  const text = await readFile(file, { encoding: 'utf8', flag: 'a+' });
  return text.split('\n').slice(0, -1);
}

/** Returns the lines that the volume of a host does not contain. */
export async function missingLines(
  cluster: TestCluster,
  host: string,
  volume: string,
  lines: readonly string[],
): Promise<readonly string[]> {
  const file = `/var/lib/skep/volumes/${volume}/data/lines`;
  const { stdout } = await execInHost(cluster.name, host, ['cat', file], { timeoutMs: 60_000 });
  // On a full disk, a part of an unacknowledged line may have been written before a line.
  return lines.filter((line) => !stdout.includes(line));
}

/** Removes volumes from all hosts, with the copies that moves have left. */
export async function removeVolumes(cluster: TestCluster, names: readonly string[]): Promise<void> {
  for (const host of cluster.hosts) {
    for (const name of names) {
      // A volume is in use until its last task has ended.
      await eventually(`the volume ${name} of ${host} is removed`, async () => {
        const { exitCode, stderr } = await skep(cluster, host, 'volume', 'rm', '--force', name);
        // A manager without the volume lists the nodes that have it.
        return exitCode === 0 || stderr.includes('several nodes have') ? '' : stderr;
      });
    }
    const listed = await requireSkep(cluster, host, 'volume', 'ls', '--quiet');
    const copies = listed.split('\n').filter((name) => name.includes('_moved_'));
    if (copies.length > 0) await requireSkep(cluster, host, 'volume', 'rm', ...copies);
  }
}
