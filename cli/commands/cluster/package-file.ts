import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { SkepError } from '../../../lib/errors.ts';
import { clientVersion, projectRoot } from '../../../platform/project.ts';
import { runUntilExit } from '../../../platform/run-program.ts';
import type { Terminal } from '../../context.ts';

const INSTALLED_ROOT = '/usr/lib/skep';
const PACK_TIMEOUT_MS = 5 * 60_000;

/**
 * Rebuilds the Debian package from the installed files, omitting configuration files that were edited on this machine.
 * $1 is the path of the new package, $2 a temporary directory to create.
 */
const REPACK_SCRIPT = `set -e
trap 'rm -rf "$2"' EXIT
mkdir -p "$2/DEBIAN"
changed=$(dpkg --verify skep | sed -n 's/^.* c //p')
dpkg-query --listfiles skep | { grep -vxF -e /. -e "\${changed:-/.}" || true; } |
  tar --create --no-recursion --directory / --files-from /dev/stdin 2>/dev/null | tar --extract --directory "$2"
dpkg-query --status skep | awk '/^[^ ]/ { skip = /^(Status|Conffiles):/ } !skip' > "$2/DEBIAN/control"
for file in $(dpkg-query --control-path skep); do cp "$file" "$2/DEBIAN/\${file##*/skep.}"; done
[ -z "$changed" ] || rm -f "$2/DEBIAN/conffiles"
dpkg-deb --root-owner-group -Zgzip -z1 --build "$2" "$1.part" >/dev/null
mv "$1.part" "$1"`;

/**
 * Returns the path of the Debian package for an architecture. Uses `files` (from `--package`) if there are any;
 * otherwise finds or rebuilds the package of this version on this machine.
 */
export async function findPackage(
  { environment, writeOut }: Terminal,
  architecture: string,
  files: readonly string[],
): Promise<string> {
  const version = clientVersion();
  const name = `skep_${version}_${architecture}.deb`;
  // A file without an architecture in its name is assumed to match; the server rejects it if it does not.
  const file = files.find(
    (path) => !/_(amd64|arm64)\.deb$/.test(path) || path.endsWith(`_${architecture}.deb`),
  );
  if (file !== undefined) {
    if (existsSync(file)) return file;
    throw new SkepError('NOT_FOUND', `cannot read the package ${file}: no such file`);
  }
  const cache = join(environment.XDG_CACHE_HOME || join(environment.HOME || homedir(), '.cache'), 'skep');
  const folders = [join(projectRoot(), 'build', 'packages'), '/var/cache/apt/archives', cache];
  for (const folder of files.length > 0 ? [] : folders) {
    if (existsSync(join(folder, name))) return join(folder, name);
  }
  const notFoundError = new SkepError('NOT_FOUND', `the package ${name} is missing on this machine`, {
    help: `download it, and specify its path with --package ${name}`,
  });
  if (files.length > 0 || projectRoot() !== INSTALLED_ROOT) throw notFoundError;
  const dpkg = await runUntilExit('dpkg', ['--print-architecture']).catch(() => undefined);
  if (dpkg?.stdout.trim() !== architecture) throw notFoundError;
  writeOut('Packing the installed version of Skep for the servers\n');
  await mkdir(cache, { recursive: true });
  const args = ['-c', REPACK_SCRIPT, 'sh', join(cache, name), join(cache, `${name}.${process.pid}`)];
  const { code, stderr } = await runUntilExit('sh', args, { timeoutMs: PACK_TIMEOUT_MS });
  if (code === 0) return join(cache, name);
  const reason = stderr.trim().split('\n').at(-1) ?? '';
  throw new SkepError('INTERNAL', `cannot pack the installed version: ${reason}`, {
    help: notFoundError.help,
  });
}
