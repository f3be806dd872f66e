import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ContainerBind, ContainerRequest } from '../../agent/containers/executor/executor.ts';
import { skipReason, startTestNode } from '../agent/containers/executor/test-node.ts';
import { startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { refusal } from '../harness/refusal.ts';
import { skep } from './command-line.ts';

const skip =
  skipReason || (existsSync('/sys/fs/selinux/enforce') ? false : 'needs SELinux; the test machine has it');
const LABEL = ['cat', '/proc/self/attr/current'];
const OWN = /^system_u:system_r:container_t:s0:c\d+,c\d+$/;
const options = { env: ['PATH=/bin'], workdir: '/', user: '', timeoutMs: 60_000 };

describe('a container on a node with SELinux in enforcing mode', { skip }, () => {
  const node = duringSuite(startTestNode);

  const labelOf = async (id: string): Promise<string> =>
    (await node.executor.exec(id, LABEL, options)).output.replace(/\0$/, '');

  function bindOf(name: string, more: Partial<ContainerBind> = {}): Pick<ContainerRequest, 'binds'> {
    const source = join(node.folder, name);
    mkdirSync(join(source, 'below'), { recursive: true });
    writeFileSync(join(source, 'below/file'), 'read\n');
    return { binds: [{ source, target: '/data', readOnly: false, propagation: 'rprivate', ...more }] };
  }
  const READ = 'cat /data/below/file';

  it('has a unique level, which commands of `skep exec` share', async () => {
    const ids = ['one', 'two', 'three'];
    const starts = ids.map((id) => node.executor.start(node.request(id, ['sleep', '1000'])));
    const states = await Promise.all(starts);
    const labels = states.map(({ pid }) =>
      readFileSync(`/proc/${pid}/attr/current`, 'utf8').replace(/\0$/, ''),
    );
    for (const label of labels) assert.match(label, OWN);
    assert.equal(new Set(labels).size, ids.length);
    assert.deepEqual(await Promise.all(ids.map(labelOf)), labels);
    await node.end(...ids);
  });

  it('can only read a folder of the node that is labelled for it', async () => {
    assert.match((await node.run('foreign', READ, bindOf('plain'))).output, /Permission denied/);
    const own = bindOf('own', { relabel: 'private' });
    await node.executor.start(node.request('owner', ['sleep', '1000'], own));
    const read = await node.executor.exec('owner', ['sh', '-c', `echo more >> /data/new; ${READ}`], options);
    assert.equal(read.output, 'read\n');
    assert.match((await node.run('thief', READ, bindOf('own'))).output, /Permission denied/);
    await node.end('owner');
    const shared = bindOf('shared', { relabel: 'shared' });
    const elsewhere = join(node.folder, 'plain/below/file');
    symlinkSync(elsewhere, join(node.folder, 'shared/link'));
    assert.equal((await node.run('first', READ, shared)).output, 'read\n');
    assert.equal((await node.run('second', READ, bindOf('shared'))).output, 'read\n');
    // Labelling the folder does not label the target of its link.
    const linked = bindOf('plain', { source: elsewhere });
    assert.match((await node.run('linked', 'cat /data', linked)).output, /Permission denied/);
    const whole = { binds: [{ ...own.binds[0], source: '/etc', relabel: 'shared' } as ContainerBind] };
    await assert.rejects(
      node.run('system', 'true', whole),
      refusal('FAILED_PRECONDITION', /cannot relabel \/etc/),
    );
  });

  it('can use its volumes, files, devices and temporary file systems', async () => {
    const script =
      `echo x > /dev/shm/x; echo x > /dev/null; echo x > /tmpfs/x; ls /dev/mqueue /sys/firmware; ` +
      `${READ}; cat /etc/hosts; ls -d /dev/pts; echo x > /x; cat /x`;
    const given: Partial<ContainerRequest> = {
      ...bindOf('volume', { isManaged: true }),
      files: [{ target: '/etc/hosts', content: 'hosts\n' }],
      tmpfs: [{ target: '/tmpfs', readOnly: false, sizeBytes: null, mode: 0o1777 }],
    };
    const ids = [{ inside: 0, outside: 100_000, count: 65_536 }];
    for (const [id, more] of [
      ['plain', {}],
      ['reaped', { init: true }],
      ['mapped', { idMap: { users: ids, groups: ids } }],
    ] as const) {
      const { output } = await node.run(id, script, { ...given, ...more });
      assert.equal(output, '/dev/mqueue:\n\n/sys/firmware:\nread\nhosts\n/dev/pts\nx\n', id);
    }
  });

  it('has the requested label, or no restrictions if labels are disabled', async () => {
    const labelWith = async (id: string, more: Partial<ContainerRequest>) =>
      (await node.run(id, LABEL.join(' '), more)).output.replace(/\0$/, '');
    assert.match(await labelWith('disabled', { selinux: { disabled: true } }), /:kernel_t:/);
    assert.match(await labelWith('privileged', { privileged: true }), /:kernel_t:/);
    const level = 's0:c7,c9';
    assert.equal(await labelWith('chosen', { selinux: { level } }), `system_u:system_r:container_t:${level}`);
    await assert.rejects(
      labelWith('unknown', { selinux: { type: 'nothing_t' } }),
      refusal('FAILED_PRECONDITION', /take the label .*nothing_t/),
    );
  });
});

describe('skep on a node with SELinux in enforcing mode', { skip }, () => {
  const node = duringSuite(startLocalNode);

  it('labels a folder for a container, and `skep inspect` shows the labels', async () => {
    const folder = join(node.folder, 'site');
    mkdirSync(folder);
    writeFileSync(join(folder, 'page'), 'read\n');
    const run = ['run', '--network', 'none', '--name', 'web', '--detach'];
    await skep(node, ...run, '--volume', `${folder}:/site:Z`, 'box', 'sleep', '1000');
    assert.equal(await skep(node, 'exec', 'web', 'cat', '/site/page'), 'read\n');
    const labels = await skep(node, 'inspect', '--format', '{{.ProcessLabel}} {{.MountLabel}}', 'web');
    const [program = '', file = ''] = labels.trim().split(' ');
    assert.match(program, OWN);
    assert.equal(file, program.replace('system_r:container_t', 'object_r:container_file_t'));
    await skep(node, 'rm', '--force', 'web');
  });
});
