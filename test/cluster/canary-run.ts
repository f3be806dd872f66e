// Runs canary updates under load, and kills the leader during each: `node dist/test/cluster/canary-run.js`.
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { Agent, get } from 'node:http';
import { join } from 'node:path';
import { after, afterEach, before, describe, it } from 'node:test';
import type { Service } from '../../lib/domain/objects.ts';
import { killDaemon, killHost, startHost } from '../../playground/playground.ts';
import {
  awaitUp,
  bringUp,
  eventually,
  nodeOf,
  pause,
  requireSkep,
  serviceOf,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const DOMAIN = 'shop.test';
const REPLICAS = 4;
const SHARE = 0.1;
const REQUESTS_PER_SECOND = 200;

/** Responds with its version, and with the status 500 to one of `FAILS_EVERY` requests. */
const SERVER = `
let count = 0;
const server = require('node:http').createServer((request, response) => {
  response.statusCode = ++count % Number(process.env.FAILS_EVERY) === 0 ? 500 : 200;
  response.end(process.env.VERSION);
});
server.listen(8080);
process.on('SIGTERM', () => server.close(() => process.exit(0)));
`;

/** The results of the requests to one version of the service. */
interface Counts {
  answers: number;
  errors: number;
}

/** Sends a steady load to the domain on all nodes, and counts the responses by version. */
function startRequests({ state, hosts }: TestCluster) {
  const agent = new Agent({ keepAlive: true });
  const addresses = state.hosts.filter(({ host }) => hosts.includes(host)).map(({ address }) => address);
  const versions: Record<string, Counts> = {};
  const failures: string[] = [];
  const pending = new Set<Promise<void>>();
  const send = (host: string): Promise<void> =>
    new Promise((resolve) => {
      const fail = (error: Error): void => {
        failures.push(error.message);
        resolve();
      };
      get({ host, agent, headers: { host: DOMAIN }, timeout: 10_000 }, (response) => {
        let version = '';
        response.setEncoding('utf8').on('data', (text: string) => (version += text));
        response.on('error', fail).on('end', () => {
          // The node itself responds if it finds no task.
          if (!/^\d+$/.test(version)) return fail(new Error(`status ${response.statusCode} from ${host}`));
          const counts = versions[version] ?? { answers: 0, errors: 0 };
          versions[version] = counts;
          counts.answers += 1;
          if (response.statusCode !== 200) counts.errors += 1;
          resolve();
        });
      })
        .on('timeout', () => fail(new Error('no response')))
        .on('error', fail);
    });
  const startedAtMs = performance.now();
  let sent = 0;
  const timer = setInterval(() => {
    const due = ((performance.now() - startedAtMs) * REQUESTS_PER_SECOND) / 1_000;
    for (; sent < due; sent++) {
      const request = send(addresses[sent % addresses.length] ?? '').finally(() => pending.delete(request));
      pending.add(request);
    }
  }, 5);
  return {
    versions,
    async stop() {
      clearInterval(timer);
      await Promise.all(pending);
      agent.destroy();
      return { versions, failures };
    },
  };
}

describe('a canary update under load', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('canary', { managers: 3, workers: 0 });
    await writeFile(join(cluster.folder, 'server.cjs'), SERVER);
    const mount = (source: string, target: string) => [
      '--mount',
      `type=bind,source=${source},target=${target},readonly`,
    ];
    await requireSkep(
      ...([cluster, 'h1', 'service', 'create', '--name', 'shop', '--replicas', String(REPLICAS)] as const),
      ...[
        '--domain',
        `${DOMAIN}:8080`,
        '--domain-http',
        '--env',
        'VERSION=1',
        '--env',
        'FAILS_EVERY=Infinity',
      ],
      ...['--canary', `${SHARE * 100}%`, '--canary-pause', '15s', '--drain', '2s'],
      ...mount(process.execPath, '/bin/node'),
      ...mount('/usr/lib/x86_64-linux-gnu', '/lib/x86_64-linux-gnu'),
      ...mount('/usr/lib64', '/lib64'),
      ...mount(cluster.folder, '/program'),
      ...['hello-web:1', '/bin/node', '/program/server.cjs'],
    );
    await awaitUp(cluster, 'shop', REPLICAS);
    await eventually('all nodes serve the domain', async () => {
      const load = startRequests(cluster);
      await pause(200);
      return (await load.stop()).failures[0] ?? '';
    });
  });
  /** Also stops the load of a failed test. */
  let stopLoad: () => Promise<unknown> = async () => undefined;
  afterEach(() => stopLoad());
  after(() => cluster?.close());

  /** Updates the service, kills the leader while the new version has its share, and waits for this state. */
  async function update(state: NonNullable<Service['release']>['state'], ...env: readonly string[]) {
    const flags = env.flatMap((variable) => ['--env-add', variable]);
    await requireSkep(cluster, 'h1', 'service', 'update', '--detach', ...flags, 'shop');
    const stateOf = async () => (await serviceOf(cluster, 'shop')).release?.state;
    await eventually('the new version gets requests', async () =>
      (await stateOf()) === 'watching' ? '' : String(await stateOf()),
    );
    await pause(2_000);
    const nodes = await Promise.all(cluster.hosts.map((host) => nodeOf(cluster, host)));
    const leader = cluster.hosts[nodes.findIndex(({ manager }) => manager?.leader === true)] ?? '';
    await killDaemon(cluster.name, leader);
    await eventually(`the update is ${state}`, async () => {
      const current = await stateOf();
      return current === state ? '' : String(current);
    });
  }

  it('is withdrawn if 5 % of the responses are errors, which only its share of the requests gets', async () => {
    const load = startRequests(cluster);
    stopLoad = load.stop;
    await pause(1_000);
    await update('withdrawn', 'VERSION=2', 'FAILS_EVERY=20');
    const { versions, failures } = await load.stop();
    const { updateStatus, spec } = await serviceOf(cluster, 'shop');
    assert.deepEqual([versions[1]?.errors, failures], [0, []]);
    const total = (versions[1]?.answers ?? 0) + (versions[2]?.answers ?? 0);
    const share = (versions[2]?.answers ?? 0) / total;
    assert.ok(
      share > 0 && share <= SHARE,
      `the new version got ${(100 * share).toFixed(1)} % of the requests`,
    );
    assert.match(updateStatus?.message ?? '', /[89]\d(\.\d)? % of \d+ requests .* limit of 99 %/);
    assert.ok(spec.task.container.env.includes('VERSION=1'));
    console.log(`${total} requests, ${JSON.stringify(versions)}: ${updateStatus?.message}`);
  });

  it('replaces all tasks without a failed request if the new version has no errors', async () => {
    const load = startRequests(cluster);
    stopLoad = load.stop;
    await update('promoted', 'VERSION=3');
    const { versions, failures } = await load.stop();
    assert.deepEqual([versions[1]?.errors, versions[3]?.errors, failures], [0, 0, []]);
    console.log(JSON.stringify(versions));
  });

  it('is not needed to stop a version with only errors, although no daemon runs in its monitor time', async () => {
    const flags =
      '--canary none --update-parallelism 0 --update-monitor 10s --update-failure-action rollback';
    const env = ['--env-add', 'VERSION=4', '--env-add', 'FAILS_EVERY=1'];
    const load = startRequests(cluster);
    stopLoad = load.stop;
    await requireSkep(cluster, 'h1', 'service', 'update', '--detach', ...flags.split(' '), ...env, 'shop');
    await eventually('the new version answers', async () => (load.versions[4] ? '' : 'not yet'));
    await pause(2_000);
    await Promise.all(cluster.hosts.map((host) => killHost(cluster.name, host)));
    await pause(10_000);
    // The new daemons see no request themselves.
    await load.stop();
    await Promise.all(cluster.hosts.map((host) => startHost(cluster.name, host)));
    const stateOf = async () => (await serviceOf(cluster, 'shop')).updateStatus?.state ?? '';
    await eventually('the update ends', async () =>
      (await stateOf()).endsWith('completed') ? '' : stateOf(),
    );
    assert.equal(await stateOf(), 'rollback_completed');
  });
});
