import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathExists } from '../../../platform/files.ts';
import { projectRoot } from '../../../platform/project.ts';
import { requireCommand, runCommand } from '../../../playground/command.ts';

/** The first release, which users may upgrade from. */
export const FIRST_RELEASE = 'f74e792';
export const SECOND_RELEASE = 'fee407b8';
export const THIRD_RELEASE = '7c07d153';
export const FOURTH_RELEASE = '3d8b41f8';
const BUILD_TIMEOUT_MS = 600_000;
/** The npm packages, and the folders of the native programs, differ between releases. */
const BUILD_SCRIPT = `project=$1 commit=$2 root=$3 extent=$4
[ ! -e "$root" ] || exit 0
rm -rf "$root.new"
git clone --quiet --no-checkout "$project" "$root.new"
cd "$root.new"
git checkout --quiet "$commit"
npm ci --include=dev --ignore-scripts --prefer-offline --no-audit --no-fund --loglevel=error
for file in $(git ls-files 'agent/*/Makefile' 'platform/*/Makefile'); do make -s -C "$(dirname "$file")"; done
sh scripts/build.sh "$extent"
mv "$root.new" "$root"`;

/** A build of Skep in the folder that contains `bin/`. */
export interface Release {
  readonly name: string;
  readonly root: string;
}

/** The build of this checkout. */
export const PRESENT: Release = { name: 'this version', root: projectRoot() };

/** Returns whether the history of this checkout contains a commit. */
export async function isInHistory(commit: string): Promise<boolean> {
  const { exitCode } = await runCommand(['git', '-C', projectRoot(), 'cat-file', '-e', `${commit}^{commit}`]);
  return exitCode === 0;
}

function cacheFolder(): string {
  return join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'skep', 'release-builds');
}

/** Builds a commit, unless it is already in the user's cache folder. Only a `whole` build has tests and benchmarks. */
export async function buildRelease(
  commit: string,
  extent: 'package' | 'whole' = 'package',
): Promise<Release> {
  const root = join(cacheFolder(), extent === 'whole' ? commit : `${commit}-package`);
  if (!(await pathExists(root))) {
    await mkdir(dirname(root), { recursive: true });
    // Tests that need the same release wait for one build.
    const build = ['sh', '-ec', BUILD_SCRIPT, 'sh', projectRoot(), commit, root, extent];
    await requireCommand(['flock', `${root}.lock`, ...build], { timeoutMs: BUILD_TIMEOUT_MS });
  }
  return { name: commit, root };
}
