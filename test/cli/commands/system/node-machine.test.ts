import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { withDaemon } from '../../daemon-double.ts';
import { sampleInfo } from '../../sample-objects.ts';

describe('a node on another kind of machine than the client', () => {
  const info = sampleInfo({
    swarmState: 'inactive',
    role: '',
    machine: { architecture: 'riscv64', kernelRelease: '6.1.0', processors: 96, memoryBytes: 2 ** 40 },
    system: { name: 'Ubuntu 24.04', version: '24.04', cgroupVersion: '2' },
  });
  const answers = {
    local: { info: async () => info },
    containers: { list: async () => ({ containers: [] }) },
  };

  it('is described by info and version', () =>
    withDaemon(answers, async ({ run }) => {
      const described = await run(['info', '--format', '{{.NCPU}} {{.MemTotal}} {{.OperatingSystem}}']);
      assert.equal(described.stdout, `96 ${2 ** 40} Ubuntu 24.04\n`);
      assert.equal((await run(['version', '--format', '{{.Server.Arch}}'])).stdout, 'riscv64\n');
    }));

  it('decides which platforms a container can have', () =>
    withDaemon(answers, async ({ run }) => {
      const { stderr } = await run(['create', '--platform', 'linux/amd64', 'web:1']);
      assert.match(stderr, /cannot run --platform linux\/amd64.*this node is linux\/riscv64/s);
    }));
});
