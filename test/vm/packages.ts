import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { attempt } from './command.ts';

const DOWNLOAD_TIMEOUT_MS = 120_000;

/** The reason why a package or kernel is not available. */
export interface Lacking {
  readonly why: string;
}

/**
 * Returns the options with which `apt-get` and `apt-cache` use another release of Debian. Downloads its package lists to
 * `cache`, an absolute path, from the mirror of this machine.
 */
export function aptOptionsOf(cache: string, release: string): readonly string[] | Lacking {
  const folder = join(cache, `apt-${release}`);
  const sources = join(folder, 'sources.list');
  const options = [
    ...[`Dir::Etc::SourceList=${sources}`, 'Dir::Etc::SourceParts=/dev/null', 'Dir::State::Status=/dev/null'],
    ...[`Dir::State::Lists=${join(folder, 'lists')}`, `Dir::Cache=${join(folder, 'cache')}`],
    ...['Acquire::Languages=none', 'Acquire::Check-Valid-Until=false', 'APT::Sandbox::User=root'],
  ].flatMap((option) => ['-o', option]);
  const targets = ['indextargets', '--format', '$(REPO_URI)', 'Origin: Debian', 'Label: Debian'];
  const uri = attempt('apt-get', targets, {})?.split('\n')[0];
  if (!uri) return { why: 'apt knows no archive of Debian' };
  for (const name of ['lists/partial', 'cache/archives/partial'])
    mkdirSync(join(folder, name), { recursive: true });
  writeFileSync(sources, `deb ${uri} ${release} main\n`);
  const update = ['update', '-qq', '--error-on=any', ...options];
  return attempt('apt-get', update, { timeoutMs: DOWNLOAD_TIMEOUT_MS }) === undefined
    ? { why: `apt reaches no packages of Debian ${release}` }
    : options;
}

/**
 * Returns the folder with the files of a Debian package, which is downloaded and unpacked the first time, but not
 * installed. `name` is the name of the folder in `cache`; `aptOptions` select another release.
 */
export function obtainPackage(
  cache: string,
  name: string,
  packageName = name,
  aptOptions: readonly string[] = [],
): string | Lacking {
  const folder = join(cache, name);
  if (existsSync(folder)) return folder;
  const download = join(cache, `download-${name}`);
  rmSync(download, { recursive: true, force: true });
  mkdirSync(download, { recursive: true });
  try {
    const options = { cwd: download, timeoutMs: DOWNLOAD_TIMEOUT_MS };
    if (attempt('apt-get', ['download', '-qq', ...aptOptions, packageName], options) === undefined)
      return { why: `${packageName} cannot be downloaded` };
    const file = readdirSync(download).find((entry) => entry.endsWith('.deb'));
    const unpacked = join(download, 'unpacked');
    if (file === undefined || attempt('dpkg', ['-x', join(download, file), unpacked], {}) === undefined)
      return { why: `${packageName} cannot be unpacked` };
    // An interrupted download must not look like a complete package.
    renameSync(unpacked, folder);
    return folder;
  } finally {
    rmSync(download, { recursive: true, force: true });
  }
}
