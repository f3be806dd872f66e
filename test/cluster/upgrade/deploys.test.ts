import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { execInHost } from '../../../playground/playground.ts';
import { ask, eventually, serviceOf, skip } from '../test-cluster.ts';
import { bringUpRelease, type MixedCluster } from './mixed-cluster.ts';
import {
  buildRelease,
  FIRST_RELEASE,
  FOURTH_RELEASE,
  isInHistory,
  PRESENT,
  SECOND_RELEASE,
  THIRD_RELEASE,
} from './release.ts';

const noHistory = (await isInHistory(FIRST_RELEASE))
  ? false
  : 'the releases are not in the history of this checkout';

let cluster: MixedCluster;

const run = (line: string) => cluster.run('h1', ...line.split(' '));

async function versionsOf(name: string): Promise<string> {
  const filter = { serviceReferences: [name], nodeReferences: [], desiredRunning: true };
  const { tasks } = await ask(cluster, (control) => control.listTasks(filter));
  return tasks
    .filter(({ status }) => status.state === 'RUNNING')
    .map(({ spec }) => spec.container.env)
    .sort()
    .join();
}

function untilVersions(name: string, wanted: string): Promise<void> {
  return eventually(`${name} runs ${wanted}`, async () => {
    const found = await versionsOf(name);
    return found === wanted ? '' : `it runs ${found}`;
  });
}

async function deployLine(version: string, migration: 'true' | 'false'): Promise<string> {
  const common = { image: 'hello-web:1', environment: { VERSION: version } };
  const services = {
    migrate: {
      ...common,
      command: [migration],
      healthcheck: { disable: true },
      deploy: { mode: 'replicated-job', restart_policy: { condition: 'none' } },
    },
    web: {
      ...common,
      depends_on: { migrate: { condition: 'service_completed_successfully' } },
      deploy: { update_config: { monitor: '1s' }, rollback_config: { monitor: '1s' } },
    },
  };
  const file = join(cluster.folder, 'stack.yml');
  await writeFile(file, JSON.stringify({ services }));
  return `stack deploy --resolve-image never -c ${file} shop`;
}

async function runRelease(commit: string, line: string) {
  const program = join((await buildRelease(commit)).root, 'bin', 'skep');
  return execInHost(cluster.name, 'h1', [program, ...line.split(' ')], { timeoutMs: 120_000 });
}

describe('the deploys of a swarm of 0.4.0', { skip: skip || noHistory }, () => {
  before(async () => {
    cluster = await bringUpRelease(
      'deploys',
      { managers: 1, workers: 0 },
      await buildRelease(FOURTH_RELEASE),
    );
    await run(await deployLine('first', 'true'));
    const once = '--restart-condition none --update-monitor 1s --mount src=runs,dst=/runs -e VERSION=1';
    const create = `service create --name once ${once} hello-web:1 sh -c`;
    await cluster.run('h1', ...create.split(' '), 'echo $VERSION >>/runs/log');
    await run('service update --env-add VERSION=2 once');
  });
  after(() => cluster?.close());

  it('end as they would have, if it is upgraded in a rolling update and a canary', async () => {
    const create = 'service create --replicas 2 -e VERSION=1 --update-monitor 1s';
    await run(`${create} --name rolling --update-delay 1h hello-web:1`);
    await run(
      `${create} --name canary --domain canary.test:8080 --canary 50% --canary-promote manual hello-web:1`,
    );
    await run('service update --env-add VERSION=2 canary');
    await run('service update --detach --env-add VERSION=2 rolling');
    await untilVersions('rolling', 'VERSION=1,VERSION=2');
    await cluster.install('h1', PRESENT);
    assert.equal(await versionsOf('rolling'), 'VERSION=1,VERSION=2');
    assert.equal((await serviceOf(cluster, 'canary')).release?.state, 'watching');
    await run('service update --update-delay 0s rolling');
    await run('service promote --full canary');
    for (const name of ['rolling', 'canary']) await untilVersions(name, 'VERSION=2,VERSION=2');
    await run('service rm canary');
  });

  it('can be returned to', async () => {
    await run(await deployLine('second', 'true'));
    await run('stack rollback shop');
    assert.equal(await versionsOf('shop_web'), 'VERSION=first');
  });

  it('do not run a completed service again in a rollback', async () => {
    await run('service rollback once');
    assert.equal(await run('run --rm -v runs:/runs hello-web:1 cat /runs/log'), '1\n2\n');
  });

  for (const commit of [SECOND_RELEASE, THIRD_RELEASE, FOURTH_RELEASE]) {
    it(`are awaited and reported by the client of ${commit}`, async () => {
      const good = await runRelease(commit, await deployLine(commit, 'true'));
      assert.deepEqual([good.exitCode, await versionsOf('shop_web')], [0, `VERSION=${commit}`], good.stderr);
      const bad = await runRelease(commit, await deployLine('bad', 'false'));
      assert.deepEqual([bad.exitCode, await versionsOf('shop_web')], [1, `VERSION=${commit}`], bad.stderr);
      assert.match(bad.stderr, /shop_migrate.* failed/);
    });
  }

  it(`of a service are awaited and reported by the client of ${FIRST_RELEASE}`, async () => {
    const good = await runRelease(FIRST_RELEASE, 'service update --env-add VERSION=3 rolling');
    assert.deepEqual([good.exitCode, await versionsOf('rolling')], [0, 'VERSION=3,VERSION=3'], good.stderr);
    const bad = await runRelease(FIRST_RELEASE, 'service update --args false rolling');
    assert.equal(bad.exitCode, 1);
    assert.match(bad.stderr, /paused/);
  });
});
