import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CgroupLayout } from '../../agent/containers/executor/core/cgroup-plan.ts';
import type { Step } from '../../agent/containers/executor/protocol.ts';
import { SkepError } from '../../lib/errors.ts';
import { readBundle, readResources } from '../../runtime/core/bundle-reader.ts';
import { numberOption, readOptions, readSignal, textOption } from '../../runtime/core/command-line.ts';
import { checkId, decodeRecord, encodeRecord, readProcessStat } from '../../runtime/core/container-record.ts';
import { groupsPath, planGroups, planLimits } from '../../runtime/core/groups-plan.ts';
import { withOpenFiles } from '../../runtime/core/program-plan.ts';
import { planBundle } from '../../runtime/core/start-plan.ts';
import { type ConfigChange, plainConfig } from './test-bundle.ts';

const VERSION_1: CgroupLayout = {
  version: 1,
  hierarchies: ['cpu', 'cpuset', 'memory', 'pids', 'devices', 'blkio'].map((name) => ({
    mountPoint: `/sys/fs/cgroup/${name}`,
    controllers: [name],
  })),
};
const VERSION_2: CgroupLayout = { version: 2, mountPoint: '/sys/fs/cgroup' };
const CPUSET = { cpus: '0-1', mems: '0' };
const PLACE = {
  bundlePath: '/bundle',
  rootFolder: '/bundle/rootfs',
  groupsPath: '/docker/c',
  stateFolder: '/run/c',
};

function configText(change: ConfigChange = {}): string {
  return JSON.stringify(plainConfig(['true'], '/docker/c', change));
}

function plan(change: ConfigChange = {}, layout = VERSION_1, gated = false): ReturnType<typeof planBundle> {
  return planBundle(
    readBundle(configText(change)),
    PLACE,
    { layout, cpuset: CPUSET },
    new Uint8Array(8),
    gated,
  );
}

const PLAIN_NAMESPACES = ['pid', 'network', 'ipc', 'uts', 'mount'].map((type) => ({ type }));

function mapped(ranges: readonly object[]): { readonly linux: object } {
  const namespaces = [...PLAIN_NAMESPACES, { type: 'user' }];
  return { linux: { namespaces, uidMappings: ranges, gidMappings: ranges } };
}

function kinds(steps: readonly Step[]): readonly string[] {
  return steps.map(({ kind }) => kind);
}

function writes(value: object, layout: CgroupLayout): readonly string[] {
  return planLimits(layout, '/g', readResources('resources', value)).map(
    ({ path, text }) => `${path.replace('/sys/fs/cgroup', '')}=${text}`,
  );
}

