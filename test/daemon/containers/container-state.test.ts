import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { parseNetworkBytes, usageFolders } from '../../../agent/standalone/core/usage.ts';
import type { CommitContainerRequest, ContainerStatsMessage } from '../../../proto/messages.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { boxOf, startLocalNode } from '../local-node.ts';
import { containerApi } from './container-api.ts';

async function first<Message>(messages: AsyncIterable<Message>): Promise<Message> {
  for await (const message of messages) return message;
  throw new Error('there was no answer');
}

/** Returns the processor time of a process's cgroup in seconds, according to the kernel. */
function cpuSecondsOf(pid: number): number {
  const [, group = ''] =
    /^(?:\d+:[^:]*\bcpuacct\b[^:]*|0:):(.*)$/m.exec(readFileSync(`/proc/${pid}/cgroup`, 'utf8')) ?? [];
  const { cpu = '', version } = usageFolders(readFileSync('/proc/self/mountinfo', 'utf8'), group);
  if (version === 1) return Number(readFileSync(join(cpu, 'cpuacct.usage'), 'utf8')) / 1e9;
  return Number(/^usage_usec (\d+)$/m.exec(readFileSync(join(cpu, 'cpu.stat'), 'utf8'))?.[1]) / 1e6;
}

describe('the state of containers', { skip: skipReason }, () => {
  const node = duringSuite(startLocalNode);
  const api = containerApi(node);

  const changesOf = async (reference: string) =>
    (await node.containers().diff({ reference })).changes.map(({ kind, path }) => `${kind} ${path}`);
  const commit = (reference: string, more: Partial<CommitContainerRequest> = {}) =>
    node
      .containers()
      .commit({ reference, image: '', message: '', author: '', changes: [], pause: true, ...more });
  async function outputOf(image: string): Promise<string> {
    const spec = boxOf('', {}, { image, args: [] });
    const { id } = await node.containers().create({ spec });
    await node.containers().start({ reference: id });
    await node.containers().wait({ reference: id, condition: '' });
    let text = '';
    for await (const { lines } of node.containers().logs({ reference: id, follow: false, tail: -1 }))
      for (const { data } of lines) text += Buffer.from(data).toString();
    await api.remove(id);
    return text;
  }

  it('has no changed files after the start, even with mounts', async () => {
    const mounts = [{ kind: 'tmpfs', target: '/made/for/it', readOnly: false }] as const;
    const id = await api.run('sleep 1000', {}, { mounts });
    assert.deepEqual(await changesOf(id), []);
    await api.remove(id);
  });

  it('lists added, changed and deleted files of running and stopped containers', async () => {
    const id = await api.run('sleep 1000');
    await api.inside(
      id,
      `echo x >> /etc/passwd; rm /bin/vi; mkdir -p /new/er; : > /new/er/empty; chmod 700 /tmp
       rm -r /root 2>/dev/null; ln -s a /new/link; rm -r /etc/group; mkdir /etc/group`,
    );
    const expected = [
      'changed /bin',
      'deleted /bin/vi',
      'changed /etc',
      'changed /etc/group',
      'changed /etc/passwd',
      'added /new',
      'added /new/er',
      'added /new/er/empty',
      'added /new/link',
      'changed /tmp',
    ];
    assert.deepEqual(await changesOf(id), expected);
    await api.stop(id);
    assert.deepEqual(await changesOf(id), expected);
    await api.remove(id);
  });

  it('can be committed as an image, without deleted files', async () => {
    const mounts = [{ kind: 'volume', source: 'kept', target: '/volume', readOnly: false }] as const;
    const id = await api.run('sleep 1000', {}, { env: ['MINE=1'], mounts });
    await api.inside(
      id,
      `mkdir /new; echo new > /new/file; chown 1000:1001 /new/file; chmod 4750 /new/file; ln /new/file /new/twin
       rm /bin/vi; rm -r /etc; mkdir /etc; echo only > /etc/only; echo v > /volume/v; mknod /new/n c 1 3`,
    );
    const show = 'CMD stat -c "%n %f %u %g %h" /new/file; ls /bin/vi; ls -A /etc /volume; echo $MINE$YOURS';
    const { imageId } = await commit(id, {
      image: 'derived',
      message: 'with a file',
      author: 'bee',
      changes: [show, 'ENV YOURS=2'],
    });
    const { state } = await node.containers().inspect({ reference: id, size: false });
    assert.equal(state, 'running');
    const output = await outputOf('derived');
    assert.match(output, /^\/new\/file 89e8 1000 1001 2\n/);
    // The order of standard output and standard error can vary.
    assert.match(output, /^\/etc:\nhostname\nhosts\nonly\nresolv.conf\n/m);
    assert.match(output, /^12$/m);
    assert.match(output, /vi: No such file/);
    const stored = join(node.dataRoot, 'image/images/sha256', `${imageId.slice('sha256:'.length)}.json`);
    const document = JSON.parse(readFileSync(stored, 'utf8')) as {
      readonly author: string;
      readonly history: readonly Record<string, string>[];
      readonly rootfs: { readonly diff_ids: readonly string[] };
    };
    assert.equal(document.author, 'bee');
    assert.deepEqual([document.history.length, document.rootfs.diff_ids.length], [2, 2]);
    const { created, ...line } = document.history.at(-1) ?? {};
    assert.deepEqual(line, { created_by: 'sh -c sleep 1000', author: 'bee', comment: 'with a file' });
    assert.ok(!Number.isNaN(Date.parse(created ?? '')));
    await api.remove(id);
  });

  it('can be committed without a name from stopped containers, repeatedly', async () => {
    const id = await api.run('echo 1 > /one; mkdir /folder; echo a > /folder/a');
    await node.containers().wait({ reference: id, condition: '' });
    const first = await commit(id, { changes: ['CMD cat /one /two'] });
    const spec = boxOf(
      'echo 2 > /two; rm -r /folder; mkdir /folder; : > /folder/b',
      {},
      { image: first.imageId },
    );
    const { id: other } = await node.containers().create({ spec });
    await node.containers().start({ reference: other });
    await node.containers().wait({ reference: other, condition: '' });
    const second = await commit(other, { changes: ['CMD cat /one /two; ls /folder'] });
    assert.equal(await outputOf(second.imageId), '1\n2\nb\n');
    await Promise.all([api.remove(id), api.remove(other)]);
  });

  it('cannot be committed with invalid file names or instructions', async () => {
    const id = await api.run('sleep 1000');
    await assert.rejects(commit(id, { changes: ['FLY away'] }), { code: 'INVALID_ARGUMENT' });
    await api.inside(id, ': > /.wh.name');
    await assert.rejects(commit(id), { code: 'FAILED_PRECONDITION' });
    const { state } = await node.containers().inspect({ reference: id, size: false });
    assert.equal(state, 'running');
    await api.remove(id);
  });

  it('includes a list of processes with the columns of ps', async () => {
    const id = await api.run('sleep 1111 & sleep 2222; true');
    const top = (...psArguments: string[]) => node.containers().top({ reference: id, psArguments });
    const commandsOf = ({ processes }: Awaited<ReturnType<typeof top>>) =>
      processes.map(({ fields }) => fields[7]).sort();
    let all = await top();
    // Before it runs its program, a child process has the command line of the shell or none.
    const haveStarted = () => ['sleep 1111', 'sleep 2222'].every((words) => commandsOf(all).includes(words));
    for (let attempt = 1; attempt < 100 && !haveStarted(); attempt++) all = await top();
    assert.deepEqual(all.titles, ['UID', 'PID', 'PPID', 'C', 'STIME', 'TTY', 'TIME', 'CMD']);
    assert.deepEqual(commandsOf(all), ['sh -c sleep 1111 & sleep 2222; true', 'sleep 1111', 'sleep 2222']);
    const some = await top('-o', 'pid,comm');
    assert.deepEqual(some.titles, ['PID', 'COMMAND']);
    assert.equal(some.processes[0]?.fields[0], String(await api.pidOf(id)));
    await assert.rejects(top('--forest'), { code: 'INVALID_ARGUMENT' });
    await api.stop(id);
    await assert.rejects(top(), { code: 'FAILED_PRECONDITION' });
    await api.remove(id);
  });

  it('includes resource usage, with the CPU share from the second sample on', async () => {
    const busy = await api.run('while :; do :; done', { limits: { memoryBytes: 64 << 20 } });
    const idle = await api.run('sleep 1000');
    const calls = node.containers();
    const messages: ContainerStatsMessage[] = [];
    for await (const message of calls.stats({ references: [busy, idle], stream: true })) {
      messages.push(message);
      if (messages.length === 2) break;
    }
    const [first, second] = messages.map(({ containers }) => containers.find(({ id }) => id === busy));
    assert.equal(first?.cpuRatio, undefined);
    assert.ok(second?.cpuRatio !== undefined && second.cpuRatio > 0 && second.cpuRatio < 1.5);
    assert.equal(second.memoryLimitBytes, 64 << 20);
    assert.ok(second.memoryBytes > 0 && second.memoryBytes < 64 << 20);
    assert.ok(second.cpuTimeMs > (first?.cpuTimeMs ?? 0));
    const shown: ContainerStatsMessage[] = [];
    for await (const message of calls.stats({ references: [], stream: false })) shown.push(message);
    assert.equal(shown.length, 1);
    const byId = new Map(shown[0]?.containers.map((usage) => [usage.id, usage]));
    assert.ok(byId.has(busy) && byId.has(idle));
    assert.equal(byId.get(idle)?.processes, 1);
    assert.ok((byId.get(idle)?.cpuRatio ?? 1) < (byId.get(busy)?.cpuRatio ?? 0));
    const unknown = calls.stats({ references: ['nobody'], stream: false });
    await assert.rejects(unknown[Symbol.asyncIterator]().next(), { code: 'NOT_FOUND' });
    await Promise.all([api.remove(busy), api.remove(idle)]);
    assert.equal(existsSync(join(node.dataRoot, 'containers.local', busy)), false);
  });

  it('has equal values in metrics, stats and the kernel', async () => {
    const busy = await api.run('while :; do :; done', { name: 'busy', limits: { memoryBytes: 64 << 20 } });
    const idle = await api.run('sleep 1000', { name: 'idle', network: 'bridge' });
    const pid = await api.pidOf(busy);
    await api.inside(idle, 'ping -c 1 169.254.1.1');
    const before = cpuSecondsOf(pid);
    const text = node.inNetwork('curl -sS --fail http://127.0.0.1:9323/metrics');
    const after = cpuSecondsOf(pid);
    const metricOf = (name: string, container: string): number => {
      const value = new RegExp(`^skep_container_${name}\\{container="${container}"\\} (\\S+)$`, 'm').exec(
        text,
      )?.[1];
      assert.ok(value !== undefined, `${name} of ${container} in ${text}`);
      return Number(value);
    };
    const cpuSeconds = metricOf('cpu_seconds_total', 'busy');
    assert.ok(before <= cpuSeconds && cpuSeconds <= after, `${before} <= ${cpuSeconds} <= ${after}`);
    assert.equal(metricOf('memory_limit_bytes', 'busy'), 64 << 20);
    assert.equal(metricOf('oom_kills_total', 'busy'), 0);
    const [usage] = (await first(node.containers().stats({ references: [idle], stream: false }))).containers;
    assert.equal(metricOf('processes', 'idle'), usage?.processes);
    const links = parseNetworkBytes(readFileSync(`/proc/${await api.pidOf(idle)}/net/dev`, 'utf8'));
    assert.ok(links.sentBytes > 0);
    assert.deepEqual(
      [metricOf('network_receive_bytes_total', 'idle'), metricOf('network_transmit_bytes_total', 'idle')],
      [links.receivedBytes, links.sentBytes],
    );
    assert.deepEqual([usage?.receivedBytes, usage?.sentBytes], [links.receivedBytes, links.sentBytes]);
    await Promise.all([api.remove(busy), api.remove(idle)]);
  });
});
