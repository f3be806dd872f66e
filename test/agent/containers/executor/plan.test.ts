import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  applyCapabilities,
  CAPABILITY_NAMES,
  capabilityMask,
} from '../../../../agent/containers/executor/core/capabilities.ts';
import {
  type CgroupLayout,
  cgroupFolders,
  normalizeCgroupParent,
  planCgroups,
  readCgroupLayout,
} from '../../../../agent/containers/executor/core/cgroup-plan.ts';
import {
  decodeNote,
  encodeNote,
  planContainer,
  planExec,
} from '../../../../agent/containers/executor/core/container-plan.ts';
import { planOverlay } from '../../../../agent/containers/executor/core/mount-plan.ts';
import type { ContainerRequest } from '../../../../agent/containers/executor/executor.ts';
import {
  bytesField,
  decodeFields,
  encodeRequest,
  encodeSteps,
  fieldNumber,
  numberField,
  type Step,
  splitFrames,
  stringField,
} from '../../../../agent/containers/executor/protocol.ts';
import { DEFAULT_CAPABILITIES } from '../../../../lib/containers/default-capabilities.ts';
import { containerRequest } from '../../../samples/container.ts';

const v2: CgroupLayout = { version: 2, mountPoint: '/sys/fs/cgroup' };
const limits = { nanoCpus: 1_500_000_000, memoryBytes: 64 << 20, pids: 100 };

const request = containerRequest({ id: 'web.1.x', capabilities: DEFAULT_CAPABILITIES });
const filter = new Uint8Array(8);
const host = { cgroups: v2, cgroupParent: '/skep', stateFolder: '/state' };

describe('the capabilities of a container', () => {
  it('are the same as in Docker by default', () => {
    assert.equal(applyCapabilities([], []).length, 14);
    assert.equal(capabilityMask(DEFAULT_CAPABILITIES), 0xa80425fbn);
  });

  it('can be added and dropped with or without the prefix CAP_', () => {
    const result = applyCapabilities(['net_admin'], ['CAP_MKNOD', 'net_raw']);
    assert.ok(result.includes('CAP_NET_ADMIN'));
    assert.equal(result.includes('CAP_MKNOD') || result.includes('CAP_NET_RAW'), false);
  });

  it('accept ALL in both options', () => {
    assert.deepEqual(applyCapabilities(['ALL'], []), CAPABILITY_NAMES);
    assert.equal(applyCapabilities(['all'], ['SYS_ADMIN']).length, CAPABILITY_NAMES.length - 1);
    assert.deepEqual(applyCapabilities(['NET_ADMIN'], ['ALL']), ['CAP_NET_ADMIN']);
    assert.deepEqual(applyCapabilities([], ['ALL']), []);
  });

  it('are kept if they are in both options, unless they are exceptions from ALL', () => {
    assert.ok(applyCapabilities(['NET_ADMIN'], ['NET_ADMIN']).includes('CAP_NET_ADMIN'));
    assert.deepEqual(applyCapabilities(['ALL'], ['ALL']), CAPABILITY_NAMES);
    assert.equal(applyCapabilities(['ALL', 'KILL'], ['KILL']).includes('CAP_KILL'), false);
  });

  it('are refused if the kernel does not know them', () => {
    assert.throws(() => applyCapabilities(['CAP_FLY'], []), /unknown capability: CAP_FLY/);
  });
});

