import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it } from 'node:test';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { startLoad, steadyServer } from '../steady-load.ts';
import { awaitUp, bringUp, eventually, nodeOf, requireSkep, skip } from '../test-cluster.ts';
import { reboot, saveAsCluster, shell } from './servers.ts';

const TARGETS = ['127.0.0.1:80', '127.0.0.1:8080'];

function balancerOf(hosts: readonly string[]): string {
  const pool = (port: number) => `listen port-${port}
  bind 127.0.0.1:${port}
  http-request set-header Host web.test
${hosts.map((host) => `  server ${host} ${host}:${port} check port 80 inter 1s fall 2 rise 2\n`).join('')}`;
  return `defaults
  mode http
  retries 0
  option http-server-close
  option httpchk GET /.well-known/skep/health
  timeout connect 5s
  timeout client 30s
  timeout server 30s
${pool(80)}${pool(8080)}`;
}

it('rebooting all servers behind a load balancer loses no request', { skip }, async (test) => {
  const cluster = await bringUp('reboot', { managers: 3, workers: 0, daemonOptions: ['--health-delay=4s'] });
  test.after(cluster.close);
  await saveAsCluster(cluster);
  const site = ['--name=web', '--replicas=3', '--domain=web.test:8080', '--domain-http'];
  await requireSkep(cluster, 'h1', 'service', 'create', ...site, ...(await steadyServer(cluster)));
  await eventually('all nodes serve the site', () =>
    shell(
      cluster,
      CLIENT_HOST,
      'for h in "$@"; do curl -fsS --noproxy "*" -o /dev/null -H Host:web.test $h || exit; done',
      ...cluster.hosts,
    ),
  );
  await writeFile(join(cluster.folder, 'balancer.cfg'), balancerOf(cluster.hosts));
  await shell(cluster, CLIENT_HOST, 'haproxy -D -n 500 -f /run/shared/balancer.cfg');
  const load = await startLoad(cluster, 'any', { targets: TARGETS, maxKept: TARGETS.length });

  const { exitCode, text, booted } = await reboot(cluster);
  const { answers, keptAnswers, failures } = await load.report();
  await load.stop();

  test.diagnostic(`${answers + keptAnswers} answers\n${text}`);
  assert.deepEqual([exitCode, booted.toSorted()], [0, cluster.hosts], text);
  assert.deepEqual(failures, []);
  assert.equal(text.match(/back in the swarm\n.*for load balancers/g)?.length, 3, text);
  assert.ok(answers > 100 && keptAnswers > 100);
  assert.equal(new Set((await awaitUp(cluster, 'web', 3)).map(({ nodeId }) => nodeId)).size, 3);
  for (const host of cluster.hosts) {
    const { availability, labels } = (await nodeOf(cluster, host)).spec;
    assert.deepEqual([availability, labels], ['active', {}]);
  }
});
