import assert from 'node:assert/strict';
import { it } from 'node:test';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { execInHost, stopHost } from '../../../playground/playground.ts';
import { bringUp, eventually, nodeOf, requireSkep, skip } from '../test-cluster.ts';
import { addAddressOn, REBOOT, reboot, saveAsCluster, shell } from './servers.ts';

it('a reboot leads visitors away first, admits no second one, and gives up when another node dies', {
  skip,
}, async (test) => {
  const daemonOptions = ['--health-port=8099', '--health-delay=10s'];
  const cluster = await bringUp('meanwhile', { managers: 1, workers: 2, daemonOptions });
  test.after(cluster.close);
  await saveAsCluster(cluster);
  const run = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  const until = (expected: string, read: () => Promise<string>) =>
    eventually(expected, async () => {
      const found = (await read()).trim();
      return found === expected ? '' : `"${found}"`;
    });
  const health = () =>
    shell(cluster, CLIENT_HOST, 'curl -s --noproxy "*" h2:8099/.well-known/skep/health || true');
  const holder = () => run('address', 'ls', '--format={{.Node}}');
  const availability = async () => (await nodeOf(cluster, 'h2')).spec.availability;
  await addAddressOn(cluster, 'h2', '--constraint=node.hostname!=h3');
  await run(
    'service',
    'create',
    '--name=slow',
    '--constraint=node.hostname==h2',
    '--stop-signal=SIGWINCH',
    '--stop-grace-period=12s',
    'hello-web:1',
  );
  await until('h2', holder);
  await until('ok', health);

  const first = reboot(cluster, '--timeout=25s', 'h2');
  await Promise.race([until('rebooting', health), first.then(({ text }) => assert.fail(text))]);
  await until('h1', holder);
  assert.equal(await availability(), 'active');
  const second = execInHost(cluster.name, CLIENT_HOST, [...REBOOT, '--if-required']);
  await until('drain', availability);
  await stopHost(cluster.name, 'h3');

  assert.match((await second).stderr, /another skep machine reboot is running/);
  const { exitCode, booted, text } = await first;
  assert.deepEqual([exitCode, booted], [1, []], text);
  assert.match(text, /after 25s, node h3 is/);
  assert.deepEqual([await availability(), (await nodeOf(cluster, 'h2')).spec.labels], ['active', {}]);
});