describe('config.json of a bundle', () => {
  const cases: readonly (readonly [title: string, text: string, error: RegExp])[] = [
    [
      'a mount with a user mapping',
      configText({
        mounts: [{ destination: '/x', type: 'bind', uidMappings: [{ containerID: 0, hostID: 1, size: 1 }] }],
      }),
      /mounts\[6\]\.uidMappings is not supported/,
    ],
    [
      'a user namespace without a mapping',
      configText({ linux: { namespaces: [...PLAIN_NAMESPACES, { type: 'user' }] } }),
      /a user namespace needs linux\.uidMappings and linux\.gidMappings/,
    ],
    [
      'a mapping without root',
      configText(mapped([{ containerID: 1, hostID: 1, size: 1 }])),
      /must map the root of the container/,
    ],
    [
      'an existing user namespace',
      configText({ linux: { namespaces: [{ type: 'user', path: '/proc/7/ns/user' }] } }),
      /a user namespace by path is not supported/,
    ],
    [
      'a new user namespace without a new mount namespace',
      configText({
        hostname: '',
        linux: { ...mapped([{ containerID: 0, hostID: 1, size: 1 }]).linux, namespaces: [{ type: 'user' }] },
      }),
      /a user namespace without a new mount namespace is not supported/,
    ],
    [
      'a time namespace',
      configText({ linux: { namespaces: [{ type: 'time' }, { type: 'mount' }] } }),
      /type "time"/,
    ],
    [
      'a scheduler',
      configText({ process: { scheduler: { policy: 'SCHED_FIFO' } } }),
      /process\.scheduler is not supported/,
    ],
    [
      'hooks that run in the container',
      configText({ hooks: { startContainer: [{ path: '/x' }] } }),
      /hooks\.startContainer is not supported/,
    ],
    [
      'RDMA limits',
      configText({ linux: { resources: { rdma: { a: { hcaHandles: 1 } } } } }),
      /linux\.resources\.rdma is not supported/,
    ],
    [
      'cache allocation',
      configText({ linux: { intelRdt: { closID: 'x' } } }),
      /linux\.intelRdt is not supported/,
    ],
    [
      'a seccomp flag',
      configText({
        linux: { seccomp: { defaultAction: 'SCMP_ACT_ALLOW', flags: ['SECCOMP_FILTER_FLAG_LOG'] } },
      }),
      /flags: SECCOMP_FILTER_FLAG_LOG/,
    ],
    [
      'a mount without a type',
      configText({ mounts: [{ destination: '/x', source: '/dev/x' }] }),
      /mounts\[6\]\.type is missing/,
    ],
    [
      'a copy into a tmpfs',
      configText({ mounts: [{ destination: '/x', type: 'tmpfs', options: ['tmpcopyup'] }] }),
      /option tmpcopyup/,
    ],
    [
      'an unknown option of a bind mount',
      configText({ mounts: [{ destination: '/x', source: '/y', options: ['bind', 'size=1'] }] }),
      /option size=1 of a bind/,
    ],
    [
      'an unsupported block I/O weight',
      configText({ linux: { resources: { blockIO: { leafWeight: 10 } } } }),
      /linux\.resources\.blockIO\.leafWeight is not supported/,
    ],
    [
      'an unknown resource limit',
      configText({ process: { rlimits: [{ type: 'RLIMIT_X', soft: 1, hard: 1 }] } }),
      /unknown limit RLIMIT_X/,
    ],
    [
      'a resource limit with a fraction',
      configText({ process: { rlimits: [{ type: 'RLIMIT_NOFILE', soft: 1.5, hard: 2 }] } }),
      /soft is not a valid limit: 1\.5/,
    ],
    [
      'a relative working directory',
      configText({ process: { cwd: 'tmp' } }),
      /process\.cwd must be an absolute path/,
    ],
    [
      'a string instead of a number',
      configText({ process: { user: { uid: 'root' } } }),
      /process\.user\.uid must be a whole number, not "root"/,
    ],
    [
      'a kernel setting of the network of the node',
      configText({ linux: { namespaces: [{ type: 'mount' }, { type: 'uts' }], sysctl: { 'net.a': '1' } } }),
      /net\.a would change the host/,
    ],
    [
      'a kernel setting of the IPC namespace of the node',
      configText({
        linux: { namespaces: [{ type: 'mount' }, { type: 'uts' }], sysctl: { 'kernel.shmmax': '1' } },
      }),
      /kernel\.shmmax would change the host: the container uses the ipc namespace of the host/,
    ],
    [
      'a kernel setting of the node with slashes',
      configText({ linux: { sysctl: { 'vm/swappiness': '1' } } }),
      /vm\/swappiness would change the host/,
    ],
    ['another version', JSON.stringify({ ociVersion: '2.0.0' }), /ociVersion "2\.0\.0" is not supported/],
    ['invalid JSON', '{', /config\.json is not JSON/],
  ];
  for (const [title, text, error] of cases) {
    it(`cannot contain ${title}`, () => {
      assert.throws(
        () => {
          const bundle = readBundle(text);
          groupsPath(bundle.cgroupsPath, 'c');
          planBundle(bundle, PLACE, { layout: VERSION_1, cpuset: CPUSET }, null, false);
        },
        (thrown) => thrown instanceof SkepError && error.test(thrown.message),
      );
    });
  }

  it('can contain unsupported fields with the empty values that Go writes', () => {
    const change = {
      linux: {
        mountLabel: '',
        intelRdt: null,
        uidMappings: [],
        resources: { rdma: {}, memory: { useHierarchy: true, kernel: 0 } },
      },
    };
    assert.equal(readBundle(configText(change)).rootPath, 'rootfs');
  });

  it('can contain unknown fields, obsolete limits and unused mappings, which are ignored', () => {
    const expected = readBundle(configText());
    const change = {
      process: { later: { a: 1 } },
      linux: {
        later: [1],
        uidMappings: [{ containerID: 0, hostID: 1, size: 1 }],
        resources: {
          devices: [{ allow: false, access: 'rwm', later: 1 }],
          memory: { kernel: 9, kernelTCP: 9 },
        },
      },
      mounts: [],
    };
    const config = { ...JSON.parse(configText(change)), 'org.example.later': 'x' };
    assert.deepEqual(readBundle(JSON.stringify(config)), expected);
  });

  it('can contain unknown capabilities, which are listed for a warning', () => {
    const sets = { bounding: ['CAP_KILL', 'CAP_TEST'], effective: ['CAP_TEST', 'CAP_CHOWN'] };
    const { capabilities } = readBundle(configText({ process: { capabilities: sets } })).program;
    assert.deepEqual(
      [capabilities.bounding, capabilities.effective, capabilities.unknown],
      [['CAP_KILL'], ['CAP_CHOWN'], ['CAP_TEST']],
    );
  });
});

