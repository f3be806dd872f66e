// Runs compiled tests in an emulated machine with control groups of version 2 only, like most Debian 12 nodes:
// `node dist/test/vm/run.js [part of a path …]`. `vm/apparmor` and `vm/selinux` boot a kernel with this security module,
// `vm/old-kernel` boots a kernel that is too old, and `systems` runs tests that boot complete systems with systemd.
// Without arguments, all of these run, and with `tiny` all but `systems`. `bench/NAME` runs a benchmark instead.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { projectRoot } from '../../platform/project.ts';
import { command, findProgram } from './command.ts';
import { buildImage } from './image.ts';
import { obtainKernel } from './kernel.ts';
import { runMachine } from './machine.ts';
import { filesOfModule, isModule, SECURITY_MODULES, type SecurityModule } from './security-module.ts';
import { WHOLE_SYSTEMS } from './systems/skip.ts';

/** More than twenty times the duration of the tests outside an emulator. */
const MACHINE_TIMEOUT_MS = 180 * 60_000;
const DEFAULT_FILTERS = [
  'agent/containers/executor',
  // Not its folders dns, ingress and local, which do not depend on the kernel or need more programs.
  ...'connections encryption firewall link mesh narrow netlink overlay path-mtu reconcile same-client sctp service usable'
    .split(' ')
    .map((name) => `agent/network/${name}`),
  'agent/standalone',
  'agent/containers/logs',
  'runtime/bundles',
  'vm/',
];
/** The tests that need an old kernel, and the release of Debian that contains it. */
const OLD_KERNEL = { filter: 'vm/old-kernel', release: 'bullseye' } as const;
const NEEDED_PROGRAMS = ['qemu-system-x86_64', 'mke2fs', 'busybox', 'ldd', 'apt-get', 'dpkg'];

function missingRequirement(): string | undefined {
  if (process.platform !== 'linux' || process.arch !== 'x64') return 'needs Linux on x86-64';
  const missing = NEEDED_PROGRAMS.filter((name) => findProgram(name) === undefined);
  if (missing.length > 0) return `${missing.join(', ')} missing (apt-get install qemu-system-x86)`;
  if (!existsSync(join(projectRoot(), 'build/skep-keeper'))) return 'the keeper is not built';
  return undefined;
}

/** Programs that tests compile. They are compiled here, because the emulator is slow. */
const COMPILED: readonly (readonly [source: string, flags: readonly string[]])[] = [
  ['test/agent/network/netlink-sender.c', []],
  ['test/agent/network/wire.c', []],
  ['test/agent/network/sctp-client.c', []],
  ['test/agent/containers/executor/escapes/attacker.c', ['-static']],
  ['test/agent/containers/executor/seccomp/syscall-probe.c', ['-static', '-D_GNU_SOURCE']],
];

function compilePrograms(folder: string, project: string): Readonly<Record<string, string>> {
  if (findProgram('gcc') === undefined) return {};
  const programs = COMPILED.map(([source, flags]): [string, string] => {
    const name = basename(source, '.c');
    command('gcc', ['-O1', ...flags, '-o', join(folder, name), join(project, source)]);
    return [join(folder, name), `/usr/lib/skep-test/${name}`];
  });
  return { ...Object.fromEntries(programs), [join(project, 'test/vm/compiler.sh')]: '/usr/bin/gcc' };
}

/** Runs the tests that boot complete systems. */
function runOnSystems(filters: readonly string[]): number {
  const folder = join(import.meta.dirname, 'systems');
  const files = readdirSync(folder).filter(
    (name) => name.endsWith('.test.js') && filters.some((filter) => `systems/${name}`.startsWith(filter)),
  );
  const environment = { ...process.env, [WHOLE_SYSTEMS]: '1' };
  const argv = ['--test', ...files.map((name) => join(folder, name))];
  return spawnSync(process.execPath, argv, { stdio: 'inherit', env: environment }).status ?? 1;
}

interface KernelChoice {
  /** The enabled security module; absent = none. */
  readonly module?: SecurityModule;
  /** The release of Debian with the kernel; absent = the release of this machine. */
  readonly release?: string;
}

async function runInMachine(
  filters: readonly string[],
  { module, release }: KernelChoice = {},
): Promise<number> {
  const reason = missingRequirement();
  const cache = join(projectRoot(), 'build/vm');
  const kernel = reason === undefined ? obtainKernel(cache, release) : { why: reason };
  const moduleFiles = module === undefined ? {} : filesOfModule(cache, module);
  if ('why' in kernel || 'why' in moduleFiles) {
    console.log(`not run: ${'why' in kernel ? kernel.why : moduleFiles.why}`);
    return 1;
  }
  const folder = mkdtempSync(join(tmpdir(), 'skep-vm-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  // A second signal must not interrupt the removal of the folder.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(130));
  const project = projectRoot();
  const image = buildImage({
    folder,
    kernel,
    project,
    initPath: join(project, 'test/vm/guest-init.sh'),
    files: { ...compilePrograms(folder, project), ...moduleFiles },
    filters,
  });
  const parameters = module === undefined ? [] : [`security=${module}`, `${module}=1`];
  const show = (text: string) => process.stdout.write(text);
  const result = await runMachine(kernel, image, parameters, MACHINE_TIMEOUT_MS, show);
  if (result.timedOut) console.log(`the machine did not stop within ${MACHINE_TIMEOUT_MS / 60_000} minutes`);
  else if (result.exitCode === undefined) console.log('the machine stopped before the tests ended');
  if (!filters[0]?.startsWith('bench/')) console.log(result.counts ?? '0 passed, 1 failed, 0 skipped');
  return result.exitCode === 0 && !result.timedOut ? 0 : 1;
}

function isSystems(filter: string): boolean {
  return filter.startsWith('systems');
}

const requested = process.argv.length > 2 ? process.argv.slice(2) : ['tiny', 'systems'];
const runsAllTiny = requested.includes('tiny');
const filters = requested.filter(
  (filter) =>
    !isSystems(filter) &&
    filter !== OLD_KERNEL.filter &&
    !SECURITY_MODULES.some((module) => isModule(filter, module)),
);
const codes: number[] = [];
if (runsAllTiny || filters.length > 0)
  codes.push(await runInMachine(runsAllTiny ? DEFAULT_FILTERS : filters));
for (const module of SECURITY_MODULES) {
  if (runsAllTiny || requested.some((filter) => isModule(filter, module)))
    codes.push(await runInMachine([`vm/${module}`], { module }));
}
if (runsAllTiny || requested.includes(OLD_KERNEL.filter)) {
  codes.push(await runInMachine([OLD_KERNEL.filter], { release: OLD_KERNEL.release }));
}
const systems = requested.filter(isSystems);
if (systems.length > 0) codes.push(runOnSystems(systems));
process.exitCode = Math.max(...codes);
