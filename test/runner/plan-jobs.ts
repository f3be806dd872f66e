import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { inOrder, type Job, spread } from './schedule.ts';
import { hasHooks, purityOfFiles } from './shared-process.ts';
import type { Times } from './times.ts';

/** The assumed duration of a file without a time. */
const UNKNOWN_SECONDS = 1;
/** The assumed duration if the file shares a process. */
const UNKNOWN_SHARED_SECONDS = 0.2;

/** Folders with tests that start clusters, except for `package/`, which briefly starts one host. */
const CLUSTER_FOLDERS = ['cluster/', 'playground/', 'trials/cases/', 'vm/'];

/**
 * Folders whose tests share processes although they use sockets and files. They run command lines with a simulated
 * daemon, and loading the command line takes longer than most of these tests.
 */
const SHARING_FOLDERS = ['cli/commands/', 'cli/reference/', 'cli/registry/', 'cli/released/'];

/** Files up to this duration share processes, because the start of a process would take longer. */
const SHORT_SECONDS = 3;
/** The maximum duration of a shared process. */
const SHARED_PROCESS_SECONDS = 60;

/** Tests that other processes would disturb. Each needs a reason. */
const ALONE: ReadonlySet<string> = new Set([
  // It would leave the others no processor time.
  'cluster/many-nodes/thirty.test.js',
  // These count failed requests, and a host without processor time looks like a lost one.
  'cluster/upgrade/all-features.test.js',
  'trials/cases/canary.test.js',
  'trials/cases/soak.test.js',
]);

function sharedSeconds(times: Times, file: string): number {
  return times.get(file) ?? UNKNOWN_SHARED_SECONDS;
}

/** Creates a module that imports test files. node:test reports the file of each test. */
async function sharedJob(folder: string, name: string, files: readonly string[], times: Times): Promise<Job> {
  const entry = join(folder, 'together', `${name}.js`);
  await mkdir(join(folder, 'together'), { recursive: true });
  await writeFile(entry, files.map((file) => `import '../${file}';\n`).join(''));
  const expectedSeconds = files.reduce((sum, file) => sum + sharedSeconds(times, file), 0);
  return { entry, files, expectedSeconds, isCluster: false, alone: false };
}

/** Distributes the test files of a folder over processes. Most short files share a few of them. */
export async function planJobs(
  folder: string,
  files: readonly string[],
  times: Times,
  processors: number,
): Promise<readonly Job[]> {
  const onlyComputes = purityOfFiles();
  const isCluster = (file: string) => CLUSTER_FOLDERS.some((start) => file.startsWith(start));
  const isShort = (file: string) =>
    (times.get(file) ?? Number.POSITIVE_INFINITY) <= SHORT_SECONDS && !isCluster(file);
  const sharing = files.filter(
    (file) =>
      SHARING_FOLDERS.some((start) => file.startsWith(start)) ||
      onlyComputes(join(folder, file)) ||
      (isShort(file) && !hasHooks(join(folder, file))),
  );
  const shared = new Set(sharing.length > 1 ? sharing : []);
  const expectedSeconds = [...shared].reduce((sum, file) => sum + sharedSeconds(times, file), 0);
  const lists = spread(
    [...shared],
    Math.max(processors, Math.ceil(expectedSeconds / SHARED_PROCESS_SECONDS)),
    (file) => sharedSeconds(times, file),
  );
  return inOrder([
    ...(await Promise.all(lists.map((list, index) => sharedJob(folder, String(index + 1), list, times)))),
    ...files
      .filter((file) => !shared.has(file))
      .map((file) => ({
        entry: join(folder, file),
        files: [file],
        expectedSeconds: times.get(file) ?? UNKNOWN_SECONDS,
        isCluster: isCluster(file),
        alone: ALONE.has(file),
      })),
  ]);
}
