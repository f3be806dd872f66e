import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  decodeNote,
  encodeNote,
  planContainer,
  planExec,
} from '../../../../agent/containers/executor/core/container-plan.ts';
import {
  type NamespaceNote,
  withJoinedNamespaces,
} from '../../../../agent/containers/executor/core/namespace-plan.ts';
import {
  type AccountFiles,
  remapOf,
  rootIdMap,
} from '../../../../agent/containers/executor/core/subordinate-ids.ts';
import {
  checkIdMap,
  MAX_ID_RANGES,
  outsideId,
} from '../../../../agent/containers/executor/core/user-namespace-plan.ts';
import type { ContainerRequest, IdMap } from '../../../../agent/containers/executor/executor.ts';
import type { Step } from '../../../../agent/containers/executor/protocol.ts';
import { containerRequest } from '../../../samples/container.ts';

const idMap: IdMap = {
  users: [{ inside: 0, outside: 100_000, count: 65_536 }],
  groups: [{ inside: 0, outside: 200_000, count: 65_536 }],
};
const base = containerRequest({
  env: ['HOSTNAME=web'],
  binds: [{ source: '/srv', target: '/srv', readOnly: false, propagation: 'rprivate' }],
  files: [{ target: '/etc/hosts', content: 'x' }],
  ulimits: [{ name: 'nofile', soft: 5, hard: 6 }],
});
const host = {
  cgroups: { version: 2, mountPoint: '/sys/fs/cgroup' },
  cgroupParent: '/skep',
  stateFolder: '/state',
} as const;

const NEW = { pid: 0x20000000, ipc: 0x08000000, uts: 0x04000000, net: 0x40000000, mnt: 0x20000 };

function kindsOf(steps: readonly Step[]): readonly string[] {
  return steps.map(({ kind }) => kind);
}

describe('the planned namespaces of a container', () => {
  it('include only private ones', () => {
    const flags = (changes: Partial<ContainerRequest>) =>
      planContainer({ ...base, ...changes }, host).namespaces;
    const all = NEW.pid + NEW.ipc + NEW.uts + NEW.net + NEW.mnt;
    const node = { kind: 'host' } as const;
    const other = { kind: 'container', id: 'other' } as const;
    assert.equal(flags({}), all);
    for (const choice of [node, other]) {
      assert.equal(flags({ pidNamespace: choice }), all - NEW.pid);
      assert.equal(flags({ ipcNamespace: choice }), all - NEW.ipc);
      assert.equal(flags({ network: choice }), all - NEW.net);
    }
    assert.equal(flags({ utsNamespace: node }), all - NEW.uts);
    const joins = planContainer(
      { ...base, network: other, ipcNamespace: node, pidNamespace: other },
      host,
    ).joins;
    assert.deepEqual(joins, { pid: 'other', net: 'other' });
  });

  it('do not change the hostname of the node or settings of another network', () => {
    const uts = planContainer({ ...base, utsNamespace: { kind: 'host' } }, host).steps;
    assert.equal(kindsOf(uts).includes('hostname'), false);
    const joined = planContainer({ ...base, network: { kind: 'container', id: 'other' } }, host).steps;
    assert.equal(
      joined.some(({ path }) => path?.startsWith('/proc/sys/net') === true),
      false,
    );
  });

  it('record what other containers can join', () => {
    const plan = planContainer({ ...base, ipcSharing: 'shareable', idMap }, host);
    const note = decodeNote(encodeNote(plan.note));
    assert.deepEqual(note, plan.note);
    assert.deepEqual([note.ipcShareable, note.usersOf, note.idMap], [true, 'web', idMap]);
    assert.deepEqual(note.files, [{ target: '/etc/hosts', source: '/state/web/files/0' }]);
    assert.equal(planContainer(base, host).note.ipcShareable, false);
  });
});

