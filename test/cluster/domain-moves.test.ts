import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import {
  ask,
  bringUp,
  eventually,
  pause,
  requireSkep,
  serviceOf,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

let cluster: TestCluster;
let folder: string;

/** Returns the service that answers, or the status of a page of the node. */
function visit(host: string, domain: string, path = '/', login = ''): Promise<string> {
  const address = cluster.state.hosts.find((one) => one.host === host)?.address;
  assert.ok(address);
  return new Promise((resolve, reject) => {
    const headers = { host: domain, ...(login === '' ? {} : { authorization: `Basic ${btoa(login)}` }) };
    const sent = request({ host: address, path, headers, agent: false, timeout: 10_000 }, (answer) => {
      let text = '';
      answer.setEncoding('utf8').on('data', (piece) => (text += piece));
      answer.once('end', () => resolve(/^task=(\S+)/.exec(text)?.[1] ?? String(answer.statusCode)));
    });
    sent.once('timeout', () => sent.destroy(new Error(`${domain} does not answer`)));
    sent.once('error', reject).end();
  });
}

async function awaitAnswer(wanted: string, domain: string, path?: string, login?: string): Promise<void> {
  for (const host of cluster.hosts) {
    await eventually(`${domain} answers with ${wanted}`, async () => {
      const answer = await visit(host, domain, path, login).catch(String);
      return answer === wanted ? '' : answer;
    });
  }
}

/** Sends requests to all nodes during `move`. Only the two services may answer them. */
async function assertNoGap(
  domain: string,
  from: string,
  to: string,
  move: () => Promise<unknown>,
): Promise<void> {
  await awaitAnswer(from, domain);
  const answers = new Set([from, to]);
  let isOver = false;
  const visitors = cluster.hosts.map(async (host) => {
    while (!isOver) {
      answers.add(await visit(host, domain).catch(String));
      await pause(2);
    }
  });
  try {
    await move();
    await awaitAnswer(to, domain);
  } finally {
    isOver = true;
    await Promise.all(visitors);
  }
  assert.deepEqual([...answers], [from, to]);
}

const run = (...words: readonly string[]) => requireSkep(cluster, 'h1', ...words);
const create = (name: string, ...flags: readonly string[]) =>
  run(
    'service',
    'create',
    '--detach',
    '--name',
    name,
    '--hostname',
    name,
    '--domain-http',
    ...flags,
    'hello-web:1',
  );

/** Deploys a stack with these services. Each answers with its name. */
async function deploy(stack: string, keys: Readonly<Record<string, object>>): Promise<void> {
  const services = Object.entries(keys).map(([name, more]) => [
    name,
    { image: 'hello-web:1', hostname: name, ...more },
  ]);
  const file = join(folder, `${stack}.yml`);
  await writeFile(file, JSON.stringify({ services: Object.fromEntries(services) }));
  await run('stack', 'deploy', '--detach', '--prune', '-c', file, stack);
}

const withDomains = (...hosts: readonly string[]) => ({
  'x-ingress': { domains: hosts.map((host) => `${host}:8080`), http: true },
});

const LABELS = [
  'traefik.enable=true',
  'traefik.http.routers.r.rule=Host(`labels.test`)',
  'traefik.http.routers.r.entrypoints=web',
  'traefik.http.services.r.loadbalancer.server.port=8080',
];

describe('a domain', { skip, concurrency: true }, () => {
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'domain-moves-'));
    cluster = await bringUp('moves', { managers: 1, workers: 1 });
  });
  after(async () => {
    await cluster?.close();
    await rm(folder, { recursive: true, force: true });
  });

  it('stays with its service until an older one that takes it has a task', async () => {
    await run(
      'service',
      'create',
      '--detach',
      '--name',
      'new',
      '--hostname',
      'new',
      '--replicas',
      '0',
      'hello-web:1',
    );
    await create('old', '--domain', 'm.test:8080');
    await assertNoGap('m.test', 'old', 'new', async () => {
      await run('service', 'update', '--detach', '--domain-take', 'm.test:8080', '--domain-http', 'new');
      assert.match(await run('service', 'inspect', '--pretty', 'new'), /still with another service: waiting/);
      await run('service', 'scale', '--detach', 'new=1');
      await eventually('the old service loses the domain', async () =>
        (await serviceOf(cluster, 'old')).spec.ingress === undefined ? '' : 'it has it',
      );
    });
  });

  for (const [stack, keys] of [
    ['own', withDomains('own.test')],
    ['labels', { deploy: { labels: LABELS } }],
  ] as const) {
    it(`follows a renamed service of a stack: ${stack}`, async () => {
      await deploy(stack, { a: keys });
      await assertNoGap(`${stack}.test`, 'a', 'b', async () => {
        await deploy(stack, { b: keys });
        await eventually('the old service is removed', async () => {
          const { services } = await ask(cluster, (call) => call.listServices({}));
          return services.some(({ spec }) => spec.name === `${stack}_a`) ? 'it exists' : '';
        });
      });
    });
  }

  it('goes to another service of its stack', async () => {
    await deploy('s', { a: withDomains('a.test', 's.test') });
    await assertNoGap('s.test', 'a', 'b', () =>
      deploy('s', { a: withDomains('a.test'), b: withDomains('s.test') }),
    );
  });

  it('uses the login and the middleware of another service, and closes without them', async () => {
    const label = 'traefik.http.middlewares.office.ipallowlist.sourcerange=192.0.2.0/24';
    await create('guard', '--domain', 'guard.test:8080', '--label', 'traefik.enable=true', '--label', label);
    const domains = [
      'l.test:8080,login=http://guard:8080/',
      'l.test/office:8080,middleware=office',
      'l.test/x:8080,rewrite=/',
    ];
    await create('site', ...domains.flatMap((domain) => ['--domain', domain]));
    await awaitAnswer('site', 'l.test');
    await awaitAnswer('403', 'l.test', '/office');
    await run('service', 'rm', 'guard');
    await awaitAnswer('404', 'l.test');
    await awaitAnswer('site', 'l.test', '/x');
  });

  it('gets the port of the image, and a password for one path', async () => {
    await writeFile(join(folder, 'Dockerfile'), 'FROM hello-web:1\nEXPOSE 8080\n');
    await run('build', '--tag', 'exposing:1', folder);
    const domains = ['--domain', 'p.test', '--domain', 'p.test/admin,strip-path,auth=ann:secret'];
    const flags = ['--name', 'p', '--hostname', 'p', '--domain-http', ...domains];
    const created = await skep(cluster, 'h1', 'service', 'create', ...flags, 'exposing:1');
    assert.match(created.stderr, /p\.test goes to port 8080, the only one that the image exposes/);
    await awaitAnswer('p', 'p.test');
    await awaitAnswer('401', 'p.test', '/admin');
    await awaitAnswer('p', 'p.test', '/admin', 'ann:secret');
  });
});
