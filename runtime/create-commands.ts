import { createReadStream, readFileSync, writeSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { release } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import { CAPABILITY_NAMES } from '../agent/containers/executor/core/capabilities.ts';
import {
  createFilterSource,
  parseKernelRelease,
} from '../agent/containers/executor/seccomp/filter-source.ts';
import { failedPrecondition, invalidArgument, notFound, SkepError, tryOr } from '../lib/errors.ts';
import { createByteGatherer, decodeUserText } from '../lib/text/user-text.ts';
import { hasSelinux, readLoadedProfiles } from '../platform/host-facts/security-facts.ts';
import { prepareCpuset, readLayout, removeGroups, writeLimits } from './control-groups.ts';
import { type Bundle, NAMESPACE_KINDS, readBundle, readResources } from './core/bundle-reader.ts';
import {
  flag,
  numberOption,
  type OptionDefinition,
  type ReadOptions,
  text,
  textOption,
} from './core/command-line.ts';
import { type ContainerRecord, checkId, describeToHooks } from './core/container-record.ts';
import { groupsPath, planLimits } from './core/groups-plan.ts';
import { unsupported } from './core/json-reader.ts';
import { knownMountOptions } from './core/mount-options.ts';
import { type BundleProcess, readProcess } from './core/process-reader.ts';
import { withOpenFiles } from './core/program-plan.ts';
import {
  chooseProcess,
  planBundle,
  planBundleExec,
  RESOURCE_OPTION_NAMES,
  resourcesOfOptions,
} from './core/start-plan.ts';
import { deleteContainer, killAll, type Runtime, runHooks, runLateHooks } from './lifecycle.ts';
import { type OneShotProgram, runOneShot } from './one-shot.ts';
import {
  gatePath,
  makeStateFolder,
  readRecord,
  readSavedConfig,
  readSavedFilter,
  removeStateFolder,
  saveConfig,
  startTicksOf,
  statusOf,
  writeRecord,
} from './state-folder.ts';

/** Enough for the largest environment that Linux allows, with every byte escaped. */
const MAX_JSON_BYTES = 16 * 1024 * 1024;

/** Reads a JSON file in any Unicode encoding; `-` is standard input. `name` is for errors. */
async function readTextFile(path: string, name = path): Promise<string> {
  const gatherer = createByteGatherer(name, MAX_JSON_BYTES);
  for await (const piece of path === '-' ? process.stdin : createReadStream(path)) gatherer.add(piece);
  return decodeUserText(gatherer.bytes(), name);
}

async function readJsonFile(path: string): Promise<unknown> {
  const text = await readTextFile(path);
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw invalidArgument(`${path} is not JSON`, { cause });
  }
}

const SPEC_VERSION = '1.1.0';

/** Returns the output of `features` (runtime-spec, features.md). */
function describeFeatures(): object {
  return {
    ociVersionMin: '1.0.0',
    ociVersionMax: SPEC_VERSION,
    hooks: ['prestart', 'createRuntime', 'poststart', 'poststop'],
    mountOptions: knownMountOptions(),
    linux: {
      namespaces: [...NAMESPACE_KINDS].sort(),
      capabilities: CAPABILITY_NAMES,
      cgroup: { v1: true, v2: true, systemd: false, systemdUser: false, rdma: false },
      seccomp: {
        enabled: true,
        actions: [
          'SCMP_ACT_ALLOW',
          'SCMP_ACT_ERRNO',
          'SCMP_ACT_KILL',
          'SCMP_ACT_KILL_PROCESS',
          'SCMP_ACT_KILL_THREAD',
          'SCMP_ACT_LOG',
          'SCMP_ACT_TRAP',
        ],
        operators: [
          'SCMP_CMP_EQ',
          'SCMP_CMP_GE',
          'SCMP_CMP_GT',
          'SCMP_CMP_LE',
          'SCMP_CMP_LT',
          'SCMP_CMP_MASKED_EQ',
          'SCMP_CMP_NE',
        ],
        archs: ['SCMP_ARCH_X86_64'],
      },
      apparmor: { enabled: true },
      selinux: { enabled: true },
    },
  };
}

