import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { groupOfFirstProcess } from '../../../../agent/containers/executor/change-limits.ts';
import {
  additionalControllers,
  weightOfBlockWeight,
  weightOfShares,
} from '../../../../agent/containers/executor/core/cgroup-limits.ts';
import {
  type CgroupLayout,
  planCgroups,
  readCgroupLayout,
} from '../../../../agent/containers/executor/core/cgroup-plan.ts';
import {
  deviceNumbers,
  deviceRules,
  NO_DEVICES,
  planDeviceNodes,
} from '../../../../agent/containers/executor/core/device-plan.ts';
import type { CgroupLimits, ContainerRequest } from '../../../../agent/containers/executor/executor.ts';
import type { Step } from '../../../../agent/containers/executor/protocol.ts';
import type { ControlGroupSettings } from '../../../../lib/domain/container-spec.ts';
import { version1Warnings } from '../../../../lib/services/version-1-settings.ts';
import { controlGroup } from '../../../samples/container.ts';

const V2: CgroupLayout = { version: 2, mountPoint: '/cg' };
const V1: CgroupLayout = {
  version: 1,
  hierarchies: [
    { mountPoint: '/cg/cpu', controllers: ['cpu'] },
    { mountPoint: '/cg/memory', controllers: ['memory'] },
    { mountPoint: '/cg/pids', controllers: ['pids'] },
  ],
  additional: [
    { mountPoint: '/cg/cpuset', controllers: ['cpuset'] },
    { mountPoint: '/cg/blkio', controllers: ['blkio'] },
    { mountPoint: '/cg/systemd', controllers: ['name=systemd'] },
    { mountPoint: '/cg/unified', controllers: ['unified'] },
  ],
};
const MEBIBYTE = 1024 * 1024;
const numbers = new Map([['/dev/sda', '8:0']]);

function plan(layout: CgroupLayout, limits: Partial<CgroupLimits>) {
  const allLimits = { nanoCpus: null, memoryBytes: null, pids: null, ...limits };
  const devices = { rules: null, blockNumbers: numbers, writableGroups: false };
  return planCgroups(layout, '/skep', 'c1', allLimits, devices);
}

const text = (bytes: Uint8Array | undefined): string => new TextDecoder().decode(bytes);
const textOf = (step: Step): string => `${step.kind} ${step.path?.replace('/cg/', '')} ${text(step.bytes)}`;

/** Returns the steps that write to the group of the container, in order. */
function writesOf(
  layout: CgroupLayout,
  some: Partial<ControlGroupSettings>,
  limits: Partial<CgroupLimits> = {},
) {
  return plan(layout, { ...limits, controlGroup: controlGroup(some) })
    .keeperSteps.filter(({ path, kind }) => path?.includes('skep/c1') && kind !== 'cgroup')
    .map(textOf);
}

const RATES = {
  readBytesPerSecond: [{ path: '/dev/sda', rate: 1 }],
  writeBytesPerSecond: [{ path: '/dev/sda', rate: 2 }],
  readOperationsPerSecond: [{ path: '/dev/sda', rate: 3 }],
  writeOperationsPerSecond: [{ path: '/dev/sda', rate: 4 }],
};

