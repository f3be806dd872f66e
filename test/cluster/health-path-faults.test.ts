import assert from 'node:assert/strict';
import { it } from 'node:test';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { killHost, startHost } from '../../playground/playground.ts';
import { shell } from './reboot/servers.ts';
import { bringUp, eventually, requireSkep, skip } from './test-cluster.ts';

const BREAK_OVERLAY = `nft 'add table inet broken
add chain inet broken in { type filter hook input priority -10; }
add rule inet broken in meta l4proto udp drop'`;

const DROP_FORWARDED = `nft 'add table inet broken
add chain inet broken through { type filter hook forward priority 0; policy drop; }'`;
const BLOCK_MANAGERS = `nft 'add table inet broken
add chain inet broken out { type filter hook output priority -10; }
add rule inet broken out tcp dport 2377 drop'`;

it('the health path fails while the daemon is gone for long, or a firewall cuts the node off', {
  skip,
}, async (test) => {
  const cluster = await bringUp('health-faults', {
    managers: 1,
    workers: 3,
    daemonOptions: ['--health-port=8099'],
  });
  test.after(cluster.close);
  const probe = (host: string) =>
    shell(
      cluster,
      CLIENT_HOST,
      'curl -s --noproxy "*" -w "%{http_code}" $1:8099/.well-known/skep/health || true',
      host,
    );
  const until = (host: string, expected: string) =>
    eventually(`${host} answers ${expected}`, async () => {
      const answer = await probe(host);
      return answer === expected ? '' : answer;
    });
  await requireSkep(
    cluster,
    'h1',
    'service',
    'create',
    '--mode=global',
    '--publish=8080:8080',
    'hello-web:1',
  );
  for (const host of cluster.hosts) await until(host, 'ok\n200');

  await killHost(cluster.name, 'h3');
  await shell(cluster, 'h4', BREAK_OVERLAY);
  await until('h4', 'cut-off\n503');
  await until('h3', 'stale\n503');
  assert.deepEqual([await probe('h1'), await probe('h2')], ['ok\n200', 'ok\n200']);

  await shell(cluster, 'h4', 'nft delete table inet broken');
  await startHost(cluster.name, 'h3');
  for (const host of cluster.hosts) await until(host, 'ok\n200');

  await shell(cluster, 'h3', BLOCK_MANAGERS);
  await shell(cluster, 'h4', DROP_FORWARDED);
  for (const host of ['h4', 'h3']) await until(host, 'cut-off\n503');
  assert.match(await requireSkep(cluster, 'h1', 'alert', 'ls'), /firewall of node h4/);
  await eventually('the mesh avoids h4', () =>
    shell(
      cluster,
      CLIENT_HOST,
      'for _ in $(seq 30); do curl -sf -m 2 --noproxy "*" -o /dev/null h2:8080 || { echo failed; break; }; done',
    ),
  );
  assert.deepEqual([await probe('h1'), await probe('h2')], ['ok\n200', 'ok\n200']);

  await shell(cluster, 'h4', 'nft delete table inet broken');
  await killHost(cluster.name, 'h1');
  for (const host of ['h2', 'h3', 'h4']) await until(host, 'ok\n200');
});
