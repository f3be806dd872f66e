import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { execInHost, killDaemon, startHost } from '../../playground/playground.ts';
import {
  bringUp,
  containersOn,
  eventually,
  requireSkep,
  skip,
  type TestCluster,
  tasksOf,
} from './test-cluster.ts';

const HOST = 'h1';
const LOOP = "trap 'exit 0' TERM; while true; do sleep 0.1; done";
const STACK = `
services:
  web:
    image: hello-web:1
    x-sidecars:
      first: {image: hello-web:1, command: [sh, -c, "${LOOP}"]}
  last: {image: hello-web:1, network_mode: 'service:web', command: [sh, -c, "${LOOP}"]}
  job:
    image: hello-web:1
    command: [sh, -c, 'sleep 0.5']
    deploy: {mode: replicated-job}
    x-sidecars: {helper: {image: hello-web:1}}
`;

describe('a task with sidecars', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('sidecars', { managers: 1, workers: 0 });
    const file = join(cluster.folder, 'stack.yml');
    await writeFile(file, STACK);
    await manage('stack', 'deploy', '--quiet', '-c', file, 's');
  });
  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, HOST, ...words);
  const pidOf = async (name: string) =>
    (await manage('container', 'inspect', '--format', '{{.State.Pid}}', name)).trim();
  const kill = (pid: string) => execInHost(cluster.name, HOST, ['kill', '-9', pid]);

  it('shares its network with them', async () => {
    for (const name of ['s_web.1.first', 's_web.1.last'])
      assert.match(await manage('exec', name, 'wget', '-qO-', 'http://localhost:8080/'), /version=1/);
  });

  it('keeps running when a sidecar ends, which is restarted', async () => {
    const [program, sidecar] = [await pidOf('s_web.1'), await pidOf('s_web.1.first')];
    await kill(sidecar);
    await eventually('the sidecar runs again', async () => {
      const pid = await pidOf('s_web.1.first').catch(() => '0');
      return pid === '0' || pid === sidecar ? pid : '';
    });
    assert.equal(await pidOf('s_web.1'), program);
    assert.match(
      await manage('exec', 's_web.1.first', 'wget', '-qO-', 'http://localhost:8080/'),
      /version=1/,
    );
  });

  it('keeps all containers after a restart of the daemon', async () => {
    const pids = () => Promise.all(['s_web.1', 's_web.1.first', 's_web.1.last'].map(pidOf));
    const before = await pids();
    await killDaemon(cluster.name, HOST);
    await startHost(cluster.name, HOST);
    await eventually('the daemon lists the same containers', async () =>
      (await pids().catch(() => [])).join() === before.join() ? '' : 'others',
    );
  });

  it('fails if a sidecar cannot be started, so that its update is rolled back', async () => {
    const file = join(cluster.folder, 'typo.yml');
    const deploy = async (command: string, ...flags: string[]) => {
      const policy =
        '{update_config: {failure_action: rollback, monitor: 1s}, rollback_config: {monitor: 1s}}';
      const sidecar = `{image: hello-web:1, command: ${command}, stop_grace_period: 0s}`;
      await writeFile(
        file,
        `services: {web: {image: hello-web:1, deploy: ${policy}, x-sidecars: {s: ${sidecar}}}}`,
      );
      await manage('stack', 'deploy', '--quiet', ...flags, '-c', file, 'typo');
    };
    await deploy('sleep 999');
    await deploy('nosuchprogram', '--detach');
    await eventually('the update is rolled back', async () => {
      const state = await manage('service', 'inspect', '--format', '{{json .UpdateStatus}}', 'typo_web');
      return state.includes('rollback_completed') ? '' : state;
    });
    assert.match(await manage('service', 'ps', '--no-trunc', 'typo_web'), /sidecar s: .*nosuchprogram/);
    await manage('stack', 'rm', 'typo');
  });

  it('ends its sidecars with the main program, also in a job', async () => {
    await eventually('the job is complete', async () => {
      const [job] = await tasksOf(cluster, 's_job');
      return job?.status.state === 'COMPLETE' ? '' : String(job?.status.state);
    });
    await manage('stack', 'rm', 's');
    await eventually('no container is left', async () =>
      (await containersOn(cluster, HOST)).map(({ id }) => id).join(' '),
    );
  });
});
