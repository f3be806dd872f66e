import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { duringSuite } from '../../harness/during-suite.ts';
import { makeFolder } from '../../harness/folder.ts';
import { skipReason } from '../containers/executor/test-node.ts';
import { startBuildNode, tarOf } from './build-node.ts';

describe('a build', { skip: skipReason }, () => {
  const node = duringSuite(startBuildNode);

  it('runs commands on files of the base image and the context, and names the image', async () => {
    const built = await node.build(
      'FROM box\nWORKDIR /app\nCOPY hello.txt ./\nRUN cat hello.txt && echo made > made.txt\nCMD ["cat", "made.txt"]\n',
      { 'hello.txt': 'good day\n' },
      { references: ['made:1'] },
    );
    assert.equal(built.output, 'good day\n');
    assert.deepEqual(built.steps, [
      'done [1/4] FROM box',
      'done [2/4] WORKDIR /app',
      'done [3/4] COPY hello.txt ./',
      'done [4/4] RUN cat hello.txt && echo made > made.txt',
    ]);
    const image = await node.node.local().inspectImage({ reference: 'made:1' });
    assert.equal(image.id, built.imageId);
    assert.deepEqual([image.config.cmd, image.config.workingDir], [['cat', 'made.txt'], '/app']);
    assert.equal(await node.run('made:1', 'cat made.txt; pwd'), 'made\n/app\n');
    const { images } = await node.node.local().listImages({});
    assert.deepEqual(images.flatMap(({ references }) => references).sort(), ['box:latest', 'made:1']);
    const { entries } = await node.images().history({ reference: 'made:1' });
    assert.deepEqual(
      entries.slice(0, 5).map(({ isEmpty }) => isEmpty),
      [true, false, false, false, false],
    );
  });

  it('creates an image from instructions without files, but refuses a build without any instruction', async () => {
    const built = await node.build(
      'FROM scratch\nARG A=b\nUSER bee\nLABEL a=$A\n',
      {},
      { references: ['bare:1'] },
    );
    const { config } = await node.node.local().inspectImage({ reference: 'bare:1' });
    assert.deepEqual([config.user, config.labels], ['bee', { a: 'b' }]);
    const next = await node.build('FROM bare:1\nCOPY x /\n', { x: '' });
    assert.notEqual(next.imageId, built.imageId);
    await assert.rejects(node.build('FROM scratch\n'), /would have no files/);
  });

  it('applies the requested limits to its steps', async () => {
    const limits = {
      memoryBytes: 64_000_000,
      shmSizeBytes: 1_048_576,
      ulimits: [{ name: 'nofile', soft: 99, hard: 99 }],
    };
    const built = await node.build('FROM box\nRUN ulimit -n; df -k /dev/shm | tail -n 1\n', {}, { limits });
    assert.match(built.output, /^99\n\S+\s+1024\s/);
  });

  it('reads the Dockerfile from the context, and does not follow links to files of the node', async () => {
    const inside = { references: [], dockerfileName: '' };
    const files = {
      'how/Dockerfile': 'FROM box\nCOPY . /all/\nRUN --mount=target=/ctx find /all /ctx -type f | sort\n',
      '.dockerignore': 'how/Dockerfile\n.dockerignore\n',
      kept: 'x',
    };
    const built = await node.build('', files, { ...inside, dockerfilePath: './how/Dockerfile' });
    assert.equal(built.output, '/all/kept\n/ctx/kept\n');
    await assert.rejects(
      node.build('', files, { ...inside, dockerfilePath: 'Dockerfile' }),
      /has no file Dockerfile/,
    );
    const folder = makeFolder();
    symlinkSync('/etc/hostname', join(folder, 'Dockerfile'));
    const linked = execFileSync('tar', ['-C', folder, '-c', '.']);
    await assert.rejects(
      node.build('', linked, { ...inside, dockerfilePath: 'Dockerfile' }),
      /has no file Dockerfile/,
    );
  });

  it('accepts an archive without an end marker, but not one that ends within a file', async () => {
    const tar = tarOf({ kept: 'wax\n' }, makeFolder());
    const end = tar.indexOf('wax\n') + 'wax\n'.length;
    const dockerfile = 'FROM box\nCOPY kept /\nRUN cat /kept\n';
    assert.equal((await node.build(dockerfile, tar.subarray(0, end))).output, 'wax\n');
    await assert.rejects(node.build(dockerfile, tar.subarray(0, end - 1)), /truncated/);
  });

  it('stores only the files that a command changed, and no mount points', async () => {
    const built = await node.build(
      'FROM box\nRUN true\nRUN --mount=type=tmpfs,target=/var/scratch/deep touch /var/scratch/deep/x && echo > /srv && rm /etc/group\nRUN --mount=type=tmpfs,target=/mnt true\n',
    );
    const changes = await node.changes(built.imageId);
    assert.deepEqual(changes, [['etc', 'etc/group', 'srv']]);
    const { entries } = await node.images().history({ reference: built.imageId });
    assert.deepEqual(
      entries.slice(0, 3).map(({ isEmpty }) => isEmpty),
      [true, false, true],
    );
  });

  it('copies only the named files of another stage, and skips unused stages', async () => {
    const built = await node.build(
      `FROM box AS made
RUN mkdir /out /out/sub && echo 1 > /out/a && echo 2 > /out/sub/b && ln -s sub /out/link && chown 7:8 /out/a
FROM box AS unused
RUN exit 9
FROM box
COPY --from=made /out/ /in/
COPY --from=made /out/l*k /linked/
`,
    );
    assert.deepEqual(await node.changes(built.imageId), [
      ['in', 'in/a', 'in/link', 'in/sub', 'in/sub/b'],
      ['linked', 'linked/b'],
    ]);
    const [, first = ''] = await node.layers(built.imageId);
    assert.equal(statSync(join(first, 'in/a')).uid, 7);
    assert.ok(built.steps.every((step) => !step.includes('unused')));
    assert.ok(built.steps.includes('done [made 1/2] FROM box'));
  });

  it('applies --chmod to the named pipes of an archive', async (test) => {
    const script = 'mkfifo -m 600 queue && tar --format=ustar -c queue';
    const archive = execFileSync('sh', ['-c', script], { cwd: makeFolder(test), encoding: 'utf8' });
    const built = await node.build('FROM scratch\nADD --chmod=664 pipes.tar /\n', { 'pipes.tar': archive });
    const [layer = ''] = await node.layers(built.imageId);
    assert.equal(statSync(join(layer, 'queue')).mode & 0o7777, 0o664);
  });

  it('copies files with owners, modes, patterns and links as COPY specifies', async () => {
    const files = {
      'a.txt': 'a',
      'b.txt': 'b',
      'c.md': 'c',
      'sub/d': { text: 'd', mode: 0o755 },
      'sub/x/e': 'e',
    };
    const built = await node.build(
      `FROM scratch AS files
COPY . /
FROM box
RUN mkdir /real && ln -s /real /alias && grep -q '^bee:' /etc/passwd
COPY --chown=bee --chmod=640 *.txt /alias/
COPY sub /s
COPY c.md /renamed
COPY --exclude=x sub /t
COPY --chmod=go-rx,a+X . /m/
COPY --from=files --exclude=x sub /u
COPY --parents --chown=7:8 sub/x/e /p/
COPY --parents --exclude=**/d **/[de] /q/
COPY --from=files --parents --exclude=*.md sub/./**/e *.* /r/
`,
      files,
    );
    const [, made, ...rest] = await node.changes(built.imageId);
    assert.deepEqual(made, ['real', 'real/a.txt', 'real/b.txt']);
    assert.deepEqual(rest, [
      ['s', 's/d', 's/x', 's/x/e'],
      ['renamed'],
      ['t', 't/d'],
      ['m', 'm/a.txt', 'm/b.txt', 'm/c.md', 'm/sub', 'm/sub/d', 'm/sub/x', 'm/sub/x/e'],
      ['u', 'u/d'],
      ['p', 'p/sub', 'p/sub/x', 'p/sub/x/e'],
      ['q', 'q/sub', 'q/sub/x', 'q/sub/x/e'],
      ['r', 'r/a.txt', 'r/b.txt', 'r/x', 'r/x/e'],
    ]);
    const [, , copied = '', second = ''] = await node.layers(built.imageId);
    const { uid, gid, mode } = statSync(join(copied, 'real/a.txt'));
    assert.deepEqual([uid, gid, mode & 0o7777], [1000, 1001, 0o640]);
    assert.equal(statSync(join(second, 's/d')).mode & 0o7777, 0o755);
    const [, , , , , , changed = '', , kept = ''] = await node.layers(built.imageId);
    const owners = ['p/sub', 'p/sub/x/e'].map((path) => statSync(join(kept, path)));
    assert.deepEqual(
      owners.map(({ uid: user, gid: group }) => [user, group]),
      [
        [7, 8],
        [7, 8],
      ],
    );
    const modes = ['a.txt', 'sub', 'sub/d', 'sub/x', 'sub/x/e'].map((path) =>
      (statSync(join(changed, 'm', path)).mode & 0o7777).toString(8),
    );
    assert.deepEqual(modes, ['600', '711', '711', '711', '600']);
  });

  it('warns that --pull skips an image that was made on the node', async () => {
    const { messages } = await node.build('FROM box\n', {}, { pull: true });
    assert.match(messages.flatMap(({ warnings }) => warnings).join(), /--pull skips box/);
  });

  it('shows each warning once', async () => {
    const { messages } = await node.build('FROM box\nMAINTAINER me\nEXPOSE 8080:80\n');
    const warnings = messages.flatMap((message) => message.warnings);
    assert.deepEqual(
      warnings.map((warning) => warning.slice(0, 27)),
      ['Dockerfile:2:1: MAINTAINER ', 'Dockerfile:3:1: EXPOSE "808'],
    );
  });

  it('runs here-documents as scripts, and copies them to files', async () => {
    const built = await node.build(
      'FROM box\nENV X=env\nARG X=one\nRUN << EOF\necho $X\necho two\nEOF\nCOPY <<note.txt /notes/\nsome text\nnote.txt\nRUN <<EOF\n#!/bin/cat\nbody\nEOF\n',
    );
    assert.equal(built.output, 'one\ntwo\n#!/bin/cat\nbody\n');
    const image = await node.node.local().inspectImage({ reference: built.imageId });
    assert.ok(image.config.env.includes('X=env'));
    const [, layer = ''] = await node.layers(built.imageId);
    assert.equal(readFileSync(join(layer, 'notes/note.txt'), 'utf8'), 'some text\n');
  });

  it('unpacks local archives with ADD, and copies them with COPY', async () => {
    const folder = node.node.folder;
    execFileSync('sh', ['-c', 'mkdir -p in/deep && echo x > in/deep/file && chown -R 5:6 in'], {
      cwd: folder,
    });
    const pack = (program: string) =>
      execFileSync('sh', ['-c', `tar -C in -cf - . | ${program}`], { cwd: folder, maxBuffer: 1 << 23 });
    const files = {
      plain: 'no archive',
      'a.tar': pack('cat'),
      'b.tgz': pack('gzip'),
      'c.zst': pack('zstd -q'),
      'd.xz': pack('xz'),
      'e.tbz': pack('bzip2'),
      // A bzip2 block is unpacked as a whole, and can need a large part of the file.
      'f.tbz': pack(
        'cat >/dev/null; head -c 3000000 /dev/urandom > noise; tar -cf - noise | bzip2; rm noise',
      ),
    };
    const built = await node.build(
      'FROM scratch\nCOPY b.tgz /\nADD b.tgz plain /gzip/\nADD a.tar /tar\nADD --chown=7:8 c.zst /zstd/\nADD d.xz e.tbz /both/\nADD f.tbz /noise/\nADD --unpack=false d.xz /packed/\n',
      files,
    );
    const [copied = '', added = '', tar = '', zstd = '', both = '', noise = '', packed = ''] =
      await node.layers(built.imageId);
    assert.ok(statSync(join(copied, 'b.tgz')).isFile());
    assert.equal(readFileSync(join(added, 'gzip/plain'), 'utf8'), 'no archive');
    assert.equal(statSync(join(added, 'gzip/deep/file')).uid, 5);
    assert.equal(readFileSync(join(tar, 'tar/deep/file'), 'utf8'), 'x\n');
    assert.equal(statSync(join(zstd, 'zstd/deep/file')).uid, 7);
    assert.equal(statSync(join(zstd, 'zstd')).uid, 7, 'owner of the new parent folder');
    assert.equal(readFileSync(join(both, 'both/deep/file'), 'utf8'), 'x\n');
    assert.equal(statSync(join(noise, 'noise/noise')).size, 3_000_000);
    assert.ok(statSync(join(packed, 'packed/d.xz')).isFile());
  });

  it('runs the ONBUILD instructions of the base image', async () => {
    await node.build(
      'FROM box\nONBUILD COPY given /given\nONBUILD RUN cat /given\n',
      {},
      { references: ['trigger'] },
    );
    const built = await node.build('FROM trigger\nRUN echo own\n', { given: 'handed over\n' });
    assert.equal(built.output, 'handed over\nown\n');
    const image = await node.node.local().inspectImage({ reference: built.imageId });
    assert.deepEqual(image.config.onBuild ?? [], []);
  });

  it('builds stages that only an ONBUILD instruction of the base image uses', async () => {
    await node.build('FROM box\nONBUILD COPY --from=made /made /taken\n', {}, { references: ['taker'] });
    const built = await node.build(
      'FROM box AS under\nRUN echo handed on > /made\nFROM under AS made\nFROM taker\nRUN cat /taken\n',
    );
    assert.equal(built.output, 'handed on\n');
    const failing = node.build('FROM box AS made\nRUN exit 7\nFROM taker\n');
    await assert.rejects(failing, /Dockerfile:2:1: RUN exit 7: exit code 7/);
  });

  it('reports the position, exit code and last output of a failed command', async () => {
    const failing = node.build('FROM box\n\nRUN echo almost && exit 3\n');
    await assert.rejects(failing, (error: { message: string; help: string }) => {
      assert.match(error.message, /^Dockerfile:3:1: RUN echo almost && exit 3: exit code 3/);
      assert.match(`${error.message}${error.help}`, /almost/);
      return true;
    });
    await assert.rejects(node.build('FROM box\nRUN ["/nothing/here"]\n'), /^Error|Dockerfile:2:1: /);
    await assert.rejects(
      node.build('FROM box\nCOPY missing /\n'),
      /Dockerfile:2:1: .*"missing" does not exist in the context/,
    );
    await assert.rejects(
      node.build('FROM 127.0.0.1:1/nothere\n'),
      /Dockerfile:1:1: FROM 127.0.0.1:1\/nothere: /,
    );
  });
});
