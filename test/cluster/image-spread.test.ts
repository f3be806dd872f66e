import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { execInHost, killDaemon } from '../../playground/playground.ts';
import {
  ask,
  awaitUp,
  bringUp,
  eventually,
  nodeOf,
  requireSkep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const [MANAGER, FIRST, SECOND, THIRD] = ['h1', 'h2', 'h3', 'h4'] as const;
/** Random data that does not compress, in more than one part of a layer. */
const BALLAST_BYTES = 11 * 1024 * 1024;

/** Imports the image `spread:VERSION`, a web server with random data, on one host. */
async function importOn(cluster: TestCluster, host: string, version: string): Promise<void> {
  const archive = join(cluster.folder, `spread-${version}.tar`);
  const script = join(projectRoot(), 'cluster-examples', 'hello-web', 'build-rootfs.sh');
  await requireCommand(['sh', script, archive, version]);
  const folder = join(cluster.folder, `ballast-${version}`);
  await mkdir(folder);
  await writeFile(join(folder, 'ballast'), randomBytes(BALLAST_BYTES));
  await requireCommand(['tar', '-C', folder, '-rf', archive, 'ballast']);
  const change = ['--change', 'CMD ["/bin/hello-web"]'];
  await requireSkep(cluster, host, 'image', 'import', archive, `spread:${version}`, ...change);
}

/** Returns the hosts that have an image, according to the managers. */
async function holders(cluster: TestCluster, reference: string): Promise<readonly string[]> {
  const { nodes } = await ask(cluster, (call) => call.listNodes({}));
  return nodes
    .filter(({ description }) => description?.images.some(({ references }) => references.includes(reference)))
    .map(({ description }) => description?.hostname ?? '')
    .sort();
}

async function awaitHolders(cluster: TestCluster, reference: string, hosts: readonly string[]) {
  await eventually(`${reference} on ${hosts.join(', ')}`, async () => {
    const found = await holders(cluster, reference);
    return found.join() === [...hosts].sort().join() ? '' : `it is on ${found.join()}`;
  });
}

function create(cluster: TestCluster, name: string, image: string, hosts: readonly string[]) {
  const others = [MANAGER, FIRST, SECOND, THIRD].filter((host) => !hosts.includes(host));
  const constraints = others.flatMap((host) => ['--constraint', `node.hostname!=${host}`]);
  const flags = ['--quiet', '--detach', '--mode', 'global', '--name', name];
  return requireSkep(cluster, MANAGER, 'service', 'create', ...flags, ...constraints, image);
}

describe('images on the nodes of a cluster', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('spread', { managers: 1, workers: 3, replaceAfter: '0s' });
  });
  after(() => cluster?.close());

  it('are copied to each node that runs a task with them', async () => {
    await importOn(cluster, FIRST, '1');
    await awaitHolders(cluster, 'spread:1', [FIRST]);
    await create(cluster, 'everywhere', 'spread:1', [MANAGER, FIRST, SECOND, THIRD]);
    await awaitUp(cluster, 'everywhere', 4);
    await awaitHolders(cluster, 'spread:1', [MANAGER, FIRST, SECOND, THIRD]);
    const ids = await Promise.all(
      cluster.hosts.map((host) => requireSkep(cluster, host, 'image', 'ls', '--quiet', 'spread:1')),
    );
    assert.equal(new Set(ids).size, 1);
    assert.match(await requireSkep(cluster, MANAGER, 'image', 'ls', '--cluster', 'spread'), /all 4\n$/);
  });

  it('are available after the node with the original is lost', async () => {
    await importOn(cluster, FIRST, '2');
    await awaitHolders(cluster, 'spread:2', [FIRST]);
    await create(cluster, 'second', 'spread:2', [SECOND]);
    await awaitUp(cluster, 'second', 1);
    await awaitHolders(cluster, 'spread:2', [FIRST, SECOND]);
    // The managers still list the image on this node, so the next one has to find another source.
    await killDaemon(cluster.name, FIRST, { hold: true });
    await create(cluster, 'third', 'spread:2', [THIRD]);
    await awaitUp(cluster, 'third', 1);
    assert.match((await holders(cluster, 'spread:2')).join(), new RegExp(THIRD));
  });

  it('cannot be downloaded without a certificate of the cluster', async () => {
    const { description } = await nodeOf(cluster, SECOND);
    const options = {
      host: description?.dataPathAddress,
      port: description?.transferPort,
      path: '/v1/images/spread%3A1',
      rejectUnauthorized: false,
    };
    const script = `
      const request = require('node:https').get(${JSON.stringify(options)});
      request.once('response', ({ statusCode }) => console.log('answered', statusCode));
      request.once('error', ({ code }) => console.log('refused', code));
      request.once('socket', (socket) => socket.once('secureConnect', () => console.log('reached')));
    `;
    const { stdout } = await execInHost(cluster.name, MANAGER, [process.execPath, '-e', script]);
    assert.match(stdout, /^reached\nrefused (?:ECONNRESET|ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED)\n$/);
  });
});
