import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { ContainerRequest } from '../../../../../agent/containers/executor/executor.ts';
import { connectKeeper } from '../../../../../agent/containers/executor/keeper-client.ts';
import { greet } from '../../../../../agent/containers/executor/keeper-process.ts';
import { projectRoot } from '../../../../../platform/project.ts';
import { skipReason, type TestNode } from '../test-node.ts';

/** Returns why attacks cannot be tested on this machine, or false. */
export const attackSkipReason: string | false =
  skipReason || (existsSync('/usr/bin/gcc') ? false : 'needs gcc');

export const execOptions = { env: ['PATH=/bin'], workdir: '/', user: '', timeoutMs: 30_000 };

/** Returns the layers of an image with an additional layer that `fill` creates. */
export function hostileLayers(node: TestNode, name: string, fill: (layer: string) => void): string[] {
  const layer = join(node.folder, name);
  mkdirSync(layer, { recursive: true });
  fill(layer);
  return [node.layer, layer];
}

/** Compiles the attacking program to `/bin/attacker` in the layer of the node. Call this once per node. */
export function addAttacker(node: TestNode): void {
  const source = join(projectRoot(), 'test/agent/containers/executor/escapes/attacker.c');
  execFileSync('gcc', ['-O1', '-static', '-o', join(node.layer, 'bin/attacker'), source]);
}

/** Returns the process ID of the keeper. */
export async function keeperPid(node: TestNode): Promise<number> {
  const client = await connectKeeper(node.socketPath, { onExit: () => {}, onLost: () => {} });
  const { pid } = await greet(client);
  client.close();
  return pid;
}

/** Returns the upper folder of a container, which contains the changes to its root. */
export function changesOf(node: TestNode, id: string): string {
  return join(node.stateFolder, id, 'upper');
}

/** Starts a container that runs until the test ends it. */
export async function startAttack(
  node: TestNode,
  id: string,
  argv: readonly string[],
  extra: Partial<ContainerRequest> = {},
): Promise<void> {
  await node.executor.start(node.request(id, argv, extra));
}
