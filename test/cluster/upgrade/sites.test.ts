import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { execInHost } from '../../../playground/playground.ts';
import { labelFlags, USER } from '../../cli/commands/ingress/web-swarm.ts';
import { runLine, whyNoDocker } from '../../docker-clients/docker-cli.ts';
import { PORT, router } from '../../lib/ingress/labelled-services.ts';
import { eventually, skip } from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster } from './mixed-cluster.ts';
import { buildRelease, FOURTH_RELEASE, isInHistory, PRESENT, THIRD_RELEASE } from './release.ts';

const noHistory = (await isInHistory(THIRD_RELEASE))
  ? false
  : 'the release is not in the history of this checkout';

const LOGIN = `middlewares.auth.basicauth.users=${USER}`;
const SITES = {
  own: ['--domain', 'own.test:8080', '--domain-auth', USER, '--domain-redirect', 'www.own.test'],
  labelled: labelFlags(
    'enable=true',
    PORT,
    LOGIN,
    ...router('labelled', 'Host(`labelled.test`)', 'middlewares=auth'),
  ),
  // 0.3.0 does not serve this service, because another one defines its middleware.
  mixed: labelFlags(
    ...['enable=true', PORT, ...router('open', 'Host(`mixed.test`)')],
    ...router('admin', 'Host(`mixed.test`) && PathPrefix(`/admin`)', 'middlewares=auth'),
  ),
};

/** Waits until a node answers with these statuses. The protected sites must never be open meanwhile. */
async function awaitStatuses(cluster: MixedCluster, host: string, mixed: string): Promise<void> {
  const statusOf = async (url: string, ...flags: readonly string[]) => {
    const words = [
      'curl',
      '-sk',
      '-m',
      '10',
      '-o',
      '/dev/null',
      '-w',
      '%{http_code}',
      '--noproxy',
      '*',
      '--connect-to',
      '::127.0.0.1:',
    ];
    return (await execInHost(cluster.name, host, [...words, ...flags, `https://${url}`])).stdout;
  };
  await eventually(`${host} serves the sites`, async () => {
    const closed = await Promise.all(
      ['own.test', 'labelled.test', 'mixed.test/admin'].map((url) => statusOf(url)),
    );
    assert.ok(!closed.includes('200'), closed.join());
    const open = await Promise.all(
      ['own.test', 'labelled.test', 'www.own.test', 'mixed.test'].map((url) =>
        statusOf(url, '-u', 'admin:password'),
      ),
    );
    const found = `${closed.slice(0, 2)} ${open.slice(0, 3)} ${open[3]},${closed[2]}`;
    return found === `401,401 200,200,308 ${mixed}` ? '' : found;
  });
}

describe('the sites of a swarm of 0.3.0', { skip: skip || noHistory }, () => {
  it('keep their passwords on each node during the upgrade', async () => {
    const cluster = await bringUpRelease(
      'sites',
      { managers: 1, workers: 2 },
      await buildRelease(THIRD_RELEASE),
    );
    try {
      for (const [name, flags] of Object.entries(SITES))
        await cluster.run('h1', 'service', 'create', '--name', name, ...flags, 'hello-web:1');
      await cluster.install('h2', PRESENT);
      for (const host of cluster.hosts) await awaitStatuses(cluster, host, '404,404');
      await cluster.install('h1', PRESENT);
      await eventually('the list asks for new tasks', async () => {
        const list = await cluster.runPresent('h1', 'ingress', 'ls').catch(String);
        return list.includes('skep service update --force mixed') ? '' : list;
      });
      await cluster.runPresent('h1', 'service', 'update', '--force', 'mixed');
      for (const host of ['h1', 'h2']) await awaitStatuses(cluster, host, '200,401');
      await awaitStatuses(cluster, 'h3', '503,503');
      await cluster.install('h3', PRESENT);
      await awaitStatuses(cluster, 'h3', '200,401');
      const { stdout } = await execInHost(cluster.name, 'h3', ['pgrep', '-af', '[-]-write-log']);
      assert.match(stdout, /^.*spare-access\.log\n$/, 'the writer of the access log is replaced');
    } finally {
      await cluster.close();
    }
  });
});

