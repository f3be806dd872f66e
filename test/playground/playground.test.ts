import assert from 'node:assert/strict';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { createGroups, groupProcesses, readHierarchies, subgroupNames } from '../../playground/cgroup.ts';
import { runCommand } from '../../playground/command.ts';
import { CGROUP_ROOT, DATA_ROOT, hostPaths, RUN_ROOT } from '../../playground/core/names.ts';
import * as playground from '../../playground/playground.ts';
import {
  eventually,
  PLACEHOLDER,
  reaches,
  remains,
  runsOf,
  skip,
  withPlayground,
} from './test-playground.ts';

describe('a playground', { skip }, () => {
  it('isolates the network, mounts, processes and cgroups of its hosts', async () => {
    const name = `test-a-${process.pid}`;
    await withPlayground(name, 1, async () => {
      const state = await playground.status(name);
      assert.deepEqual(
        state.hosts.map(({ host, role, state: power }) => [host, role, power]),
        [
          ['h1', 'manager', 'running'],
          ['h2', 'worker', 'running'],
          ['client', 'client', 'running'],
        ],
      );
      const look =
        'hostname; ls /run/skep; cat /run/skep/name; wc -l < /proc/self/cgroup; echo $$; echo "$PATH"';
      await eventually(async () => (await runsOf(name, 'h2')) === 1);
      const { exitCode, stdout } = await playground.execInHost(name, 'h2', ['sh', '-c', `${look}; exit 7`]);
      const [hostname, run, word, , pid, path] = stdout.split('\n');
      assert.deepEqual([exitCode, hostname, run, word], [7, 'h2', 'name', 'h2']);
      assert.ok(Number(pid) < 1_000, `${pid} is a pid of the machine`);
      assert.match(path ?? '', /^[^:]*\/bin:/);
      const groups = (await playground.execInHost(name, 'h1', ['cat', '/proc/self/cgroup'])).stdout
        .trim()
        .split('\n');
      for (const group of groups) assert.match(group, new RegExp(`/${hostPaths(name, 'h1').cgroup}$`));
      // This overrides a saved cluster of the user.
      const daemon = await playground.execInHost(name, 'h1', ['printenv', 'SKEP_HOST']);
      assert.equal(daemon.stdout, 'unix:///run/skep/skep.sock\n');
      // Container runtimes need access to the cgroups of the machine.
      const mounts = await playground.execInHost(name, 'h1', ['ls', '/sys/fs/cgroup']);
      assert.notEqual(mounts.stdout.trim(), '');
      assert.equal(await playground.attachToHost(name, 'client', ['sh', '-c', 'exit 5']), 5);
      const died = await playground.execInHost(name, 'client', ['sh', '-c', 'kill -9 $$']);
      assert.equal(died.exitCode, 137);
    });
  });

  it('connects its hosts, and disconnects one on request', async () => {
    const name = `test-b-${process.pid}`;
    await withPlayground(name, 1, async () => {
      assert.ok(await reaches(name, 'client', 'h2'));
      await playground.cutHost(name, 'h2');
      assert.equal((await playground.status(name)).hosts[1]?.state, 'cut');
      assert.ok(!(await reaches(name, 'client', 'h2', 1)));
      await playground.healHost(name, 'h2');
      assert.equal((await playground.status(name)).hosts[1]?.state, 'running');
      assert.ok(await reaches(name, 'client', 'h2'));
    });
  });

  it('has a higher CPU weight than a single process', async () => {
    await withPlayground(`test-w-${process.pid}`, 0, async () => {
      const weights = (await readHierarchies()).map(({ mountPoint, version }) =>
        readFile(join(mountPoint, CGROUP_ROOT, version === 1 ? 'cpu.shares' : 'cpu.weight'), 'utf8').then(
          (text) => Number(text) / (version === 1 ? 1_024 : 100),
          () => 0,
        ),
      );
      assert.ok(Math.max(...(await Promise.all(weights))) > 1);
    });
  });

  it('ends all processes of a stopped host, also frozen ones, and keeps its data', async () => {
    const name = `test-c-${process.pid}`;
    await withPlayground(name, 1, async () => {
      await eventually(async () => (await runsOf(name, 'h2')) === 1);
      const hierarchies = await readHierarchies();
      const { cgroup } = hostPaths(name, 'h2');
      await createGroups(hierarchies, `${cgroup}/containers/one`);
      for (const { mountPoint } of hierarchies.filter((each) => each.mountPoint.endsWith('/freezer')))
        await writeFile(join(mountPoint, cgroup, 'freezer.state'), 'FROZEN');
      await playground.stopHost(name, 'h2');
      assert.equal((await playground.status(name)).hosts[1]?.state, 'stopped');
      assert.deepEqual(await groupProcesses(hierarchies, cgroup), []);
      await assert.rejects(playground.execInHost(name, 'h2', ['true']), /h2 is stopped/);
      await playground.startHost(name, 'h2');
      await eventually(async () => (await runsOf(name, 'h2')) === 2);
      assert.ok(!(await subgroupNames(hierarchies, cgroup)).includes('containers'));
      assert.ok(await reaches(name, 'h2', 'h1'));
    });
  });

  it('starts only missing hosts when it is started again', async () => {
    const name = `test-d-${process.pid}`;
    await withPlayground(name, 1, async () => {
      const before = await playground.status(name);
      await playground.stopHost(name, 'h1');
      const after = await playground.up({ name, managers: 1, workers: 2 });
      assert.deepEqual(
        after.hosts.map(({ host }) => host),
        ['h1', 'h2', 'h3', 'client'],
      );
      const pidOf = (state: typeof before, host: string) =>
        state.hosts.find((candidate) => candidate.host === host)?.pid;
      assert.equal(pidOf(after, 'h2'), pidOf(before, 'h2'));
      assert.equal(pidOf(after, 'client'), pidOf(before, 'client'));
      assert.notEqual(pidOf(after, 'h1'), pidOf(before, 'h1'));
      await assert.rejects(
        playground.up({ name, managers: 2 }),
        /is already running with 1 managers and 2 workers/,
      );
    });
  });

  it('restarts a killed daemon, unless that is disabled', async () => {
    const name = `test-e-${process.pid}`;
    await withPlayground(name, 0, async () => {
      await eventually(async () => (await runsOf(name, 'h1')) === 1);
      const initPid = (await playground.status(name)).hosts[0]?.pid;
      await playground.killDaemon(name, 'h1');
      await eventually(async () => (await runsOf(name, 'h1')) === 2);
      await playground.killDaemon(name, 'h1', { hold: true });
      const running = async () =>
        (await playground.execInHost(name, 'h1', ['cat', '/run/playground/pid'])).exitCode === 0;
      await eventually(async () => !(await running()));
      assert.equal(await runsOf(name, 'h1'), 2);
      await playground.releaseDaemon(name, 'h1');
      await eventually(async () => (await runsOf(name, 'h1')) === 3);
      assert.equal((await playground.status(name)).hosts[0]?.pid, initPid);
    });
  });

  it('is independent of another one that starts at the same time', async () => {
    const names = [`test-g-${process.pid}`, `test-h-${process.pid}`];
    try {
      const states = await Promise.all(
        names.map((name) =>
          playground.up({ name, managers: 1, workers: 0, daemon: PLACEHOLDER, isOffline: true }),
        ),
      );
      assert.notEqual(states[0]?.subnet, states[1]?.subnet);
      for (const name of names) assert.ok(await reaches(name, 'client', 'h1'));
    } finally {
      await Promise.all(names.map((name) => playground.down(name)));
    }
    for (const name of names) assert.deepEqual(await remains(name), []);
  });

  it('can be removed after its start was interrupted', async () => {
    const name = `test-f-${process.pid}`;
    try {
      await playground.up({ name, managers: 1, workers: 1, daemon: PLACEHOLDER, isOffline: true });
      // Act as if the start was interrupted before this file was written.
      await runCommand(['rm', '-rf', join(RUN_ROOT, name, 'playground.json')]);
      assert.ok((await playground.playgroundNames()).includes(name));
    } finally {
      await playground.down(name);
    }
    assert.deepEqual(await remains(name), []);
    await playground.down(name);
    await assert.rejects(stat(join(DATA_ROOT, name)));
  });
});
