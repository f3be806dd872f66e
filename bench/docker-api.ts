// Docker's API: a list that many tools poll, and Docker's command line with Skep and with Docker Engine.
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { benchDockerCommands } from './docker-api/commands.ts';
import { benchPolledList } from './docker-api/polled-list.ts';
import { inOwnNetwork } from './own-network.ts';

export async function benchDockerApi(): Promise<void> {
  await inOwnNetwork('docker-api', async (folder) => {
    const [list, commands] = [join(folder, 'list'), join(folder, 'commands')];
    await Promise.all([mkdir(list), mkdir(commands)]);
    await benchPolledList(list);
    await benchDockerCommands(commands);
  });
}
