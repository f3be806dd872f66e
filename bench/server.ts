// The memory of a whole small server: one manager with HAProxy, an open dashboard, and small services with domains.
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { groupProcesses, readHierarchies } from '../playground/cgroup.ts';
import { hostPaths } from '../playground/core/names.ts';
import { execInHost, spawnInHost } from '../playground/playground.ts';
import { measuredProgram } from './measured-programs.ts';
import { isInstalled, untilAnswers } from './peer-programs.ts';
import { BENCH_PLAYGROUND, skepIn, untilRunning, withBenchCluster } from './playground-hosts.ts';
import { makeRootfs, packRootfs } from './rootfs.ts';

const HOST = 'h1';
const SERVICES = Array.from({ length: 20 }, (_, place) => `site${place}`);
const REQUESTS_EACH = 50;
const START_TIMEOUT_MS = 60_000;
/** Long enough to release the temporary memory of starts. */
const SETTLE_MS = 30_000;
const PROGRAMS = {
  skepd: /skepd\/main\.cjs/,
  keeper: /skep-keeper\0--socket/,
  dns: /^skep-dns\0/,
  haproxy: /^haproxy\0/,
};

async function inHost(...argv: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await execInHost(BENCH_PLAYGROUND, HOST, argv);
  if (exitCode !== 0) throw new Error(`${argv.slice(0, 2).join(' ')}: ${stderr}`);
  return stdout;
}

async function deploySites(folder: string): Promise<void> {
  const [rootfs, archive] = [await makeRootfs(folder), join(folder, 'site.tar')];
  await writeFile(join(rootfs, 'etc', 'index.html'), 'hello\n');
  await writeFile(archive, packRootfs(rootfs));
  await skepIn(HOST, ['image', 'import', archive, 'site:1']);
  for (const name of SERVICES) {
    await skepIn(HOST, [
      ...['service', 'create', '--detach', '--no-resolve-image', '--name', name],
      ...['--domain', `${name}.test:8080`, 'site:1', 'busybox', 'httpd', '-f', '-p', '8080', '-h', '/etc'],
    ]);
  }
  for (const name of SERVICES) {
    await untilRunning(name, 1);
    const curl = ['curl', '--silent', '--show-error', '--fail', '--insecure', '--noproxy', '*'];
    const target = ['--resolve', `${name}.test:443:127.0.0.1`, `https://${name}.test/?[1-${REQUESTS_EACH}]`];
    await untilAnswers(() => inHost(...curl, '--fail-early', ...target), START_TIMEOUT_MS);
  }
}

/**
 * Returns the proportional set size of some processes (proc_pid_smaps(5)), as on a machine that runs nothing else: the
 * benchmark and other programs use the same files, so the kernel's own figure would be too low.
 */
async function memoryBytes(pids: readonly number[]): Promise<number> {
  const files = new Map<string, number>();
  let ownKibibytes = 0;
  for (const pid of pids) {
    const text = await readFile(`/proc/${pid}/smaps`, 'utf8');
    for (const mapping of text.split(/^(?=[0-9a-f]+-[0-9a-f]+ )/m)) {
      const [, , offset, device, inode] = mapping.split(/\s+/, 5);
      const field = (name: string) => Number(new RegExp(`^${name}: +(\\d+) kB`, 'm').exec(mapping)?.[1]);
      if (inode === '0') ownKibibytes += field('Pss');
      else {
        const key = `${device} ${inode} ${offset}`;
        ownKibibytes += field('Anonymous');
        files.set(key, Math.max(files.get(key) ?? 0, field('Rss') - field('Anonymous')));
      }
    }
  }
  return [...files.values()].reduce((sum, size) => sum + size, ownKibibytes) * 1_024;
}

async function printMemory(): Promise<void> {
  const pids = await groupProcesses(await readHierarchies(), hostPaths(BENCH_PLAYGROUND, HOST).cgroup);
  const lines = await Promise.all(
    pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')),
  );
  const megabytes = async (of: readonly number[]) => ((await memoryBytes(of)) / 1e6).toFixed(1).padStart(6);
  console.log(`a manager with ${SERVICES.length} web sites and an open dashboard, proportional set size, MB`);
  const all: number[] = [];
  for (const [name, pattern] of Object.entries(PROGRAMS)) {
    const own = pids.filter((_, place) => pattern.test(lines[place] ?? ''));
    if (own.length === 0) throw new Error(`the host has no process of ${name}`);
    console.log(`  ${name.padEnd(9)}${await megabytes(own)}`);
    all.push(...own);
  }
  console.log(`  together ${await megabytes(all)}   goal: 150`);
}

export async function benchServer(): Promise<void> {
  if (!isInstalled('curl')) return console.log('curl is not installed');
  await withBenchCluster(1, 0, async (folder) => {
    await deploySites(folder);
    const link = /http:\S+/.exec(await inHost(measuredProgram('bin/skep'), 'dashboard'))?.[0] ?? '';
    const program = join(import.meta.dirname, 'server', 'open-page.js');
    const page = await spawnInHost(BENCH_PLAYGROUND, HOST, [process.execPath, program, link]);
    try {
      page.stderr?.pipe(process.stderr);
      await once(page.stdout ?? page, 'data', { signal: AbortSignal.timeout(START_TIMEOUT_MS) });
      await sleep(SETTLE_MS);
      if (page.exitCode !== null) throw new Error('the page lost its connection');
      await printMemory();
    } finally {
      page.stdin?.end();
    }
  });
}
