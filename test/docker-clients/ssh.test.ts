import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { serveSsh } from '../cluster/ssh-host.ts';
import { bringUp, type TestCluster } from '../cluster/test-cluster.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { currentClients, runLine, whyNoCurrentClients, whyNoDocker } from './docker-cli.ts';

/** The port of a second SSH server, whose sessions find no client of Docker. */
const BARE_PORT = 2222;

describe('docker -H ssh://', { skip: whyNoDocker() }, () => {
  let address = '';

  async function prepare(cluster: TestCluster): Promise<void> {
    const { folder } = cluster;
    const server = await serveSsh(cluster, 'h1');
    address = server.address;
    for (const name of ['bare', 'client']) await mkdir(join(folder, name));
    await symlink(join(projectRoot(), 'packaging/docker'), join(folder, 'bare/docker'));
    await symlink(process.execPath, join(folder, 'bare/node'));
    const ssh = `#!/bin/sh\nPATH=\${PATH#*:} exec ${server.client} "$@"\n`;
    await writeFile(join(folder, 'client/ssh'), ssh, { mode: 0o755 });
    const settings = `-p ${BARE_PORT} -o SetEnv=PATH=${folder}/bare`;
    const started = await runLine(
      cluster,
      'h1',
      `/usr/sbin/sshd -f sshd.conf -E ${folder}/bare.log ${settings}`,
    );
    assert.equal(started.code, 0, started.output);
  }

  const cluster = duringSuite(() => bringUp('docker-ssh', { managers: 1, workers: 0 }), prepare);

  async function docker(host: string, words: string, before = ''): Promise<string> {
    const options = whyNoCurrentClients() === false ? await currentClients(cluster) : {};
    const line = `PATH=$PWD/client:$PATH; unset DOCKER_HOST; ${before} docker -H ssh://${host} ${words}`;
    return (await runLine(cluster, 'h1', line, options)).output;
  }

  async function assertServed(host: string): Promise<void> {
    assert.equal(await docker(host, "info -f '{{.Name}}'"), 'h1');
    // The answer comes after the end of the input.
    assert.equal(await docker(host, 'run -i --rm hello-web:1 wc -c', 'head -c 300000 /dev/zero |'), '300000');
  }

  const hasEngine = ['/usr/bin', '/usr/sbin', '/usr/local/bin'].some((folder) =>
    existsSync(`${folder}/dockerd`),
  );
  it("works on a server with Docker's client", { skip: hasEngine && 'Docker Engine is installed' }, () =>
    assertServed(`root@${address}`),
  );

  it('works on a server without it', () => assertServed(`root@${address}:${BARE_PORT}`));

  it('skep dashboard gives a link on the machine of the client', async () => {
    const skep = `XDG_RUNTIME_DIR=$PWD skep -H ssh://root@${address}`;
    const line = `PATH=$PWD/client:$PATH; link=$(${skep} dashboard) && curl -so /dev/null -w '%{http_code}' "$link"`;
    assert.match((await runLine(cluster, 'h1', line)).output, /^(?:200|30\d)$/);
  });

  it('says why it cannot connect', async () => {
    const line = 'PATH=$PWD/bare docker --host=unix:///run/skep/absent.sock system dial-stdio </dev/null';
    const { code, output } = await runLine(cluster, 'h1', line);
    assert.equal(code, 1);
    assert.match(output, /cannot connect to \/run\/skep\/absent.sock: ENOENT .*skepd runs/);
  });
});
