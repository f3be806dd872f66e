import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST, hostAddress, hostPaths } from '../../../playground/core/names.ts';
import { spawnInHost, stopHost } from '../../../playground/playground.ts';
import { STAND_IN_TOKEN } from '../../manager/operations/addresses/stand-ins.ts';
import { bringUp, eventually, skip, type TestCluster } from '../test-cluster.ts';
import { deploySite, sh, untilAllStandBy, visit } from './scene.ts';

const ADDRESS = '203.0.113.10';
const PORT = '9000';

describe('an address at a provider', { skip }, () => {
  let cluster: TestCluster;
  let cloud: ChildProcess;
  const addressOf = (host: string) => hostAddress(cluster.state.subnet, host);
  const onManager = (line: string) => sh(cluster, 'h2', `skep ${line}`);
  async function add(token: string): Promise<string> {
    const file = join(cluster.folder, 'token.txt');
    await writeFile(file, `\ufeff${token}\r\n`, 'utf16le');
    return onManager(
      `address add ${ADDRESS} --provider hetzner --credential-file ${file} -o endpoint=http://${addressOf(CLIENT_HOST)}:${PORT}`,
    );
  }

  before(async () => {
    cluster = await bringUp('provider', { managers: 3, workers: 0 });
    const program = [process.execPath, join(import.meta.dirname, 'cloud-program.js'), PORT, ADDRESS];
    cloud = await spawnInHost(cluster.name, CLIENT_HOST, [...program, ...cluster.hosts.map(addressOf)]);
    await once(cloud.stdout ?? assert.fail(), 'data');
    await deploySite(cluster);
  });
  after(() => cluster?.close());

  it('is refused with a wrong token, and if one manager does not reach the provider', async () => {
    await assert.rejects(add('wrong-token'), /cannot add 203.0.113.10: hetzner: /);
    await sh(cluster, 'h3', `ip route add prohibit ${addressOf(CLIENT_HOST)}`);
    await assert.rejects(add(STAND_IN_TOKEN), /fails on manager h3/);
    await sh(cluster, 'h3', `ip route delete ${addressOf(CLIENT_HOST)}`);
    assert.equal(await onManager('address ls -q'), '');
  });

  it('is served when the command ends, and its token is nowhere in plain text', async () => {
    await add(STAND_IN_TOKEN);
    await visit(cluster, ADDRESS);
    assert.match(await onManager('system check || true'), /203\.0\.113\.10/);
    const shown = await onManager(
      'address ls --format json; skep audit --format json; skep info --format json',
    );
    assert.match(shown, /address\/203.0.113.10/);
    assert.ok(!shown.includes(STAND_IN_TOKEN));
    const paths = cluster.hosts
      .map((host) => hostPaths(cluster.name, host))
      .flatMap(({ data, log }) => [data, log]);
    assert.equal(
      await sh(cluster, CLIENT_HOST, `grep -rlsF -D skip ${STAND_IN_TOKEN} ${paths.join(' ')} || true`),
      '',
    );
  });

  it('leaves a lost leader, although the first action fails', async () => {
    await untilAllStandBy(cluster, ADDRESS);
    await onManager(`address move ${ADDRESS} --to h1`);
    cloud.stdin?.write('{"failedActions": 1}\n');
    await stopHost(cluster.name, 'h1');
    await eventually('the site answers', () => visit(cluster, ADDRESS));
  });
});
