// Scaling with Nomad and with Skep. The tasks of Nomad get no network, so it does less.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, openSync } from 'node:fs';
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { readHierarchies, removeGroups } from '../../playground/cgroup.ts';
import { untilAnswers } from '../peer-programs.ts';
import { median, summarize, timed } from '../statistics.ts';
import { type Peer, untilCount, untilEmpty } from './peer.ts';

const [FIRST_REPLICAS, REPLICAS] = [30, 90];
const AGENTS = [1, 2, 3];
const SERVICE = 'scaling';
const START_TIMEOUT_MS = 60_000;
/** A list of all allocations is expensive, and Nomad needs many seconds. */
const POLL_MS = 200;
const PORTS = { http: 4_700, rpc: 4_710, serf: 4_720 };
/** With cgroups v1 and v2. */
const CGROUPS = ['nomad', 'nomad.slice'];
const CLOUDS = ['aws', 'azure', 'digitalocean', 'gce'];

/** The first agent is also the server. All other settings that affect speed have their defaults. */
function settingsOf(folder: string, number: number) {
  return {
    name: `agent${number}`,
    data_dir: join(folder, `data${number}`),
    bind_addr: '127.0.0.1',
    disable_update_check: true,
    advertise: { http: '127.0.0.1', rpc: '127.0.0.1', serf: '127.0.0.1' },
    ports: Object.fromEntries(Object.entries(PORTS).map(([name, port]) => [name, port + number])),
    consul: { auto_advertise: false, server_auto_join: false, client_auto_join: false },
    server: { enabled: number === 1, bootstrap_expect: 1 },
    client: {
      enabled: true,
      servers: [`127.0.0.1:${PORTS.rpc + 1}`],
      network_interface: 'lo',
      cpu_total_compute: 100_000,
      gc_max_allocs: 10_000,
      chroot_env: { [join(folder, 'bin')]: '/bin' },
      options: { 'fingerprint.denylist': CLOUDS.map((cloud) => `env_${cloud}`).join() },
    },
  };
}

function jobOf(replicas: number) {
  const task = {
    ...{ Name: 'sleep', Driver: 'exec', Config: { command: '/bin/busybox', args: ['sleep', '100000'] } },
    ...{
      Resources: { CPU: 10, MemoryMB: 32 },
      LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
      KillTimeout: 1e9,
    },
  };
  // biome-ignore lint/suspicious/noTemplateCurlyInString: a variable of Nomad
  const spread = { Attribute: '${node.unique.name}', Weight: 100 };
  const group = {
    Name: 'all',
    Count: replicas,
    Spreads: [spread],
    EphemeralDisk: { SizeMB: 10 },
    Tasks: [task],
  };
  return { Job: { ID: SERVICE, TaskGroups: [group] } };
}

/** Starts the agents in new namespaces, which have only a loopback device and end with their first process. */
async function startNomad(folder: string) {
  const hierarchies = await readHierarchies();
  const hasGroups = hierarchies.some(({ mountPoint }) =>
    CGROUPS.some((name) => existsSync(join(mountPoint, name))),
  );
  if (hasGroups)
    throw new Error('another Nomad has control groups on this machine, which the agents would clean up');
  await mkdir(join(folder, 'bin'), { recursive: true });
  await copyFile('/bin/busybox', join(folder, 'bin', 'busybox'));
  for (const number of AGENTS)
    await writeFile(join(folder, `${number}.json`), JSON.stringify(settingsOf(folder, number)));
  const script = `ip link set lo up; ${AGENTS.map((number) => `nomad agent -config ${number}.json &`).join(' ')} wait`;
  const namespaces = ['--net', '--mount', '--pid', '--mount-proc', '--kill-child'];
  const logPath = join(folder, 'nomad.log');
  const log = openSync(logPath, 'a');
  const child = spawn('unshare', [...namespaces, 'sh', '-c', script], {
    cwd: folder,
    stdio: ['ignore', log, log],
  });
  const ended = once(child, 'exit');
  const call = async (path: string, body?: object): Promise<readonly Readonly<Record<string, string>>[]> => {
    // Until the namespace exists, a request would go to this machine.
    if (!(await readFile(logPath, 'utf8')).includes('Nomad agent started')) throw new Error(`see ${logPath}`);
    const data = body === undefined ? [] : ['--data', JSON.stringify(body)];
    const curl = [
      'curl',
      '-sS',
      '--fail',
      '--noproxy',
      '*',
      ...data,
      `http://127.0.0.1:${PORTS.http + 1}/v1/${path}`,
    ];
    const words = ['-t', String(child.pid), '-n', ...curl];
    return JSON.parse((await promisify(execFile)('nsenter', words, { maxBuffer: 1e8 })).stdout);
  };
  const count = async (path: string, field: string, value: string) =>
    (await call(path)).filter((item) => item[field] === value).length;
  return {
    async untilReady(): Promise<void> {
      await untilAnswers(() => call('nodes'), START_TIMEOUT_MS);
      await untilCount('ready agents', AGENTS.length, () => count('nodes', 'Status', 'ready'), POLL_MS);
    },
    async scale(replicas: number): Promise<void> {
      await call('jobs', jobOf(replicas));
      const isReached = async () =>
        Number((await count('allocations?task_states=false', 'ClientStatus', 'running')) === replicas);
      await untilCount(`${replicas} tasks of Nomad`, 1, isReached, POLL_MS);
    },
    async close(): Promise<void> {
      child.kill('SIGKILL');
      await ended;
      // The kernel needs a moment to end the processes of the namespace.
      for (const name of CGROUPS) await untilAnswers(() => removeGroups(hierarchies, name), START_TIMEOUT_MS);
    },
  };
}

async function scaleSkep(skep: Peer): Promise<number> {
  await skep.run(
    ...['service', 'create', '--detach', '--name', SERVICE, '--replicas', String(FIRST_REPLICAS)],
    ...['--network', 'bench', '--stop-grace-period', '1s', skep.images[0], 'sleep', '100000'],
  );
  await untilCount('running tasks', FIRST_REPLICAS, () => skep.running(SERVICE));
  const durationMs = await timed(async () => {
    await skep.run('service', 'scale', '--detach', `${SERVICE}=${REPLICAS}`);
    await untilCount('running tasks', REPLICAS, () => skep.running(SERVICE));
  });
  await skep.run('service', 'rm', SERVICE);
  await untilEmpty(skep);
  return durationMs;
}

export async function compareWithNomad(skep: Peer, rounds: number, folder: string): Promise<void> {
  const [skepMs, nomadMs]: [number[], number[]] = [[], []];
  await skep.run('network', 'create', '--driver', 'overlay', 'bench');
  const nomad = await startNomad(join(folder, 'nomad'));
  try {
    await nomad.untilReady();
    for (let round = 0; round < rounds; round++) {
      skepMs.push(await scaleSkep(skep));
      await nomad.scale(FIRST_REPLICAS);
      nomadMs.push(await timed(() => nomad.scale(REPLICAS)));
      await nomad.scale(0);
    }
  } finally {
    await nomad.close();
  }
  console.log(`${FIRST_REPLICAS} replicas are scaled to ${REPLICAS}, ${rounds} alternating rounds, ms`);
  console.log(`  skep   ${summarize(skepMs, 0)}`);
  console.log(`  nomad  ${summarize(nomadMs, 0)}`);
  console.log(`  ratio ${(median(skepMs) / median(nomadMs)).toFixed(3)}`);
}