describe('the sites behind the proxy of a swarm of 0.4.0', { skip: skip || noHistory }, () => {
  it('are no longer served past it, also by earlier workers, until the user says so', async (test) => {
    const cluster = await bringUpRelease(
      'proxy',
      { managers: 1, workers: 1 },
      await buildRelease(FOURTH_RELEASE),
    );
    test.after(cluster.close);
    const run = (line: string) => cluster.run('h1', ...line.split(' '));
    const awaitStatus = (wanted: RegExp) =>
      eventually(`the nodes answer with ${wanted}`, async () => {
        const curl = `curl -sk -m 20 -o /dev/null -w '%{http_code} ' -H 'Host: labelled.test'`;
        const script = `${curl} https://h1; ${curl} https://h2`;
        const { stdout } = await execInHost(cluster.name, 'client', ['sh', '-c', script]);
        return wanted.test(stdout) ? '' : `got ${stdout}`;
      });
    await run('service create --name edge -p 127.0.0.1:8000:80 -e TRAEFIK_PROVIDERS_SWARM=true hello-web:1');
    await cluster.run('h1', 'service', 'create', '--name', 'labelled', ...SITES.labelled, 'hello-web:1');
    await awaitStatus(/401 401/);
    await cluster.install('h1', PRESENT);
    await awaitStatus(/000 000/);
    await run('service rm edge');
    await cluster.install('h1', PRESENT);
    assert.match(await run('ingress ls'), /waiting: the labels were for service edge/);
    await run('swarm update --traefik-labels serve');
    await awaitStatus(/401 401/);
    const earlier = join((await buildRelease(FOURTH_RELEASE)).root, 'bin/skep');
    await execInHost(cluster.name, 'h1', [earlier, 'swarm', 'update', '--entry-point-add', 'inner=none']);
    assert.match(await run('info'), /inner=none\n +Traefik Labels: serve/);
  });
});

describe('a protected path of a swarm of 0.4.0', { skip: whyNoDocker() || noHistory }, () => {
  it("stays closed after Docker's client removes it, also on an earlier worker, until it is released", async (test) => {
    const cluster = await bringUpRelease(
      'closed',
      { managers: 1, workers: 1 },
      await buildRelease(FOURTH_RELEASE),
    );
    test.after(cluster.close);
    const run = (line: string) => cluster.run('h1', ...line.split(' '));
    // The image has this file, so a 404 comes from Skep.
    const awaitStatus = (wanted: number) =>
      eventually(`the nodes answer /healthz with ${wanted}`, async () => {
        const curl = `curl -sk -m 20 -o /dev/null -w '%{http_code} ' -H 'Host: shop.test'`;
        const script = `for host in h1 h2; do ${curl} https://$host; ${curl} https://$host/healthz; done`;
        const { stdout } = await execInHost(cluster.name, 'client', ['sh', '-c', script]);
        return stdout === `200 ${wanted} `.repeat(2) ? '' : `got ${stdout}`;
      });
    await run('service create --name shop --domain shop.test:8080 hello-web:1');
    await run(
      `service create --name admin --domain shop.test/healthz:8080 --domain-auth ${USER} hello-web:1`,
    );
    await cluster.install('h1', PRESENT);
    await awaitStatus(401);
    assert.equal((await runLine(cluster, 'h1', 'docker service rm admin')).code, 0);
    await awaitStatus(404);
    await cluster.install('h1', PRESENT);
    assert.match(await run('ingress ls --filter state=closed'), /shop\.test\/healthz/);
    await awaitStatus(404);
    await run('ingress release shop.test/healthz');
    await awaitStatus(200);
  });
});
