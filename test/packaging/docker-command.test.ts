import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';

describe('the command docker of the packages', () => {
  let root = '';
  const script = join(projectRoot(), 'packaging/docker-command.sh');
  const apply = (action: string) =>
    execFileSync(script, [action], { env: { ...process.env, DESTDIR: root } });
  const commands = () => readdir(join(root, 'usr/bin'));
  const docker = (...words: string[]) =>
    spawnSync(join(root, 'usr/bin/docker'), words, {
      env: { PATH: `${root}/usr/bin:${root}/snap/bin` },
      encoding: 'utf8',
    });
  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'skep-command-'));
    for (const folder of ['usr/bin', 'usr/sbin', 'snap/bin'])
      await mkdir(join(root, folder), { recursive: true });
    await cp(join(projectRoot(), 'packaging/docker'), join(root, 'usr/lib/skep/packaging/docker'));
  });
  afterEach(() => rm(root, { recursive: true }));

  it('says what it is for, and is removed again', async () => {
    apply('link');
    apply('link');
    const { status, stderr } = docker('ps');
    assert.equal(status, 127);
    assert.match(stderr, /Docker's client is not installed/);
    apply('unlink');
    assert.deepEqual(await commands(), []);
  });

  it('does not exist beside a client or an engine', async () => {
    for (const path of ['snap/bin/docker', 'usr/sbin/dockerd']) {
      await writeFile(join(root, path), '');
      apply('link');
      assert.deepEqual(await commands(), []);
      await rm(join(root, path));
    }
  });

  it('never replaces or removes a client', async () => {
    await writeFile(join(root, 'usr/bin/docker'), 'theirs');
    apply('link');
    apply('unlink');
    assert.equal(await readFile(join(root, 'usr/bin/docker'), 'utf8'), 'theirs');
  });

  it('hands over to a client that is installed later', async () => {
    apply('link');
    await writeFile(join(root, 'snap/bin/docker'), '#!/bin/sh\necho "$#: $*"\n', { mode: 0o755 });
    assert.equal(docker('run', 'a b').stdout, '2: run a b\n');
  });
});
