import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { clientVersion, projectRoot } from '../../platform/project.ts';
import type { Installation } from './installation.ts';

/** Packages that the build does not need. npm would unpack 150 MB, only to remove them again. */
const TEST_TOOLS = ['@biomejs/biome', '@types/dockerode', 'dockerode', 'fast-check', 'testcontainers'];

/** Writes a copy of package.json without these packages. Returns its folder. */
async function writePackageJson({ folder }: Installation): Promise<string> {
  const full: { devDependencies: Record<string, string> } = JSON.parse(
    await readFile(join(projectRoot(), 'package.json'), 'utf8'),
  );
  const needed = Object.entries(full.devDependencies).filter(([name]) => !TEST_TOOLS.includes(name));
  const changed = join(folder, 'changed');
  await mkdir(changed);
  const devDependencies = Object.fromEntries(needed);
  await writeFile(join(changed, 'package.json'), JSON.stringify({ ...full, devDependencies }, undefined, 2));
  return changed;
}

/** Creates a repository with one commit of the sources, with uncommitted changes. */
async function createRepository(installation: Installation): Promise<string> {
  const { folder, run } = installation;
  const repository = join(folder, 'skep.git');
  await run('git', 'init', '--quiet', '--bare', repository);
  const git = (workTree: string, ...words: string[]) =>
    run('git', `--git-dir=${repository}`, `--work-tree=${workTree}`, ...words);
  // Compression would take longer than it saves for a temporary repository.
  for (const setting of ['core.compression', 'pack.window']) await git(folder, 'config', setting, '0');
  // Another test may be creating an archive in this folder, with the first steps of the README.
  await git(projectRoot(), 'add', '--all', '--', '.', ':!*.tar');
  await git(await writePackageJson(installation), 'add', 'package.json');
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgSign=false'];
  await git(projectRoot(), ...author, 'commit', '--quiet', '--message', 'Current sources');
  return repository;
}

/** Builds the npm package from a git repository. Returns its path in the folder of the installation. */
export async function packRepository(installation: Installation): Promise<string> {
  const repository = await createRepository(installation);
  // Compiling without optimisation is faster.
  const command = [
    'env',
    'CFLAGS=-O0',
    'npm',
    'pack',
    `git+file://${repository}`,
    '--prefer-offline',
    '--silent',
  ];
  await installation.run(...command);
  return join(installation.folder, `skep-${clientVersion()}.tgz`);
}