describe('the limits in control groups version 2', () => {
  it('have the file names and scales of version 2', () => {
    assert.deepEqual(writesOf(V2, { cpuShares: 1024, cpusetCpus: '0-1', cpusetMems: '0' }), [
      'limit skep/c1/cpu.weight 100',
      'limit skep/c1/cpuset.cpus 0-1',
      'limit skep/c1/cpuset.mems 0',
    ]);
    assert.deepEqual(writesOf(V2, RATES), [
      'limit skep/c1/io.max 8:0 rbps=1',
      'limit skep/c1/io.max 8:0 wbps=2',
      'limit skep/c1/io.max 8:0 riops=3',
      'limit skep/c1/io.max 8:0 wiops=4',
    ]);
    const [weight] = plan(V2, { controlGroup: controlGroup({ blockWeight: 500 }) }).keeperSteps.slice(-1);
    assert.deepEqual(
      [weight?.path, text(weight?.bytes), weight?.other, weight?.text],
      ['/cg/skep/c1/io.bfq.weight', '500', '/cg/skep/c1/io.weight', '4950'],
    );
  });

  it('include quota and period in one value', () => {
    assert.deepEqual(writesOf(V2, { cpuQuotaUs: 50_000 }), ['limit skep/c1/cpu.max 50000 100000']);
    assert.deepEqual(writesOf(V2, { cpuQuotaUs: -1, cpuPeriodUs: 20_000 }), [
      'limit skep/c1/cpu.max max 20000',
    ]);
    assert.deepEqual(writesOf(V2, { cpuPeriodUs: 20_000 }), ['limit skep/c1/cpu.max max 20000']);
  });

  it('count swap separately from memory', () => {
    const memory = { memoryBytes: 64 * MEBIBYTE };
    const swap = (some: Partial<ControlGroupSettings>) =>
      writesOf(V2, some, memory).at(-1)?.split('swap.max ')[1];
    assert.equal(swap({}), String(64 * MEBIBYTE));
    assert.equal(swap({ memorySwapBytes: 64 * MEBIBYTE }), '0');
    assert.equal(swap({ memorySwapBytes: 100 * MEBIBYTE }), String(36 * MEBIBYTE));
    assert.equal(swap({ memorySwapBytes: -1 }), 'max');
  });

  it('reserve memory with the file of each version', () => {
    const bytes = 32 * MEBIBYTE;
    const request = { memoryBytes: 2 * bytes, memoryReservationBytes: bytes };
    assert.ok(writesOf(V2, {}, request).includes(`limit skep/c1/memory.low ${bytes}`));
    assert.ok(writesOf(V1, {}, request).includes(`limit memory/skep/c1/memory.soft_limit_in_bytes ${bytes}`));
  });

  it('are left out with a warning if version 2 does not support them', () => {
    const settings = { memorySwappiness: 0, oomKillDisable: true };
    assert.deepEqual(writesOf(V2, settings), writesOf(V2, {}));
    const warnings = version1Warnings({ controlGroup: controlGroup(settings) });
    assert.match(
      warnings.join('\n'),
      /^--memory-swappiness has no effect.*\n--oom-kill-disable has no effect/,
    );
    assert.deepEqual(version1Warnings({ controlGroup: controlGroup({ oomKillDisable: false }) }), []);
  });

  it('have their controllers in the parent groups, also before they are set', () => {
    const writes = plan(V2, {}).keeperSteps.map(textOf);
    for (const folder of ['/cg/', 'skep/']) {
      const control = `hostWrite ${folder}cgroup.subtree_control`.replace('/cg/', '');
      for (const name of ['cpu', 'memory', 'pids', 'cpuset', 'io']) {
        assert.ok(
          writes.some((line) => line.replace('/cg/', '') === `${control} +${name}`),
          `${control} +${name}`,
        );
      }
    }
  });
});

describe('the control groups of a container that can run systemd', () => {
  const limits = { nanoCpus: null, memoryBytes: null, pids: null };
  const devices = { rules: null, blockNumbers: numbers, writableGroups: true, mayRunSystemd: true };

  it('include those that systemd uses', () => {
    const { joinPaths, mountSteps } = planCgroups(V1, '/skep', 'c1', limits, devices);
    assert.deepEqual(joinPaths.slice(-2), ['/cg/systemd/skep/c1/tasks', '/cg/unified/skep/c1/cgroup.procs']);
    assert.deepEqual(
      mountSteps.slice(-2).map(({ path, other, text: hierarchy }) => [path, other, hierarchy]),
      [
        ['/sys/fs/cgroup/systemd', 'cgroup', 'name=systemd'],
        ['/sys/fs/cgroup/unified', 'cgroup2', undefined],
      ],
    );
  });

  it('are joined at the group of the first process', () => {
    const [own] = planCgroups(V2, '/skep', 'c1', limits, devices).joinPaths;
    const entered = (groups: string) => groupOfFirstProcess('c1', [own ?? ''], groups);
    assert.deepEqual(entered('0::/skep/c1/init.scope\n'), ['/cg/skep/c1/init.scope/cgroup.procs']);
    assert.deepEqual(entered('0::/skep/c1\n'), [own]);
    assert.deepEqual(entered(''), [own]);
  });
});

describe('the limits in control groups version 1', () => {
  it('use one group in each required hierarchy', () => {
    assert.deepEqual(writesOf(V1, { cpuShares: 2, cpusetCpus: '1', blockWeight: 10, ...RATES }), [
      'limit cpu/skep/c1/cpu.shares 2',
      'cpuset cpuset/skep/c1 ',
      'limit cpuset/skep/c1/cpuset.cpus 1',
      'limit blkio/skep/c1/blkio.weight 10',
      'limit blkio/skep/c1/blkio.throttle.read_bps_device 8:0 1',
      'limit blkio/skep/c1/blkio.throttle.write_bps_device 8:0 2',
      'limit blkio/skep/c1/blkio.throttle.read_iops_device 8:0 3',
      'limit blkio/skep/c1/blkio.throttle.write_iops_device 8:0 4',
    ]);
    assert.equal(plan(V1, {}).joinPaths.length, 3);
    assert.equal(
      plan(V1, { controlGroup: controlGroup({ cpusetMems: '0' }) }).joinPaths.at(-1),
      '/cg/cpuset/skep/c1/tasks',
    );
  });

  it('are refused if the controller is not mounted', () => {
    const bare: CgroupLayout = { version: 1, hierarchies: V1.hierarchies };
    assert.throws(
      () => writesOf(bare, { cpusetCpus: '0' }),
      /cannot set --cpuset-cpus .* no cpuset controller/,
    );
    assert.throws(
      () => writesOf(bare, { blockWeight: 10 }),
      /cannot set --blkio-weight .* no blkio controller/,
    );
  });

  it('always set the processors of a cpuset in a shared hierarchy', () => {
    const lines = ['cpu,cpuset', 'memory', 'pids'].map(
      (names, index) => `${index} 1 0:1 / /cg/${index} rw - cgroup cgroup rw,${names}`,
    );
    const layout = readCgroupLayout(lines.join('\n'));
    const kinds = plan(layout, {}).keeperSteps.map(({ kind }) => kind);
    assert.ok(kinds.includes('cpuset'));
  });

  it('set memory before memory and swap', () => {
    const lines = writesOf(V1, { memorySwapBytes: 20 }, { memoryBytes: 10 });
    assert.deepEqual(lines, [
      'hostWrite memory/skep/c1/memory.limit_in_bytes 10',
      'limit memory/skep/c1/memory.memsw.limit_in_bytes 20',
    ]);
  });
});