describe('a container that joins another one', () => {
  const note: NamespaceNote = {
    ipcShareable: true,
    hostname: 'giver',
    files: [{ target: '/etc/hosts', source: '/state/giver/files/0' }],
    usersOf: '',
  };
  const net: ContainerRequest = { ...base, network: { kind: 'container', id: 'giver' } };

  it('has its hostname and files, and the HOSTNAME variable', () => {
    const joined = withJoinedNamespaces(net, new Map([['giver', note]]));
    assert.deepEqual([joined.hostname, joined.env, joined.files], ['giver', ['HOSTNAME=giver'], []]);
    assert.deepEqual(joined.binds[0], {
      source: '/state/giver/files/0',
      target: '/etc/hosts',
      readOnly: false,
      propagation: 'rprivate',
      isManaged: true,
    });
    const chained = planContainer(joined, host).note;
    assert.deepEqual(chained.files, note.files);
  });

  it('uses its user namespace', () => {
    const mapped = { ...note, idMap, usersOf: 'first' };
    assert.equal(withJoinedNamespaces({ ...net, idMap }, new Map([['giver', mapped]])).usersOf, 'first');
    assert.throws(() => withJoinedNamespaces(net, new Map([['giver', mapped]])), /which has mapped users/);
    assert.throws(
      () => withJoinedNamespaces({ ...net, idMap }, new Map([['giver', note]])),
      /uses the node's users/,
    );
  });
});

describe('the plan of a container with mapped users', () => {
  const plain = planContainer(base, host);
  const mapped = planContainer({ ...base, idMap }, host);
  const kinds = kindsOf(mapped.steps);
  const at = (kind: string) => kinds.indexOf(kind);

  it('runs only necessary steps with the privileges of the node, and the others inside', () => {
    assert.equal(mapped.namespaces, NEW.mnt);
    const enter = mapped.steps.find(({ kind }) => kind === 'enterUsers');
    assert.equal(enter?.flags, BigInt(plain.namespaces));
    const order = [
      'userNamespace',
      'treeOpen',
      'propagation',
      'mappedLayers',
      'overlay',
      'deviceTree',
      'rlimit',
      'enterUsers',
    ];
    const places = order.map(at);
    assert.deepEqual(
      places,
      [...places].sort((left, right) => left - right),
    );
    assert.equal(places.includes(-1), false);
    for (const kind of ['unshare', 'mount', 'treePlace', 'mask', 'hostname', 'pivot', 'user', 'exec'])
      assert.ok(at(kind) > at('enterUsers'), kind);
  });

  it('has the same steps as without mapped users, except that devices are bound', () => {
    const counted = (steps: readonly Step[], kind: string) =>
      kindsOf(steps).filter((each) => each === kind).length;
    const devices = counted(plain.steps, 'device');
    assert.equal(counted(mapped.steps, 'device'), 0);
    assert.equal(counted(mapped.steps, 'deviceTree'), devices);
    assert.equal(counted(mapped.steps, 'treePlace'), counted(plain.steps, 'treePlace') + devices);
    for (const kind of [
      'write',
      'mount',
      'mask',
      'readOnly',
      'symlink',
      'treeOpen',
      'rlimit',
      'cgroup',
      'hostWrite',
    ])
      assert.equal(counted(mapped.steps, kind), counted(plain.steps, kind), kind);
    const slots = mapped.steps.flatMap(({ kind, number }) => (kind === 'treePlace' ? [number] : []));
    assert.equal(new Set(slots).size, slots.length);
    const opened = mapped.steps.flatMap(({ kind, number, flags }) =>
      kind === 'treeOpen' ? [number] : kind === 'deviceTree' ? [flags] : [],
    );
    assert.deepEqual([...opened].sort(), [...slots].sort());
  });

  it('gives the writable layer to root of the container, and maps only files of the node', () => {
    const owned = mapped.steps.find(({ path, flags }) => path === '/state/web/upper' && flags === 1n);
    assert.equal(owned?.number, (100_000n << 32n) | 200_000n);
    const opened = mapped.steps.filter(({ kind }) => kind === 'treeOpen');
    const mappedPaths = opened.filter(({ flags = 0n }) => flags === 1n << 40n).map(({ path }) => path);
    assert.equal(opened.length, 2);
    assert.deepEqual(mappedPaths, ['/state/web/files/0']);
  });

  it('sets limits before it joins the user namespace for exec', () => {
    const options = { env: [], workdir: '', user: '' };
    const steps = planExec(mapped.note, ['true'], options, null);
    const entered = kindsOf(steps);
    assert.ok(entered.indexOf('rlimit') < entered.indexOf('joinNamespaces'));
    assert.equal(entered.length, kindsOf(planExec(plain.note, ['true'], options, null)).length);
    const join = steps.find(({ kind }) => kind === 'joinNamespaces');
    assert.deepEqual([join?.flags, join?.number, join?.mode], [1n, 100_000n, 200_000n]);
  });

  it('refuses ID maps that include root of the node, or no root inside', () => {
    const refused = (users: IdMap['users'], reason: RegExp) =>
      assert.throws(() => checkIdMap({ ...idMap, users }), { code: 'INVALID_ARGUMENT', message: reason });
    refused([], /has no root/);
    refused([{ inside: 1, outside: 100_000, count: 10 }], /has no root/);
    refused([{ inside: 0, outside: 0, count: 10 }], /invalid range/);
    refused([{ inside: 0, outside: 4_294_967_290, count: 10 }], /invalid range/);
    refused([{ inside: 0, outside: 1.5, count: 10 }], /invalid range/);
    const many = Array.from({ length: MAX_ID_RANGES + 1 }, (_, index) => ({
      inside: index,
      outside: 9 + index,
      count: 1,
    }));
    refused(many, /too many ranges: 341/);
    checkIdMap({ ...idMap, users: many.slice(0, -1) });
  });

  it('converts an ID back to the one inside', async () => {
    const gaps = fc.array(fc.tuple(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 1, max: 50 })), {
      minLength: 1,
    });
    await fc.assert(
      fc.property(gaps, fc.nat({ max: 200 }), (pairs, id) => {
        let inside = 0;
        let outside = 1_000;
        const ranges = pairs.map(([count, gap]) => {
          const range = { inside, outside, count };
          inside += count;
          outside += count + gap;
          return range;
        });
        const mappedId = outsideId(ranges, id);
        assert.equal(mappedId === undefined, id >= inside);
        if (mappedId === undefined) return;
        const owner = ranges.find((range) => mappedId < range.outside + range.count);
        assert.ok(owner !== undefined && mappedId >= owner.outside);
        assert.equal(mappedId - owner.outside + owner.inside, id);
      }),
    );
  });
});

