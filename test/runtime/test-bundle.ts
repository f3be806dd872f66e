import { execFileSync, spawn } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { cgroupFolders, readCgroupLayout } from '../../agent/containers/executor/core/cgroup-plan.ts';
import { projectRoot } from '../../platform/project.ts';
import { BUNDLE_CONTROLLERS } from '../../runtime/core/groups-plan.ts';
import { buildLayer } from '../agent/containers/executor/test-node.ts';
import { removeGroups } from '../harness/control-groups.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { makeFolder } from '../harness/folder.ts';

export const runtimePath = join(projectRoot(), 'bin/skep-runtime');

/** The reason to skip tests that start containers, or false. */
export const skipReason: string | false =
  process.getuid?.() !== 0 ? 'needs root' : existsSync('/bin/busybox') ? false : 'needs busybox-static';

/** The path of runc, which results are compared with, if it is installed. */
export const peerPath: string | null =
  ['/usr/sbin/runc', '/usr/bin/runc'].find((path) => existsSync(path)) ?? null;

export interface Finished {
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

let outputs: string | undefined;

/** Runs a program. Its output is written to files, because its child processes could keep pipes open. */
export async function finish(program: string, args: readonly string[], input = ''): Promise<Finished> {
  outputs ??= makeFolder();
  const folder = mkdtempSync(join(outputs, 'output-'));
  const files = ['stdout', 'stderr'].map((name) => join(folder, name));
  const descriptors = files.map((path) => openSync(path, 'w'));
  try {
    const child = spawn(program, args, { stdio: ['pipe', ...descriptors] });
    child.stdin?.on('error', () => {});
    child.stdin?.end(input);
    const exitCode = await new Promise<number | null>((resolve, reject) => {
      child.once('error', reject);
      child.once('exit', resolve);
    });
    const [stdout = '', stderr = ''] = files.map((path) => readFileSync(path, 'utf8'));
    return { exitCode, stdout, stderr };
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor);
    rmSync(folder, { recursive: true, force: true });
  }
}

const CAPABILITIES = ['CAP_AUDIT_WRITE', 'CAP_KILL', 'CAP_NET_BIND_SERVICE'];

/** Parts of config.json that replace or extend the default. */
export interface ConfigChange {
  readonly process?: object;
  readonly root?: object;
  readonly linux?: object;
  readonly mounts?: readonly object[];
  readonly hooks?: object;
  readonly hostname?: string;
}

/** Returns a configuration like that of `runc spec`, with the given program. */
export function plainConfig(argv: readonly string[], cgroupsPath: string, change: ConfigChange = {}): object {
  return {
    ociVersion: '1.0.2',
    process: {
      terminal: false,
      user: { uid: 0, gid: 0 },
      args: argv,
      env: ['PATH=/bin'],
      cwd: '/',
      capabilities: { bounding: CAPABILITIES, effective: CAPABILITIES, permitted: CAPABILITIES },
      noNewPrivileges: true,
      ...change.process,
    },
    root: { path: 'rootfs', readonly: false, ...change.root },
    hostname: change.hostname ?? 'box',
    mounts: [
      { destination: '/proc', type: 'proc', source: 'proc' },
      {
        destination: '/dev',
        type: 'tmpfs',
        source: 'tmpfs',
        options: ['nosuid', 'strictatime', 'mode=755', 'size=65536k'],
      },
      {
        destination: '/dev/pts',
        type: 'devpts',
        source: 'devpts',
        options: ['nosuid', 'noexec', 'newinstance', 'ptmxmode=0666', 'mode=0620', 'gid=5'],
      },
      {
        destination: '/dev/shm',
        type: 'tmpfs',
        source: 'shm',
        options: ['nosuid', 'noexec', 'nodev', 'mode=1777', 'size=65536k'],
      },
      { destination: '/sys', type: 'sysfs', source: 'sysfs', options: ['nosuid', 'noexec', 'nodev', 'ro'] },
      {
        destination: '/sys/fs/cgroup',
        type: 'cgroup',
        source: 'cgroup',
        options: ['nosuid', 'noexec', 'nodev', 'ro'],
      },
      ...(change.mounts ?? []),
    ],
    ...(change.hooks === undefined ? {} : { hooks: change.hooks }),
    linux: {
      cgroupsPath,
      resources: { devices: [{ allow: false, access: 'rwm' }] },
      namespaces: ['pid', 'network', 'ipc', 'uts', 'mount'].map((type) => ({ type })),
      maskedPaths: ['/proc/kcore', '/proc/keys', '/sys/firmware'],
      readonlyPaths: ['/proc/sys', '/proc/sysrq-trigger'],
      ...change.linux,
    },
  };
}

export interface BundleFolder {
  readonly folder: string;
  readonly rootfs: string;
  readonly groupsParent: string;
  /** Writes config.json. */
  write(argv: readonly string[], change?: ConfigChange): void;
  /** Runs skep-runtime. */
  call(...args: readonly string[]): Promise<Finished>;
  /** Runs runc. */
  callPeer(...args: readonly string[]): Promise<Finished>;
  /** Lists the existing control groups of the container, in all hierarchies. */
  groups(): readonly string[];
  close(): Promise<void>;
}

let lastFolder = 0;

/** Creates a bundle in a temporary folder, with separate state folders and control groups. */
export function makeBundle(): BundleFolder {
  execFileSync('make', ['-s', '-C', join(projectRoot(), 'agent/containers/keeper')]);
  const folder = mkdtempSync(join(tmpdir(), 'skep-bundle-'));
  const rootfs = join(folder, 'rootfs');
  mkdirSync(rootfs);
  buildLayer(rootfs);
  lastFolder++;
  const groupsParent = `/skep-bundle-${process.pid}-${lastFolder}`;
  const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'), BUNDLE_CONTROLLERS);
  const parents = cgroupFolders(layout, groupsParent);
  const peerOnly = ['/sys/fs/cgroup/systemd', '/sys/fs/cgroup/unified'].map(
    (path) => `${path}${groupsParent}`,
  );
  return {
    folder,
    rootfs,
    groupsParent,
    write: (argv, change) => {
      const config = plainConfig(argv, `${groupsParent}/c`, change);
      writeFileSync(join(folder, 'config.json'), JSON.stringify(config));
    },
    call: (...args) => finish(runtimePath, ['--root', join(folder, 'state'), ...args]),
    callPeer: (...args) => finish(peerPath ?? '', ['--root', join(folder, 'peer'), ...args]),
    groups: () => parents.map((parent) => join(parent, 'c')).filter((path) => existsSync(path)),
    close: closeInAnyCase(async () => {
      await removeGroups([...parents, ...peerOnly]);
      rmSync(folder, { recursive: true, force: true });
    }),
  };
}