describe('the control groups of a host', () => {
  it('use version 1 on a hybrid host, and each hierarchy once', () => {
    const layout = readCgroupLayout(
      [
        '31 23 0:28 / /sys/fs/cgroup rw - tmpfs tmpfs rw',
        '32 31 0:29 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct',
        '33 31 0:30 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory',
        '34 31 0:31 / /sys/fs/cgroup/pids rw shared:3 - cgroup cgroup rw,pids',
        '35 31 0:32 / /sys/fs/cgroup/blkio rw - cgroup cgroup rw,blkio',
        '36 31 0:33 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw',
        '37 99 0:30 / /other/memory rw - cgroup cgroup rw,memory',
      ].join('\n'),
    );
    assert.deepEqual(cgroupFolders(layout, 'skep/a'), [
      '/sys/fs/cgroup/cpu,cpuacct/skep/a',
      '/sys/fs/cgroup/memory/skep/a',
      '/sys/fs/cgroup/pids/skep/a',
    ]);
  });

  it('use version 2 if only that is mounted, and are refused if none is', () => {
    assert.deepEqual(readCgroupLayout('31 23 0:28 / /sys/fs/cg\\040roup rw - cgroup2 cgroup2 rw'), {
      version: 2,
      mountPoint: '/sys/fs/cg roup',
    });
    assert.throws(
      () => readCgroupLayout('1 1 0:1 / / rw - ext4 /dev/sda rw'),
      /not mounted: cpu, memory, pids/,
    );
  });

  it('of version 2 enable controllers and set limits', () => {
    const plan = planCgroups(v2, '/skep/node', 'c1', limits);
    const writes = plan.keeperSteps
      .filter((step) => step.kind === 'hostWrite')
      .map((step) => `${step.path} ${new TextDecoder().decode(step.bytes)}`);
    assert.ok(writes.includes('/sys/fs/cgroup/cgroup.subtree_control +memory'));
    assert.ok(writes.includes('/sys/fs/cgroup/skep/node/cgroup.subtree_control +pids'));
    assert.ok(writes.includes('/sys/fs/cgroup/skep/node/c1/cpu.max 150000 100000'));
    assert.ok(writes.includes(`/sys/fs/cgroup/skep/node/c1/memory.max ${64 << 20}`));
    assert.ok(writes.includes('/sys/fs/cgroup/skep/node/c1/pids.max 100'));
    assert.equal(plan.oomPath, '/sys/fs/cgroup/skep/node/c1/memory.events');
  });

  it('of version 2 have the same device rules as version 1', () => {
    const plan = planCgroups(v2, '/skep', 'c1', limits);
    const kinds = plan.keeperSteps.map((step) => step.kind);
    assert.ok(kinds.indexOf('filterDevices') > kinds.indexOf('cgroup'));
    const { path, bytes = new Uint8Array() } =
      plan.keeperSteps.find((step) => step.kind === 'filterDevices') ?? {};
    assert.equal(path, '/sys/fs/cgroup/skep/c1');
    const numbers = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const rules = Array.from({ length: bytes.byteLength / 16 }, (_, rule) =>
      [0, 4, 8, 12].map((offset) => numbers.getUint32(rule * 16 + offset, true)),
    );
    const any = 0xffff_ffff;
    // c *:* m, b *:* m, c 1:3 rwm and c 136:* rwm.
    for (const rule of [
      [2, 1, any, any],
      [1, 1, any, any],
      [2, 7, 1, 3],
      [2, 7, 136, any],
    ]) {
      assert.ok(
        rules.some((each) => each.join() === rule.join()),
        rule.join(),
      );
    }
    assert.equal(
      rules.filter(([, access]) => access !== 1).every(([type]) => type === 2),
      true,
    );
  });

  it('refuse an invalid parent group', () => {
    for (const parent of ['', '/', '/a/../b', './a'])
      assert.throws(() => normalizeCgroupParent(parent), /cgroup parent/);
  });
});

