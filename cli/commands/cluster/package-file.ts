import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { clientVersion, isClientPackage, isClone, projectRoot } from '../../../platform/project.ts';
import { runUntilExit } from '../../../platform/run-program.ts';
import type { Terminal } from '../../context.ts';
import { fetchPackage, readPublication } from './package-download.ts';
import type { Server } from './servers.ts';

const INSTALLED_ROOT = '/usr/lib/skep';
const PACK_TIMEOUT_MS = 5 * 60_000;
const BUILD_TIMEOUT_MS = 60 * 60_000;
const ARCHITECTURES: readonly string[] = ['amd64', 'arm64'];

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

const OTHER_SOURCES = 'name the package with --package FILE, or its web server with SKEP_PACKAGES_URL';

async function localArchitecture(): Promise<string | undefined> {
  const dpkg = await runUntilExit('dpkg', ['--print-architecture']).catch(() => undefined);
  return dpkg?.stdout.trim();
}

async function repack({ writeOut }: Terminal, path: string): Promise<string> {
  writeOut('Packing the installed version of Skep for the servers\n');
  await mkdir(dirname(path), { recursive: true });
  const args = ['-c', REPACK_SCRIPT, 'sh', path, `${path}.${process.pid}`];
  const { code, stderr } = await runUntilExit('sh', args, { timeoutMs: PACK_TIMEOUT_MS });
  if (code === 0) return path;
  const reason = stderr.trim().split('\n').at(-1) ?? '';
  throw new SkepError('INTERNAL', `cannot pack the installed version: ${reason}`, { help: OTHER_SOURCES });
}

/** Returns the package of the present sources of this clone, and builds it if they have changed. */
async function buildPackage({ environment, writeError }: Terminal, architecture: string): Promise<string> {
  const isDebian = /^ID="?debian"?$/m.test(await readFile('/etc/os-release', 'utf8').catch(() => ''));
  if (!isDebian || (await localArchitecture()) !== 'amd64') {
    throw failedPrecondition('the package for the servers can only be built on Debian for amd64', {
      help: `run npm run package in a clone on such a machine; then ${OTHER_SOURCES}`,
    });
  }
  const script = join(projectRoot(), 'packaging', 'for-servers.sh');
  const child = spawn('sh', [script, architecture], {
    env: environment,
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: BUILD_TIMEOUT_MS,
  });
  child.stderr.setEncoding('utf8').on('data', writeError);
  const [path, [code]] = await Promise.all([text(child.stdout), once(child, 'close')]);
  if (code === 0) return path.trim();
  throw failedPrecondition('cannot build the package for the servers, for the reason above', {
    help: `correct it and run this command again, or ${OTHER_SOURCES}`,
  });
}

function chooseFile(files: readonly string[], architecture: string): string {
  // A file without an architecture in its name is assumed to match; the server rejects it if it does not.
  const file = files.find(
    (path) => !/_(amd64|arm64)\.deb$/.test(path) || path.endsWith(`_${architecture}.deb`),
  );
  if (file === undefined) {
    throw new SkepError('NOT_FOUND', `a server has the processor ${architecture}, but no package is for it`, {
      help: `add --package skep_${clientVersion()}_${architecture}.deb`,
    });
  }
  if (existsSync(file)) return file;
  throw new SkepError('NOT_FOUND', `cannot read the package ${file}: no such file`);
}

/** Returns the path of the Debian package of this version. Builds, downloads or repacks it if necessary. */
export async function findPackage(terminal: Terminal, architecture: string): Promise<string> {
  if (!ARCHITECTURES.includes(architecture)) {
    throw failedPrecondition(`Skep has no package for the processor ${architecture}`, {
      help: `use servers with ${ARCHITECTURES.join(' or ')}`,
    });
  }
  const { environment } = terminal;
  const name = `skep_${clientVersion()}_${architecture}.deb`;
  const cache = join(environment.XDG_CACHE_HOME || join(environment.HOME || homedir(), '.cache'), 'skep');
  const cached = join(cache, name);
  if (await fetchPackage(terminal, await readPublication(terminal), name, cached)) return cached;
  // A file with the right name may be from earlier sources.
  if (isClone()) return buildPackage(terminal, architecture);
  if (!isClientPackage()) {
    const found = [join('/var/cache/apt/archives', name), cached].find((path) => existsSync(path));
    if (found !== undefined) return found;
    if (projectRoot() === INSTALLED_ROOT && (await localArchitecture()) === architecture)
      return repack(terminal, cached);
  }
  throw new SkepError('NOT_FOUND', `the package ${name} for the servers is missing on this machine`, {
    help: `${OTHER_SOURCES}; npm run package in a clone on Debian builds it`,
  });
}

/**
 * Finds the packages for servers, one architecture after the other, and returns a function for the path of each server's
 * package. Uses `files` (from `--package`) if there are any.
 */
export async function findPackages(
  terminal: Terminal,
  servers: readonly Server[],
  files: readonly string[],
): Promise<(server: Server) => string> {
  const paths = new Map<string, string>();
  for (const architecture of new Set(servers.map(({ facts }) => facts.architecture))) {
    const path =
      files.length > 0 ? chooseFile(files, architecture) : await findPackage(terminal, architecture);
    paths.set(architecture, path);
  }
  return ({ facts }) => paths.get(facts.architecture) ?? '';
}
