import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { LocalContainerSpec } from '../../../lib/domain/local-container.ts';
import type { LocalContainerMessage, StreamInput } from '../../../proto/messages.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { boxOf, header, NODE_ADDRESS, startLocalNode, until } from '../local-node.ts';

const NO_INPUT = new Uint8Array(0);

describe('standalone containers', { skip: skipReason }, () => {
  const node = duringSuite(startLocalNode);

  const calls = () => node.containers();
  const inspect = (reference: string) => calls().inspect({ reference, size: false });
  const remove = (reference: string) => calls().remove({ reference, force: true, volumes: true });
  const wait = (reference: string, condition = '') => calls().wait({ reference, condition });
  async function create(spec: LocalContainerSpec): Promise<string> {
    return (await calls().create({ spec })).id;
  }
  async function run(spec: LocalContainerSpec): Promise<string> {
    const id = await create(spec);
    await calls().start({ reference: id });
    return id;
  }
  async function logsOf(reference: string): Promise<string> {
    let text = '';
    for await (const { lines } of calls().logs({ reference, follow: false, tail: -1 }))
      for (const { data } of lines) text += Buffer.from(data).toString();
    return text;
  }
  async function outputOf(requests: AsyncIterable<StreamInput>, kind: 'attach' | 'exec') {
    let output = '';
    let exitCode: number | undefined;
    for await (const message of calls()[kind](requests)) {
      output += Buffer.from(message.data).toString();
      if (message.closed) exitCode = message.exitCode;
    }
    return { output, exitCode };
  }
  function exec(reference: string, ...argv: string[]) {
    const settings = { env: ['X=1'], workdir: '', user: '', tty: false, stdin: false, privileged: false };
    return outputOf(header({ exec: { reference, argv, ...settings, detach: false } }), 'exec');
  }
  async function listed(): Promise<readonly LocalContainerMessage[]> {
    return (await calls().list({ all: true, size: false })).containers;
  }

  it('run, exit with a code, keep their files and logs, and run again', async () => {
    const id = await run(boxOf('echo round >> /count; cat /count; exit 3', { name: 'rounds' }));
    assert.deepEqual(await wait('rounds'), { exitCode: 3, error: '' });
    await calls().start({ reference: id.slice(0, 12) });
    await wait(id);
    assert.equal(await logsOf('rounds'), 'round\nround\nround\n');
    const { state, exitCode, pid, finishedAtMs } = await inspect('rounds');
    assert.deepEqual([state, exitCode, pid], ['exited', 3, 0]);
    assert.ok(finishedAtMs !== undefined);
    await remove('rounds');
    await assert.rejects(inspect(id), { code: 'NOT_FOUND' });
    assert.equal(existsSync(join(node.dataRoot, 'containers.local', id)), false);
  });

  it('send all output and the exit code to a client that attaches at the start', async () => {
    const id = await create(boxOf('echo out; exit 4', {}, { openStdin: true }));
    const attach = { reference: id, stdin: false, output: true, start: true };
    assert.deepEqual(await outputOf(header({ attach }), 'attach'), { output: 'out\n', exitCode: 4 });
    await remove(id);
  });

  it('receive the input of the attached client', async () => {
    const id = await create(boxOf('cat; echo end', { autoRemove: true }, { openStdin: true }));
    async function* typed(): AsyncGenerator<StreamInput> {
      const attach = { reference: id, stdin: true, output: true, start: true };
      yield { attach, data: NO_INPUT, end: false };
      yield { data: Buffer.from('typed\n'), end: false };
      yield { data: NO_INPUT, end: true };
    }
    const removed = wait(id, 'removed');
    assert.deepEqual(await outputOf(typed(), 'attach'), { output: 'typed\nend\n', exitCode: 0 });
    await removed;
  });

  it('with stdinOnce end their input after the first client, even if they were already running', async () => {
    const id = await create(boxOf('cat; echo end', { stdinOnce: true }, { openStdin: true }));
    await calls().start({ reference: id });
    async function* typed(): AsyncGenerator<StreamInput> {
      const attach = { reference: id, stdin: true, output: true, start: false };
      yield { attach, data: NO_INPUT, end: false };
      yield { data: Buffer.from('typed\n'), end: false };
      yield { data: NO_INPUT, end: true };
    }
    assert.deepEqual(await outputOf(typed(), 'attach'), { output: 'typed\nend\n', exitCode: 0 });
    await remove(id);
  });

  it('can run additional programs with their environment', async () => {
    const id = await run(boxOf('sleep 1000', {}, { env: ['Y=2'] }));
    const found = await exec(id, 'sh', '-c', 'echo $X$Y; exit 5');
    assert.deepEqual(found, { output: '12\n', exitCode: 5 });
    await assert.rejects(exec(id, '/nothing'), { code: 'FAILED_PRECONDITION', message: /nothing/ });
    await remove(id);
    await assert.rejects(exec(id, 'true'), { code: 'NOT_FOUND' });
  });

  it('can be paused, resumed, and stopped while paused', async () => {
    const id = await run(boxOf('trap "exit 9" TERM; while :; do sleep 0.02; done'));
    await calls().pause({ reference: id });
    assert.equal((await inspect(id)).state, 'paused');
    await assert.rejects(calls().pause({ reference: id }), { code: 'FAILED_PRECONDITION' });
    await calls().unpause({ reference: id });
    assert.equal((await inspect(id)).state, 'running');
    await calls().pause({ reference: id });
    await calls().stop({ reference: id, signal: '', graceMs: 5_000 });
    assert.equal((await inspect(id)).exitCode, 9);
    await remove(id);
  });

  it('are killed after the grace period, and found by name or the start of their ID', async () => {
    const id = await run(boxOf('trap "" TERM; while :; do sleep 0.02; done', { name: 'stubborn' }));
    await calls().stop({ reference: id.slice(0, 10), signal: '', graceMs: 50 });
    assert.equal((await inspect('stubborn')).exitCode, 137);
    await assert.rejects(calls().kill({ reference: id, signal: '' }), { code: 'FAILED_PRECONDITION' });
    await remove('stubborn');
  });

  it('have unique names, which are generated if absent', async () => {
    const id = await create(boxOf('true'));
    const { name } = await inspect(id);
    assert.match(name, /^[a-z]+_[a-z]+$/);
    await assert.rejects(create(boxOf('true', { name })), {
      code: 'ALREADY_EXISTS',
      message: new RegExp(name),
    });
    await calls().rename({ reference: id, name: 'renamed' });
    assert.equal((await inspect('renamed')).id, id);
    await remove('renamed');
  });

  it('store the error if they cannot start', async () => {
    const id = await create(boxOf('', {}, { args: ['/nothing'] }));
    await assert.rejects(calls().start({ reference: id }), {
      code: 'FAILED_PRECONDITION',
      message: /nothing/,
    });
    const { state, exitCode, error } = await inspect(id);
    assert.deepEqual([state, exitCode], ['created', 127]);
    assert.match(error, /nothing/);
    await remove(id);
  });

  it('are refused if their network, image or options are invalid', async () => {
    const help = /skep network ls/;
    await assert.rejects(create(boxOf('true', { network: 'front' })), { code: 'NOT_FOUND', help });
    await assert.rejects(create(boxOf('true', {}, { image: 'nowhere:1' })), { code: 'NOT_FOUND' });
    await assert.rejects(create(boxOf('true', { network: 'container:nobody' })), { code: 'NOT_FOUND' });
    const both = boxOf('true', { autoRemove: true, restart: { name: 'always', maxRetries: 0 } });
    await assert.rejects(create(both), { code: 'INVALID_ARGUMENT' });
  });

  it('prevent the removal of their image and volumes', async () => {
    const mounts = [{ kind: 'volume' as const, source: 'kept', target: '/kept', readOnly: false }];
    const own = [...mounts, { kind: 'volume' as const, source: '', target: '/own', readOnly: false }];
    const id = await run(boxOf('echo stays > /kept/file; echo own > /own/file', {}, { mounts: own }));
    await wait(id);
    await assert.rejects(node.local().removeImage({ reference: 'box', force: false }), {
      code: 'FAILED_PRECONDITION',
    });
    await assert.rejects(node.local().removeVolume({ reference: 'kept', force: false }), /in use/);
    assert.equal((await node.local().listVolumes({})).volumes.length, 2);
    await calls().remove({ reference: id, force: false, volumes: false });
    const left = (await node.local().listVolumes({})).volumes.filter(({ anonymous }) => anonymous);
    assert.equal(left.length, 1);
    const again = await run(boxOf('cat /kept/file', { autoRemove: true }, { mounts: own }));
    await wait(again, 'removed');
    const volumes = (await node.local().listVolumes({})).volumes.map(({ name }) => name);
    assert.deepEqual(volumes.sort(), ['kept', left[0]?.name].sort());
    await node.local().pruneVolumes({ all: true, labels: [] });
  });

  it('become healthy, and have the last results of their health check', async () => {
    const health = {
      test: ['CMD-SHELL', 'echo fine'],
      intervalMs: 10,
      timeoutMs: 60_000,
      retries: 1,
      startPeriodMs: 0,
      startIntervalMs: 10,
    };
    const id = await run(boxOf('sleep 1000', {}, { health }));
    await until('five probes', async () => (await inspect(id)).healthLog.length === 5);
    const { health: status, healthLog } = await inspect(id);
    assert.equal(status, 'healthy');
    assert.deepEqual([healthLog[0]?.exitCode, healthLog[0]?.output], [0, 'fine\n']);
    await remove(id);
  });

  it('can reach external addresses over the default bridge, but resolve no container names', async () => {
    const server = await run(boxOf('echo hi | nc -l -p 7000', { network: '' }));
    const { address } = await inspect(server);
    assert.match(address, /^169\.254\./);
    const seen = await run(
      boxOf(`ping -c3 -W60 10.99.0.2 && cat /etc/resolv.conf /etc/hosts`, { network: '' }),
    );
    assert.equal((await wait(seen)).exitCode, 0);
    assert.match(await logsOf(seen), /nameserver 169\.254\.1\.1/);
    for (const id of [server, seen]) await remove(id);
  });

  it('can share the network of another running container', async () => {
    const server = await run(boxOf('echo hi | nc -l -p 7000', { name: 'server', network: '' }));
    // The server may not listen yet.
    const ask = 'for try in $(seq 200); do nc 127.0.0.1 7000 && exit; sleep 0.05; done; exit 1';
    const inside = await create(boxOf(ask, { network: 'container:server' }));
    try {
      await calls().start({ reference: inside });
      assert.equal((await wait(inside)).exitCode, 0);
      assert.equal(await logsOf(inside), 'hi\n');
      await wait(server);
      const alone = { code: 'FAILED_PRECONDITION', message: /it is not running/ };
      await assert.rejects(calls().start({ reference: inside }), alone);
    } finally {
      for (const id of [server, inside]) await remove(id);
    }
  });

  it('are available through published ports while they run', async () => {
    const ports = [
      { protocol: 'tcp' as const, hostAddress: '', hostPort: 8080, containerPort: 80 },
      { protocol: 'tcp' as const, hostAddress: NODE_ADDRESS, hostPort: 0, containerPort: 80 },
    ];
    const serve = 'while :; do echo web | nc -l -p 80; done';
    const id = await run(boxOf(serve, { name: 'web', network: '', ports, publishAll: true }));
    const bound = (await inspect(id)).ports;
    assert.deepEqual(bound.map(({ containerPort }) => containerPort).sort(), [7070, 80, 80]);
    const chosen = bound.find(({ hostAddress }) => hostAddress !== '')?.hostPort ?? 0;
    const ask = (address: string, port: number) => `busybox nc -w 2 ${address} ${port} < /dev/null`;
    const answers = (place: (command: string) => string, address: string, port: number) =>
      until(`an answer of ${address}:${port}`, () => place(`${ask(address, port)} || true`) === 'web\n');
    await answers(node.outside, NODE_ADDRESS, 8080);
    await answers(node.outside, NODE_ADDRESS, chosen);
    await answers(node.inNetwork, '127.0.0.1', 8080);
    assert.throws(() => node.inNetwork(ask('127.0.0.1', chosen)));
    const second = await create(boxOf('true', { network: '', ports: ports.slice(0, 1) }));
    const taken = { code: 'ALREADY_EXISTS', message: /8080\/tcp of this node is in use by container web/ };
    await assert.rejects(calls().start({ reference: second }), taken);
    await calls().stop({ reference: id, signal: 'KILL' });
    assert.throws(() => node.outside(ask(NODE_ADDRESS, 8080)));
    await calls().start({ reference: second });
    for (const reference of [id, second]) await remove(reference);
  });

  it('survive a restart of the daemon, which then handles all exits in the meantime', async () => {
    const running = await run(boxOf('sleep 1000', { name: 'lasting', network: '' }));
    const ended = await run(boxOf('sleep 0.3; exit 6'));
    const gone = await run(boxOf('sleep 0.3', { autoRemove: true }));
    const restarted = await run(
      boxOf('sleep 0.3; exit 1', { restart: { name: 'on-failure', maxRetries: 1 } }),
    );
    const stopped = await create(boxOf('true', { name: 'untouched' }));
    const { pid, address } = await inspect(running);
    await node.crash();
    await new Promise((resolve) => setTimeout(resolve, 500));
    await node.restart();
    const found = await inspect('lasting');
    assert.deepEqual([found.pid, found.state, found.address], [pid, 'running', address]);
    assert.deepEqual(await wait(ended), { exitCode: 6, error: '' });
    await until('its removal', async () => (await listed()).every(({ id }) => id !== gone));
    await until('its restart', async () => (await inspect(restarted)).restartCount === 1);
    assert.equal((await inspect('untouched')).state, 'created');
    assert.equal((await exec(running, 'ping', '-c1', '-W2', '169.254.1.1')).exitCode, 0);
    for (const id of [running, ended, restarted, stopped]) await remove(id);
  });

  it('restart after a reboot according to their policy', async () => {
    const rule = (name: 'no' | 'always' | 'unless-stopped') => ({ restart: { name, maxRetries: 0 } });
    const always = await run(boxOf('sleep 1000', { name: 'always', ...rule('always') }));
    const stopped = await run(boxOf('sleep 1000', { name: 'stopped', ...rule('unless-stopped') }));
    const unless = await run(boxOf('sleep 1000', { name: 'unless', ...rule('unless-stopped') }));
    const plain = await run(boxOf('sleep 1000', { name: 'plain', ...rule('no') }));
    const oneShot = await run(boxOf('sleep 1000', { autoRemove: true }));
    await calls().kill({ reference: always, signal: '' });
    await wait(always);
    await calls().stop({ reference: stopped, signal: 'KILL' });
    await node.crash();
    await node.loseKeeper();
    await node.restart();
    for (const name of ['always', 'unless'])
      await until(`${name} runs`, async () => (await inspect(name)).state === 'running');
    assert.equal((await inspect('stopped')).state, 'exited');
    assert.deepEqual([(await inspect('plain')).state, (await inspect('plain')).exitCode], ['exited', 255]);
    await until('its removal', async () => (await listed()).every(({ id }) => id !== oneShot));
    for (const id of [always, stopped, unless, plain]) await remove(id);
    assert.deepEqual(await listed(), []);
  });

  it('can be waited for until they are removed, and leave no files of the keeper', async () => {
    const id = await create(boxOf('exit 7', { autoRemove: true, network: '' }));
    const removed = wait(id, 'removed');
    const nextExit = wait(id, 'next-exit');
    await calls().start({ reference: id });
    assert.deepEqual([(await nextExit).exitCode, (await removed).exitCode], [7, 7]);
    assert.equal(existsSync(join(node.dataRoot, 'containers', id)), false);
  });

  it('can share the volumes of another container, which remain while one of them exists', async () => {
    const mounts = [{ kind: 'volume' as const, source: '', target: '/shared', readOnly: false }];
    const first = await run(boxOf('echo mine > /shared/file', { name: 'first' }, { mounts }));
    await wait(first);
    const command = 'cat /shared/file; echo x > /shared/other || echo refused; sleep 1000';
    const id = await run(boxOf(command, { volumesFrom: ['first:ro'] }));
    await remove('first');
    await until('its output', async () => (await logsOf(id)).includes('refused'));
    assert.match(await logsOf(id), /^mine\n/);
    const anonymous = async () => (await node.local().listVolumes({})).volumes.filter((one) => one.anonymous);
    assert.equal((await anonymous()).length, 1);
    await remove(id);
    assert.deepEqual(await anonymous(), []);
    await assert.rejects(create(boxOf('true', { volumesFrom: ['first'] })), { code: 'NOT_FOUND' });
  });

  it('can get new limits and a new restart policy while they run', async () => {
    const id = await run(boxOf('exec sleep 1000', { name: 'grown', limits: { memoryBytes: 67_108_864 } }));
    const { pid } = await inspect(id);
    const limits = { memoryBytes: 134_217_728, pids: 20 };
    const restart = { name: 'on-failure' as const, maxRetries: 2 };
    const group = readFileSync(`/proc/${pid}/cgroup`, 'utf8');
    const [, path = ''] = /:memory:(.*)/.exec(group) ?? [];
    const limit = () => readFileSync(`/sys/fs/cgroup/memory${path}/memory.limit_in_bytes`, 'utf8').trim();
    await calls().update({ reference: 'grown', limits, reservations: {}, restart });
    assert.equal((await inspect(id)).pid, pid);
    assert.equal(limit(), '134217728');
    const refused = { memoryBytes: 4_096 };
    await assert.rejects(calls().update({ reference: id, limits: refused, reservations: {}, restart }));
    assert.equal(limit(), '134217728');
    await calls().restart({ reference: id, signal: 'KILL' });
    assert.equal(limit(), '134217728');
    const { spec } = await inspect(id);
    assert.deepEqual([spec.limits, spec.restart], [limits, restart]);
    await remove(id);
  });

  it('can be stopped despite their restart policy', async () => {
    const id = await run(boxOf('exit 1', { restart: { name: 'always', maxRetries: 0 } }));
    await until('some restarts', async () => (await inspect(id)).restartCount >= 2);
    await calls().stop({ reference: id, signal: '' });
    const { restartCount, state } = await inspect(id);
    assert.equal(state, 'exited');
    await node.crash();
    await node.restart();
    assert.equal((await inspect(id)).restartCount, restartCount);
    assert.equal((await inspect(id)).state, 'exited');
    await remove(id);
  });

  for (const autoRemove of [false, true]) {
    it(`can be restarted${autoRemove ? ' with automatic removal' : ''}`, async () => {
      const id = await run(boxOf('echo up >> /runs; cat /runs; exec sleep 1000', { autoRemove }));
      const { pid } = await inspect(id);
      await until('its output', async () => (await logsOf(id)) === 'up\n');
      await calls().restart({ reference: id, signal: 'KILL' });
      const second = await inspect(id);
      assert.equal(second.state, 'running');
      assert.notEqual(second.pid, pid);
      await until('the output after the restart', async () => (await logsOf(id)) === 'up\nup\nup\n');
      const record = join(node.dataRoot, 'containers.local', id, 'container.json');
      assert.equal(JSON.parse(readFileSync(record, 'utf8')).goal, 'running');
      await remove(id);
    });
  }
});
