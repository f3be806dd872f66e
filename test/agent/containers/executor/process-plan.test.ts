import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type ContainerMetadata,
  decodeNote,
  encodeNote,
  planExec,
} from '../../../../agent/containers/executor/core/container-plan.ts';
import { planSysctls, planUlimits } from '../../../../agent/containers/executor/core/process-plan.ts';
import { ULIMIT_RESOURCES } from '../../../../lib/containers/ulimit.ts';
import { SkepError } from '../../../../lib/errors.ts';

const note: ContainerMetadata = {
  capabilities: ['CAP_KILL'],
  joinPaths: ['/cg/tasks'],
  groups: ['wax', '5'],
  ulimits: [{ name: 'nofile', soft: 5, hard: -1 }],
  oomScoreAdj: -3,
  umask: 0o022,
  syscallFilter: 'none',
  noNewPrivileges: false,
  ipcShareable: false,
  hostname: '',
  files: [],
  usersOf: '',
};
const programOptions = { env: [], workdir: '/', user: '' };

describe('the planned process options of a container', () => {
  it('encode limits for the kernel', async () => {
    const limit = fc.oneof(fc.constant(-1), fc.nat({ max: Number.MAX_SAFE_INTEGER }));
    await fc.assert(
      fc.property(fc.constantFrom(...ULIMIT_RESOURCES.keys()), limit, limit, (name, soft, hard) => {
        const [step] = planUlimits([{ name, soft, hard }]);
        const bytes = step?.bytes ?? new Uint8Array();
        const view = new DataView(bytes.buffer);
        const read = (at: number) => BigInt.asIntN(64, view.getBigUint64(at, true));
        assert.deepEqual([read(0), read(8)], [BigInt(soft), BigInt(hard)]);
        assert.equal(bytes.length, 16);
        assert.equal(step?.number, BigInt(ULIMIT_RESOURCES.get(name) ?? -1));
      }),
    );
    assert.throws(() => planUlimits([{ name: 'as', soft: 1, hard: 1 }]), SkepError);
  });

  it('convert sysctl names to paths in /proc/sys', () => {
    const [step] = planSysctls({ 'net.ipv4.conf.all.rp_filter': '2' });
    assert.equal(step?.path, 'net/ipv4/conf/all/rp_filter');
    assert.equal(new TextDecoder().decode(step?.bytes), '2');
  });

  it('set the OOM score before the container is joined, and limits before privileges are dropped', () => {
    const kinds = planExec(note, ['true'], programOptions, null).map(({ kind, path }) => path ?? kind);
    const order = ['/proc/self/oom_score_adj', 'joinNamespaces', 'rlimit', 'bounding', 'user'];
    assert.deepEqual(
      kinds.filter((kind) => order.includes(kind)),
      order,
    );
  });

  it('are stored for exec', () => {
    assert.deepEqual(decodeNote(encodeNote(note)), note);
    const user = planExec(note, ['true'], programOptions, null).find(({ kind }) => kind === 'user');
    assert.deepEqual(user?.argv, ['wax', '5']);
  });
});