describe('the steps to start a bundle', () => {
  it('join groups and namespaces first, and drop privileges last', () => {
    const namespaces = [
      { type: 'mount' },
      { type: 'pid' },
      { type: 'uts' },
      { type: 'network', path: '/proc/7/ns/net' },
    ];
    const order = kinds(plan({ linux: { namespaces } }).steps);
    const positions = [
      'cgroup',
      'joinPath',
      'propagation',
      'bindRoot',
      'pivot',
      'workdir',
      'bounding',
      'user',
      'capabilities',
      'filterSyscalls',
      'exec',
    ].map((kind) => order.indexOf(kind as Step['kind']));
    assert.deepEqual(
      positions,
      [...positions].sort((left, right) => left - right),
    );
    assert.ok(positions.every((position) => position >= 0));
    assert.equal(order.includes('netlink'), false, 'the loopback device is not changed');
  });

  it('only create new namespaces, and use unshare for control groups', () => {
    const namespaces = ['mount', 'pid', 'cgroup', 'ipc', 'uts'].map((type) => ({ type }));
    const { namespaces: flags, steps } = plan({ linux: { namespaces } });
    assert.equal(flags, 0x2c02_0000);
    assert.deepEqual(
      steps.filter(({ kind }) => kind === 'unshare').map(({ flags: bits }) => bits),
      [0x0200_0000n],
    );
  });

  it('wait for `start` after checking the program, and before installing the seccomp filter', () => {
    const gated = plan({}, VERSION_1, true).steps;
    const order = kinds(gated);
    assert.ok(order.indexOf('capabilities') < order.indexOf('awaitStart'));
    assert.ok(order.indexOf('awaitStart') < order.indexOf('filterSyscalls'));
    assert.deepEqual(gated.find(({ kind }) => kind === 'awaitStart')?.env, ['PATH=/bin']);
    assert.equal(kinds(plan().steps).includes('awaitStart'), false);
  });

  it('set the AppArmor profile and SELinux label through /proc of the node, and label mounts', () => {
    const process = { apparmorProfile: 'strict', selinuxLabel: 'a:b:c:s0' };
    const mounts = [{ destination: '/tmp', type: 'tmpfs', source: 'tmpfs', options: ['size=1m'] }];
    const { steps } = plan({ process, mounts, linux: { mountLabel: 'a:b:d:s0' } });
    const written = steps.filter(({ path }) => path?.startsWith('/proc/self/attr/'));
    assert.deepEqual(
      written.map(({ bytes }) => new TextDecoder().decode(bytes)),
      ['exec strict', 'a:b:c:s0'],
    );
    assert.ok(steps.lastIndexOf(written[1] as Step) < kinds(steps).indexOf('propagation'));
    assert.equal(steps.find(({ path }) => path === '/tmp')?.text, 'size=1m,context="a:b:d:s0"');
  });

  it('wait for hooks before the root is changed', () => {
    const order = kinds(plan({ hooks: { prestart: [{ path: '/bin/true' }] } }).steps);
    assert.equal(order.indexOf('awaitStart') + 1, order.indexOf('hostname'));
    assert.ok(order.indexOf('awaitStart') < order.indexOf('pivot'));
  });

  it('do not change /dev if it is the folder of the node', () => {
    const { steps } = plan({ mounts: [{ destination: '/dev', source: '/dev', options: ['rbind'] }] });
    assert.equal(kinds(steps).includes('device'), false);
  });

  it('only share the root after it is separated from the mounts of the node', () => {
    const { steps } = plan({
      linux: { namespaces: [{ type: 'mount' }, { type: 'uts' }], rootfsPropagation: 'rshared' },
    });
    const flags = steps.filter(({ kind }) => kind === 'propagation').map((step) => step.flags);
    assert.deepEqual(flags, [(1n << 19n) | (1n << 14n), (1n << 20n) | (1n << 14n)]);
    assert.ok(kinds(steps).lastIndexOf('propagation') > kinds(steps).indexOf('pivot'));
  });
});

