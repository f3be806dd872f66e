import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { ContainerRequest } from '../../agent/containers/executor/executor.ts';
import type { ControlGroupSettings } from '../../lib/domain/container-spec.ts';
import { startTestNode } from '../agent/containers/executor/test-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { controlGroup } from '../samples/container.ts';
import { skip } from './version-2.ts';

const MEBIBYTE = 1024 * 1024;
const DISK = '/dev/vda';

describe('limits of a container with control groups of version 2', { skip }, () => {
  const node = duringSuite(startTestNode);

  async function startWith(
    id: string,
    settings: Partial<ControlGroupSettings>,
    more: Partial<ContainerRequest> = {},
  ): Promise<(file: string) => string> {
    const limits = { controlGroup: controlGroup(settings), ...more };
    await node.executor.start(node.request(id, ['sleep', '1000'], limits));
    const folder = node.cgroups(id)[0] ?? assert.fail(`${id} has no group`);
    return (file) => readFileSync(join(folder, file), 'utf8').trim();
  }

  it('are written to the files of its group, in the units of the kernel', async () => {
    const file = await startWith(
      'settings',
      { cpuShares: 512, cpuQuotaUs: 20_000, cpuPeriodUs: 50_000, cpusetCpus: '0', cpusetMems: '0' },
      { memoryBytes: 64 * MEBIBYTE, memoryReservationBytes: 32 * MEBIBYTE },
    );
    assert.equal(file('cpu.weight'), '59');
    assert.equal(file('cpu.max'), '20000 50000');
    assert.equal(file('cpuset.cpus'), '0');
    assert.equal(file('cpuset.mems'), '0');
    assert.equal(file('memory.low'), String(32 * MEBIBYTE));
  });

  it('convert the sum of memory and swap to swap only', async () => {
    const memoryBytes = 64 * MEBIBYTE;
    const swapOf = async (id: string, memorySwapBytes: number) =>
      (await startWith(id, { memorySwapBytes }, { memoryBytes }))('memory.swap.max');
    assert.equal(await swapOf('none', memoryBytes), '0');
    assert.equal(await swapOf('some', memoryBytes + 8 * MEBIBYTE), String(8 * MEBIBYTE));
    assert.equal(await swapOf('any', -1), 'max');
  });

  it('limit the rates of a disk', { skip: existsSync(DISK) ? false : `no ${DISK}` }, async () => {
    const rate = (number: number) => [{ path: DISK, rate: number }];
    const file = await startWith('rates', {
      readBytesPerSecond: rate(1_048_576),
      writeBytesPerSecond: rate(2_097_152),
      readOperationsPerSecond: rate(100),
      writeOperationsPerSecond: rate(200),
    });
    assert.match(file('io.max'), /^\d+:\d+ rbps=1048576 wbps=2097152 riops=100 wiops=200$/);
    const weight = await startWith('weight', { blockWeight: 500 }).catch((error: unknown) => String(error));
    if (typeof weight === 'string')
      assert.match(weight, /does not support the limit: its kernel has no io\./);
  });

  it('are left out if version 2 does not have them', async () => {
    const file = await startWith('swappy', { memorySwappiness: 1, oomKillDisable: true });
    assert.equal(file('pids.current'), '1');
  });

  it('protect the sum of the reserved memory in the parent group', async () => {
    const protectedBytes = () =>
      Number(readFileSync(join('/sys/fs/cgroup', node.cgroupParent, 'memory.low'), 'utf8'));
    const before = protectedBytes();
    await startWith('small', {}, { memoryReservationBytes: 8 * MEBIBYTE });
    await startWith('large', {}, { memoryReservationBytes: 16 * MEBIBYTE });
    assert.equal(protectedBytes() - before, 24 * MEBIBYTE);
    await node.end('large');
    assert.equal(protectedBytes() - before, 8 * MEBIBYTE);
  });

  it('are refused if the machine does not support them', async () => {
    await assert.rejects(startWith('nocpu', { cpusetCpus: '4000' }), /--cpuset-cpus to 4000/);
    assert.deepEqual(node.cgroups('nocpu'), []);
  });
});
