import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { isInside, parseStatus } from '../../playground/boot.ts';
import { joinFiles, parseHierarchies } from '../../playground/cgroup.ts';
import * as names from '../../playground/core/names.ts';
import { hostsFile } from '../../playground/wires.ts';

describe('names in a playground', () => {
  it('number the hosts from one, followed by the client', () => {
    assert.deepEqual(names.hostNames(3), ['h1', 'h2', 'h3', 'client']);
    assert.deepEqual(['h1', 'h128', 'h129', 'h0', 'h01', 'client'].map(names.hostNumber), [
      1,
      128,
      undefined,
      undefined,
      undefined,
      undefined,
    ]);
  });

  it('give each host a unique address', () => {
    const addresses = names.hostNames(names.MAX_HOSTS).map((host) => names.hostAddress(88, host));
    assert.equal(new Set(addresses).size, addresses.length);
    assert.equal(addresses[0], '172.30.88.11');
    assert.equal(addresses.at(-1), '172.30.88.200');
  });

  it('lead to interface names of at most 15 characters', async () => {
    await fc.assert(
      fc.property(fc.stringMatching(/^[a-z0-9]([a-z0-9-]{0,28}[a-z0-9])?$/), (name) => {
        names.requirePlaygroundName(name);
        const { switchName, uplink, uplinkPort, portOf } = names.linkNames(name);
        const links = [switchName, uplink, uplinkPort, ...names.hostNames(names.MAX_HOSTS).map(portOf)];
        assert.equal(new Set(links).size, links.length);
        for (const link of links) assert.ok(link.length <= 15, link);
      }),
    );
  });

  it('are refused if they could refer to another folder', () => {
    for (const name of ['', '..', 'a/b', 'A', '-a', 'a-', 'a'.repeat(31)]) {
      assert.throws(() => names.requirePlaygroundName(name));
    }
  });

  it('are listed in /etc/hosts', () => {
    assert.match(hostsFile({ subnet: 88 }, names.hostNames(1)), /^172\.30\.88\.11 h1$/m);
  });
});

describe('cgroup hierarchies', () => {
  const hybrid = [
    '32 31 0:29 / /sys/fs/cgroup/cpu rw,relatime - cgroup cgroup rw,cpu',
    '34 31 0:31 / /sys/fs/cgroup/cpuset rw,relatime - cgroup cgroup rw,cpuset',
    '41 31 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw',
    '31 23 0:28 / /sys/fs/cgroup rw,relatime - tmpfs tmpfs rw,mode=755',
  ].join('\n');

  it('are found if v1 and v2 are mounted together', () => {
    const found = parseHierarchies(hybrid);
    assert.deepEqual(
      found.map(({ version, pure, hasCpuset }) => [version, pure, hasCpuset]),
      [
        [1, false, false],
        [1, false, true],
        [2, false, false],
      ],
    );
    assert.equal(joinFiles(found, 'a/b')[0], '/sys/fs/cgroup/cpu/a/b/cgroup.procs');
  });

  it('use a leaf group if there is only v2', () => {
    const found = parseHierarchies('30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,nsdelegate');
    assert.deepEqual(joinFiles(found, 'a/b'), ['/sys/fs/cgroup/a/b/init/cgroup.procs']);
  });
});

describe('the init process of a host', () => {
  const status = (state: string, numbers: string) => `Name:\tsh\nState:\t${state}\nNSpid:\t${numbers}\n`;
  const rows: readonly (readonly [text: string, expected: boolean])[] = [
    [status('S (sleeping)', '4711\t1'), true],
    [status('Z (zombie)', '4711\t1'), false],
    [status('S (sleeping)', '4711\t7'), false],
    [status('S (sleeping)', '4711'), false],
    // The first process of a container on the host.
    [status('S (sleeping)', '4711\t9\t1'), false],
    ['', false],
  ];
  for (const [text, expected] of rows) {
    it(`is ${expected ? '' : 'not '}${JSON.stringify(text)}`, () =>
      assert.equal(isInside(parseStatus(text), 1), expected));
  }
});