const CREATE_OPTIONS: readonly OptionDefinition[] = [
  text('bundle', 'b'),
  text('console-socket'),
  text('pid-file'),
  flag('no-pivot'),
  flag('no-new-keyring'),
  text('preserve-fds'),
];
const EXEC_OPTIONS: readonly OptionDefinition[] = [
  text('console-socket'),
  text('cwd'),
  { name: 'env', short: 'e', kind: 'list' },
  flag('tty', 't'),
  text('user', 'u'),
  { name: 'additional-gids', short: 'g', kind: 'list' },
  text('process', 'p'),
  flag('detach', 'd'),
  text('pid-file'),
  flag('no-new-privs'),
  { name: 'cap', short: 'c', kind: 'list' },
  text('preserve-fds'),
  text('cgroup'),
];
const UPDATE_OPTIONS: readonly OptionDefinition[] = [
  text('resources', 'r'),
  text('cpuset-cpus'),
  text('cpuset-mems'),
  ...RESOURCE_OPTION_NAMES.map((name) => text(name)),
];
/** Signals that are forwarded to the program. SIGWINCH is not among them: the terminal relay handles it. */
const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const;

function refuseUnsupported(options: ReadOptions): void {
  if ((numberOption(options, 'preserve-fds') ?? 0) !== 0) throw unsupported('--preserve-fds');
  if (options.flags.has('no-pivot')) throw unsupported('--no-pivot', 'pivot_root is always used');
}

function createOptions(options: ReadOptions, gated: boolean, wait: boolean): CreateOptions {
  refuseUnsupported(options);
  return {
    bundlePath: textOption(options, 'bundle') ?? '.',
    consoleSocket: textOption(options, 'console-socket') ?? null,
    pidFile: textOption(options, 'pid-file') ?? null,
    gated,
    wait,
  };
}

async function followProgram(program: OneShotProgram): Promise<number> {
  for (const name of FORWARDED_SIGNALS) {
    // Ignore errors, because the program may have just ended.
    process.on(name, () => tryOr(() => process.kill(program.pid, name), false));
  }
  return await program.ended;
}

async function runCommand(runtime: Runtime, options: ReadOptions): Promise<number> {
  const wait = !options.flags.has('detach');
  const { program, record } = await createContainer(
    runtime,
    options.rest[0],
    createOptions(options, false, wait),
  );
  if (!wait) return 0;
  const code = await followProgram(program);
  if (!options.flags.has('keep')) await deleteContainer(runtime, record.id, true);
  return code;
}

async function execCommand(runtime: Runtime, options: ReadOptions): Promise<number> {
  refuseUnsupported(options);
  if (options.values.has('cgroup')) throw unsupported('--cgroup');
  const [id, ...argv] = options.rest;
  const file = textOption(options, 'process');
  const fromFile = file === undefined ? null : readProcess('process', await readJsonFile(file));
  const wait = !options.flags.has('detach');
  if (fromFile !== null) warnOfUnknownCapabilities(runtime, fromFile);
  const choose = (containerProcess: BundleProcess) =>
    fromFile ?? chooseProcess(containerProcess, argv, options);
  const program = await execInContainer(runtime, id, choose, {
    consoleSocket: textOption(options, 'console-socket') ?? null,
    pidFile: textOption(options, 'pid-file') ?? null,
    wait,
  });
  return wait ? await followProgram(program) : 0;
}

async function updateCommand(runtime: Runtime, options: ReadOptions): Promise<number> {
  const record = await readRecord(runtime.root, checkId(options.rest[0]));
  const file = textOption(options, 'resources');
  const limits: unknown = file === undefined ? resourcesOfOptions(options) : await readJsonFile(file);
  const resources = readResources('resources', limits);
  // Like runc, `update` ignores device rules: the container keeps its current rules.
  await writeLimits(planLimits(await readLayout(), record.groupsPath, resources));
  return 0;
}

