// Every way in which a name of a backup can meet the same name in the swarm that restores it.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Owner, StoreObject } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { isMissing, type Plan } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { newOwner, type Ownership, recordedOwner } from '../../../../manager/rules/owners/records.ts';
import { NOW_MS, nodeImage, viewOf } from '../../api/cluster-samples.ts';
import { MANAGER } from './backed-up-swarm.ts';
import { after, app, bound, host, NEW, OLD, plan, restored, WITH_DEPLOYER } from './old-swarm.ts';

const NAME = 'private';
const IMAGES = {
  old: nodeImage(`sha256:${'1'.repeat(64)}`, `${NAME}:1`),
  other: nodeImage(`sha256:${'2'.repeat(64)}`, `${NAME}:2`),
};
type Content = keyof typeof IMAGES;

const CHOICES = {
  of: ['image', 'volume'] as Owner['of'][],
  saved: [{ stack: 'bill' }, { stack: 'bill', maker: 'deployer' }, { stack: 'core' }, {}] as Ownership[],
  own: [
    ...[{ stack: 'shop' }, { stack: 'shop', maker: 'deployer' }, { stack: 'shop', isUnclaimed: true }],
    ...[{ stack: 'bill' }, {}],
  ] as Ownership[],
  /** What the nodes of the new swarm have under the name. */
  contents: [[], ['old'], ['other'], ['old', 'other']] as Content[][],
  /** Whether the restored service uses the name. */
  isUsed: [false, true],
  stack: ['', 'bill'],
  hasDeployer: [false, true],
};
type Meeting = { readonly [Key in keyof typeof CHOICES]: (typeof CHOICES)[Key][number] };

const MEETINGS = Object.entries(CHOICES).reduce<object[]>(
  (all, [key, values]) => all.flatMap((one) => values.map((value) => ({ ...one, [key]: value }))),
  [{}],
) as Meeting[];

function nodesWith(of: Owner['of'], contents: readonly Content[]): readonly StoreObject[] {
  return (['old', 'other'] as const).map((content) => {
    const has = contents.includes(content);
    const role = content === 'old' && { spec: MANAGER.spec, manager: MANAGER.manager ?? assert.fail() };
    const images = has && of === 'image' ? [IMAGES[content]] : [];
    return host(content, has && of === 'volume' ? [NAME] : [], { ...role, description: { images } });
  });
}

function swarmsOf({ of, saved, own, contents, isUsed, hasDeployer }: Meeting) {
  const container = isUsed && of === 'image' ? { image: `${NAME}:1`, imageId: IMAGES.old.imageId } : {};
  const mounts = isUsed && of === 'volume' ? [NAME] : [];
  const web = app('bill_web', mounts, { container, labels: { [STACK_LABEL]: 'bill' } });
  const records = mounts.map((name) => bound(name, 'old'));
  return {
    old: [...OLD, ...nodesWith(of, ['old']), ...records, web, newOwner(of, NAME, saved, NOW_MS)],
    present: [
      ...(hasDeployer ? WITH_DEPLOYER : NEW),
      ...[...nodesWith(of, contents), newOwner(of, NAME, own, NOW_MS)],
    ],
  };
}

const ACCEPTED = MEETINGS.flatMap((meeting) => {
  const { old, present } = swarmsOf(meeting);
  try {
    return [{ meeting, old, present, result: plan(old, present, { stack: meeting.stack }) }];
  } catch (thrown) {
    const refusals = meeting.hasDeployer ? /already has a volume|belongs to/ : /already has a volume/;
    assert.ok(meeting.isUsed && refusals.test(String(thrown)), `${thrown}: ${JSON.stringify(meeting)}`);
    return [];
  }
});

function holderAfter({ meeting, present, result }: (typeof ACCEPTED)[number]): string | undefined {
  return (recordedOwner(viewOf(...after(present, result)), meeting.of, NAME) ?? assert.fail()).stack;
}

describe('a name that a backup and the swarm both know', () => {
  it('gives the data of the restored stacks to no other stack', () => {
    const cases = ACCEPTED.filter(
      ({ meeting: { isUsed, contents, stack, saved } }) =>
        isUsed || (contents.includes('old') && [saved.stack, ''].includes(stack)),
    );
    assert.ok(cases.length > 300);
    for (const one of cases)
      assert.ok([one.meeting.saved.stack, undefined].includes(holderAfter(one)), JSON.stringify(one.meeting));
  });

  it("gives the swarm's other data to no other stack", () => {
    const cases = ACCEPTED.filter(({ meeting }) => meeting.contents.includes('other'));
    assert.ok(cases.length > 300);
    for (const one of cases)
      assert.ok([one.meeting.own.stack, undefined].includes(holderAfter(one)), JSON.stringify(one.meeting));
  });

  it('keeps its owner when a leader plans again', () => {
    for (const { meeting, old, present, result } of ACCEPTED) {
      const { of, stack, contents, isUsed } = meeting;
      const owners = restored(result, 'owner');
      const early = [...present.filter(({ kind }) => kind !== 'owner' || owners.length === 0), ...owners];
      const copied = isUsed && of === 'image' ? nodesWith(of, [...contents, 'old']) : [];
      const stages: readonly (readonly [readonly StoreObject[], boolean])[] = [
        [early, false],
        [[...early, ...copied], false],
        [[...after(present, result), ...copied].filter(({ kind }) => kind !== 'volume'), true],
      ];
      for (const [stored, hasSettings] of stages) {
        const again: Plan = plan(old, stored, { stack, hasSettings });
        const changed = restored(again, 'owner').filter((owner) => isMissing(viewOf(...stored), owner));
        assert.deepEqual(changed, [], JSON.stringify(meeting));
      }
    }
  });
});