describe('the control groups of a bundle', () => {
  const all = {
    memory: { limit: 100, swap: 300, reservation: 50 },
    cpu: { shares: 1024, quota: 5000, period: 10_000, cpus: '0', mems: '0' },
    pids: { limit: 7 },
    blockIO: { weight: 300, throttleReadBpsDevice: [{ major: 8, minor: 0, rate: 9 }] },
  };

  it('have limits in the format of version 1', () => {
    assert.deepEqual(writes(all, VERSION_1), [
      '/cpu/g/cpu.shares=1024',
      '/cpu/g/cpu.cfs_period_us=10000',
      '/cpu/g/cpu.cfs_quota_us=5000',
      '/cpuset/g/cpuset.cpus=0',
      '/cpuset/g/cpuset.mems=0',
      '/memory/g/memory.limit_in_bytes=100',
      '/memory/g/memory.memsw.limit_in_bytes=300',
      '/memory/g/memory.soft_limit_in_bytes=50',
      '/pids/g/pids.max=7',
      '/blkio/g/blkio.weight=300',
      '/blkio/g/blkio.throttle.read_bps_device=8:0 9',
    ]);
  });

  it('have limits in the format of version 2', () => {
    assert.deepEqual(writes(all, VERSION_2), [
      '/g/memory.max=100',
      '/g/memory.swap.max=200',
      '/g/memory.low=50',
      '/g/cpu.weight=100',
      '/g/cpu.max=5000 10000',
      '/g/cpuset.cpus=0',
      '/g/cpuset.mems=0',
      '/g/pids.max=7',
      '/g/io.weight=default 2930',
      '/g/io.max=8:0 rbps=9',
    ]);
    assert.deepEqual(writes({ pids: { limit: -1 }, memory: { limit: -1, swap: -1 } }, VERSION_2), [
      '/g/memory.max=max',
      '/g/memory.swap.max=max',
      '/g/pids.max=max',
    ]);
    assert.throws(
      () => writes({ memory: { swappiness: 3 } }, VERSION_2),
      /swappiness is not supported: not available in cgroup v2/,
    );
  });

  it('allow harmless devices, and have no filter in version 2 if all devices are allowed', () => {
    const resources = readResources('r', {
      devices: [{ allow: false }, { allow: true, type: 'c', major: 10, minor: 200, access: 'rw' }],
    });
    const first = planGroups(VERSION_1, '/g', resources, CPUSET).keeperSteps.filter(({ path }) =>
      path?.includes('/devices.'),
    );
    const texts = first.map(
      ({ path, bytes }) => `${path?.split('devices.')[1]} ${new TextDecoder().decode(bytes)}`,
    );
    assert.deepEqual(texts.slice(0, 4), ['deny a', 'deny a', 'allow c 10:200 rw', 'allow c *:* m']);
    const filtered = planGroups(VERSION_2, '/g', resources, CPUSET).keeperSteps.find(
      ({ kind }) => kind === 'filterDevices',
    );
    assert.equal(filtered?.bytes?.length, 11 * 16);
    const open = readResources('r', { devices: [{ allow: true, access: 'rwm' }] });
    assert.equal(
      kinds(planGroups(VERSION_2, '/g', open, CPUSET).keeperSteps).includes('filterDevices'),
      false,
    );
  });

  it('of version 2 get controllers from all parent groups', () => {
    const steps = planGroups(VERSION_2, '/a/c', readResources('r', {}), CPUSET).keeperSteps;
    const given = steps.filter(({ path }) => path?.endsWith('cgroup.subtree_control'));
    const texts = given.map(({ path, bytes }) => `${path} ${new TextDecoder().decode(bytes)}`);
    assert.ok(texts.includes('/sys/fs/cgroup/cgroup.subtree_control +io'));
    assert.ok(texts.includes('/sys/fs/cgroup/a/cgroup.subtree_control +cpuset'));
    assert.equal(
      texts.some((text) => text.includes('/a/c/')),
      false,
    );
    assert.deepEqual(
      kinds(planGroups(VERSION_2, '/c', readResources('r', {}), CPUSET).keeperSteps).includes('hostFolder'),
      false,
    );
  });

  it('have a path without ".."', () => {
    assert.equal(groupsPath('', 'c'), '/c');
    assert.equal(groupsPath('/docker//c/', 'c'), '/docker/c');
    assert.equal(groupsPath('a.slice:b:c', 'c'), '/a.slice:b:c');
    assert.throws(() => groupsPath('/docker/../c', 'c'), /has no group name/);
  });
});