export const CREATE_COMMANDS: ReadonlyMap<string, Command> = new Map<string, Command>([
  [
    'create',
    {
      definitions: CREATE_OPTIONS,
      run: async (runtime, options) => {
        await createContainer(runtime, options.rest[0], createOptions(options, true, false));
        return 0;
      },
    },
  ],
  [
    'run',
    {
      definitions: [...CREATE_OPTIONS, flag('detach', 'd'), flag('keep'), flag('no-subreaper')],
      run: runCommand,
    },
  ],
  ['exec', { definitions: EXEC_OPTIONS, run: execCommand }],
  ['update', { definitions: UPDATE_OPTIONS, run: updateCommand }],
  [
    'features',
    {
      definitions: [],
      run: () => {
        writeSync(1, `${JSON.stringify(describeFeatures(), null, 2)}\n`);
        return Promise.resolve(0);
      },
    },
  ],
]);

interface ExecOptions {
  readonly consoleSocket: string | null;
  readonly pidFile: string | null;
  /** True when the command waits for the end of the program. */
  readonly wait: boolean;
}

interface CreateOptions extends ExecOptions {
  readonly bundlePath: string;
  /** True when the program waits for `start`. */
  readonly gated: boolean;
}

function filterOf(bundle: Bundle): Uint8Array | null {
  if (bundle.seccompText === null) return null;
  const source = createFilterSource({ version: parseKernelRelease(release()), architecture: process.arch });
  return source(bundle.seccompText, bundle.program.capabilities.bounding);
}

async function readBundleFile(bundlePath: string): Promise<string> {
  try {
    return await readTextFile(join(bundlePath, 'config.json'), 'config.json');
  } catch (cause) {
    if (cause instanceof SkepError) throw cause;
    throw notFound(`JSON specification file config.json not found in ${bundlePath}`, {
      cause,
    });
  }
}

function readBundleWithFileLimit(runtime: Runtime, configText: string): Bundle {
  const bundle = readBundle(configText);
  const limits = readFileSync('/proc/self/limits', 'utf8');
  return { ...bundle, program: withOpenFiles(bundle.program, runtime.openFiles, limits) };
}

/**
 * Drops the AppArmor profile if AppArmor is disabled, because callers always set one. Like runc, throws UNIMPLEMENTED
 * for an SELinux label if SELinux is disabled.
 */
async function withLabels(program: BundleProcess, mountLabel: string): Promise<BundleProcess> {
  const label = program.selinuxLabel === '' ? 'linux.mountLabel' : 'process.selinuxLabel';
  if (program.selinuxLabel + mountLabel !== '' && !(await hasSelinux()))
    throw unsupported(label, 'SELinux is off on this node');
  if (program.apparmorProfile === '' || (await readLoadedProfiles()) !== null) return program;
  return { ...program, apparmorProfile: '' };
}

function warnOfUnknownCapabilities(runtime: Runtime, { capabilities }: BundleProcess): void {
  const names = capabilities.unknown.join(', ');
  if (names !== '') runtime.warn(`process.capabilities: ignored unknown capabilities: ${names}`);
}

function checkConsole(program: BundleProcess, options: ExecOptions): void {
  if (program.terminal && options.consoleSocket === null && !options.wait)
    throw invalidArgument('cannot allocate tty if runtime will detach without setting console socket');
  if (!program.terminal && options.consoleSocket !== null)
    throw invalidArgument('cannot use console socket if runtime will not allocate tty');
}

async function launch(
  runtime: Runtime,
  bundle: Bundle,
  configText: string,
  record: ContainerRecord,
  options: CreateOptions,
): Promise<{ readonly program: OneShotProgram; readonly record: ContainerRecord }> {
  const layout = await readLayout();
  const filter = filterOf(bundle);
  const cpuset = await prepareCpuset(layout, record.groupsPath);
  const paths = { ...record, stateFolder: join(runtime.root, record.id) };
  const plan = planBundle(bundle, paths, { layout, cpuset }, filter, options.gated);
  await saveConfig(runtime.root, record.id, configText, filter);
  let hooksBegan = false;
  let started: ContainerRecord | undefined;
  const runCreateHooks = (pid: number): Promise<void> => {
    hooksBegan = true;
    return runHooks('prestart', bundle.hooks.create, describeToHooks({ ...record, pid }, 'creating'));
  };
  try {
    const program = await runOneShot(runtime.keeperPath, {
      operation: options.gated ? 'create' : 'run',
      steps: plan.steps,
      namespaces: plan.namespaces,
      joinPid: 0,
      cloneIntoCgroup: plan.cloneIntoCgroup,
      gatePath: options.gated ? gatePath(runtime.root, record.id) : null,
      consoleSocket: options.consoleSocket,
      wait: options.wait,
      runHooks: runCreateHooks,
    });
    started = {
      ...record,
      pid: program.pid,
      startTicks: await startTicksOf(program.pid),
      groupFolders: plan.groupFolders,
      joinPaths: plan.joinPaths,
    };
    await writeRecord(runtime.root, started);
    if (options.pidFile !== null) await writeFile(options.pidFile, String(program.pid));
    return { program, record: started };
  } catch (error) {
    if (started !== undefined) await killAll(started).catch(() => {});
    await removeGroups(plan.groupFolders).catch(() => {});
    if (hooksBegan)
      await runLateHooks('poststop', record.poststop, describeToHooks(record, 'stopped'), runtime.warn);
    throw error;
  }
}