describe('the conversion of limits', () => {
  it('covers the complete range in increasing order', async () => {
    assert.deepEqual(
      [1, 2, 3, 512, 1024, 2048, 262_143].map(weightOfShares),
      [1, 1, 2, 59, 100, 174, 10_000],
    );
    assert.deepEqual([262_144, 300_000].map(weightOfShares), [10_000, 10_000]);
    assert.deepEqual([10, 500, 1000].map(weightOfBlockWeight), [1, 4950, 10_000]);
    await fc.assert(
      fc.property(fc.integer({ min: 2, max: 262_143 }), (shares) => {
        assert.ok(weightOfShares(shares) <= weightOfShares(shares + 1));
      }),
    );
  });

  it('reports the option that needs a controller', () => {
    assert.deepEqual(
      [...additionalControllers(controlGroup({ cpusetCpus: '0', cpusetMems: '0' }))],
      [['cpuset', '--cpuset-cpus']],
    );
    assert.deepEqual([...additionalControllers(controlGroup(RATES))], [['blkio', '--device-write-iops']]);
  });
});

const NODE = {
  pathInContainer: '/dev/x',
  type: 'b',
  major: 8,
  minor: 1,
  number: 0n,
  mode: 0,
  userId: 0,
  groupId: 0,
  permissions: 'r',
} as const;

describe('the device nodes of a container', () => {
  it('are created in one step, or separately with mapped users', () => {
    const node = { ...NODE, mode: 0o20600, number: 259n };
    const nodes = [node, { ...node, pathInContainer: '/dev/y' }];
    const [step, ...none] = planDeviceNodes(nodes, false);
    assert.deepEqual(
      [step?.kind, step?.argv, step?.bytes?.length, none],
      ['devices', ['/dev/x', '/dev/y'], 48, []],
    );
    assert.deepEqual(
      planDeviceNodes(nodes, true).map(({ kind, path, mode, number }) => [kind, path, mode, number]),
      [
        ['device', '/dev/x', 0o20600n, 259n],
        ['device', '/dev/y', 0o20600n, 259n],
      ],
    );
    assert.deepEqual(planDeviceNodes([], false), []);
  });
});

describe('the device rules of a container', () => {
  const request = { id: 'c1', privileged: false } as unknown as ContainerRequest;

  it('include the defaults, its devices and the requested rules', () => {
    const rules = deviceRules(
      { ...request, deviceRules: ['a 10:* rw', 'c 1:3 rwm'] },
      { ...NO_DEVICES, nodes: [NODE] },
    );
    assert.deepEqual(rules?.slice(-3), ['b 8:1 r', 'b 10:* rw', 'c 10:* rw']);
    assert.equal(rules?.length, 14);
    assert.equal(deviceRules({ ...request, privileged: true }, NO_DEVICES), null);
    const many = Array.from({ length: 300 }, (_, minor) => `c 10:${minor} r`);
    assert.throws(
      () => deviceRules({ ...request, deviceRules: many }, NO_DEVICES),
      /too many device rules: 311, the limit is 256/,
    );
  });

  it('split device numbers like the C library', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 2 ** 32 - 1 }),
        fc.integer({ min: 0, max: 2 ** 32 - 1 }),
        (major, minor) => {
          const [high, low] = [BigInt(major), BigInt(minor)];
          // makedev(3) of glibc.
          const device =
            ((high & 0xfffff000n) << 32n) |
            ((high & 0xfffn) << 8n) |
            ((low & 0xffffff00n) << 12n) |
            (low & 0xffn);
          assert.deepEqual(deviceNumbers(device), { major, minor });
        },
      ),
    );
  });
});
