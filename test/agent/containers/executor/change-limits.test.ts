import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { planLimitChange } from '../../../../agent/containers/executor/change-plan.ts';
import {
  type CgroupLayout,
  readCgroupLayout,
} from '../../../../agent/containers/executor/core/cgroup-plan.ts';
import type { CgroupLimits } from '../../../../agent/containers/executor/executor.ts';
import type { ControlGroupSettings } from '../../../../lib/domain/container-spec.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { controlGroup } from '../../../samples/container.ts';
import { sh, skipReason, startTestNode } from './test-node.ts';

const MEBIBYTE = 1024 * 1024;
const UNLIMITED: CgroupLimits = { nanoCpus: null, memoryBytes: null, pids: null };

function limits(some: Partial<CgroupLimits>, settings: Partial<ControlGroupSettings> = {}): CgroupLimits {
  return { ...UNLIMITED, ...some, controlGroup: controlGroup(settings) };
}

const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
const notVersion1 = layout.version === 1 ? false : 'control groups are of version 2';

describe('the limits of a running container', { skip: skipReason || notVersion1 }, () => {
  const node = duringSuite(startTestNode);
  const read = (id: string, file: string) => {
    const folder = node.cgroups(id).find((path) => existsSync(join(path, file)));
    return folder === undefined ? undefined : readFileSync(join(folder, file), 'utf8').trim();
  };
  const start = (id: string, command = 'sleep 1000') => node.executor.start(node.request(id, sh(command)));

  it('can be increased, decreased and removed while it runs', async () => {
    const { pid } = await start('memory');
    const steps = [
      limits({ memoryBytes: 64 * MEBIBYTE, nanoCpus: 5e8, pids: 50 }, { cpuShares: 512 }),
      limits({ memoryBytes: 512 * MEBIBYTE }),
      limits({ memoryBytes: 32 * MEBIBYTE }),
    ];
    let before = UNLIMITED;
    const values: unknown[] = [];
    for (const after of steps) {
      await node.executor.limit('memory', { before, after });
      before = after;
      const files = ['memory.limit_in_bytes', 'memory.memsw.limit_in_bytes', 'pids.max', 'cpu.cfs_quota_us'];
      values.push([...files, 'cpu.shares'].map((file) => read('memory', file)));
    }
    assert.deepEqual(values, [
      [String(64 * MEBIBYTE), String(128 * MEBIBYTE), '50', '50000', '512'],
      [String(512 * MEBIBYTE), String(1024 * MEBIBYTE), 'max', '-1', '1024'],
      [String(32 * MEBIBYTE), String(64 * MEBIBYTE), 'max', '-1', '1024'],
    ]);
    const [state] = (await node.executor.list()).filter(({ id }) => id === 'memory');
    assert.deepEqual([state?.pid, state?.exit], [pid, null]);
  });

  it('apply to all current and later processes, also for a controller that it did not use before', async () => {
    await start('processors', 'sleep 1000 & sleep 1000');
    assert.equal(read('processors', 'cpuset.cpus'), undefined);
    await node.executor.limit('processors', { before: UNLIMITED, after: limits({}, { cpusetCpus: '0' }) });
    const setting = { env: ['PATH=/bin'], workdir: '/', user: '', timeoutMs: 30_000 };
    const command = sh('grep -h Cpus_allowed_list /proc/[0-9]*/status | sort -u');
    for (const executor of [node.executor, await node.connect()]) {
      const { output } = await executor.exec('processors', command, setting);
      assert.equal(output, 'Cpus_allowed_list:\t0\n');
      if (executor !== node.executor) executor.close();
    }
    await node.end('processors');
    assert.deepEqual(node.cgroups('processors'), []);
  });

  it('do not change if the kernel refuses one of them, which is reported', async () => {
    await start('refused');
    const before = limits({ memoryBytes: 64 * MEBIBYTE });
    await node.executor.limit('refused', { before: UNLIMITED, after: before });
    const after = limits({ memoryBytes: 128 * MEBIBYTE }, { cpusetCpus: '4000' });
    await assert.rejects(node.executor.limit('refused', { before, after }), {
      code: 'FAILED_PRECONDITION',
      message: 'cannot set --cpuset-cpus to 4000 on this node: the kernel refuses the value',
    });
    assert.equal(read('refused', 'memory.limit_in_bytes'), String(64 * MEBIBYTE));
    assert.equal(read('refused', 'cpuset.cpus'), undefined);
  });
});

describe('a limit change in control groups version 2', () => {
  const version2: CgroupLayout = { version: 2, mountPoint: '/cg' };
  const joinPaths = ['/cg/skep/c1/cgroup.procs'];
  const writesOf = (before: CgroupLimits, after: CgroupLimits) =>
    planLimitChange(version2, joinPaths, { before, after }, new Map()).writes.map(
      ({ path, value }) => `${path.replace('/cg/', '')} ${value}`,
    );

  it('writes only changed limits, and resets removed ones to the default', () => {
    const before = limits({ memoryBytes: 1_000, pids: 10 }, { cpuShares: 512 });
    assert.deepEqual(writesOf(before, limits({ memoryBytes: 2_000, pids: 10 })), [
      'skep/c1/cpu.weight 100',
      'skep/c1/memory.max 2000',
      'skep/c1/memory.swap.max 2000',
    ]);
    assert.deepEqual(writesOf(before, before), []);
  });

  it('enables the controller in the parent groups first', () => {
    assert.deepEqual(writesOf(UNLIMITED, limits({}, { cpusetCpus: '1' })), [
      'cgroup.subtree_control +cpuset',
      'skep/cgroup.subtree_control +cpuset',
      'skep/c1/cpuset.cpus 1',
    ]);
  });
});
