import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import {
  type BundleFolder,
  type ConfigChange,
  makeBundle,
  peerPath,
  runtimePath,
  skipReason,
} from './test-bundle.ts';

interface Case {
  readonly title: string;
  readonly command: string;
  readonly change?: (folder: string) => ConfigChange;
  readonly output: RegExp;
  readonly exitCode?: number;
  /** The reason why the result of runc 1.1.5 is different. */
  readonly difference?: string;
}

const ADMINISTRATOR = Object.fromEntries(
  ['bounding', 'effective', 'permitted'].map((set) => [
    set,
    ['CAP_SYS_ADMIN', 'CAP_DAC_OVERRIDE', 'CAP_MKNOD'],
  ]),
);
/** Prints if a mount in /a also appears in a second bind mount of the root. Prints nothing if the root cannot be bound. */
const TEST_PROPAGATION =
  'cd /a; mkdir -p b c d; mount --bind / b 2>/dev/null && mount --bind /bin c && ls b/a/c | wc -l';
const PLAIN_NAMESPACES = ['pid', 'network', 'ipc', 'uts', 'mount'].map((type) => ({ type }));

const flagsOf = (target: string): string =>
  `grep " ${target} " /proc/self/mountinfo | cut -d" " -f6 | sed "s/,relatime//"`;

