import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { type Accounts, growth, growthTable, type HostAccount, RESOURCES, type Resource } from './growth.ts';

const NORMAL = Object.fromEntries(RESOURCES.map((resource) => [resource, 1_000])) as HostAccount;

/** Returns two hosts that use 1000 of each resource, except for the given values. */
function accounts(h1: Partial<HostAccount> = {}, h2: Partial<HostAccount> = {}): Accounts {
  return new Map([
    ['h1', { ...NORMAL, ...h1 }],
    ['h2', { ...NORMAL, ...h2 }],
  ]);
}

describe('growth', () => {
  it('is empty if the hosts use the same amount or less', () => {
    assert.deepEqual(growth(accounts(), accounts()), []);
    assert.deepEqual(growth(accounts(), accounts({ mounts: 1, 'daemon memory': 1 })), []);
  });

  const exact: readonly Resource[] = [
    'keeper descriptors',
    'nft elements',
    'mounts',
    'control groups',
    'links',
  ];
  for (const resource of exact) {
    it(`reports one more of ${resource}, unless another host has one less`, () => {
      const sentence = [`${resource} of all hosts grew from 2000 to 2001`];
      assert.deepEqual(growth(accounts(), accounts({ [resource]: 1_001 })), sentence);
      assert.deepEqual(growth(accounts(), accounts({ [resource]: 1_001 }, { [resource]: 999 })), []);
    });
  }

  const allowed: readonly (readonly [Resource, number, string])[] = [
    ['daemon memory', 1_250 + 16 * 1024, 'h1'],
    ['daemon descriptors', 1_032, 'h1'],
    ['keeper memory', 1_200 + 5 * 1024, 'all hosts'],
    ['files', 1_150, 'all hosts'],
    ['data', 1_200 + 80 * 1024, 'all hosts'],
  ];
  for (const [resource, limit, where] of allowed) {
    it(`reports ${resource} above the allowance`, () => {
      assert.deepEqual(growth(accounts(), accounts({ [resource]: limit })), []);
      const [sentence = ''] = growth(accounts(), accounts({ [resource]: limit + 1 }));
      assert.ok(sentence.startsWith(`${resource} of ${where} grew`), sentence);
    });
  }

  it('reports a host that grows while another one shrinks, for resources that are checked per host', () => {
    const last = accounts({ 'daemon descriptors': 1_100 }, { 'daemon descriptors': 100 });
    assert.deepEqual(growth(accounts(), last), ['daemon descriptors of h1 grew from 1000 to 1100']);
  });

  it('is shown in a table with a line for each resource', () => {
    const lines = growthTable(accounts(), accounts({ links: 1_001 })).split('\n');
    assert.equal(lines.length, RESOURCES.length + 1);
    const links = lines.find((line) => line.startsWith('links')) ?? '';
    assert.match(links, /1000 → 1001 +1000 → 1000 +2000 → 2001$/);
  });
});
