import assert from 'node:assert/strict';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import type { ContainerBind, ContainerTmpfs } from '../../../../agent/containers/executor/executor.ts';
import { exitCodeOfError } from '../../../../lib/errors.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { refusal } from '../../../harness/refusal.ts';
import { skipReason, startTestNode } from './test-node.ts';

describe('a container', { skip: skipReason }, () => {
  const node = duringSuite(startTestNode);

  it('runs its program, keeps its exit code, and leaves no files after its removal', async () => {
    const run = await node.run('plain', 'echo hello; echo oops >&2; exit 3');
    assert.equal(run.exitCode, 3);
    assert.equal(run.state.exit?.signal, null);
    assert.equal(run.state.exit?.oomKilled, false);
    const byStream = node.records('plain').map((record) => [record.stream, record.log]);
    assert.deepEqual(byStream.sort(), [
      ['stderr', 'oops\n'],
      ['stdout', 'hello\n'],
    ]);
    assert.ok(node.cgroups('plain').length > 0);
    await node.executor.remove('plain');
    await node.executor.remove('plain');
    assert.deepEqual(node.cgroups('plain'), []);
    assert.deepEqual(readdirSync(node.stateFolder), []);
    assert.equal(readFileSync('/proc/self/mountinfo', 'utf8').includes(node.stateFolder), false);
    assert.deepEqual(
      (await node.executor.list()).map((state) => state.id).filter((id) => id === 'plain'),
      [],
    );
  });

  it('has exit code 127 or 126 if its program cannot run, and removes its files', async () => {
    const missing = node.executor.start(node.request('missing', ['no-such-program']));
    await assert.rejects(missing, (error) => {
      assert.equal(exitCodeOfError(error), 127);
      return refusal(
        'FAILED_PRECONDITION',
        /exec: "no-such-program": executable file not found in \$PATH/,
      )(error);
    });
    const folder = node.executor.start(node.request('folder', ['/etc/passwd']));
    await assert.rejects(folder, (error) => exitCodeOfError(error) === 126);
    const path = node.executor.start(node.request('path', ['/no/such']));
    await assert.rejects(path, (error) => exitCodeOfError(error) === 127);
    const format = node.executor.start(node.request('format', ['no-such'], { init: true }));
    await assert.rejects(format, (error) => exitCodeOfError(error) === 127);
    assert.deepEqual(node.cgroups('missing'), []);
    assert.equal(existsSync(join(node.stateFolder, 'missing')), false);
    assert.equal(existsSync(join(node.stateFolder, 'format')), false);
  });

  describe('reports why a program cannot run, for all ways to start it', () => {
    const dynamic = readFileSync('/bin/cp');
    dynamic.write('/no', dynamic.indexOf('/lib'));
    const foreign = readFileSync('/bin/busybox');
    const OTHER_PROCESSOR = 183;
    foreign.writeUInt16LE(OTHER_PROCESSOR, 18);
    const cases: readonly (readonly [string, string | Buffer, number, number, RegExp])[] = [
      ['windows', '#!/bin/sh\r\necho hi\r\n', 0o755, 127, /carriage return \(CR\).* name \/bin\/sh; /],
      [
        'no-bash',
        '#! /bin/bash -e\necho hi\n',
        0o755,
        127,
        /interpreter \/bin\/bash in the first line of .* is missing/,
      ],
      ['no-loader', dynamic, 0o755, 127, /the file needs the missing loader \/no/],
      ['nested', '#!/no-loader\n', 0o755, 127, /its interpreter \/no-loader needs the missing loader \/no/],
      [
        'foreign',
        foreign,
        0o755,
        126,
        /exec format error: the file is a program for arm64, but this node is amd64/,
      ],
      ['plain', 'echo hi\n', 0o755, 126, /exec format error: .* without an interpreter/],
      ['marked', '\ufeff#!/bin/sh\n', 0o755, 126, /exec format error: .* byte-order mark/],
      ['empty', '', 0o755, 126, /exec format error: the file is empty/],
      ['locked', '#!/bin/sh\n', 0o644, 126, /permission denied: its mode 0644 does not allow execution/],
      [
        'barred',
        '#!/locked\n',
        0o755,
        126,
        /permission denied: the interpreter \/locked .* is not executable/,
      ],
    ];
    before(async () => {
      for (const [name, content, mode] of cases) {
        writeFileSync(join(node.layer, name), content);
        chmodSync(join(node.layer, name), mode);
      }
      await node.executor.start(node.request('entered', ['sleep', '1000']));
    });

    for (const [name, , , exitCode, words] of cases) {
      it(`${name}: ${exitCode}`, async () => {
        const options = {
          env: ['PATH=/'],
          workdir: '/',
          user: '',
          tty: false,
          stdin: false,
          privileged: false,
        };
        const attempts = [
          () => node.executor.start(node.request(`${name}-run`, [`/${name}`])),
          () => node.executor.start(node.request(`${name}-init`, [`/${name}`], { init: true })),
          () => node.executor.execStream('entered', [name], options),
        ];
        for (const attempt of attempts) {
          await assert.rejects(attempt(), (error) => {
            assert.match(String(error), words);
            assert.equal(exitCodeOfError(error), exitCode);
            return true;
          });
        }
      });
    }
  });

  it('refuses a missing working directory for exec, but creates its own', async () => {
    const options = { env: ['PATH=/bin'], user: '', tty: false, stdin: false, privileged: false };
    await node.executor.start(node.request('worker', ['sleep', '1000'], { workdir: '/made/for/it' }));
    const typo = node.executor.execStream('worker', ['true'], { ...options, workdir: '/typo' });
    await assert.rejects(typo, (error) => {
      assert.match(String(error), /working directory \/typo: no such file or directory/);
      assert.equal(exitCodeOfError(error), 126);
      return true;
    });
    const check = { env: ['PATH=/bin'], user: '', timeoutMs: 60_000 };
    assert.equal(
      (await node.executor.exec('worker', ['true'], { ...check, workdir: '/typo' })).exitCode,
      126,
    );
    const script = ['sh', '-c', 'test -d /made/for/it && ! test -e /typo'];
    assert.equal((await node.executor.exec('worker', script, { ...check, workdir: '/' })).exitCode, 0);
    const unknownUser = node.executor.execStream('worker', ['true'], {
      ...options,
      workdir: '/',
      user: 'stranger',
    });
    await assert.rejects(unknownUser, (error) => exitCodeOfError(error) === 126);
  });

  it('has tmpfs mounts with the requested options', async () => {
    const tmpfs = (target: string, more: Partial<ContainerTmpfs>): ContainerTmpfs => ({
      target,
      readOnly: false,
      sizeBytes: null,
      mode: 0o1777,
      ...more,
    });
    const script =
      'cp /bin/busybox /free/echo; /free/echo ran; cp /bin/busybox /strict/echo; /strict/echo ran 2>&1; ' +
      'stat -c "%u:%g %a" /owned; touch /owned/a /owned/b 2>&1; grep -E " /(strict|free|share) " /proc/mounts';
    const run = await node.run('memory', script, {
      tmpfs: [
        tmpfs('/strict', {}),
        tmpfs('/free', { options: 'exec,suid,dev,noatime' }),
        tmpfs('/owned', { mode: 0o750, options: 'uid=1000,gid=1500,nr_inodes=2' }),
        tmpfs('/share', { options: 'size=10%,nodiratime' }),
      ],
    });
    const lines = run.output.split('\n');
    assert.deepEqual(lines.slice(0, 4), [
      'ran',
      'sh: /strict/echo: Permission denied',
      '1000:1500 750',
      'touch: /owned/b: No space left on device',
    ]);
    assert.match(run.output, /tmpfs \/strict tmpfs rw,nosuid,nodev,noexec,relatime(,inode64)? /);
    assert.match(run.output, /tmpfs \/free tmpfs rw,noatime(,inode64)? /);
    const tenth = Math.floor(totalmem() / 10 / 1024);
    const [, size] =
      /\/share tmpfs rw,nosuid,nodev,noexec,nodiratime,relatime,size=(\d+)k/.exec(run.output) ?? [];
    assert.ok(Math.abs(Number(size) - tenth) < tenth / 100, `${size} of ${tenth}`);
  });

  describe('can mount a subpath of a volume', () => {
    const idMap = {
      users: [{ inside: 0, outside: 300_000, count: 65_536 }],
      groups: [{ inside: 0, outside: 300_000, count: 65_536 }],
    };
    const part = (below: string): ContainerBind => ({
      source: join(node.folder, 'volume'),
      target: '/part',
      readOnly: false,
      propagation: 'rprivate',
      isManaged: true,
      below,
    });
    before(() => {
      const volume = join(node.folder, 'volume');
      mkdirSync(join(volume, 'site/public'), { recursive: true });
      writeFileSync(join(volume, 'site/public/page'), 'hello\n');
      symlinkSync('site/public', join(volume, 'inside'));
      symlinkSync('../layer/etc', join(volume, 'outside'));
      symlinkSync('/etc', join(volume, 'absolute'));
    });

    for (const [id, below, extra] of [
      ['folder', 'site/public', {}],
      ['link', 'inside', {}],
      ['mapped', './site/../site/public', { idMap }],
    ] as const) {
      it(`with a ${id}`, async () => {
        const run = await node.run(`part-${id}`, 'cat /part/page; ls /part', {
          binds: [part(below)],
          ...extra,
        });
        assert.equal(run.output, 'hello\npage\n');
      });
    }

    it('with a single file', async () => {
      const run = await node.run('part-file', 'cat /part', { binds: [part('site/public/page')] });
      assert.equal(run.output, 'hello\n');
    });

    for (const [below, words] of [
      ['outside', /subpath outside leads out of the volume/],
      ['absolute', /subpath absolute leads out of the volume/],
      ['../layer', /subpath \.\.\/layer leads out of the volume/],
      ['site/typo', /subpath site\/typo of the volume: no such file or directory/],
    ] as const) {
      it(`but not ${below}`, async () => {
        for (const extra of [{}, { idMap }]) {
          const start = node.executor.start(
            node.request('part-none', ['true'], { binds: [part(below)], ...extra }),
          );
          await assert.rejects(start, refusal('FAILED_PRECONDITION', words));
        }
      });
    }
  });

  it('reports the step that failed', async () => {
    const start = node.executor.start(node.request('stranger', ['true'], { user: 'stranger' }));
    await assert.rejects(
      start,
      refusal('FAILED_PRECONDITION', /unable to find user stranger.*step \d+, become user stranger, ENOENT/),
    );
    const bind = node.executor.start(
      node.request('nosource', ['true'], {
        binds: [{ source: '/no/such', target: '/x', readOnly: false, propagation: 'rprivate' }],
      }),
    );
    await assert.rejects(
      bind,
      refusal('FAILED_PRECONDITION', /^bind source path does not exist: \/no\/such$/),
    );
    await node.run('twice', 'true');
    await assert.rejects(
      node.executor.start(node.request('twice', ['true'])),
      refusal('ALREADY_EXISTS', /twice/),
    );
  });

  it('receives signals, and distinguishes a signal from an exit code', async () => {
    await node.executor.start(node.request('killed', ['sleep', '1000']));
    await assert.rejects(node.executor.remove('killed'), refusal('FAILED_PRECONDITION', /still running/));
    await node.executor.kill('killed');
    const killed = await node.ended('killed');
    assert.deepEqual([killed.exit?.exitCode, killed.exit?.signal], [137, 9]);
    await assert.rejects(node.executor.signal('killed', 15), refusal('NOT_FOUND', /ended/));
    await node.executor.kill('killed');

    await node.executor.start(
      node.request('trapped', ['sh', '-c', 'trap "exit 7" TERM; echo up; while :; do sleep 0.01; done']),
    );
    while (!node.output('trapped').includes('up')) await new Promise((resolve) => setTimeout(resolve, 5));
    await node.executor.signal('trapped', 15);
    assert.equal((await node.ended('trapped')).exit?.exitCode, 7);
    await assert.rejects(node.executor.signal('nobody', 15), refusal('NOT_FOUND', /nobody/));
  });

  it('exits with an init process after an unhandled signal', async () => {
    await node.executor.start(node.request('init', ['sleep', '1000'], { init: true }));
    const processes = await node.executor.exec('init', ['ps', '-o', 'pid,args'], {
      env: ['PATH=/bin'],
      workdir: '/',
      user: '',
      timeoutMs: 60_000,
    });
    assert.match(processes.output, /1 skep-init \/bin\/sleep sleep 1000/);
    await node.executor.signal('init', 15);
    assert.equal((await node.ended('init')).exit?.exitCode, 143);
    const code = await node.run('initcode', 'sleep 0.01 & exit 9', { init: true });
    assert.equal(code.exitCode, 9);
  });

  it('is killed at its memory limit, and reports that', async () => {
    const run = await node.run('oom', 'dd if=/dev/zero of=/dev/null bs=200M count=1; exit $?', {
      memoryBytes: 24 * 1024 * 1024,
    });
    assert.notEqual(run.exitCode, 0);
    assert.equal(run.state.exit?.oomKilled, true);
  });

  it('is limited in its number of processes', async () => {
    const run = await node.run('pids', 'for i in 1 2 3 4 5 6 7 8 9; do sleep 1 & done; echo all', {
      pids: 5,
    });
    assert.match(run.output, /can't fork/);
  });

  it('is limited in its processor time', async () => {
    await node.executor.start(node.request('cpu', ['sleep', '1000'], { nanoCpus: 250_000_000 }));
    const folder = node.cgroups('cpu').find((path) => existsSync(join(path, 'cpu.cfs_quota_us')));
    if (folder === undefined) {
      const unified = node.cgroups('cpu')[0] ?? '';
      assert.equal(readFileSync(join(unified, 'cpu.max'), 'utf8').trim(), '25000 100000');
    } else {
      assert.equal(readFileSync(join(folder, 'cpu.cfs_quota_us'), 'utf8').trim(), '25000');
    }
    await node.executor.kill('cpu');
  });

  it('changes neither its image nor other containers', async () => {
    await node.run('writer', 'echo mine > /etc/changed; rm /etc/group');
    const reader = await node.run('reader', 'ls /etc');
    assert.equal(reader.output.includes('changed'), false);
    assert.ok(reader.output.includes('group'));
    assert.equal(existsSync(join(node.layer, 'etc/changed')), false);
  });

  it('stacks its layers in order', async () => {
    const upper = join(node.folder, 'upper-layer');
    mkdirSync(join(upper, 'etc'), { recursive: true });
    writeFileSync(join(upper, 'etc/passwd'), 'replaced\n');
    const run = await node.run('layers', 'cat /etc/passwd /etc/group', {
      layers: [node.layer, upper, node.layer, upper],
    });
    assert.match(run.output, /^replaced\nroot:x:0/);
  });

  it('can write only to its mounts with a read-only root', async () => {
    const run = await node.run(
      'sealed',
      'echo x > /etc/x; echo y > /scratch/y && cat /scratch/y; touch /dev/shm/z && echo shm',
      {
        readOnlyRoot: true,
        tmpfs: [{ target: '/scratch', readOnly: false, sizeBytes: 65_536, mode: 0o1777 }],
      },
    );
    assert.match(run.output, /can't create \/etc\/x: Read-only file system/);
    assert.match(run.output, /y\nshm\n/);
  });

  it('has its files and binds, and cannot write to read-only ones', async () => {
    const shared = join(node.folder, 'shared');
    mkdirSync(shared);
    writeFileSync(join(shared, 'note'), 'from the node\n');
    const bind = (target: string, readOnly: boolean, source = shared) => ({
      source,
      target,
      readOnly,
      propagation: 'rprivate' as const,
    });
    const run = await node.run(
      'binds',
      'cat /etc/hosts /rw/deep/note /one; echo back > /rw/deep/back; echo x > /ro/x; mkdir /rw/deep/note/x',
      {
        files: [{ target: '/etc/hosts', content: '127.0.0.1 localhost\n' }],
        binds: [bind('/rw/deep', false), bind('/ro', true), bind('/one', true, join(shared, 'note'))],
      },
    );
    assert.match(run.output, /^127.0.0.1 localhost\nfrom the node\nfrom the node\n/);
    assert.match(run.output, /can't create \/ro\/x: Read-only file system/);
    assert.equal(readFileSync(join(shared, 'back'), 'utf8'), 'back\n');
  });

  it('never follows links out of its root for mounts', async () => {
    const layer = join(node.folder, 'escape-layer');
    mkdirSync(layer);
    const outside = join(node.folder, 'outside');
    mkdirSync(outside);
    symlinkSync(outside, join(layer, 'absolute'));
    symlinkSync('../../../../../../../..', join(layer, 'climb'));
    const run = await node.run('escape', 'ls -d /climb/mounted', {
      layers: [node.layer, layer],
      tmpfs: [{ target: '/climb/mounted', readOnly: false, sizeBytes: null, mode: 0o755 }],
      workdir: '/climb/work',
    });
    assert.equal(run.exitCode, 0, run.output);
    assert.equal(existsSync('/mounted'), false);
    const dangling = node.request('dangling', ['true'], {
      layers: [node.layer, layer],
      tmpfs: [{ target: '/absolute/in', readOnly: false, sizeBytes: null, mode: 0o755 }],
    });
    await node.executor.start(dangling).catch(() => {});
    assert.deepEqual(readdirSync(outside), []);
  });

  it('is refused if its image has a link at /dev, /proc or /sys', async () => {
    for (const name of ['dev', 'proc', 'sys']) {
      const layer = join(node.folder, `linked-${name}`);
      mkdirSync(layer);
      symlinkSync('/etc', join(layer, name));
      const start = node.executor.start(
        node.request(`linked-${name}`, ['true'], { layers: [node.layer, layer] }),
      );
      await assert.rejects(
        start,
        refusal('FAILED_PRECONDITION', new RegExp(`/${name} of the image is a symbolic link`)),
      );
    }
  });
});
