// The duration of containers: with the executor, runc, crun and a minimal C program, then over the APIs of Skep and
// Docker Engine.
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { inOwnNetwork } from './own-network.ts';
import { isInstalled } from './peer-programs.ts';
import { benchCalls } from './start/calls.ts';
import { benchExecutor } from './start/executor.ts';
import { compareWithMinimalContainer } from './start/minimal-container.ts';

const HYBRID_MOUNT = '/sys/fs/cgroup/unified';

export async function benchStart(): Promise<void> {
  await inOwnNetwork('start', async (folder) => {
    // crun 1.8 refuses cgroups v1 with v2 beside them. The mounts are those of this process only.
    if (isInstalled('crun') && existsSync(`${HYBRID_MOUNT}/cgroup.procs`))
      execFileSync('umount', [HYBRID_MOUNT]);
    const [executor, plain, calls] = [join(folder, 'executor'), join(folder, 'plain'), join(folder, 'calls')];
    await Promise.all([mkdir(executor), mkdir(plain), mkdir(calls)]);
    await benchExecutor(executor);
    await compareWithMinimalContainer(plain);
    await benchCalls(calls);
  });
}
