// usage: beside-run.js [--setups 3]
// Runs a real Traefik with a login on its entry points, and checks that no node serves its site past it.

import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { CLIENT_HOST } from '../../playground/core/names.ts';
import { execInHost, killHost, startHost } from '../../playground/playground.ts';
import { bringUp, eventually, requireSkep } from '../cluster/test-cluster.ts';
import { traefikProgram } from './real-traefik.ts';

const program = traefikProgram();
const { setups } = parseArgs({ options: { setups: { type: 'string', default: '3' } } }).values;

const SETUPS = [
  {
    ports: '-p mode=host,published=80,target=80 -p mode=host,published=443,target=443',
    entrance: 'h1',
    statuses: '401 401 000 000 000 000',
  },
  { ports: '-p 80:80 -p 443:443', entrance: 'h2', statuses: '401 401 401 401 401 401' },
  { ports: '-p 127.0.0.1:8000:80', entrance: '127.0.0.1:8000', statuses: '000 000 000 000 000 000' },
];
const BINDS = [[resolve(program), '/proxy'], ['/lib'], ['/lib64'], ['/var/run/docker.sock']].map(
  ([source, target = source]) => `--mount type=bind,source=${source},target=${target},readonly`,
);
const OPTIONS = [
  '--global.checknewversion=false --global.sendanonymoususage=false',
  '--providers.swarm.exposedbydefault=false --providers.swarm.refreshseconds=1 --providers.swarm.network=web',
  '--entrypoints.web.address=:80 --entrypoints.web.http.middlewares=login@swarm',
  '--entrypoints.websecure.address=:443 --entrypoints.websecure.http.middlewares=login@swarm',
  '--entrypoints.websecure.http.tls=true',
];
const LABELS = [
  'enable=true',
  'http.routers.who.rule=Host(`who.test`)',
  'http.services.who.loadbalancer.server.port=8080',
  'http.middlewares.login.basicauth.users=admin:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=',
].map((label) => `--label traefik.${label}`);

const daemonOptions = ['--docker-socket', '/var/run/docker.sock'];
const cluster = await bringUp('traefik', { managers: 1, workers: 2, daemonOptions });
const skep = (...parts: readonly string[]) => requireSkep(cluster, 'h1', ...parts.join(' ').split(' '));

async function statusOf(from: string, ...words: readonly string[]): Promise<string> {
  const curl = ['curl', '-sk', '-m', '10', '-o', '/dev/null', '-w', '%{http_code}', '-H', 'Host: who.test'];
  return (await execInHost(cluster.name, from, [...curl, ...words])).stdout;
}

/** Returns what a client without a password gets from each node, over HTTP and HTTPS. */
async function statusesOfNodes(): Promise<string> {
  const urls = cluster.hosts.flatMap((host) => [`http://${host}`, `https://${host}`]);
  return (await Promise.all(urls.map((url) => statusOf(CLIENT_HOST, url)))).join(' ');
}

async function awaitStatus(what: string, wanted: string, ask: () => Promise<string>): Promise<void> {
  await eventually(what, async () => {
    const found = await ask();
    return found === wanted ? '' : `got ${found}`;
  });
  console.log(`  ${what}: ${wanted}`);
}

try {
  await skep('network create -d overlay web');
  for (const [index, { ports, entrance, statuses }] of SETUPS.slice(0, Number(setups)).entries()) {
    console.log(`Traefik with ${ports}`);
    const create = 'service create --name edge --network web --constraint node.role==manager';
    await skep(create, ports, ...BINDS, 'hello-web:1 /proxy', ...OPTIONS);
    if (index === 0)
      await skep(
        'service create --name who --network web --update-order start-first',
        ...LABELS,
        'hello-web:1',
      );
    const withPassword = () => statusOf('h1', '-u', 'admin:password', entrance);
    await awaitStatus('with the password', '200', withPassword);
    assert.equal(await statusesOfNodes(), statuses);
    assert.match(await skep('ingress ls'), /waiting: the labels are for service edge/);
    const tasks = await skep('service ps -q edge');
    await killHost(cluster.name, 'h1');
    await startHost(cluster.name, 'h1');
    await skep('service update --force who');
    await awaitStatus('after a restart of skepd and an update', '200', withPassword);
    assert.equal(await skep('service ps -q edge'), tasks);
    assert.equal(await statusesOfNodes(), statuses);
    await skep('service rm edge');
    await awaitStatus('after its removal', '000 000 000 000 000 000', statusesOfNodes);
  }
  await skep('swarm update --traefik-labels serve');
  await awaitStatus('with --traefik-labels serve', '200', () => statusOf(CLIENT_HOST, 'https://h2'));
} finally {
  await cluster.close();
}
