import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { execInHost } from '../../playground/playground.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { bringUp, eventually, requireSkep, skep, skip } from './test-cluster.ts';

const HOST = 'h1';
const IMAGE = 'hello-web:1';
const SHOW =
  'id -G; ulimit -Sn; ulimit -Hn; cat /proc/sys/net/core/somaxconn /proc/self/oom_score_adj; ' +
  'mount | grep -o " /dev/shm .*size=[0-9]*k" | grep -o "size=.*"; echo shown; exec sleep 100000';

describe('kernel settings of a service', { skip }, () => {
  const cluster = duringSuite(() => bringUp('options', { managers: 1, workers: 0 }));

  const manage = (...words: string[]) => requireSkep(cluster, HOST, ...words);

  it('apply to its tasks, which an update replaces', async () => {
    const create = ['--quiet', '--detach', '--name', 'limited', '--stop-grace-period', '0s'];
    const limits = ['--group', '4711', '--ulimit', 'nofile=512:1024', '--sysctl', 'net.core.somaxconn=77'];
    const sizes = ['--oom-score-adj', '50', '--shm-size', '2m', '--init'];
    await manage('service', 'create', ...create, ...limits, ...sizes, IMAGE, 'sh', '-c', SHOW);
    const lines = async (): Promise<string> => manage('service', 'logs', '--raw', 'limited');
    await eventually('the task prints its options', async () => {
      const text = await lines();
      return text === `0 4711\n512\n1024\n77\n715\nsize=2048k\nshown\n` ? '' : text;
    });
    await manage(
      ...['service', 'update', '--quiet', '--detach', '--group-rm', '4711', '--ulimit-rm', 'nofile'],
      ...['--ulimit-add', 'nofile=300', '--sysctl-add', 'net.core.somaxconn=78', '--oom-score-adj', '60'],
      ...['--shm-size', '3m', 'limited'],
    );
    await eventually('another task prints its options', async () => {
      const text = await lines();
      return text.includes(`0\n300\n300\n78\n718\nsize=3072k\nshown\n`) ? '' : text;
    });
    const pretty = await manage('service', 'inspect', '--pretty', 'limited');
    assert.match(pretty, /Ulimits:\n nofile:\t300:300\n/);
    await manage('service', 'rm', 'limited');
  });

  it('include the default limits of its stack', async () => {
    await manage('stack', 'limit', 'shop', '--memory', '64m', '--tasks', '2');
    const create = [
      'service',
      'create',
      '--quiet',
      '--detach',
      '--stop-grace-period',
      '0s',
      '--name',
      'shop_web',
    ];
    const show =
      'cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes 2>/dev/null; exec sleep 100000';
    await manage(...create, '--label', 'com.docker.stack.namespace=shop', IMAGE, 'sh', '-c', show);
    await eventually('the task prints its limit', async () => {
      const text = await manage('service', 'logs', '--raw', 'shop_web');
      return text === `${32 * 2 ** 20}\n` ? '' : `it printed "${text}"`;
    });
    assert.match(await manage('stack', 'limit', 'shop'), /32MiB \/ 64MiB/);
    await manage('service', 'rm', 'shop_web');
  });

  it('can share namespaces with the node', async () => {
    const create = ['service', 'create', '--quiet', '--detach', '--stop-grace-period', '0s'];
    const each = 'for n in pid uts; do readlink /proc/self/ns/$n; done; hostname; ls /dev | grep -c shm; ';
    const modes = ['--pid', 'host', '--uts', 'host', '--ipc', 'none'];
    await manage(...create, '--name', 'sharing', ...modes, IMAGE, 'sh', '-c', `${each}exec sleep 100000`);
    const own = ['readlink', '/proc/1/ns/pid', '/proc/1/ns/uts'];
    const { stdout } = await execInHost(cluster.name, HOST, own);
    const [pid, uts] = stdout.split('\n');
    await eventually('the task prints its namespaces', async () => {
      const text = await manage('service', 'logs', '--raw', 'sharing');
      return text === `${pid}\n${uts}\n${HOST}\n0\n` ? '' : text;
    });
    assert.match(await manage('service', 'inspect', '--pretty', 'sharing'), /Pid mode:\thost\n/);
    await manage('service', 'rm', 'sharing');
    const other = await skep(cluster, HOST, ...create, '--pid', 'container:a', IMAGE);
    assert.match(other.stderr, /cannot be used with services/);
  });

  it('are refused if they would affect the node', async () => {
    const create = ['service', 'create', '--detach', '--name', 'wide', '--network', 'host'];
    const wide = await skep(cluster, HOST, ...create, '--sysctl', 'net.core.somaxconn=1', IMAGE);
    assert.notEqual(wide.exitCode, 0);
    assert.match(wide.stderr, /sysctl net\.core\.somaxconn is not allowed on the network "host"/);
    const node = await skep(cluster, HOST, 'service', 'create', '--sysctl', 'vm.swappiness=1', IMAGE);
    assert.notEqual(node.exitCode, 0);
    assert.match(node.stderr, /sysctl "vm\.swappiness" is not namespaced and cannot be set in a container/);
  });
});
