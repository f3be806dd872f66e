import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ActiveMember, requireManager } from '../../../daemon/cluster/membership-context.ts';
import type { SkepError } from '../../../lib/errors.ts';

const MANAGERS = [{ nodeId: 'm1', address: '192.0.2.1:2377' }];

/** Returns a node of a cluster whose manager is not running. */
function member(role: 'worker' | 'manager', managerFailure = ''): ActiveMember {
  const state = { role, managers: MANAGERS } as Partial<ActiveMember['state']>;
  return { manager: null, managerFailure, state } as Partial<ActiveMember> as ActiveMember;
}

describe('a request for the manager of a node without one', () => {
  it('fails with the reason and a suggestion', () => {
    const cases = [
      [{ active: null, isLocked: false }, 'FAILED_PRECONDITION', /not part of a swarm.*swarm init/],
      [{ active: null, isLocked: true }, 'FAILED_PRECONDITION', /locked.*swarm unlock/],
      [{ active: member('worker'), isLocked: false }, 'FAILED_PRECONDITION', /a worker.*192\.0\.2\.1:2377/],
      [
        { active: member('manager'), isLocked: false },
        'UNAVAILABLE',
        /still joining the other managers.*another manager/,
      ],
      [{ active: member('manager', 'the disk is full'), isLocked: false }, 'UNAVAILABLE', /the disk is full/],
    ] as const;
    for (const [node, code, words] of cases) {
      const isExpected = ({ code: given, message, help }: SkepError) =>
        given === code && words.test(`${message} ${help}`);
      assert.throws(() => requireManager(node), isExpected, String(words));
    }
  });
});
