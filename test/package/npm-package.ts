import assert from 'node:assert/strict';
import { readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { projectRoot } from '../../platform/project.ts';
import { createInstallation, fetchNodes, type Installation, runService } from './installation.ts';

const COMMANDS = ['skep', 'skepd', 'skep-runtime'];

interface LockedPackage {
  readonly version?: string;
  readonly dev?: boolean;
  readonly optional?: boolean;
}

function lockedPackages(): ReadonlyMap<string, string | undefined> {
  const lock: { packages: Record<string, LockedPackage> } = JSON.parse(
    readFileSync(join(projectRoot(), 'package-lock.json'), 'utf8'),
  );
  const required = Object.entries(lock.packages).filter(([path, { dev }]) => path !== '' && dev !== true);
  return new Map(required.map(([path, { version }]) => [path, version]));
}

/** Tests a global installation of the npm package. */
export function describeInstalled(npmPackage: () => string): void {
  describe('a global installation of the npm package', () => {
    let installation: Installation;
    let nodes: Awaited<ReturnType<typeof fetchNodes<'24'>>>;
    /** The folder of the installed package. */
    let root: string;
    const bin = (command: string) => join(installation.folder, 'bin', command);

    before(async () => {
      installation = await createInstallation();
      const { folder, run } = installation;
      // The package contains all dependencies, so that servers without access to a registry can install it.
      await run('npm', 'install', '--global', '--prefix', folder, '--offline', npmPackage());
      root = join(folder, 'lib', 'node_modules', 'skep');
      nodes = await fetchNodes(installation, '24');
    });
    after(() => installation.remove());

    it('contains programs and documentation, but neither sources nor tests', () => {
      const files = readdirSync(root, { recursive: true }).map(String);
      const own = files.filter((file) => !file.startsWith('node_modules'));
      const expected = [
        'dist/proto/generated/skep.js',
        'docs/reference/limits.md',
        'dist/dashboard/index.html',
        'dist/dashboard/page.js',
      ];
      for (const file of expected) assert.ok(own.includes(file), file);
      assert.deepEqual(
        own.filter((file) =>
          /\.(ts|map|c|h)$|^dist\/(test|bench|proto\/generator)|^(test|bench|scripts)/.test(file),
        ),
        [],
      );
    });

    it('contains exactly the dependencies of the lock file', () => {
      const installed = [...lockedPackages().keys()].map((path) => {
        const { version }: LockedPackage = JSON.parse(readFileSync(join(root, path, 'package.json'), 'utf8'));
        return [path, version] as const;
      });
      assert.deepEqual(new Map(installed), lockedPackages());
      assert.throws(() => readdirSync(join(root, 'node_modules', 'typescript')), { code: 'ENOENT' });
    });

    it('has programs that need no shared libraries except the C library', async () => {
      for (const program of ['skep-keeper', 'skep-unpack', 'skep-dns']) {
        const path = join(root, 'build', program);
        const { stdout, stderr } = await installation.runAlone(['ldd', path]);
        if (/not a dynamic executable|statically linked/.test(stdout + stderr)) continue;
        const otherLibraries = stdout
          .split('\n')
          .filter((line) => line.trim() !== '' && !line.includes(dirname(path)))
          .filter((line) => !/^\s*(linux-vdso\.so|libc\.so|libm\.so|\/lib64\/ld-linux)/.test(line));
        assert.deepEqual(otherLibraries, [], stdout);
      }
    });

    it('reports a missing Node.js in one line', async () => {
      const empty = join(installation.folder, 'without-node');
      await mkdir(empty);
      symlinkSync('/usr/bin/readlink', join(empty, 'readlink'));
      for (const command of COMMANDS) {
        const { exitCode, stderr } = await installation.runAlone(['env', `PATH=${empty}`, bin(command)]);
        assert.equal(exitCode, 127);
        assert.match(stderr, /^Skep needs Node\.js 26 or newer, and there is no node in PATH .*https:.*\n$/);
      }
    });

    it('reports a version of Node.js that is too old in one line', async (t) => {
      if ('missing' in nodes) return t.skip(nodes.missing);
      for (const command of COMMANDS) {
        const { exitCode, stderr } = await installation.runAlone([bin(command), '--help'], nodes['24']);
        assert.equal(exitCode, 1);
        assert.match(stderr, /^Skep needs Node\.js 26 or newer, and this is v24\..*https:.*\n$/);
      }
    });

    it('contains the demo', async () => {
      const demo = join(root, 'dist', 'demo', 'main.js');
      const { stderr } = await installation.runAlone(['node', demo, '--help']);
      assert.match(stderr, /usage: .* demo/);
    });

    it('runs a service with the Node.js of the machine', async () => {
      assert.equal(await runService(installation, root), process.execPath);
    });
  });
}
