import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { SkepError } from '../../../lib/errors.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { type TarEntry, tarOf } from '../../agent/images/store/tar-writer.ts';
import { type LocalNode, startLocalNode, until } from '../local-node.ts';
import { type ContainerApi, containerApi, contentIn, listing, namesIn } from './container-api.ts';

const MIXED = [
  'mkdir -p /src/sub/deep && cd /src && echo one > file && chown 1000:1001 file && chmod 4751 file',
  'ln file sub/twin && ln -s ../file sub/link && ln -s /nowhere dangling && mkfifo pipe && mknod null c 1 3',
  `echo wh > .wh.name && mkdir .wh.folder && : > .wh.folder/x && mkdir ${'n'.repeat(120)} && : > ${'n'.repeat(120)}/empty && chown 3000000:0 sub`,
  'chmod 1777 sub && touch -d "2001-02-03 04:05:06" sub/deep file',
].join(' && ');
const LIST_FILES = `find . ! -name cap | sort | while read -r f; do stat -c '%n %f %u %g %Y %h %T' "$f"; readlink "$f"; done; true`;

describe('copying from and to containers', { skip: skipReason }, () => {
  let node: LocalNode;
  let api: ContainerApi;
  let box: string;
  let secrets: string;
  before(async () => {
    node = await startLocalNode();
    api = containerApi(node);
    box = await api.run('sleep 1000', { name: 'box' });
    secrets = join(node.folder, 'secrets');
    mkdirSync(secrets);
    writeFileSync(join(secrets, 'f'), 'secret of the node');
  });
  after(() => node.close());

  const archiveOf = (...entries: TarEntry[]) => tarOf(entries);
  const assertUnchanged = () => {
    assert.deepEqual(readdirSync(secrets), ['f']);
    assert.equal(readFileSync(join(secrets, 'f'), 'utf8'), 'secret of the node');
  };

  it('keeps types, modes, owners, times, links and capabilities', async () => {
    await api.inside(box, MIXED);
    const file = `/proc/${await api.pidOf(box)}/root/src/cap`;
    writeFileSync(file, '');
    execFileSync('setcap', ['cap_net_raw+ep', file]);
    const archive = await api.copyFrom(box, '/src');
    await api.inside(box, 'mkdir /back');
    await api.copyTo(box, '/back', archive);
    const was = await api.inside(box, `cd /src; ${LIST_FILES}`);
    assert.match(was, /file 89e9 1000 1001 981173106 2/);
    assert.equal(await api.inside(box, `cd /back/src; ${LIST_FILES}`), was);
    assert.equal(await api.inside(box, 'cat /back/src/sub/twin /back/src/.wh.name'), 'one\nwh\n');
    const copied = execFileSync('getcap', [file.replace('/src/', '/back/src/')], { encoding: 'utf8' });
    assert.match(copied, /cap_net_raw/);
    assert.ok(listing(archive).some((line) => line.startsWith('crw') && line.endsWith('src/null')));
  });

  it('changes the owner to root unless owners are kept', async () => {
    await api.inside(
      box,
      'mkdir /given; mkdir -m 700 /mine; chown 7:7 /mine; echo x > /mine/f; chown 7:7 /mine/f',
    );
    await api.copyTo(box, '/given', await api.copyFrom(box, '/mine'), false);
    assert.equal(await api.inside(box, 'stat -c "%u %g %a" /given/mine /given/mine/f'), '0 0 700\n0 0 644\n');
  });

  it('is preceded by requests for the type of a path and the target of a link', async () => {
    await api.inside(
      box,
      'mkdir -p /st/d; echo 12345 > /st/d/f; ln -s d /st/l; ln -s /st/l/f /st/ll; ln -s ../no /st/no',
    );
    const stat = (path: string) => node.containers().statPath({ reference: box, path });
    const { name, sizeBytes, mode, linkTarget } = await stat('/st/./x/../d/f');
    assert.deepEqual(
      { name, sizeBytes, mode, linkTarget },
      { name: 'f', sizeBytes: 6, mode: 0o100644, linkTarget: '' },
    );
    assert.equal((await stat('/st/ll')).linkTarget, '/st/d/f');
    assert.equal((await stat('/st/no')).linkTarget, '/no');
    assert.equal((await stat('/st/l/')).mode & 0o170000, 0o040000);
    assert.equal((await stat('/')).name, '/');
    await assert.rejects(stat('/st/none'), { code: 'NOT_FOUND' });
    await assert.rejects(stat(''), { code: 'INVALID_ARGUMENT' });
  });

  it('includes volumes and mounts, but not the file systems of the kernel', async () => {
    const mounts = [
      { kind: 'volume', source: 'look', target: '/data', readOnly: false },
      { kind: 'volume', source: 'look', target: '/fixed', readOnly: true },
      { kind: 'tmpfs', target: '/quick', readOnly: false },
    ] as const;
    const id = await api.run('echo v > /data/v; echo q > /quick/q; sleep 1000', {}, { mounts });
    await until('the output file of the container', () =>
      api.inside(id, 'cat /quick/q').then(
        () => true,
        () => false,
      ),
    );
    assert.equal(contentIn(await api.copyFrom(id, '/quick/q'), 'q'), 'q\n');
    await api.copyTo(id, '/data', archiveOf({ name: 'new', data: 'n' }));
    assert.equal(await api.inside(id, 'cat /fixed/new'), 'n');
    await assert.rejects(api.copyTo(id, '/fixed', archiveOf({ name: 'x', data: 'n' })), {
      code: 'FAILED_PRECONDITION',
    });
    const names = namesIn(await api.copyFrom(id, '/'));
    assert.ok(names.includes('./proc/') && names.includes('./data/new') && names.includes('./bin/busybox'));
    assert.deepEqual(
      names.filter((name) => /^\.\/(proc|sys)\/./.test(name)),
      [],
    );
    await assert.rejects(api.copyFrom(id, '/proc/version'), { code: 'FAILED_PRECONDITION' });
    await assert.rejects(api.copyTo(id, '/proc', archiveOf({ name: 'x' })), { code: 'FAILED_PRECONDITION' });
    await api.stop(id);
    assert.equal(contentIn(await api.copyFrom(id, '/data/new'), 'new'), 'n');
    await api.copyTo(id, '/data', archiveOf({ name: 'late', data: 'l' }));
    assert.equal(contentIn(await api.copyFrom(id, '/fixed/late'), 'late'), 'l');
    await assert.rejects(api.copyTo(id, '/fixed', archiveOf({ name: 'x' })), {
      code: 'FAILED_PRECONDITION',
    });
    await api.remove(id);
  });

  it('includes a mounted part of a volume, but follows no link out of it', async () => {
    const volume = { kind: 'volume', source: 'parts', readOnly: false } as const;
    const maker = await api.run('sleep 1000', {}, { mounts: [{ ...volume, target: '/data' }] });
    await api.inside(maker, 'mkdir /data/site && echo hello > /data/site/page');
    const mounts = [{ ...volume, target: '/part', subpath: 'site' }];
    const id = await api.run('sleep 1000', {}, { mounts });
    assert.equal(await api.inside(id, 'ls /part'), 'page\n');
    await api.stop(id);
    assert.equal(contentIn(await api.copyFrom(id, '/part/page'), 'page'), 'hello\n');
    await api.inside(maker, `mv /data/site /data/old && ln -s ${secrets} /data/site`);
    await assert.rejects(api.copyFrom(id, '/part/f'));
    await assert.rejects(api.copyTo(id, '/part', archiveOf({ name: 'f', data: 'n' })));
    await assert.rejects(node.containers().start({ reference: id }), /subpath site leads out of the volume/);
    assertUnchanged();
    await api.remove(id);
    await api.remove(maker);
  });

  it('works before the first start and after the end of a container', async () => {
    const { id } = await node.containers().create({
      spec: { ...(await node.containers().inspect({ reference: box, size: false })).spec, name: 'rest' },
    });
    await api.copyTo(id, '/etc', archiveOf({ name: 'early', data: 'e' }));
    assert.equal(contentIn(await api.copyFrom(id, '/etc/early'), 'early'), 'e');
    await node.containers().start({ reference: id });
    assert.equal(await api.inside(id, 'cat /etc/early; rm /etc/passwd'), 'e');
    await api.stop(id);
    await assert.rejects(api.copyFrom(id, '/etc/passwd'), { code: 'NOT_FOUND' });
    await api.copyTo(id, '/etc', archiveOf({ name: 'passwd', data: 'p' }));
    await node.containers().start({ reference: id });
    assert.equal(await api.inside(id, 'cat /etc/passwd'), 'p');
    await api.remove(id);
  });

  it('is refused for read-only file systems', async () => {
    const id = await api.run('sleep 1000', {}, { readOnlyRoot: true });
    const copy = () => api.copyTo(id, '/tmp', archiveOf({ name: 'x', data: 'x' }));
    await assert.rejects(copy(), { code: 'FAILED_PRECONDITION' });
    await api.stop(id);
    await assert.rejects(copy(), { code: 'FAILED_PRECONDITION' });
    await assert.rejects(api.copyFrom(id, '/tmp/x'), { code: 'NOT_FOUND' });
    await api.remove(id);
  });

  it('does not replace folders with files, or files with folders', async () => {
    await api.inside(box, 'mkdir -p /place/folder; echo f > /place/file');
    const refused = { code: 'FAILED_PRECONDITION' };
    await assert.rejects(api.copyTo(box, '/place', archiveOf({ name: 'folder', data: 'x' })), refused);
    await assert.rejects(api.copyTo(box, '/place', archiveOf({ name: 'file', type: '5' })), refused);
    await assert.rejects(api.copyTo(box, '/place/file', archiveOf({ name: 'x' })), refused);
    await assert.rejects(api.copyTo(box, '/none', archiveOf({ name: 'x' })), { code: 'NOT_FOUND' });
    assert.equal(await api.inside(box, 'cat /place/file'), 'f\n');
  });

  it('refuses archives that are damaged, truncated or contain ..', async () => {
    await api.inside(box, 'mkdir -p /arch');
    const whole = archiveOf({ name: 'x', data: 'x'.repeat(2_000) });
    for (const bad of [
      whole.subarray(0, 1_000),
      Buffer.alloc(1_024, 7),
      archiveOf({ name: '../climbs', data: 'c' }),
      archiveOf({ name: 'hard', type: '1', link: '../etc/passwd' }),
    ]) {
      await assert.rejects(api.copyTo(box, '/arch', bad), { code: 'INVALID_ARGUMENT' });
    }
  });

  it('unpacks absolute names below the destination', async () => {
    await api.inside(box, 'mkdir -p /slash');
    await api.copyTo(box, '/slash', archiveOf({ name: '/etc/absolute', data: 'c' }));
    await api.inside(box, 'test -f /slash/etc/absolute && test ! -e /etc/absolute');
  });

  it('never follows links out of the container', async () => {
    const id = await api.run('sleep 1000');
    await api.inside(
      id,
      `mkdir /l; ln -s ${secrets} /l/absolute; ln -s ../../../../../../../..${secrets} /l/climbing;
       ln -s /proc/1/root /l/magic; ln -s /proc/self/cwd /l/own; ln -s /l /l/again; ln -s absolute/f /l/file`,
    );
    const paths = ['absolute', 'climbing', 'again/again/absolute', `magic${secrets}`, `own${secrets}`];
    const tryEscapes = async () => {
      for (const path of paths) {
        await assert.rejects(api.copyFrom(id, `/l/${path}/f`), { code: 'NOT_FOUND' });
        await assert.rejects(api.copyFrom(id, `/l/${path}/`), { code: 'NOT_FOUND' });
        await assert.rejects(api.copyTo(id, `/l/${path}`, archiveOf({ name: 'x' })), { code: 'NOT_FOUND' });
        const through = archiveOf({ name: `${path}/x`, data: 'x' });
        await assert.rejects(api.copyTo(id, '/l', through), SkepError);
      }
      assert.deepEqual(
        listing(await api.copyFrom(id, '/l/file')).map((line) => line.slice(-18)),
        ['file -> absolute/f'],
      );
      const planted = archiveOf({ name: 'door', type: '2', link: secrets }, { name: 'door/x', data: 'x' });
      await assert.rejects(api.copyTo(id, '/tmp', planted), SkepError);
      assertUnchanged();
    };
    await tryEscapes();
    await api.stop(id);
    await tryEscapes();
    await api.remove(id);
  });

  it('never leaves the container while folders and links replace each other', async () => {
    // The same path exists in the container, so all access must be to its files.
    const id = await api.run(
      `mkdir -p /d ${secrets}; echo inside > ${secrets}/f
       while :; do mkdir /d/x; echo inside > /d/x/f; mv /d/x /d/y; ln -s ${secrets} /d/x; rm /d/x; rm -r /d/y; done`,
    );
    let served = 0;
    for (let round = 0; round < 40; round++) {
      const settle = async (work: Promise<unknown>) => {
        await work.then(
          () => served++,
          (thrown: unknown) => assert.ok(thrown instanceof SkepError),
        );
      };
      const content = async () => {
        const archive = await api.copyFrom(id, round % 2 === 0 ? '/d/x/f' : '/d');
        assert.doesNotMatch(archive.toString('latin1'), /secret of the node/);
      };
      const planted = archiveOf({ name: 'x', type: '5' }, { name: 'x/f', data: 'planted' });
      await Promise.all([
        settle(content()),
        settle(api.copyTo(id, '/d/x', archiveOf({ name: 'f', data: 'planted' }))),
        settle(api.copyTo(id, '/d', planted)),
      ]);
      assertUnchanged();
    }
    assert.ok(served > 0);
    await api.remove(id);
  });

  it('stops when the client disconnects', async () => {
    await api.inside(box, 'dd if=/dev/zero of=/big bs=1M count=0 seek=2000');
    for await (const { data } of node.containers().copyFrom({ reference: box, path: '/big' })) {
      assert.ok(data.length > 0);
      break;
    }
    const pid = await api.pidOf(box);
    const isHelperRunning = () =>
      readdirSync('/proc')
        .filter((name) => /^\d+$/.test(name))
        .some((name) => {
          try {
            return readFileSync(`/proc/${name}/cmdline`, 'utf8').includes(`--running\0${pid}\0`);
          } catch {
            return false;
          }
        });
    await until('the end of the helper', () => !isHelperRunning());
  });
});
