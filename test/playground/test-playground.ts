import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readHierarchies, subgroupNames } from '../../playground/cgroup.ts';
import { runCommand } from '../../playground/command.ts';
import type { ConfigOptions } from '../../playground/config.ts';
import { CGROUP_ROOT, DATA_ROOT, hostPaths, linkNames, RUN_ROOT } from '../../playground/core/names.ts';
import { down, execInHost, spawnInHost, up } from '../../playground/playground.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';

/** Replaces skepd: records its start, and leaves a child process behind. */
export const PLACEHOLDER = [
  'sh',
  '-c',
  'echo run >> /var/lib/skep/runs; echo {host} > /run/skep/name; sleep 1000 & exec sleep 2000',
];
/** Prints when it listens on port 7000, answers one connection, and ends with its input. */
const SAY_HELLO = `
echo hello | busybox nc -l -p 7000 &
until cat /proc/net/tcp /proc/net/tcp6 | grep -qE ':1B58 [0-9A-F]+:0000 0A'; do sleep 0.05; done
echo ready
cat > /dev/null
kill $! 2> /dev/null
`;
/** The place of the flags after the name in /proc/PID/stat, and one of them (linux/sched.h). */
const FLAGS_FIELD = 6;
const PF_EXITING = 4;
/** The reason to skip tests of playgrounds, or false. */
export const skip = process.getuid?.() === 0 ? false : 'needs root';

/** Returns all traces of a playground on this machine. */
export async function remains(name: string): Promise<readonly string[]> {
  const hierarchies = await readHierarchies();
  const { switchName } = linkNames(name);
  const found: string[] = [];
  for (const root of [DATA_ROOT, RUN_ROOT]) {
    if ((await readdir(root).catch((): string[] => [])).includes(name)) found.push(join(root, name));
  }
  if ((await subgroupNames(hierarchies, CGROUP_ROOT)).includes(name)) found.push('cgroups');
  const network = (await runCommand(['sh', '-c', 'ip -o link show; ip netns list'])).stdout;
  if (network.includes(switchName)) found.push('links or their namespace');
  if ((await readFile('/proc/self/mountinfo', 'utf8')).includes(`/${name}/`)) found.push('mounts');
  // Synchronous, because promises would take longer than reading hundreds of small files.
  const readNow = (path: string) => {
    try {
      return readFileSync(path, 'utf8');
    } catch {
      return '';
    }
  };
  for (const pid of (await readdir('/proc')).filter((entry) => /^\d+$/.test(entry))) {
    if (!readNow(`/proc/${pid}/cgroup`).includes(`/${CGROUP_ROOT}/${name}/`)) continue;
    // A process that exits is listed until it gets a processor once more, and its parent collects it.
    const flags = readNow(`/proc/${pid}/stat`).split(') ').at(-1)?.split(' ')[FLAGS_FIELD];
    if (flags !== undefined && (Number(flags) & PF_EXITING) === 0) found.push(`process ${pid}`);
  }
  return found;
}

/** Runs a playground with one manager and these workers, and checks that it leaves nothing behind. */
export async function withPlayground(
  name: string,
  workers: number,
  use: () => Promise<void>,
  options: ConfigOptions = {},
): Promise<void> {
  const close = closeInAnyCase(() => down(name));
  try {
    await up({ name, isOffline: true, managers: 1, workers, daemon: PLACEHOLDER, ...options });
    await use();
  } finally {
    await close();
  }
  assert.deepEqual(await remains(name), []);
}

/** Returns whether one host can connect to another and gets a response. */
export async function reaches(
  name: string,
  from: string,
  to: string,
  patienceSeconds = 20,
): Promise<boolean> {
  const listener = await spawnInHost(name, to, ['sh', '-c', SAY_HELLO]);
  const closed = once(listener, 'close');
  assert.ok(listener.stdin !== null && listener.stdout !== null);
  await once(listener.stdout, 'data');
  const ask = `busybox nc -w ${patienceSeconds} ${to} 7000 < /dev/null`;
  const answer = await execInHost(name, from, ['sh', '-c', ask]);
  listener.stdin.end();
  await closed;
  return answer.stdout === 'hello\n';
}

/** Returns how often the placeholder was started on a host. */
export async function runsOf(name: string, host: string): Promise<number> {
  const text = await readFile(join(hostPaths(name, host).data, 'runs'), 'utf8').catch(() => '');
  return text.split('\n').length - 1;
}

/** Polls until the condition holds, without a measured timeout. */
export async function eventually(holds: () => Promise<boolean>): Promise<void> {
  for (let attempt = 0; attempt < 2_400; attempt++) {
    if (await holds()) return;
    await new Promise((resolve) => setTimeout(resolve, 25));
  }
  assert.fail('timeout: the condition does not hold');
}