describe('skep-runtime', () => {
  it('reads the same record that it has written', () => {
    const record = {
      id: 'c',
      ociVersion: '1.0.2',
      bundlePath: '/b',
      rootFolder: '/b/r',
      pid: 7,
      startTicks: '99',
      createdAt: 'now',
      groupFolders: ['/g'],
      joinPaths: ['/g/tasks'],
      groupsPath: '/g',
      annotations: { a: 'b' },
      poststart: [],
      poststop: [{ path: '/h', args: ['h'], env: [], timeout: 3 }],
    };
    assert.deepEqual(decodeRecord(encodeRecord(record)), record);
    assert.throws(() => decodeRecord('{"pid": "x"}'), /cannot read the state of the container/);
  });

  it('identifies a process by its start time, with any characters in its name', () => {
    const fields = Array.from({ length: 30 }, (_, index) => `f${index}`).join(' ');
    assert.deepEqual(readProcessStat(`12 (a) b) (c) Z ${fields}`), { state: 'Z', startTicks: 'f18' });
    assert.equal(readProcessStat(''), null);
  });

  it('refuses IDs that would lead to another folder', () => {
    for (const id of ['', '..', '.', 'a/b', undefined]) assert.throws(() => checkId(id), /container/);
    assert.equal(checkId('a.b-c_d+1'), 'a.b-c_d+1');
  });

  it('reads the options before the first argument', () => {
    const forms = [
      { name: 'bundle', short: 'b', kind: 'text' },
      { name: 'force', short: 'f', kind: 'flag' },
      { name: 'env', short: 'e', kind: 'list' },
    ] as const;
    const options = readOptions(['-b', '/x', '--force', '-e', 'A=1', '--env=B=2', 'c', '-f', 'ls'], forms);
    assert.equal(textOption(options, 'bundle'), '/x');
    assert.deepEqual(
      [options.flags.has('force'), options.values.get('env'), options.rest],
      [true, ['A=1', 'B=2'], ['c', '-f', 'ls']],
    );
    assert.throws(() => readOptions(['--nope'], forms), /flag provided but not defined: --nope/);
    assert.throws(() => readOptions(['--bundle'], forms), /needs an argument/);
    assert.throws(() => numberOption(options, 'bundle'), /is not a number/);
  });

  it('accepts names and numbers of signals', () => {
    const numbers = { SIGTERM: 15, SIGKILL: 9 };
    assert.deepEqual(
      ['SIGTERM', 'term', '9'].map((text) => readSignal(text, numbers)),
      [15, 15, 9],
    );
    assert.throws(() => readSignal('SIGNOPE', numbers), /unknown signal "SIGNOPE"/);
  });

  it('uses the limit of open files of its caller, unless the bundle has one', () => {
    const { program } = readBundle(configText());
    const limits = 'Max open files            2048                 4096                 files \n';
    assert.deepEqual(withOpenFiles(program, 1024, limits).rlimits, [
      { type: 'RLIMIT_NOFILE', resource: 7, soft: 1024n, hard: 4096n },
    ]);
    const own = readBundle(
      configText({ process: { rlimits: [{ type: 'RLIMIT_NOFILE', soft: 5, hard: 6 }] } }),
    ).program;
    assert.deepEqual(withOpenFiles(own, 1024, limits), own);
  });
});
