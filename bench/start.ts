// The duration of containers: with the executor, runc and a minimal C program, then over the APIs of Skep and Docker Engine.
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { inOwnNetwork } from './own-network.ts';
import { benchCalls } from './start/calls.ts';
import { benchExecutor } from './start/executor.ts';
import { compareWithMinimalContainer } from './start/minimal-container.ts';

export async function benchStart(): Promise<void> {
  await inOwnNetwork('start', async (folder) => {
    const [executor, plain, calls] = [join(folder, 'executor'), join(folder, 'plain'), join(folder, 'calls')];
    await Promise.all([mkdir(executor), mkdir(plain), mkdir(calls)]);
    await benchExecutor(executor);
    await compareWithMinimalContainer(plain);
    await benchCalls(calls);
  });
}