describe('subordinate IDs', () => {
  const files: AccountFiles = {
    subuid: '# ids\nskepmap:300000:1000\nother:1:5\nskepmap:500000:65536\n',
    subgid: 'skepmap:300000:65536\n900:700000:10\n',
    passwd: 'root:x:0:0::/root:/bin/sh\nskepmap:x:901:901::/:/bin/false\nbare:x:902:902::/:/bin/false\n',
    group: 'root:x:0:\nskepmap:x:901:\nothers:x:900:\n',
  };

  it('are mapped in the order of the file', () => {
    const expected = {
      users: [
        { inside: 0, outside: 300_000, count: 1_000 },
        { inside: 1_000, outside: 500_000, count: 65_536 },
      ],
      groups: [{ inside: 0, outside: 300_000, count: 65_536 }],
    };
    for (const option of ['default', 'skepmap', '901', 'skepmap:skepmap'])
      assert.deepEqual(remapOf(option, files), expected);
    assert.deepEqual(remapOf('skepmap:others', files).groups, [{ inside: 0, outside: 700_000, count: 10 }]);
    checkIdMap(expected);
  });

  it('are refused with a solution if they are missing', () => {
    const refused = (option: string, message: RegExp, help: RegExp, changed: Partial<AccountFiles> = {}) =>
      assert.throws(() => remapOf(option, { ...files, ...changed }), {
        code: 'FAILED_PRECONDITION',
        message,
        help,
      });
    refused('default', /no user skepmap/, /useradd .* skepmap$/, { passwd: '' });
    refused('bare', /--userns-remap: no ID range for bare in \/etc\/subuid/, /bare:100000:65536/);
    refused('skepmap', /--userns-remap: no ID range for skepmap in \/etc\/subgid/, /add a line/, {
      subgid: 'skepmap:x:y\nskepmap:0:9\n',
    });
    refused('skepmap:nobody', /no group nobody/, /^$/);
  });

  it('are those of root if the daemon configures no user', () => {
    assert.equal(rootIdMap(files), undefined);
    const own = { ...files, subuid: 'root:100000:65536\n', subgid: '0:100000:65536\n' };
    const range = [{ inside: 0, outside: 100_000, count: 65_536 }];
    assert.deepEqual(rootIdMap(own), { users: range, groups: range });
  });
});
