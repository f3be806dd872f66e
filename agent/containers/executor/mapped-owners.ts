import { chmod, chown, stat } from 'node:fs/promises';
import { outsideId } from './core/user-namespace-plan.ts';
import type { ContainerBind, IdMap } from './executor.ts';

const PERMISSION_BITS = 0o7777;

export async function chownToMappedIds(
  files: readonly ContainerBind[],
  { users, groups }: IdMap,
): Promise<void> {
  for (const { source } of files) {
    const { uid, gid, mode } = await stat(source);
    await chown(source, outsideId(users, uid) ?? uid, outsideId(groups, gid) ?? gid);
    // Restore the mode, because chown clears the set-user-ID and set-group-ID bits.
    await chmod(source, mode & PERMISSION_BITS);
  }
}
