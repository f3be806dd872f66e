import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { chownSync, mkdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../../platform/project.ts';
import { makeFolder } from '../../harness/folder.ts';
import { skipReason } from '../containers/executor/test-node.ts';
import { tarOf } from '../images/store/tar-writer.ts';

const HELPER = join(projectRoot(), 'build/skep-unpack');
const FIRST_ID = 100_000;

/** A process in a user namespace stands for the container. The helper only accesses this temporary folder. */
describe('the native helper in a container with a user namespace', { skip: skipReason }, () => {
  let folder: string;
  let child: ChildProcess;
  let target: readonly string[];
  before(async () => {
    execFileSync('make', ['-s', '-C', join(projectRoot(), 'agent/images/store/unpack')]);
    folder = makeFolder();
    child = spawn('unshare', ['-U', 'sleep', '60'], { stdio: 'ignore' });
    const own = readlinkSync('/proc/self/ns/user');
    while (readlinkSync(`/proc/${child.pid}/ns/user`) === own) {
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    for (const name of ['uid_map', 'gid_map']) {
      writeFileSync(`/proc/${child.pid}/${name}`, `0 ${FIRST_ID} 1000`);
    }
    const cgroup = readFileSync(`/proc/${child.pid}/cgroup`, 'utf8').trim().split('\n')[0] ?? '';
    target = ['--running', String(child.pid), cgroup.split(':').slice(2).join(':')];
  });
  after(() => {
    child.kill('SIGKILL');
  });
  const run = (words: readonly string[], input: Buffer = Buffer.alloc(0)) =>
    spawnSync(HELPER, [...words], { input, env: {} });
  const owners = (archive: Buffer) =>
    execFileSync('tar', ['--numeric-owner', '-tvf', '-'], { input: archive, encoding: 'utf8' }).match(
      /\d+\/\d+/g,
    );

  it('archives files with their owners in the container, and unmapped owners as nobody', () => {
    const path = join(folder, 'out');
    mkdirSync(path);
    writeFileSync(join(path, 'a'), '');
    chownSync(path, FIRST_ID, FIRST_ID);
    chownSync(join(path, 'a'), FIRST_ID + 7, 5);
    assert.deepEqual(owners(run([...target, 'pack', path, 'keep', 'out']).stdout), ['0/0', '7/65534']);
    assert.deepEqual(owners(run(['--layer', path, String(child.pid)]).stdout), ['0/0', '7/65534']);
  });

  it('unpacks files as root of the container, or with the owners in the archive', () => {
    const path = join(folder, 'in');
    mkdirSync(path);
    const archive = tarOf([{ name: 'd/f', uid: 7, gid: 8 }]);
    const ids = (name: string) => [statSync(join(path, name)).uid, statSync(join(path, name)).gid];
    assert.equal(run([...target, 'place', path, 'keep'], archive).status, 0);
    assert.deepEqual(ids('d/f'), [FIRST_ID + 7, FIRST_ID + 8]);
    assert.deepEqual(ids('d'), [FIRST_ID, FIRST_ID]);
    assert.equal(run([...target, 'place', path, '0:0'], archive).status, 0);
    assert.deepEqual(ids('d/f'), [FIRST_ID, FIRST_ID]);
    const unmapped = run([...target, 'place', path, 'keep'], tarOf([{ name: 'g', uid: 5_000 }]));
    assert.equal(unmapped.status, 5);
    assert.match(unmapped.stderr.toString(), /owner 5000/);
  });

  it('refuses a process in another control group', () => {
    const other = run(['--running', String(child.pid), '/skep/other', 'stat', folder]);
    assert.equal(other.status, 6);
    assert.match(other.stderr.toString(), /no longer running/);
  });
});
