import { mkdir, readdir, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { tryOr } from '../../../lib/errors.ts';
import type { WatchedCommand } from './backup-programs.ts';
import {
  type CommandProcess,
  type ProcessEntry,
  parseProcess,
  processesOfCommand,
} from './core/command-tree.ts';

/** How often to look for processes that were started during the previous look. */
const MAX_SEARCHES = 10;

/** Returns undefined for a process that has ended. */
async function readProcess(pid: number): Promise<ProcessEntry | undefined> {
  try {
    return parseProcess(
      pid,
      await readFile(`/proc/${pid}/stat`, 'utf8'),
      await readlink(`/proc/${pid}/ns/mnt`),
    );
  } catch {
    return undefined;
  }
}

async function allProcesses(): Promise<readonly ProcessEntry[]> {
  const all: ProcessEntry[] = [];
  for (const name of await readdir('/proc')) {
    const entry = /^\d+$/.test(name) ? await readProcess(Number(name)) : undefined;
    if (entry !== undefined) all.push(entry);
  }
  return all;
}

/** Stops all processes before it kills them, so that none loses its parent or goes on to its next step. */
async function killCommand(command: CommandProcess): Promise<void> {
  const stopped = new Set<number>();
  for (let search = 0; search < MAX_SEARCHES; search++) {
    const fresh = processesOfCommand(await allProcesses(), command).filter((pid) => !stopped.has(pid));
    if (fresh.length === 0) break;
    for (const pid of fresh) {
      stopped.add(pid);
      tryOr(() => process.kill(pid, 'SIGSTOP'), false);
    }
  }
  for (const pid of stopped) tryOr(() => process.kill(pid, 'SIGKILL'), false);
}

/** Records a command in `folder`, which must not outlast a reboot. */
export async function watchCommand(folder: string, pid: number): Promise<WatchedCommand> {
  const command = await readProcess(pid);
  const file = join(folder, String(pid));
  if (command !== undefined) {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    await writeFile(file, `${command.startTime} ${command.namespace}`);
  }
  const forget = () => rm(file, { force: true });
  return {
    forget,
    async kill() {
      if (command !== undefined) await killCommand(command);
      await forget();
    },
  };
}

/** Kills the commands that a killed daemon has left running. */
export async function killLeftoverCommands(folder: string): Promise<void> {
  for (const name of await readdir(folder).catch(() => [])) {
    const [startTime = '', namespace = ''] = (await readFile(join(folder, name), 'utf8')).split(' ');
    await killCommand({ pid: Number(name), startTime, namespace });
  }
}