describe('the plan of a container', () => {
  it('has its steps in a valid order, from control groups to exec', () => {
    const kinds = planContainer(request, host).steps.map((step) => step.kind);
    const order = [
      'cgroup',
      'unshare',
      'propagation',
      'overlay',
      'mask',
      'pivot',
      'bounding',
      'user',
      'capabilities',
      'exec',
    ];
    const positions = order.map((kind) => kinds.indexOf(kind as (typeof kinds)[number]));
    assert.deepEqual(
      positions,
      [...positions].sort((left, right) => left - right),
    );
    assert.ok(positions.every((position) => position >= 0));
    assert.equal(kinds.at(-1), 'exec');
  });

  it('mounts parent folders before their subfolders', () => {
    const bind = (target: string) => ({
      source: '/src',
      target,
      readOnly: false,
      propagation: 'rprivate' as const,
    });
    const plan = planContainer(
      {
        ...request,
        binds: [bind('/a/b/c'), bind('/a')],
        tmpfs: [{ target: '/a/b', readOnly: false, sizeBytes: null, mode: 0o755 }],
      },
      host,
    );
    const targets = plan.steps.filter((step) => step.path?.startsWith('/a')).map((step) => step.path);
    assert.deepEqual(targets, ['/a', '/a/b', '/a/b/c']);
  });

  it('refuses invalid requests', () => {
    const bad = (extra: Partial<ContainerRequest>, message: RegExp): void => {
      assert.throws(() => planContainer({ ...request, ...extra }, host), message);
    };
    const bind = (target: string) => ({
      binds: [{ source: '/src', target, readOnly: false, propagation: 'rprivate' as const }],
    });
    bad({ id: '../up' }, /invalid container id/);
    bad({ id: '' }, /invalid container id/);
    bad({ argv: [] }, /no command/);
    bad({ workdir: 'relative' }, /absolute path/);
    bad({ layers: [] }, /no layers/);
    bad({ layers: ['/a:b'] }, /cannot use the folder \/a:b/);
    bad({ hostname: 'h'.repeat(65) }, /hostname/);
    bad({ capabilities: ['CAP_X'] }, /unknown capability/);
    bad(bind('/'), /\broot\b/);
    bad(bind('/a/../etc'), /\.\./);
    bad(bind('/proc/sys'), /\/proc/);
    bad(bind('x'), /absolute/);
  });

  it('refuses too many layers for one mount, and removes duplicate layers', () => {
    const many = Array.from({ length: 100 }, (_, index) => `/layers/${'f'.repeat(64)}${index}`);
    assert.throws(() => planOverlay(many, '/state/x'), /too many for one overlay mount/);
    const plan = planOverlay(['/l/a', '/l/b', '/l/a'], '/state/x');
    assert.match(plan.mountStep.text ?? '', /^lowerdir=a:b,upperdir=\/state\/x\/upper/);
  });

  it('stores changes in the requested folder, and writes them to disk unless the folder is volatile', () => {
    const planOf = (more: Partial<ContainerRequest>) =>
      planContainer({ ...request, writableFolder: '/kept/x', ...more }, host).steps;
    const options = (steps: readonly Step[]) => steps.find(({ kind }) => kind === 'overlay')?.text ?? '';
    assert.match(options(planOf({})), /upperdir=\/kept\/x\/upper,workdir=\/kept\/x\/work$/);
    assert.match(options(planOf({ writableIsVolatile: true })), /workdir=\/kept\/x\/work,volatile$/);
    const folders = planOf({}).flatMap(({ kind, path }) => (kind === 'hostFolder' ? [path] : []));
    assert.ok(['/kept/x', '/kept/x/upper', '/kept/x/work'].every((path) => folders.includes(path)));
  });

  it('contains notes that a later agent can read', () => {
    const { note } = planContainer(request, host);
    assert.deepEqual(decodeNote(encodeNote(note)), note);
    assert.throws(() => decodeNote(new Uint8Array([1])), /cannot read/);
    assert.throws(() => decodeNote(new TextEncoder().encode('{}')), /incomplete/);
    const confined = planContainer({ ...request, noNewPrivileges: true, seccompProfile: '{}' }, host, filter);
    assert.deepEqual(decodeNote(encodeNote(confined.note)), confined.note);
    const { umask: _, ...old } = note;
    assert.equal(decodeNote(new TextEncoder().encode(JSON.stringify(old))).umask, 0o022);
  });

  it('sets the AppArmor profile through /proc of the node, also for exec', () => {
    const ids = [{ inside: 0, outside: 100_000, count: 65_536 }];
    const idMap = { users: ids, groups: ids };
    const entered = { env: [], workdir: '/', user: '' };
    for (const more of [{}, { idMap }]) {
      const plan = planContainer({ ...request, ...more }, host, null, undefined, { profile: 'strict' });
      const exec = planExec(decodeNote(encodeNote(plan.note)), ['true'], entered, null);
      for (const [steps, entry] of [
        [plan.steps, 'unshare'],
        [exec, 'joinNamespaces'],
      ] as const) {
        const at = steps.findIndex(({ path }) => path === '/proc/self/attr/apparmor/exec');
        assert.equal(new TextDecoder().decode(steps[at]?.bytes), 'exec strict');
        assert.ok(at < steps.findIndex(({ kind }) => kind === entry));
      }
    }
    assert.ok(!planContainer(request, host).steps.some(({ path }) => path?.includes('/attr/')));
  });

  it('loads the seccomp filter before privileges are dropped, or last with no-new-privileges', () => {
    const lastKinds = (more: Partial<ContainerRequest>): string =>
      planContainer({ ...request, ...more }, host, filter)
        .steps.map((step) => step.kind)
        .slice(-8)
        .join(' ');
    assert.equal(lastKinds({}), 'workdir bounding keepRights user umask filterSyscalls capabilities exec');
    assert.equal(
      lastKinds({ noNewPrivileges: true }),
      'workdir bounding user umask capabilities noNewPrivileges filterSyscalls exec',
    );
  });

  it('stores the filter of a custom profile for exec', () => {
    const kept = (seccompProfile?: string): number =>
      planContainer(
        { ...request, ...(seccompProfile === undefined ? {} : { seccompProfile }) },
        host,
        filter,
      ).steps.filter((step) => step.path === '/state/web.1.x/syscall-filter' && step.bytes === filter).length;
    assert.deepEqual([kept(), kept('{}')], [0, 1]);
  });
});

