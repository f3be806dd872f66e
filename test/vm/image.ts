import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { attempt, command, findProgram } from './command.ts';
import { makeInitramfs } from './initramfs.ts';
import type { Kernel } from './kernel.ts';

/** The folder of the project inside the machine. */
export const GUEST_PROJECT = '/skep';

/** Programs that Skep and its tests call. Busybox provides all others. */
const PROGRAMS = [
  ...[
    'sh',
    'bash',
    'make',
    'tar',
    'nft',
    'ip',
    'bridge',
    'conntrack',
    'nsenter',
    'unshare',
    'mount',
    'umount',
    'prlimit',
  ],
  ...['cp', 'du', 'find', 'flock', 'nice', 'pgrep', 'rm', 'stat', 'sync'],
  ...['setpriv', 'dig', 'curl', 'ps', 'haproxy', 'rsync', 'ping', 'hey', 'wrk', 'iperf3', 'wg', 'busybox'],
  'restic',
  ...['chattr', 'dd', 'e2fsck', 'fallocate', 'head', 'losetup', 'mkfs.ext4', 'resize2fs', 'timeout'],
];
/** Large folders of the project that are copied separately or not needed. */
const EXCLUDED_FOLDERS = ['node_modules', '.git', 'build', 'docs'];
/** Large folders in `build/` that only other tests need. */
const EXCLUDED_BUILDS = ['vm', 'package', 'packages', 'docker-clients'];
const EXCLUDED_MODULES = ['@biomejs', '@typescript', 'typescript', '@esbuild', 'esbuild', '.bin', '.cache'];
const DISK_BYTES = 4 * 1024 ** 3;

export interface Image {
  readonly diskPath: string;
  readonly initramfsPath: string;
}

export interface ImageRequest {
  readonly folder: string;
  readonly kernel: Kernel;
  /** Absent = the machine has neither Skep nor Node.js. */
  readonly project?: string;
  /** True if the disk has to survive a loss of power. */
  readonly hasJournal?: boolean;
  /** The script that the machine runs as its first process. */
  readonly initPath: string;
  /** Additional programs: their paths on this machine, and inside the test machine. */
  readonly files: Readonly<Record<string, string>>;
  /** Folders that keep their owners and links, like `files`. */
  readonly folders?: Readonly<Record<string, string>>;
  readonly filters: readonly string[];
}

/** Resolves the links of Debian: /lib is /usr/lib. */
function merged(path: string): string {
  return /^\/(bin|sbin|lib|lib64)\//.test(path) ? `/usr${path}` : path;
}

function copyInto(root: string, source: string, target: string): void {
  const path = join(root, merged(target));
  if (existsSync(path)) return;
  mkdirSync(dirname(path), { recursive: true });
  copyFileSync(realpathSync(source), path);
  chmodSync(path, 0o755);
}

