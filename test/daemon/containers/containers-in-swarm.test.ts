import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import type { LocalContainerSpec } from '../../../lib/domain/local-container.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import type { LocalContainerMessage } from '../../../proto/messages.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { tarOf } from '../../agent/images/store/tar-writer.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { boxOf, header, NODE_ADDRESS, startLocalNode, until } from '../local-node.ts';
import { containerApi, contentIn } from './container-api.ts';

const SWARM_TIMEOUT_MS = 60_000;

describe('containers on a node that joins and leaves a swarm', { skip: skipReason }, () => {
  const node = duringSuite(startLocalNode);
  let web = '';

  const calls = () => node.containers();
  async function run(spec: LocalContainerSpec): Promise<string> {
    const { id } = await calls().create({ spec });
    await calls().start({ reference: id });
    return id;
  }
  async function pingGateway(reference: string): Promise<number | undefined> {
    const settings = { env: [], workdir: '', user: '', tty: false, stdin: false, privileged: false };
    const argv = ['ping', '-c1', '-W2', '10.99.0.2'];
    let exitCode: number | undefined;
    for await (const message of calls().exec(
      header({ exec: { reference, argv, ...settings, detach: false } }),
    ))
      if (message.closed) exitCode = message.exitCode;
    return exitCode;
  }
  /** The server needs a moment between two connections. */
  const ask = () => node.outside(`busybox nc -w 2 ${NODE_ADDRESS} 8080 < /dev/null || true`);
  const answers = (when: string) => until(`an answer ${when}`, () => ask() === 'web\n');
  const tasks = async (): Promise<readonly LocalContainerMessage[]> =>
    (await calls().list({ all: true, size: false })).containers.filter(({ taskId }) => taskId !== '');

  /** Checks that commands for standalone containers also work for tasks. */
  async function checkCommands(reference: string): Promise<void> {
    const api = containerApi(node);
    await api.copyTo(reference, '/tmp', tarOf([{ name: 'sent', data: 'to a task' }]));
    assert.equal(contentIn(await api.copyFrom(reference, '/tmp/sent'), 'sent'), 'to a task');
    const { changes } = await calls().diff({ reference });
    assert.deepEqual(
      changes.map(({ kind, path }) => `${kind} ${path}`),
      ['changed /tmp', 'added /tmp/sent'],
    );
    const { processes } = await calls().top({ reference, psArguments: ['-o', 'args'] });
    assert.deepEqual(processes, [{ fields: ['sleep 1000'] }]);
    const commit = { image: 'of-a-task', message: '', author: '', changes: [], pause: true };
    const { imageId } = await calls().commit({ reference, ...commit });
    assert.match(imageId, /^sha256:/);
    for await (const { containers } of calls().stats({ references: [], stream: false }))
      assert.ok(containers.some(({ name }) => name === reference));
  }

  it('keep their networks and ports when the node creates a swarm', async () => {
    const ports = [{ protocol: 'tcp' as const, hostAddress: '', hostPort: 8080, containerPort: 80 }];
    web = await run(boxOf('while :; do echo web | nc -l -p 80; done', { name: 'web', network: '', ports }));
    const { pid, address } = await calls().inspect({ reference: web, size: false });
    await node.local().swarmInit(
      {
        advertiseAddress: NODE_ADDRESS,
        listenAddress: '',
        dataPathAddress: '',
        availability: 'active',
        spec: DEFAULT_CLUSTER_SPEC,
        forceNewCluster: false,
        storeAddress: '',
      },
      { timeoutMs: SWARM_TIMEOUT_MS },
    );
    await until('the overlay', () => node.inNetwork('ip -o link').includes('skep0'));
    const found = await calls().inspect({ reference: web, size: false });
    assert.deepEqual([found.pid, found.address], [pid, address]);
    assert.equal(await pingGateway(web), 0);
    await answers('in the new swarm');
  });

  it('coexist with tasks, which support the same commands except for changes', async () => {
    const blank = blankServiceSpec('svc', { kind: 'replicated', replicas: 1 }, 'box');
    // `sleep` ignores the stop signal as the first process.
    const args = ['sh', '-c', 'echo task; exec sleep 1000'];
    const container = { ...blank.task.container, args, stopGracePeriodMs: 0 };
    const restart = { ...blank.task.restart, delayMs: 0 };
    await node.control().createService({ spec: { ...blank, task: { ...blank.task, container, restart } } });
    await until('a task', async () => (await tasks()).some(({ state }) => state === 'running'));
    const [task] = await tasks();
    assert.ok(task !== undefined && task.serviceName === 'svc');
    assert.match(task.name, /^svc\.1\.[0-9a-z]{25}$/);
    assert.equal(await pingGateway(task.name), 0);
    let log = '';
    for await (const { lines } of calls().logs({ reference: task.name, follow: false, tail: -1 }))
      for (const { data } of lines) log += Buffer.from(data).toString();
    assert.equal(log, 'task\n');
    const refused = { code: 'FAILED_PRECONDITION', message: /belongs to service svc/ };
    await assert.rejects(calls().start({ reference: task.id }), refused);
    await assert.rejects(calls().remove({ reference: task.id, force: true, volumes: false }), refused);
    await assert.rejects(calls().rename({ reference: task.id, name: 'mine' }), refused);
    await checkCommands(task.name);
    await calls().pause({ reference: task.id });
    await calls().unpause({ reference: task.id });
    await calls().stop({ reference: task.id.slice(0, 15), signal: '', graceMs: 0 });
    const others = async () =>
      (await tasks()).filter(({ id, state }) => id !== task.id && state === 'running');
    await until('the replacement task', async () => (await others()).length === 1);
    // Only its log and exit code remain.
    const ended = (await tasks()).find(({ id }) => id === task.id);
    assert.deepEqual([ended?.state, ended?.exitCode, ended?.pid], ['exited', 137, 0]);
    await assert.rejects(calls().diff({ reference: task.id }), /its files were removed/);
  });

  it('are found by a restarted daemon, and not confused with tasks', async () => {
    const { pid } = await calls().inspect({ reference: 'web', size: false });
    await node.crash();
    await node.restart();
    assert.equal((await calls().inspect({ reference: 'web', size: false })).pid, pid);
    const fresh = await run(boxOf('sleep 1000', { name: 'fresh', network: '' }));
    assert.equal(await pingGateway(fresh), 0);
    await until('the task again', async () => (await tasks()).some(({ state }) => state === 'running'));
    assert.equal(await pingGateway(web), 0);
    await answers('after the restart');
  });

  it('cannot use the published port of a service', async () => {
    const blank = blankServiceSpec('published', { kind: 'replicated', replicas: 1 }, 'box');
    const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8090, publishMode: 'ingress' } as const;
    const container = { ...blank.task.container, stopGracePeriodMs: 0 };
    const task = { ...blank.task, container };
    await node
      .control()
      .createService({ spec: { ...blank, task, endpoint: { mode: 'vip', ports: [port] } } });
    const ports = [{ protocol: 'tcp' as const, hostAddress: '', hostPort: 8090, containerPort: 80 }];
    const { id } = await calls().create({ spec: boxOf('sleep 1000', { network: '', ports }) });
    await until('the refusal', () =>
      calls()
        .start({ reference: id })
        .then(
          async () => {
            await calls().stop({ reference: id, signal: 'KILL' });
            return false;
          },
          (thrown: unknown) => /in use by service published/.test(String(thrown)),
        ),
    );
    await calls().remove({ reference: id, force: true, volumes: false });
  });

  it('keep their networks and ports when the node leaves the swarm', async () => {
    await node.local().swarmLeave({ force: true }, { timeoutMs: SWARM_TIMEOUT_MS });
    assert.equal(node.inNetwork('ip -o link').includes('skep0'), false);
    assert.deepEqual(await tasks(), []);
    assert.equal(await pingGateway('web'), 0);
    await answers('outside the swarm');
    for (const reference of ['web', 'fresh']) await calls().remove({ reference, force: true, volumes: true });
    assert.equal(ask(), '');
  });
});
