import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  cpuRatio,
  parseMemory,
  parseMemoryTotal,
  parseNetworkBytes,
  parseOomKills,
  parseUsage,
  usageFolders,
} from '../../../agent/standalone/core/usage.ts';

const GIB = 2 ** 30;
const NETWORK = `Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:    2776      32    0    0    0     0          0         0     2776      32    0    0    0     0       0          0
  eth0: 1215645    2751    0    0    0     0          0         0   262144    2400    0    0    0     0       0          0
  eth1:      55       1    0    0    0     0          0         0        6       1    0    0    0     0       0          0
`;
const NO_BYTES = { receivedBytes: 0, sentBytes: 0 };

describe('the resource usage of a container', () => {
  it('is parsed from control groups version 1', () => {
    const usage = parseUsage(
      {
        version: 1,
        cpu: '2534567890\n',
        memory: '10485760\n',
        memoryStat:
          'cache 8192\nrss 4096\ninactive_file 1\nactive_file 2\nhierarchical_memory_limit 67108864\ntotal_cache 4194304\ntotal_inactive_file 4194304\ntotal_active_file 4096\n',
        memoryLimit: '',
        pids: '3\n',
        blocks:
          '254:0 Read 4096\n254:0 Write 8192\n254:0 Sync 0\n254:0 Total 12288\n8:16 Read 1\n8:16 Write 2\nTotal 12291\n',
        network: parseNetworkBytes(NETWORK),
      },
      GIB,
    );
    assert.deepEqual(usage, {
      cpuTimeMs: 2534.56789,
      memoryBytes: 6_291_456,
      memoryLimitBytes: 67_108_864,
      receivedBytes: 1_215_700,
      sentBytes: 262_150,
      readBytes: 4_097,
      writtenBytes: 8_194,
      processes: 3,
    });
  });

  it('is parsed from control groups version 2, with the memory of the node as limit if none is set', () => {
    const usage = parseUsage(
      {
        version: 2,
        cpu: 'usage_usec 1500000\nuser_usec 1000000\nsystem_usec 500000\nnr_periods 0\n',
        memory: '5000\n',
        memoryStat:
          'anon 1000\nfile 4000\ninactive_anon 0\nactive_anon 1000\ninactive_file 3000\nactive_file 1000\n',
        memoryLimit: 'max\n',
        pids: '12\n',
        blocks:
          '8:0 rbytes=90 wbytes=100 rios=2 wios=1 dbytes=0 dios=0\n8:16 rbytes=10 wbytes=1 rios=1 wios=1 dbytes=7 dios=1\n',
        network: NO_BYTES,
      },
      GIB,
    );
    assert.deepEqual(usage, {
      cpuTimeMs: 1_500,
      memoryBytes: 2_000,
      memoryLimitBytes: GIB,
      receivedBytes: 0,
      sentBytes: 0,
      readBytes: 100,
      writtenBytes: 101,
      processes: 12,
    });
  });

  it('is zero if files are missing, and the memory limit is that of the node if none is set', () => {
    const none = {
      version: 1,
      cpu: '',
      memory: '',
      pids: '',
      blocks: '',
      network: NO_BYTES,
    } as const;
    const memoryStat = 'hierarchical_memory_limit 9223372036854771712\n';
    const usage = parseUsage({ ...none, memoryStat, memoryLimit: '' }, GIB);
    const { memoryLimitBytes, ...others } = usage;
    assert.equal(memoryLimitBytes, GIB);
    assert.deepEqual(new Set(Object.values(others)), new Set([0]));
  });

  it('contains the memory statistics of the kernel, and the peak only if the kernel reports it', () => {
    const texts = { version: 2, memory: '5000\n', memoryStat: 'anon 1000\ninactive_file 3000\n' } as const;
    const all = { ...texts, cpu: '', memoryLimit: '', pids: '', blocks: '', network: NO_BYTES };
    const parts = [
      { name: 'anon', value: 1_000 },
      { name: 'inactive_file', value: 3_000 },
    ];
    assert.deepEqual(parseMemory(all, '7000\n'), { usageBytes: 5_000, maxUsageBytes: 7_000, parts });
    assert.deepEqual(parseMemory(all, ''), { usageBytes: 5_000, parts });
  });

  it('contains the traffic of all network interfaces except the loopback', () => {
    assert.deepEqual(parseNetworkBytes(NETWORK), { receivedBytes: 1_215_700, sentBytes: 262_150 });
  });

  it('counts the processes that the kernel killed at the memory limit', () => {
    assert.equal(parseOomKills('oom_kill_disable 0\nunder_oom 0\noom_kill 2\n'), 2);
    assert.equal(parseOomKills('low 0\nhigh 0\nmax 7\noom 3\noom_kill 1\noom_group_kill 0\n'), 1);
  });

  it('gives a processor ratio between two samples, but not for the first one, the same time, or after a restart', () => {
    const before = { sampledAtMs: 1_000, cpuTimeMs: 500 };
    assert.equal(cpuRatio(before, { sampledAtMs: 2_000, cpuTimeMs: 2_000 }), 1.5);
    assert.equal(cpuRatio(undefined, before), undefined);
    assert.equal(cpuRatio(before, { sampledAtMs: 1_000, cpuTimeMs: 600 }), undefined);
    assert.equal(cpuRatio(before, { sampledAtMs: 2_000, cpuTimeMs: 400 }), undefined);
  });

  it('uses the total memory of the node', () => {
    assert.equal(parseMemoryTotal('MemTotal:        4014260 kB\nMemFree:  1 kB\n'), 4_014_260 * 1_024);
  });

  it('is found in the control groups of version 1, of hybrid nodes, and of version 2', () => {
    const first = `35 31 0:32 / /sys/fs/cgroup/memory rw,relatime shared:9 - cgroup cgroup rw,memory
36 31 0:33 / /sys/fs/cgroup/cpu\\040both rw - cgroup cgroup rw,cpu,cpuacct
37 31 0:34 / /sys/fs/cgroup/pids rw - cgroup cgroup rw,pids
41 31 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw
`;
    assert.deepEqual(usageFolders(first, '/skep/a'), {
      version: 1,
      cpu: '/sys/fs/cgroup/cpu both/skep/a',
      memory: '/sys/fs/cgroup/memory/skep/a',
      pids: '/sys/fs/cgroup/pids/skep/a',
    });
    const second = '30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n';
    const folder = '/sys/fs/cgroup/skep/a';
    assert.deepEqual(usageFolders(second, '/skep/a'), {
      version: 2,
      cpu: folder,
      memory: folder,
      pids: folder,
      blocks: folder,
    });
  });
});
