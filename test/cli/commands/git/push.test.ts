import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parsePushedRefs, planPush, pushUrl } from '../../../../cli/commands/git/core/pushed-refs.ts';

const [NONE, OLD, NEW] = ['0'.repeat(40), 'a'.repeat(40), 'b'.repeat(40)];

describe('the deployed branch of a push', () => {
  const cases: readonly (readonly [lines: readonly string[], deployed: string | undefined, notes: RegExp])[] =
    [
      [[`${OLD} ${NEW} refs/heads/main`], 'refs/heads/main', /^$/],
      [[`${NONE} ${NEW} refs/heads/master`], 'refs/heads/master', /^$/],
      [
        [`${NONE} ${NEW} refs/heads/master`, `${NONE} ${OLD} refs/heads/main`],
        'refs/heads/main',
        /^Stored master without/,
      ],
      [[`${NONE} ${NEW} refs/heads/main/2`], undefined, /^Stored main\/2 without a deploy/],
      [[`${NONE} ${NEW} refs/tags/v1`], undefined, /^Stored v1 without a deploy/],
      [[`${OLD} ${NONE} refs/heads/main`], undefined, /^Deleted main; shop keeps running$/],
      [[`${OLD} ${NONE} refs/heads/test`], undefined, /^Deleted test$/],
      [[], undefined, /^$/],
    ];
  for (const [lines, deployed, notes] of cases) {
    it(`is ${deployed ?? 'none'} for ${lines.map((line) => line.slice(82)).join(' and ') || 'no branch'}`, () => {
      const plan = planPush('shop', parsePushedRefs(`${lines.join('\n')}\n`));
      assert.equal(plan.deployed?.ref, deployed);
      assert.match(plan.notes.join('\n'), notes);
    });
  }
});

describe('the URL for pushes', () => {
  const cases: readonly (readonly [connection: string, url: string])[] = [
    ['', 'ada@10.0.0.1:shop'],
    ['192.0.2.9 50000 192.0.2.1 22', 'ada@192.0.2.1:shop'],
    ['192.0.2.9 50000 192.0.2.1 2222', 'ssh://ada@192.0.2.1:2222/~/shop'],
    ['192.0.2.9 50000 172.31.0.5 22', 'ada@YOUR-SERVER:shop'],
    ['10.0.0.9 50000 172.31.0.5 22', 'ada@172.31.0.5:shop'],
    ['fd00::9 50000 fd00::1 22', 'ada@[fd00::1]:shop'],
    ['fd00::9 50000 fd00::1 2222', 'ssh://ada@[fd00::1]:2222/~/shop'],
  ];
  for (const [connection, url] of cases) {
    it(`is ${url} for the connection "${connection}"`, () => {
      assert.equal(pushUrl('shop', { user: 'ada', connection, nodeAddress: '10.0.0.1' }), url);
    });
  }
});
