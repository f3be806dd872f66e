import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, killHost, startHost, stopHost } from '../../playground/playground.ts';
import { bringUp, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

const PORT = 'http://h2:8099';
const OK = 'ok\n200';
const CLOSED = '000';

describe('the health path', { skip }, () => {
  let cluster: TestCluster;
  const run = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  const onWorker = async (...words: string[]) => (await execInHost(cluster.name, 'h2', words)).stdout;
  const probe = async (origin: string, ...flags: string[]) => {
    const curl = ['curl', '-sk', '--noproxy', '*', '-w', '%{http_code}', ...flags];
    return (await execInHost(cluster.name, CLIENT_HOST, [...curl, `${origin}/.well-known/skep/health`]))
      .stdout;
  };
  const until = (origin: string, expected: string) =>
    eventually(`${origin} answers ${expected}`, async () => {
      const answer = await probe(origin);
      return answer === expected ? '' : answer;
    });

  before(async () => {
    const daemonOptions = ['--health-port=8099', '--health-delay=5s'];
    cluster = await bringUp('health-path', { managers: 1, workers: 1, daemonOptions });
  });
  after(() => cluster?.close());

  it('takes only its own port while there is no site', async () => {
    await until(PORT, OK);
    assert.deepEqual([await probe('http://h2'), await probe('https://h2')], [CLOSED, CLOSED]);
  });

  it('answers on the ports of sites without a record in the log, and leaves them their path', async () => {
    await run(
      'service',
      'create',
      '--name=web',
      '--domain=web.test:8080',
      '--domain-http',
      '--replicas=0',
      'hello-web:1',
    );
    await until('http://h2', OK);
    assert.equal(await probe('https://h2'), OK);
    assert.equal(await probe('http://h2', '-0', '-XOPTIONS', '-HHost:'), OK);
    assert.match(await probe('http://h2', '--head'), /200$/);
    assert.match(await probe('http://h2', '-HHost:web.test'), /No task of this service.*503$/s);
    const readLog = () => onWorker('cat', '/var/lib/skep/web/access.log');
    await eventually('the request is logged', async () =>
      (await readLog()).includes('web.test') ? '' : 'no',
    );
    assert.equal((await readLog()).match(/well-known/g)?.length, 1);
  });

  it('answers for its own host name beside a site that takes all others', async () => {
    const labels = [
      'enable=true',
      'http.routers.all.rule=PathPrefix(`/`)',
      'http.services.all.loadbalancer.server.port=8080',
    ];
    await run(
      'service',
      'create',
      '--name=all',
      '--replicas=0',
      ...labels.map((label) => `--label=traefik.${label}`),
      'hello-web:1',
    );
    await eventually('the site has the path', async () =>
      (await probe('http://h2')).endsWith('503') ? '' : 'no',
    );
    assert.equal(await probe('http://h2', '-HHost:health.skep.invalid'), OK);
    await run('service', 'rm', 'all', 'web');
    await until('http://h2', CLOSED);
  });

  it('fails during a drain, without a reload', async () => {
    const readTime = () => onWorker('stat', '-c', '%y', '/run/skep/web/haproxy.cfg');
    const written = await readTime();
    await run('node', 'update', '--availability=drain', 'h2');
    await until(PORT, 'drained\n503');
    await run('node', 'update', '--availability=active', 'h2');
    await until(PORT, OK);
    assert.equal(await readTime(), written || 'a time');
  });

  it('outlasts the managers and the daemon', async () => {
    await stopHost(cluster.name, 'h1');
    await killHost(cluster.name, 'h2');
    assert.equal(await probe(PORT), OK);
    await startHost(cluster.name, 'h2');
    assert.equal(await probe(PORT), OK);
  });

  it('fails ahead of a shutdown, also without managers', async () => {
    await Promise.all([requireSkep(cluster, 'h2', 'system', 'stop'), until(PORT, 'stopping\n503')]);
  });

  it('fails after a boot until the kernel has the network', async () => {
    await stopHost(cluster.name, 'h2');
    await startHost(cluster.name, 'h2');
    assert.equal(await probe(PORT), CLOSED);
    await onWorker('mount', '--bind', '/bin/false', '/usr/sbin/nft');
    await startHost(cluster.name, 'h1');
    await until(PORT, 'starting\n503');
    await onWorker('umount', '--lazy', '/usr/sbin/nft');
    await until(PORT, OK);
  });
});