describe('the protocol of the keeper', () => {
  it('parses the fields that it writes', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(65_535), fc.uint8Array())), (list) => {
        const bytes = Buffer.concat(list.map(([tag, value]) => bytesField(tag, value)));
        const fields = decodeFields(bytes).map((field) => [field.tag, [...field.bytes]]);
        assert.deepEqual(
          fields,
          list.map(([tag, value]) => [tag, [...value]]),
        );
      }),
    );
    const max = 2 ** 53 - 1;
    assert.equal(fieldNumber(decodeFields(numberField(5, max)), 5), max);
  });

  it('splits messages for any chunk sizes', () => {
    const frames = Buffer.concat([
      encodeRequest('list', 1, []),
      encodeRequest('signal', 2, [stringField(1, 'x')]),
    ]);
    for (let cut = 0; cut <= frames.length; cut++) {
      const first = splitFrames(frames.subarray(0, cut));
      const second = splitFrames(Buffer.concat([first.rest, frames.subarray(cut)]));
      assert.equal(first.messages.length + second.messages.length, 2);
      assert.equal(second.rest.length, 0);
    }
  });

  it('throws only its own error for invalid data', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        try {
          decodeFields(bytes);
          splitFrames(bytes);
        } catch (error) {
          assert.match(String(error), /the keeper sent/);
        }
      }),
    );
  });

  it('refuses text with a zero byte, and requests that are too long', () => {
    assert.throws(() => stringField(1, 'a\0b'), /NUL/);
    assert.throws(() => encodeSteps([{ kind: 'exec', name: 'x', argv: ['a\0'], env: [] }]), /NUL/);
    assert.throws(() => encodeRequest('list', 1, [new Uint8Array(2 << 20)]), /the limit is 1048576/);
  });
});