/** Copies a program and its shared libraries. */
function copyProgram(root: string, source: string, target: string): void {
  copyInto(root, source, target);
  const libraries = attempt('ldd', [source], {}) ?? '';
  for (const [, path] of libraries.matchAll(/(?:=> |^\s*)(\/\S+) \(0x/gm)) {
    if (path !== undefined) copyInto(root, path, path);
  }
}

function makeFolders(root: string): void {
  for (const name of ['bin', 'sbin', 'lib', 'lib64']) {
    mkdirSync(join(root, 'usr', name), { recursive: true });
    symlinkSync(`usr/${name}`, join(root, name));
  }
  for (const name of [
    'proc',
    'sys',
    'dev',
    'run',
    'tmp',
    'etc',
    'root',
    'var/lib',
    'var/log',
    'usr/local/bin',
  ]) {
    mkdirSync(join(root, name), { recursive: true });
  }
  symlinkSync('/run', join(root, 'var/run'));
  chmodSync(join(root, 'tmp'), 0o1777);
  writeFileSync(
    join(root, 'etc/passwd'),
    'root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n',
  );
  writeFileSync(join(root, 'etc/group'), 'root:x:0:\nnogroup:x:65534:\n');
  writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost vm\n');
  writeFileSync(join(root, 'etc/resolv.conf'), '');
  // nft reads the names of protocols from /etc/protocols.
  for (const name of ['nsswitch.conf', 'protocols']) {
    if (existsSync(join('/etc', name))) copyFileSync(join('/etc', name), join(root, 'etc', name));
  }
}

function addPrograms(root: string): void {
  for (const name of PROGRAMS) {
    const path = findProgram(name);
    if (path !== undefined) copyProgram(root, path, `/usr/bin/${name}`);
  }
  for (const name of command('busybox', ['--list']).trim().split('\n')) {
    const path = join(root, 'usr/bin', name);
    if (!existsSync(path)) symlinkSync('busybox', path);
  }
  // The kernel calls modprobe by this path, and tests look for the others there.
  for (const name of ['modprobe', 'nft', 'ip', 'conntrack', 'haproxy'])
    symlinkSync(`../bin/${name}`, join(root, 'usr/sbin', name));
}

function addProject(root: string, project: string): void {
  copyProgram(root, process.execPath, '/usr/bin/node');
  const target = join(root, GUEST_PROJECT);
  cpSync(project, target, {
    recursive: true,
    preserveTimestamps: true,
    filter: (path) => dirname(path) !== project || !EXCLUDED_FOLDERS.includes(basename(path)),
  });
  const built = join(project, 'build');
  cpSync(built, join(target, 'build'), {
    recursive: true,
    preserveTimestamps: true,
    filter: (path) => dirname(path) !== built || !EXCLUDED_BUILDS.includes(basename(path)),
  });
  // Adds the shared libraries of a program that is already copied.
  copyProgram(root, join(project, 'build', 'skep-unpack'), join(GUEST_PROJECT, 'build', 'skep-unpack'));
  const modules = realpathSync(join(project, 'node_modules'));
  cpSync(modules, join(target, 'node_modules'), {
    recursive: true,
    filter: (path) => dirname(path) !== modules || !EXCLUDED_MODULES.includes(basename(path)),
  });
}

function addModules(root: string, kernel: Kernel): void {
  const modules = join('lib/modules', kernel.release);
  // Debian 13 has them below /usr, and compresses them in a way that busybox cannot read.
  const source = join(kernel.folder, existsSync(join(kernel.folder, modules)) ? '' : 'usr', modules);
  command('find', [source, '-name', '*.ko.xz', '-exec', 'xz', '-d', '{}', '+']);
  cpSync(source, join(root, 'usr', modules), { recursive: true });
  command('busybox', ['depmod', '-b', root, kernel.release]);
}

/** Builds the disk and the initramfs of a machine in `folder`, from the programs of this machine. */
export function buildImage(request: ImageRequest): Image {
  const { folder, kernel } = request;
  const root = join(folder, 'root');
  makeFolders(root);
  addPrograms(root);
  if (request.project !== undefined) addProject(root, request.project);
  addModules(root, kernel);
  for (const [source, target] of Object.entries(request.files)) copyProgram(root, source, target);
  for (const [source, target] of Object.entries(request.folders ?? {})) {
    mkdirSync(dirname(join(root, target)), { recursive: true });
    command('cp', ['--archive', source, join(root, target)]);
  }
  copyInto(root, request.initPath, '/usr/sbin/init');
  writeFileSync(join(root, 'etc/skep-tests'), request.filters.map((filter) => `${filter}\n`).join(''));
  const initramfsPath = makeInitramfs(folder, root, kernel, join(root, 'usr/bin/busybox'));
  const diskPath = join(folder, 'disk.ext4');
  command('mke2fs', [
    '-q',
    '-t',
    'ext4',
    '-O',
    request.hasJournal === true ? 'has_journal' : '^has_journal',
    '-d',
    root,
    diskPath,
    `${DISK_BYTES / 1024}k`,
  ]);
  return { diskPath, initramfsPath };
}