const CASES: readonly Case[] = [
  { title: 'returns output and the exit code', command: 'echo out; exit 7', output: /^out\n$/, exitCode: 7 },
  {
    title: 'runs a first process that cannot kill itself',
    command: 'kill -9 $$; echo on',
    output: /^on\n$/,
  },
  {
    title: 'runs a shell that returns 128 and the signal for a killed process',
    command: 'sh -c "kill -9 \\$\\$"; echo $?',
    output: /^137\n$/,
  },
  {
    title: 'sets the user, groups, umask, working directory and environment',
    command: 'id; umask; pwd; echo $HOME; echo $A',
    change: () => ({
      process: {
        user: { uid: 1000, gid: 1001, umask: 0o27, additionalGids: [5, 1500] },
        cwd: '/tmp',
        env: ['PATH=/bin', 'A=b=c'],
      },
    }),
    output: /uid=1000\(bee\) gid=1001\(bees\) groups=5,1500\(hive\)\n0027\n\/tmp\n\/home\/bee\nb=c\n/,
  },
  {
    title: 'sets each capability set',
    command: 'grep -E "^(Cap|NoNewPrivs)" /proc/self/status',
    change: () => ({
      process: {
        noNewPrivileges: false,
        capabilities: {
          bounding: ['CAP_CHOWN', 'CAP_KILL', 'CAP_NET_RAW'],
          permitted: ['CAP_CHOWN', 'CAP_KILL'],
          effective: ['CAP_CHOWN'],
          inheritable: ['CAP_KILL'],
        },
      },
    }),
    output: /CapInh:\s+0000000000000020[\s\S]*CapBnd:\s+0000000000002021[\s\S]*NoNewPrivs:\s+0/,
  },
  {
    title: 'sets inheritable capabilities and HOME of another user, even with an old seccomp filter',
    command: 'grep -E "^Cap(Inh|Eff)" /proc/self/status; echo $HOME',
    change: () => ({
      process: {
        noNewPrivileges: false,
        user: { uid: 1000, gid: 1001 },
        capabilities: { bounding: ['CAP_KILL'], permitted: ['CAP_KILL'], inheritable: ['CAP_KILL'] },
      },
      linux: {
        seccomp: {
          defaultAction: 'SCMP_ACT_ALLOW',
          syscalls: [{ names: ['openat2', 'faccessat2'], action: 'SCMP_ACT_ERRNO' }],
        },
      },
    }),
    output: /^CapInh:\s+0000000000000020\nCapEff:\s+0{16}\n\/home\/bee\n$/,
  },
  {
    title: 'sets ambient capabilities of another user, even with a seccomp filter',
    command: 'grep -E "^(Cap|Seccomp:)" /proc/self/status',
    change: () => ({
      process: {
        noNewPrivileges: false,
        user: { uid: 1000, gid: 1001 },
        capabilities: Object.fromEntries(
          ['bounding', 'permitted', 'effective', 'inheritable', 'ambient'].map((set) => [
            set,
            ['CAP_NET_RAW'],
          ]),
        ),
      },
      linux: {
        seccomp: {
          defaultAction: 'SCMP_ACT_ALLOW',
          syscalls: [{ names: ['chroot'], action: 'SCMP_ACT_ERRNO' }],
        },
      },
    }),
    output: /CapEff:\s+0000000000002000[\s\S]*CapAmb:\s+0000000000002000[\s\S]*Seccomp:\s+2/,
  },
  {
    title: 'sets resource limits and the OOM score',
    command: 'ulimit -Sn; ulimit -Hn; ulimit -c; cat /proc/self/oom_score_adj',
    change: () => ({
      process: {
        oomScoreAdj: 321,
        rlimits: [
          { type: 'RLIMIT_NOFILE', soft: 99, hard: 100 },
          { type: 'RLIMIT_CORE', soft: 0, hard: 0 },
        ],
      },
    }),
    output: /^99\n100\n0\n321\n$/,
  },
  {
    title: 'makes the root read-only',
    command: 'touch /x 2>&1; echo $?',
    change: () => ({ root: { readonly: true } }),
    output: /Read-only file system\n1\n/,
  },
  {
    title: 'sets the options of a bind mount',
    command: `${flagsOf('/data')}; cat /data/file; touch /data/x 2>/dev/null || echo refused`,
    change: (folder) => ({
      mounts: [
        {
          destination: '/data',
          type: 'bind',
          source: join(folder, 'data'),
          options: ['rbind', 'ro', 'nosuid', 'nodev', 'noexec'],
        },
      ],
    }),
    output: /^ro,nosuid,nodev,noexec\ninside\nrefused\n$/,
  },
  {
    title: 'binds a folder as writable by default, and binds a file',
    command: 'touch /data/y && rm /data/y && cat /one',
    change: (folder) => ({
      mounts: [
        { destination: '/data', type: 'bind', source: join(folder, 'data'), options: ['bind'] },
        { destination: '/one', type: 'none', source: 'data/file', options: ['bind', 'rprivate'] },
      ],
    }),
    output: /^inside\n$/,
  },
  {
    title: 'sets the size and options of a tmpfs',
    command: `${flagsOf('/scratch')}; df -k /scratch | tail -n 1 | tr -s " " | cut -d" " -f2`,
    change: () => ({
      mounts: [
        {
          destination: '/scratch',
          type: 'tmpfs',
          source: 'tmpfs',
          options: ['noexec', 'nosuid', 'rprivate', 'size=1m'],
        },
      ],
    }),
    output: /^rw,nosuid,noexec\n1024\n$/,
  },
  {
    title: 'sets the source, propagation and target of a mount',
    command:
      'grep -E " /(own|dev/shm) " /proc/self/mountinfo | cut -d" " -f5- | sed -E "s/:[0-9]+//; s/ rw,size.*//"',
    change: () => ({
      mounts: [
        { destination: '/scratch/../own', type: 'tmpfs', source: 'mine', options: ['shared', 'size=1m'] },
      ],
    }),
    output: /shm rw,nosuid,nodev,noexec,relatime - tmpfs shm\n\/own rw,relatime shared - tmpfs mine\n$/,
  },
  {
    title: 'gives a tmpfs the mode of the covered folder',
    command: 'stat -c %a /m',
    change: () => ({ mounts: [{ destination: '/m', type: 'tmpfs', source: 'tmpfs' }] }),
    output: /^750\n$/,
  },
  {
    title: 'makes control groups writable in a cgroup namespace',
    command: 'cd /groups; test -d pids && cd pids; mkdir own && rmdir own && echo made',
    change: () => ({
      mounts: [{ destination: '/groups', type: 'cgroup', source: 'cgroup' }],
      linux: { namespaces: [...PLAIN_NAMESPACES, { type: 'cgroup' }] },
    }),
    output: /^made\n$/,
  },
  {
    title: 'maps users and groups, with usable devices',
    command:
      'cat /proc/self/uid_map /proc/self/gid_map | tr -s " "; id -u; stat -c %u /bin /proc/1; echo x > /dev/null && head -c 3 /dev/zero | wc -c; hostname; touch /tmp/x; stat -c %u /tmp/x; rm /tmp/x',
    change: () => ({
      linux: {
        namespaces: [...PLAIN_NAMESPACES, { type: 'user' }],
        uidMappings: [{ containerID: 0, hostID: 100_000, size: 70_000 }],
        gidMappings: [{ containerID: 0, hostID: 200_000, size: 70_000 }],
      },
    }),
    output: /^ 0 100000 70000\n 0 200000 70000\n0\n65534\n0\n3\nbox\n0\n$/,
  },
  {
    title: 'ignores unknown fields and capabilities, and obsolete limits',
    command: 'grep CapBnd /proc/self/status',
    change: () => ({
      process: { later: 1, capabilities: { bounding: ['CAP_KILL', 'CAP_TEST'] } },
      linux: { later: { a: 1 }, resources: { memory: { kernel: 9_999_999 } } },
    }),
    output: /0000000000000020\n$/,
  },
  {
    title: 'masks and protects folders, files, and targets of links',
    command:
      'ls /m | wc -l; cat /f /lf | wc -c; for f in /r/new /rf /lrf; do (echo x > $f) 2>&1 | grep -o "Read-only.*"; done; cat /rf',
    change: () => ({
      linux: {
        maskedPaths: ['/m', '/lf', '/nowhere', '/lost'],
        readonlyPaths: ['/r', '/lrf', '/nowhere', '/lost'],
      },
    }),
    output: /^0\n0\n(?:Read-only file system\n){3}whole\n$/,
  },
  ...(['private', 'slave', 'rprivate', ''] as const).map((rootfsPropagation) => ({
    title: `does not propagate mounts if the propagation of the root is ${rootfsPropagation || 'not set'}`,
    command: TEST_PROPAGATION,
    change: () => ({ process: { capabilities: ADMINISTRATOR }, linux: { rootfsPropagation } }),
    output: /^0\n$/,
  })),
  {
    title: 'propagates mounts if the root is shared',
    command: TEST_PROPAGATION,
    change: () => ({
      process: { capabilities: ADMINISTRATOR },
      linux: { rootfsPropagation: 'shared' },
    }),
    output: /^[1-9]\d*\n$/,
    difference: 'the root is private with runc',
  },
  {
    title: 'prevents bind mounts of an unbindable root',
    command: TEST_PROPAGATION,
    change: () => ({
      process: { capabilities: ADMINISTRATOR },
      linux: { rootfsPropagation: 'unbindable' },
    }),
    output: /^$/,
    exitCode: 255,
    difference: 'runc cannot start this container',
  },
  {
    title: 'masks and protects paths in /proc and /sys',
    command: 'cat /proc/keys; ls /sys/firmware; (echo x > /proc/sys/kernel/domainname) 2>&1',
    output: /Read-only file system/,
    exitCode: 1,
  },
  {
    title: 'sets the host name and kernel settings',
    command: 'hostname; cat /proc/sys/net/core/somaxconn',
    change: () => ({ hostname: 'hive', linux: { sysctl: { 'net.core.somaxconn': '77' } } }),
    output: /^hive\n77\n$/,
  },
  {
    title: 'returns the error code of a seccomp profile',
    command: 'mkdir /tmp/never 2>&1; echo $?; grep Seccomp: /proc/self/status',
    change: () => ({
      linux: {
        seccomp: {
          defaultAction: 'SCMP_ACT_ALLOW',
          architectures: ['SCMP_ARCH_X86_64'],
          syscalls: [{ names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO', errnoRet: 28 }],
        },
      },
    }),
    output: /No space left on device\n1\nSeccomp:\s+2\n/,
  },
  {
    title: 'creates a device with its owner, and denies access to others',
    command:
      'stat -c "%F %t:%T %a %u:%g" /dev/mine; head -c 1 /dev/mine | wc -c; mknod /dev/kmsg2 c 1 11; head -c1 /dev/kmsg2 2>&1',
    change: () => ({
      process: {
        capabilities: Object.fromEntries(
          ['bounding', 'permitted', 'effective'].map((set) => [set, ['CAP_MKNOD', 'CAP_DAC_OVERRIDE']]),
        ),
      },
      linux: {
        devices: [{ path: '/dev/mine', type: 'c', major: 1, minor: 5, fileMode: 0o640, uid: 7, gid: 8 }],
        resources: {
          devices: [
            { allow: false, access: 'rwm' },
            { allow: true, type: 'c', major: 1, minor: 5, access: 'rw' },
          ],
        },
      },
    }),
    output: /character special file 1:5 640 7:8\n1\n.*not permitted/,
    exitCode: 1,
  },
  {
    title: 'creates standard devices and links',
    command:
      'for f in fd stdin stdout stderr ptmx; do readlink /dev/$f; done; cd /dev; stat -c "%n %t:%T %a" full null random tty urandom zero',
    output: /^\/proc\/self\/fd\n[\s\S]*pts\/ptmx\nfull 1:7 666\nnull 1:3 666\n/,
  },
  {
    title: 'uses the network namespace of the node if the bundle does not have one',
    command: 'hostname >/dev/null; readlink /proc/self/ns/net',
    change: () => ({ linux: { namespaces: ['pid', 'ipc', 'uts', 'mount'].map((type) => ({ type })) } }),
    output: /^net:\[\d+\]\n$/,
  },
  {
    title: 'enables the loopback device in a new network namespace',
    command: 'ip -o addr show lo | grep -c 127.0.0.1',
    output: /^1\n$/,
  },
];

describe('skep-runtime run', { skip: skipReason }, () => {
  let bundle: BundleFolder;
  before(() => {
    bundle = makeBundle();
    mkdirSync(join(bundle.folder, 'data'));
    writeFileSync(join(bundle.folder, 'data/file'), 'inside\n');
    // Mapped users of runc need access to this folder.
    chmodSync(bundle.folder, 0o755);
    for (const name of ['a', 'm', 'r']) mkdirSync(join(bundle.rootfs, name), { mode: 0o750 });
    // A mapped root user cannot create these folders.
    for (const name of ['dev', 'proc', 'sys']) mkdirSync(join(bundle.rootfs, name));
    for (const name of ['m/x', 'f', 'rf']) writeFileSync(join(bundle.rootfs, name), 'whole\n');
    for (const [name, target] of [
      ['lf', '/f'],
      ['lrf', 'rf'],
      ['lost', 'nothing'],
    ] as const)
      symlinkSync(target, join(bundle.rootfs, name));
  });
  after(() => bundle.close());

  for (const { title, command, change, output, exitCode = 0, difference } of CASES) {
    it(title, async (test) => {
      bundle.write(['sh', '-c', command], change?.(bundle.folder));
      const ours = await bundle.call('run', '--bundle', bundle.folder, 'c');
      assert.match(ours.stdout, output, ours.stderr);
      assert.equal(ours.exitCode, exitCode);
      assert.deepEqual(bundle.groups(), []);
      const reason = peerPath === null ? 'runc is not installed' : difference;
      if (reason !== undefined) {
        test.diagnostic(`not compared: ${reason}`);
        return;
      }
      const peer = await bundle.callPeer('run', '--bundle', bundle.folder, 'c');
      assert.deepEqual({ ...ours, stderr: '' }, { ...peer, stderr: '' }, peer.stderr);
    });
  }

  it('replaces a null device of the node in standard streams with that of the container', () => {
    const number = 'stat -L -c %d:%i';
    bundle.write(['sh', '-c', `test "$(${number} /proc/self/fd/0)" = "$(${number} /dev/null)" && echo same`]);
    const runs = ['run', '--bundle', bundle.folder, 'c'];
    const args = ['--root', join(bundle.folder, 'state'), ...runs];
    assert.equal(
      execFileSync(runtimePath, args, { stdio: ['ignore', 'pipe', 'pipe'], encoding: 'utf8' }),
      'same\n',
    );
  });

  it('accepts config.json in UTF-16 with Windows line endings, and reports lines with invalid UTF-8', async () => {
    bundle.write(['echo', 'käse']);
    const path = join(bundle.folder, 'config.json');
    const text = readFileSync(path, 'utf8');
    writeFileSync(path, `\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le');
    const ours = await bundle.call('run', '--bundle', bundle.folder, 'c');
    assert.equal(ours.stdout, 'käse\n', ours.stderr);
    writeFileSync(path, text, 'latin1');
    const refused = await bundle.call('run', '--bundle', bundle.folder, 'c');
    assert.match(refused.stderr, /line \d+ of config\.json is not valid UTF-8/);
  });

  it('reports a missing program', async () => {
    bundle.write(['nosuch']);
    const ours = await bundle.call('run', '--bundle', bundle.folder, 'c');
    assert.equal(ours.exitCode, 1);
    assert.match(ours.stderr, /exec: "nosuch": executable file not found in \$PATH/);
    assert.deepEqual(bundle.groups(), []);
  });

  it('ignores an AppArmor profile and refuses an SELinux label on a node without these modules', {
    skip: existsSync('/sys/kernel/security/apparmor') || existsSync('/sys/fs/selinux/enforce'),
  }, async () => {
    bundle.write(['echo', 'on'], { process: { apparmorProfile: 'strict' } });
    assert.equal((await bundle.call('run', '--bundle', bundle.folder, 'c')).stdout, 'on\n');
    bundle.write(['echo', 'on'], { process: { selinuxLabel: 'a:b:c:s0' } });
    const { stderr } = await bundle.call('run', '--bundle', bundle.folder, 'c');
    assert.match(stderr, /process\.selinuxLabel is not supported: SELinux is off on this node/);
  });

  it('refuses a masked path with a link to itself, and removes the container', async () => {
    symlinkSync('circle', join(bundle.rootfs, 'circle'));
    bundle.write(['true'], { linux: { maskedPaths: ['/circle'] } });
    const ours = await bundle.call('run', '--bundle', bundle.folder, 'c');
    assert.match(ours.stderr, /Too many levels of symbolic links \(step \d+, mask \/circle/);
    assert.equal(ours.exitCode, 1);
    assert.deepEqual(bundle.groups(), []);
  });

  it('sets the memory limit', async () => {
    bundle.write(
      [
        'sh',
        '-c',
        'cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory.max 2>/dev/null; true',
      ],
      {
        linux: { resources: { memory: { limit: 33_554_432 }, pids: { limit: 20 }, cpu: { shares: 512 } } },
      },
    );
    const ours = await bundle.call('run', '--bundle', bundle.folder, 'c');
    assert.match(ours.stdout, /^33554432\n/);
  });
});
