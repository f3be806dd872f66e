import assert from 'node:assert/strict';
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { runCommand } from '../../playground/command.ts';

describe('the build on a machine without its requirements', () => {
  let folder: string;
  /** Runs the script with only the programs in `folder`. */
  const prepare = () =>
    runCommand(['sh', join(folder, 'scripts', 'prepare.sh')], { environment: { PATH: folder } });

  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'skep-prepare-'));
    mkdirSync(join(folder, 'scripts'));
    copyFileSync(join(projectRoot(), 'scripts', 'prepare.sh'), join(folder, 'scripts', 'prepare.sh'));
    for (const program of ['sh', 'dirname']) symlinkSync(`/usr/bin/${program}`, join(folder, program));
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  it('is skipped with a message if npm has not installed the development dependencies', async () => {
    const { exitCode, stdout } = await prepare();
    assert.equal(exitCode, 0);
    assert.match(stdout, /^skep: nothing was built.*\n$/);
  });

  it('refuses to install a git repository with --global, because npm would delete the files', async () => {
    const clone = join(folder, '_cacache', 'tmp', 'git-clone1', 'scripts');
    mkdirSync(clone, { recursive: true });
    copyFileSync(join(projectRoot(), 'scripts', 'prepare.sh'), join(clone, 'prepare.sh'));
    const environment = { PATH: folder, npm_config_global: 'true' };
    const { exitCode, stderr } = await runCommand(['sh', join(clone, 'prepare.sh')], { environment });
    assert.equal(exitCode, 1);
    assert.match(stderr, /^skep: npm cannot install a git repository with --global; .*--prefix.*\n$/);
  });

  it('lists the missing packages in one line', async () => {
    mkdirSync(join(folder, 'node_modules', '.bin'), { recursive: true });
    writeFileSync(join(folder, 'node_modules', '.bin', 'tsc'), '');
    const withoutCompiler = await prepare();
    assert.equal(withoutCompiler.exitCode, 1);
    const all = 'gcc libc6-dev libbz2-dev libisal-dev liblzma-dev libssl-dev libzstd-dev make';
    assert.equal(
      withoutCompiler.stderr,
      `skep: to build it, packages are missing on this machine: apt-get install ${all}\n`,
    );

    // A compiler that only finds the headers of the C library.
    writeFileSync(join(folder, 'cc'), '#!/bin/sh\ncase $(cat) in *stdio.h*) exit 0 ;; *) exit 1 ;; esac\n');
    chmodSync(join(folder, 'cc'), 0o755);
    symlinkSync('/usr/bin/cat', join(folder, 'cat'));
    const withCompiler = await prepare();
    assert.equal(withCompiler.exitCode, 1);
    assert.match(
      withCompiler.stderr,
      /apt-get install libbz2-dev libisal-dev liblzma-dev libssl-dev libzstd-dev make\n$/,
    );
  });

  it('reports a C library that is too old, instead of errors of the compiler', async () => {
    writeFileSync(join(folder, 'cc'), '#!/bin/sh\ncase $(cat) in *sys/pidfd.h*) exit 1 ;; esac\n');
    writeFileSync(join(folder, 'make'), '#!/bin/sh\nexit 1\n');
    chmodSync(join(folder, 'make'), 0o755);
    const { exitCode, stderr } = await prepare();
    assert.equal(exitCode, 1);
    assert.match(stderr, /^skep: to build it, glibc must be 2\.36 or newer, .*\n$/);
  });
});
