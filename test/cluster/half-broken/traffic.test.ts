import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { hostPaths } from '../../../playground/core/names.ts';
import { cutHostPartly, execInHost, healHost } from '../../../playground/playground.ts';
import { bringUp, containersOf, eventually, requireSkep, skip, type TestCluster } from '../test-cluster.ts';

const REQUESTS = 16;

describe('a node with two tasks to choose from', { skip }, () => {
  let cluster: TestCluster;
  /** Waits until all requests succeed, and reach this many tasks. */
  const untilServedBy = (count: number, ...ports: readonly number[]) =>
    eventually(`${count} tasks serve`, async () => {
      // Less than HAProxy waits before it tries another task.
      const curl = [
        'curl',
        '-sf',
        '--fail-early',
        '-m',
        '1.5',
        '-H',
        'Host: web.test',
        '-H',
        'Connection: close',
      ];
      for (const port of ports) {
        const urls = Array<string>(REQUESTS).fill(`http://127.0.0.1:${port}/`);
        const { stdout } = await execInHost(cluster.name, 'h1', [...curl, ...urls]);
        const answers = stdout.trim().split('\n');
        if (answers.length !== REQUESTS || new Set(answers).size !== count) return `${port}: ${answers}`;
      }
      return '';
    });

  before(async () => {
    cluster = await bringUp('reach', { managers: 1, workers: 1 });
    const create =
      'service create -q --name web --mode global --update-monitor 1ms -p 8080:8080 --domain web.test:8080 --domain-http=true hello-web:1 busybox sh -c';
    const program = 'busybox mkdir /a; busybox hostname > /a/index.html; exec busybox httpd -f -p 8080 -h /a';
    await requireSkep(cluster, 'h1', ...create.split(' '), program);
    await untilServedBy(2, 80, 8080);
  });
  after(() => cluster?.close());

  it('avoids a node that gets no packets of the overlay, and returns to it', async () => {
    await cutHostPartly(cluster.name, 'h2', { direction: 'inbound', port: 4789 });
    await untilServedBy(1, 8080, 80).finally(() => healHost(cluster.name, 'h2'));
    await untilServedBy(2, 80, 8080);
  });

  it('avoids a frozen task, and returns to it', async () => {
    const pid = (await containersOf(cluster)).find(({ host }) => host === 'h2')?.pid ?? assert.fail();
    process.kill(pid, 'SIGSTOP');
    await untilServedBy(1, 80).finally(() => process.kill(pid, 'SIGCONT'));
    await untilServedBy(2, 80);
  });

  it('lets a stopped HAProxy continue', async () => {
    const pids = async () => (await execInHost(cluster.name, 'h1', ['pgrep', '--exact', 'haproxy'])).stdout;
    await execInHost(cluster.name, 'h1', ['kill', '-STOP', ...(await pids()).trim().split('\n')]);
    await untilServedBy(2, 80);
    const log = await readFile(hostPaths(cluster.name, 'h1').log, 'utf8');
    assert.match(log, /A signal has stopped HAProxy/);
    assert.doesNotMatch(log, /HAProxy does not answer;/);
  });
});
