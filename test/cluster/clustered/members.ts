import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../../../platform/project.ts';
import { requireCommand } from '../../../playground/command.ts';
import { execInHost } from '../../../playground/playground.ts';
import { awaitUp, eventually, pause, requireSkep, type TestCluster } from '../test-cluster.ts';
import { PASSWORD, type Program } from './programs.ts';

const EXAMPLES = join(projectRoot(), 'cluster-examples', 'clustered');
const SLOTS = [1, 2, 3];
const COMMAND_TIMEOUT_MS = 900_000;
const WRITE_EVERY_MS = 500;

export type Members = ReturnType<typeof membersOf>;

/** The stack `db` with a program and a client, as the manager h1 sees it. */
export function membersOf(cluster: TestCluster, program: Program) {
  const names = [program.name, ...program.needs];
  const clientFile = join(cluster.folder, 'client.yml');
  const files = [...names.map((name) => join(EXAMPLES, `${name}.yml`)), clientFile];

  /** Runs a line of the shell in the folder of the cluster. */
  async function run(line: string): Promise<string> {
    const argv = ['sh', '-ec', `cd "$0"\n${line}`, cluster.folder];
    const options = { environment: { PASSWORD }, timeoutMs: COMMAND_TIMEOUT_MS };
    const { exitCode, stdout, stderr } = await execInHost(cluster.name, 'h1', argv, options);
    assert.equal(exitCode, 0, `${line}\n${stdout}${stderr}`);
    return stdout;
  }

  return {
    ...{ cluster, program, run },
    service: `db_${program.name}`,
    all: names.flatMap((name) =>
      SLOTS.map((slot) => ({ task: `db_${name}.${slot}`, volume: `db_${name}-data-${slot}` })),
    ),
    exec: (task: string, script: string, argument = 'sh') =>
      requireSkep(cluster, 'h1', 'exec', task, 'timeout', '30', 'sh', '-ec', script, argument),
    deploy: () => run(`skep stack deploy ${files.map((file) => `-c '${file}'`).join(' ')} db`),
    async awaitUp(): Promise<void> {
      for (const name of names) await awaitUp(cluster, `db_${name}`, SLOTS.length);
    },
    async install(): Promise<void> {
      for (const name of names) {
        await requireCommand([join(EXAMPLES, 'build-rootfs.sh'), name, join(cluster.folder, `${name}.tar`)], {
          timeoutMs: COMMAND_TIMEOUT_MS,
        });
        await run(`skep image import ${name}.tar localhost/${name}:1; rm ${name}.tar`);
      }
      const client = {
        image: `localhost/${program.name}:1`,
        command: 'sleep 1d',
        init: true,
        networks: ['members'],
      };
      await writeFile(clientFile, JSON.stringify({ services: { client } }));
    },
  };
}

/** Writes values during `work`, and adds those to `acknowledged` that the cluster has confirmed. */
export async function whileWriting(
  { exec, program }: Members,
  acknowledged: string[],
  work: () => Promise<unknown>,
): Promise<void> {
  const write = async (): Promise<string> => {
    const value = `value${process.hrtime.bigint()}`;
    await exec('db_client', program.write, value);
    acknowledged.push(value);
    return '';
  };
  let isOver = false;
  const writing = (async () => {
    while (!isOver) await Promise.allSettled([write(), pause(WRITE_EVERY_MS)]);
  })();
  try {
    await work();
  } finally {
    isOver = true;
    await writing;
  }
  await eventually('the cluster accepts a write', write);
}

/** Leaves the name of a member in its empty folder. Replication would hide that it got another folder later. */
export async function markFolder({ exec }: Members, task: string): Promise<void> {
  await exec(task, 'test ! -e /data/owner; echo "$0" >/data/owner', task);
}

export async function checkMembers(
  { all, exec, program, service }: Members,
  acknowledged: readonly string[],
): Promise<void> {
  await eventually('the members are one cluster, each with its own folder and all values', async () => {
    const identities = new Set<string>();
    const contents = new Set<string>();
    for (const slot of SLOTS) {
      const task = `${service}.${slot}`;
      identities.add(await exec(task, program.identify));
      const values = new Set((await exec(task, program.read)).match(/value\d+/g));
      contents.add([...values].sort().join());
      const lost = acknowledged.filter((value) => !values.has(value));
      if (lost.length > 0) return `${task} lacks ${lost.length} of ${acknowledged.length} values`;
    }
    if (contents.size > 1) return 'the members have different values';
    for (const { task } of all) assert.equal(await exec(task, 'cat /data/owner'), `${task}\n`);
    return identities.size === 1 ? '' : [...identities].join(' is not ');
  });
}
