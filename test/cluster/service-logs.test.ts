import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { execInHost } from '../../playground/playground.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { bringUp, eventually, requireSkep, skep, skip } from './test-cluster.ts';

const LONG = `i=0; while [ $i -lt 2 ]; do head -c 100000 /dev/zero | tr '\\0' a; echo $i; i=$((i+1)); done; exec sleep 100000`;
const SHORT_RUNS = 4;
const HOST = 'h1';
const IMAGE = 'hello-web:1';
const COUNT = 'i=0; while [ $i -lt 400 ]; do echo line $i; i=$((i+1)); done; echo counted; exec sleep 100000';

describe('the log driver of a service', { skip }, () => {
  const cluster = duringSuite(() => bringUp('logs', { managers: 1, workers: 0 }));

  const manage = (...words: string[]) => requireSkep(cluster, HOST, ...words);
  const create = (name: string, ...flags: string[]) =>
    manage(
      ...['service', 'create', '--quiet', '--detach', '--name', name, '--stop-grace-period', '0s', ...flags],
      ...[IMAGE, 'sh', '-c', COUNT],
    );

  it('keeps the newest lines within the configured size', async () => {
    await create('bounded', '--log-opt', 'max-size=4k', '--log-opt', 'max-file=2');
    const read = (...flags: string[]) => manage('service', 'logs', '--raw', ...flags, 'bounded');
    await eventually('the task has counted', async () =>
      (await read()).endsWith('counted\n') ? '' : 'not yet',
    );
    const lines = (await read()).trimEnd().split('\n');
    assert.ok(lines.length > 40 && lines.length < 110, `${lines.length} lines`);
    assert.deepEqual(
      lines.slice(0, -1),
      Array.from({ length: 400 }, (_, n) => `line ${n}`).slice(1 - lines.length),
    );
    assert.equal(await read('--tail', '2'), 'line 399\ncounted\n');
    assert.match(await read('--tail', '1', '-t'), /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z counted\n$/);
    assert.equal(await read('--until', '1h'), '');
    await manage('service', 'rm', 'bounded');
  });

  it('returns a long line in one piece for services and containers', async () => {
    await manage('service', 'create', '--quiet', '--detach', '--name', 'long', IMAGE, 'sh', '-c', LONG);
    const line = (number: number) => `${'a'.repeat(100_000)}${number}\n`;
    const read = (...flags: string[]) => manage('service', 'logs', ...flags, 'long');
    await eventually('the lines', async () => ((await read('--raw')).endsWith('1\n') ? '' : 'not yet'));
    assert.ok((await read('--raw')) === line(0) + line(1), 'whole');
    assert.ok((await read('--raw', '--tail', '1')) === line(1), 'the last one');
    const prefixed = /^(?:long\.1\.\w+@h1 +\| a{100000}[01]\n){2}$/;
    assert.ok(prefixed.test(await read()), 'with a prefix each');
    const id = (await manage('service', 'ps', '--quiet', '--no-trunc', 'long')).trim();
    const own = await manage('logs', '--tail', '1', '--timestamps', id);
    assert.ok(/^\S+Z a{100000}1\n$/.test(own), 'with one time');
    await manage('service', 'rm', 'long');
  });

  it('none causes a warning when the logs are read', async () => {
    await create('silent', '--log-driver', 'none');
    await eventually('the task runs', async () => {
      const { exitCode, stdout, stderr } = await skep(cluster, HOST, 'service', 'logs', 'silent');
      assert.deepEqual([exitCode, stdout], [0, '']);
      return stderr === 'Warning: service silent has no logs: its log driver is none\n' ? '' : stderr;
    });
    await manage('service', 'rm', 'silent');
  });

  it('syslog sends lines to a receiver, and skep can still read them', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'skep-syslog-'));
    const sockets = new Set<Socket>();
    let received = '';
    const server = createServer((socket) => {
      sockets.add(socket);
      socket.on('data', (bytes) => {
        received += bytes.toString('utf8');
      });
    });
    try {
      const path = join(folder, 'receiver.sock');
      await new Promise<void>((resolve) => server.listen(path, resolve));
      const options = [`syslog-address=unix://${path}`, 'syslog-facility=local0', 'tag={{.Name}}'];
      await create(
        'sending',
        '--log-driver',
        'syslog',
        ...options.flatMap((option) => ['--log-opt', option]),
      );
      await eventually('the receiver has all lines', async () =>
        received.includes('counted') ? '' : 'not yet',
      );
      const texts = received.trimEnd().split('\n');
      assert.equal(texts.length, 401);
      for (const [n, text] of texts.slice(0, 400).entries())
        assert.match(text, new RegExp(`^<134>1 \\S+Z ${HOST} sending\\.1\\.\\w+ \\w{12} - - line ${n}$`));
      assert.ok((await manage('service', 'logs', '--raw', 'sending')).endsWith('line 399\ncounted\n'));
      await manage('service', 'rm', 'sending');
      // These end sooner than the node looks for new logs.
      const flags = ['--log-driver', 'syslog', '--log-opt', `syslog-address=unix://${path}`];
      const count = (word: string) => received.split(` - - ${word}\n`).length - 1;
      await manage('create', '--name', 'short', ...flags, IMAGE, 'echo', 'again');
      for (let run = 1; run <= SHORT_RUNS; run++) {
        await manage('run', '--rm', ...flags, IMAGE, 'echo', 'removed');
        await manage('start', '--attach', 'short');
        await eventually(`run ${run} has arrived`, async () =>
          count('removed') >= run && count('again') >= run ? '' : `${count('removed')}, ${count('again')}`,
        );
      }
      await manage('rm', 'short');
    } finally {
      for (const socket of sockets) socket.destroy();
      server.close();
      rmSync(folder, { recursive: true, force: true });
    }
  });

  it('keeps the first crash when the managers have forgotten its task, and searches in it', async () => {
    await manage('swarm', 'update', '--task-history-limit', '1');
    const createLoop = (script: string) =>
      manage(...'service create -qd --name loop --restart-delay 100ms'.split(' '), IMAGE, 'sh', '-c', script);
    await createLoop('echo starting; echo "crash of $(hostname)"; exit 3');
    const read = (...flags: string[]) => manage('service', 'logs', ...flags, 'loop');
    const tasks = () => manage('service', 'ps', '--quiet', 'loop');
    let first = '';
    await eventually('the first task is forgotten', async () => {
      first ||= /crash of (\w+)/.exec(await read())?.[1] ?? '';
      const isKept = /^Kept Logs/m.test(await manage('system', 'df'));
      return first !== '' && isKept && !(await tasks()).includes(first) ? '' : 'not yet';
    });
    await manage('service', 'update', '-qd', '--restart-condition', 'none', '--args', 'true', 'loop');
    const line = `loop.1.${first}@h1    | crash of ${first}\n`;
    assert.ok((await read()).startsWith(`loop.1.${first}@h1    | starting\n${line}`));
    assert.equal(await read('--grep', `of ${first}$`, '--tail', '1'), line);
    assert.match(
      (await skep(cluster, HOST, 'service', 'logs', '--grep', '(', 'loop')).stderr,
      /invalid pattern/,
    );
    const docker = ['docker', '-H', 'unix:///run/skep/docker.sock'];
    const shown = await execInHost(cluster.name, HOST, [...docker, 'service', 'logs', 'loop']);
    assert.ok(shown.exitCode === 0 && shown.stdout.includes(line), JSON.stringify(shown));
    await manage('service', 'rm', 'loop');
    await createLoop('echo second; exec sleep 100000');
    await eventually('the namesake runs', async () =>
      (await read('--raw')) === 'second\n' ? '' : 'not yet',
    );
    await manage('service', 'scale', '-d', 'loop=0');
    await eventually('a log is pruned', async () =>
      /^Deleted Logs:\nloop /m.test(await manage('system', 'prune', '--force')) ? '' : 'not yet',
    );
    await manage('service', 'rm', 'loop');
  });

  it('keeps the logs of sidecars, and shows them only when they are asked for', async () => {
    const file = join(cluster.folder, 'shop.yml');
    const common = `image: "${IMAGE}", stop_grace_period: 0s`;
    const says = (word: string) => `command: [sh, -c, 'echo ${word} $$(hostname); exec sleep 100000']`;
    const sidecars = `x-sidecars: {proxy: {${common}, ${says('proxy')}}}`;
    writeFileSync(
      file,
      `services: {web: {${common}, ${says('main')}, ${sidecars}, deploy: {update_config: {monitor: 0s}}}}`,
    );
    await manage('swarm', 'update', '--task-history-limit', '0');
    await manage('stack', 'deploy', '-q', '-c', file, 'shop');
    const tasks = async () => (await manage('service', 'ps', '--format', '{{.ID}}', 'shop_web')).trim();
    const read = (...flags: string[]) => manage('service', 'logs', ...flags, 'shop_web');
    const ids: string[] = [];
    for (const isLast of [false, true]) {
      await eventually('one new task has written', async () => {
        const id = await tasks();
        return !id.includes('\n') && !ids.includes(id) && (await read()).includes(`main ${id}`) ? '' : id;
      });
      ids.push(await tasks());
      if (!isLast) await manage('service', 'update', '-q', '--force', 'shop_web');
    }
    const lines = (word: string) => ids.map((id) => `shop_web.1.${id}@h1    | ${word} ${id}\n`).join('');
    await eventually('both are kept', async () => {
      const texts = [await read(), await read('--sidecar', 'proxy')].join('');
      return texts === lines('main') + lines('proxy') ? '' : texts || 'nothing';
    });
    const { stdout, stderr } = await skep(cluster, HOST, 'service', 'logs', '--sidecar', 'porxy', 'shop_web');
    assert.equal(stdout, '');
    assert.match(stderr, /^Warning: no current task has a sidecar "porxy"/);
    await manage('stack', 'rm', 'shop');
  });

  it('is refused if it is unknown', async () => {
    const wrong = await skep(cluster, HOST, 'service', 'create', '--log-driver', 'journald', IMAGE);
    assert.notEqual(wrong.exitCode, 0);
    assert.match(wrong.stderr, /unknown log driver "journald" \(use json-file, none, syslog or tcp\)/);
  });
});
