import assert from 'node:assert/strict';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { Command } from 'commander';
import { DEFAULT_HOST, type Terminal } from '../../cli/context.ts';
import { chooseDaemon } from '../../cli/daemon-choice.ts';
import { wholeProgram } from '../../cli/program.ts';
import { SkepCommand } from '../../cli/usage.ts';
import { makeFolder } from '../harness/folder.ts';
import { runSkep } from './daemon-double.ts';

const SAVED = JSON.stringify({ current: 'live', clusters: { live: { servers: ['root@a.invalid'] } } });
const NAMED = 'On cluster live (root@a.invalid)\n';

/** Returns an environment with a saved cluster, and an ssh that only creates the file `called`. */
function withCluster(test: TestContext, saved = SAVED) {
  const folder = makeFolder(test);
  mkdirSync(join(folder, 'skep'));
  writeFileSync(join(folder, 'skep', 'clusters.json'), saved);
  writeFileSync(join(folder, 'ssh'), `#!/bin/sh\n: > ${folder}/called; exit 255\n`, { mode: 0o755 });
  return { PATH: folder, XDG_CONFIG_HOME: folder, XDG_RUNTIME_DIR: folder };
}

/** Returns the daemon that a command of the program would call, without running the command. */
async function choiceFor(path: string, environment: Readonly<Record<string, string>>) {
  let stderr = '';
  const writeError = (text: string) => {
    stderr += text;
  };
  const terminal = { environment, writeError } as Terminal;
  const program = new SkepCommand('skep');
  const host = chooseDaemon(program, terminal);
  let real: Command | undefined = await wholeProgram(terminal);
  let copy: Command = program;
  for (const word of path.split(' ')) {
    real = real?.commands.find((command) => command.name() === word);
    copy = copy.command(word);
  }
  assert.ok(real !== undefined, `skep ${path} exists`);
  await copy.action(() => undefined).parent?.parseAsync([copy.name()], { from: 'user' });
  return { host: host(), stderr };
}

describe('with a saved cluster', () => {
  const local = ['system stop', 'system check', 'git init', 'git receive', 'swarm init', 'swarm join'];
  for (const path of [...local, 'swarm snapshot restore']) {
    it(`${path} goes to this machine`, async (test) => {
      assert.deepEqual(await choiceFor(path, withCluster(test)), {
        host: DEFAULT_HOST,
        stderr: `Note: skep ${path} applies to this machine, not to cluster live\n`,
      });
    });
  }

  it('system stop does not depend on the list of clusters, and follows SKEP_HOST', async (test) => {
    assert.equal((await choiceFor('system stop', withCluster(test, '{'))).host, DEFAULT_HOST);
    const environment = { ...withCluster(test), SKEP_HOST: 'ssh://root@b.invalid' };
    assert.deepEqual(await choiceFor('system stop', environment), {
      host: environment.SKEP_HOST,
      stderr: '',
    });
  });

  it('swarm leave is refused without a call', async (test) => {
    const environment = withCluster(test);
    const { exitCode, stderr } = await runSkep(['swarm', 'leave', '--force'], { environment });
    assert.equal(exitCode, 1);
    assert.match(stderr, /cluster live is selected.*skep --host unix:\S+ swarm leave.*skep machine rm/s);
    assert.ok(!existsSync(join(environment.PATH, 'called')));
  });

  const destroying = [
    'service remove web',
    'stack rm shop',
    'volume rm data',
    'rmi web',
    'system prune -f',
    'service scale web=0',
    'node update --availability drain a',
  ];
  for (const line of [...destroying, 'swarm join-token --rotate worker', 'machine rm root@a.invalid']) {
    it(`${line} names the cluster first`, async (test) => {
      const { stdout, stderr } = await runSkep(line.split(' '), { environment: withCluster(test) });
      assert.equal(stdout, '');
      assert.ok(stderr.startsWith(NAMED), stderr);
    });
  }

  it('other commands go to the cluster without naming it', async (test) => {
    const environment = withCluster(test);
    assert.deepEqual(await choiceFor('service ls', environment), {
      host: 'ssh://root@a.invalid',
      stderr: '',
    });
    assert.equal((await runSkep(['cluster', 'rm', 'live'], { environment })).stderr, '');
  });
});
