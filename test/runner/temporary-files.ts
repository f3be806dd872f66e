import { chmod, mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';

const PREFIX = 'skep-tests-';

/** Returns the command lines and environments of all processes. */
async function describeProcesses(): Promise<readonly string[]> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  const texts = pids.flatMap((pid) =>
    ['cmdline', 'environ'].map((name) => readFile(join('/proc', pid, name), 'latin1').catch(() => '')),
  );
  return Promise.all(texts);
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/** Removes a folder, unless something is mounted in it, which could be a folder of this machine. */
async function removeFolder(folder: string): Promise<void> {
  const mounts = await readFile('/proc/self/mountinfo', 'utf8');
  if (!mounts.includes(`${folder}/`)) await rm(folder, { recursive: true, force: true, maxRetries: 5 });
}

/** Removes the folders of killed runs that no process uses. */
async function removeLeftFolders(parent: string): Promise<void> {
  const names = (await readdir(parent)).filter((name) => name.startsWith(PREFIX));
  const left = names.filter((name) => !isAlive(Number(name.slice(PREFIX.length))));
  if (left.length === 0) return;
  const processes = await describeProcesses();
  for (const folder of left.map((name) => join(parent, name))) {
    if (!processes.some((text) => text.includes(folder))) await removeFolder(folder);
  }
}

export interface TemporaryFolder {
  readonly folder: string;
  /** Removes the folder, and returns the names of remaining files. */
  remove(): Promise<readonly string[]>;
}

/** Creates the folder for temporary files of this run, and removes those of killed runs. */
export async function makeTemporaryFolder(parent: string): Promise<TemporaryFolder> {
  await removeLeftFolders(parent);
  const folder = join(parent, `${PREFIX}${process.pid}`);
  await mkdir(folder, { recursive: true });
  // Some tests run programs as other users.
  await chmod(folder, 0o1777);
  return {
    folder,
    remove: async () => {
      const left = await readdir(folder);
      await removeFolder(folder);
      return left;
    },
  };
}
