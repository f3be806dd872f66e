import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm, rmdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';

import {
  dropRunFolder,
  endChild,
  makeRunFolder,
  startApart,
  untilAnswers,
} from '../../bench/peer-programs.ts';
import { projectRoot } from '../../platform/project.ts';
import { ask } from '../docker-api/docker-client.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';

/** The folder in which `scripts/setup.sh test` installs Debian's packages of the engine. */
const PROGRAMS = join(projectRoot(), 'build', 'docker-clients', 'engine', 'usr');
const START_TIMEOUT_MS = 120_000;
const GROUPS = '/sys/fs/cgroup';

/** Returns the reason to skip comparisons with the engine, or false. */
export function whyNoEngine(): string | false {
  return existsSync(join(PROGRAMS, 'sbin', 'dockerd'))
    ? false
    : 'there is no Docker engine: sh scripts/setup.sh test';
}

export interface RealEngine {
  readonly socketPath: string;
  close(): Promise<void>;
}

async function removeContainers(socketPath: string): Promise<void> {
  const { text } = await ask(socketPath, 'GET', '/containers/json?all=1');
  for (const { Id } of JSON.parse(text)) await ask(socketPath, 'DELETE', `/containers/${Id}?force=1`);
}

/** Removes the empty cgroups of the engine. Those of another running engine cannot be removed. */
async function removeGroups(names: readonly string[]): Promise<void> {
  for (const hierarchy of await readdir(GROUPS)) {
    for (const name of names) await rmdir(join(GROUPS, hierarchy, name)).catch(() => undefined);
  }
}

/** Starts Docker Engine in a separate network namespace, where its firewall rules affect nothing else. */
export async function startRealEngine(): Promise<RealEngine> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-engine-'));
  const group = basename(folder);
  const socketPath = join(folder, 'engine.sock');
  const execRoot = join(folder, 'run');
  makeRunFolder(execRoot);
  const path = `${join(PROGRAMS, 'sbin')}:${join(PROGRAMS, 'bin')}:${process.env.PATH ?? ''}`;
  const engine = startApart(
    [
      ...['env', `PATH=${path}`, 'dockerd', '--host', `unix://${socketPath}`, '--cgroup-parent', `/${group}`],
      ...['--data-root', join(folder, 'data'), '--exec-root', execRoot, '--pidfile', join(folder, 'pid')],
    ],
    join(folder, 'log'),
  );
  const close = closeInAnyCase(async () => {
    await removeContainers(socketPath).catch(() => undefined);
    await endChild(engine);
    dropRunFolder(execRoot);
    await removeGroups([group, 'docker']);
    await rm(folder, { recursive: true, force: true });
  });
  try {
    await untilAnswers(() => ask(socketPath, 'GET', '/_ping'), START_TIMEOUT_MS);
    return { socketPath, close };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