/** Creates a container, and starts it unless `options.gated` is set. Cleans up after a failure. */
async function createContainer(
  runtime: Runtime,
  requestedId: string | undefined,
  options: CreateOptions,
): Promise<{ readonly program: OneShotProgram; readonly record: ContainerRecord }> {
  const id = checkId(requestedId);
  const bundlePath = resolve(options.bundlePath);
  const configText = await readBundleFile(bundlePath);
  const original = readBundleWithFileLimit(runtime, configText);
  const bundle = { ...original, program: await withLabels(original.program, original.mountLabel) };
  checkConsole(bundle.program, options);
  warnOfUnknownCapabilities(runtime, bundle.program);
  const rootFolder = isAbsolute(bundle.rootPath) ? bundle.rootPath : join(bundlePath, bundle.rootPath);
  const record: ContainerRecord = {
    id,
    ociVersion: bundle.ociVersion,
    bundlePath,
    rootFolder,
    pid: 0,
    startTicks: '',
    createdAt: new Date().toISOString(),
    groupFolders: [],
    joinPaths: [],
    groupsPath: groupsPath(bundle.cgroupsPath, id),
    annotations: bundle.annotations,
    poststart: bundle.hooks.poststart,
    poststop: bundle.hooks.poststop,
  };
  await makeStateFolder(runtime.root, id);
  try {
    const container = await launch(runtime, bundle, configText, record, options);
    if (!options.gated)
      await runLateHooks(
        'poststart',
        record.poststart,
        describeToHooks(container.record, 'running'),
        runtime.warn,
      );
    return container;
  } catch (error) {
    await removeStateFolder(runtime.root, id);
    throw error;
  }
}

/** Runs a program inside a running container. Throws FAILED_PRECONDITION when it is not running. */
async function execInContainer(
  runtime: Runtime,
  id: string | undefined,
  choose: (containerProcess: BundleProcess) => BundleProcess,
  options: ExecOptions,
): Promise<OneShotProgram> {
  const record = await readRecord(runtime.root, checkId(id));
  const status = await statusOf(runtime.root, record);
  if (status === 'stopped') throw failedPrecondition('cannot exec in a stopped container');
  if (status === 'paused') throw failedPrecondition('cannot exec in a paused container');
  const bundle = readBundleWithFileLimit(runtime, await readSavedConfig(runtime.root, record.id));
  const execProcess = await withLabels(choose(bundle.program), '');
  checkConsole(execProcess, options);
  const filter = await readSavedFilter(runtime.root, record.id);
  const program = await runOneShot(runtime.keeperPath, {
    operation: 'exec failed',
    steps: planBundleExec(bundle, execProcess, record.pid, record.joinPaths, filter),
    namespaces: 0,
    joinPid: record.pid,
    cloneIntoCgroup: null,
    gatePath: null,
    consoleSocket: options.consoleSocket,
    wait: options.wait,
    runHooks: () => Promise.resolve(),
  });
  try {
    if (options.pidFile !== null) await writeFile(options.pidFile, String(program.pid));
  } catch (error) {
    tryOr(() => process.kill(program.pid, 'SIGKILL'), false);
    throw error;
  }
  return program;
}

/** Runs a command and resolves with the exit code. The standard streams belong to the container. */
export interface Command {
  readonly definitions: readonly OptionDefinition[];
  readonly run: (runtime: Runtime, options: ReadOptions) => Promise<number>;
}
