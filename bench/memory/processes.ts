import { readdir, readFile } from 'node:fs/promises';

const TICKS_PER_SECOND = 100;

/** Returns the resident memory of a process in bytes, or 0 if it has ended (proc_pid_smaps_rollup(5)). */
export async function residentBytes(pid: number): Promise<number> {
  const text = await readFile(`/proc/${pid}/smaps_rollup`, 'utf8').catch(() => '');
  return Number(/^Rss:\s+(\d+) kB$/m.exec(text)?.[1] ?? 0) * 1024;
}

/** Returns the IDs of the child processes of a process (proc_pid_task_children(5)). */
export async function findChildren(pid: number): Promise<readonly number[]> {
  const tasks = await readdir(`/proc/${pid}/task`).catch(() => []);
  const lists = await Promise.all(
    tasks.map((task) => readFile(`/proc/${pid}/task/${task}/children`, 'utf8').catch(() => '')),
  );
  return lists.flatMap((list) => list.split(' ').filter((word) => word !== '')).map(Number);
}

/** Finds processes whose command line contains all of these words. */
export async function findProcesses(words: readonly string[]): Promise<readonly number[]> {
  const found: number[] = [];
  for (const name of await readdir('/proc')) {
    if (!/^\d+$/.test(name) || Number(name) === process.pid) continue;
    const commandLine = await readFile(`/proc/${name}/cmdline`, 'utf8').catch(() => '');
    if (words.every((word) => commandLine.includes(word))) found.push(Number(name));
  }
  return found;
}

/** Finds the only process whose command line contains all of these words. */
export async function findProcess(words: readonly string[]): Promise<number> {
  const [pid, ...others] = await findProcesses(words);
  if (pid === undefined || others.length > 0)
    throw new Error(`not exactly one process of ${words.join(' ')}`);
  return pid;
}

/** The processor time of a process, and of its child processes that have ended, in seconds. */
export interface ProcessorTime {
  readonly own: number;
  readonly children: number;
}

export async function processorTimeOf(pid: number): Promise<ProcessorTime> {
  const text = await readFile(`/proc/${pid}/stat`, 'utf8');
  const numbers = (text.split(') ')[1] ?? '').split(' ').map(Number);
  // Fields 14 to 17 of proc_pid_stat(5). The first field after the name is field 3.
  const [user = 0, system = 0, childUser = 0, childSystem = 0] = numbers.slice(11, 15);
  return { own: (user + system) / TICKS_PER_SECOND, children: (childUser + childSystem) / TICKS_PER_SECOND };
}
