import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createDashboardUsers, matchesPasswordHash } from '../../../manager/ca/dashboard-users.ts';
import { formatOfObjects } from '../../../manager/store/core/indexes.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { SECOND_FORMAT } from '../../../proto/log-format.ts';
import { refusal } from '../../harness/refusal.ts';
import {
  clusterObject,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
} from '../dispatcher/cluster-fixture.ts';

const ADA = { name: 'ada', role: 'operator', password: 'correct horse' } as const;

async function openUsers(logFormat = SECOND_FORMAT) {
  const store = createTestStore(() => 7);
  const description = { ...descriptionOf('m'), logFormat };
  const spec = { role: 'manager', availability: 'active', labels: {} } as const;
  await put(store, clusterObject(), nodeObject('m', { spec, description }));
  const users = createDashboardUsers({
    ...{ store, nowMs: () => 7, random: systemRandom, log: () => undefined },
  });
  return { store, users };
}

describe('dashboard users', () => {
  it('can be added, listed without their passwords, and removed', async () => {
    const { store, users } = await openUsers();
    assert.deepEqual(await users.listDashboardUsers(), { users: [], authorityPem: '' });
    const shown = { name: 'ada', role: 'operator', createdAtMs: 7 };
    assert.deepEqual(await users.addDashboardUser(ADA), shown);
    assert.equal(formatOfObjects(store.view()), SECOND_FORMAT);
    const [kept] = store.view().cluster?.dashboardAccess?.users ?? [];
    assert.ok(await matchesPasswordHash(ADA.password, kept?.passwordHash ?? ''));
    assert.ok(!(await matchesPasswordHash('correct house', kept?.passwordHash ?? '')));
    const listed = await users.listDashboardUsers();
    assert.deepEqual(listed.users, [shown]);
    assert.match(listed.authorityPem, /^-----BEGIN CERTIFICATE/);
    await assert.rejects(users.addDashboardUser(ADA), refusal('ALREADY_EXISTS'));
    await users.removeDashboardUser({ reference: 'ada' });
    await assert.rejects(users.removeDashboardUser({ reference: 'ada' }), refusal('NOT_FOUND'));
    assert.deepEqual((await users.listDashboardUsers()).users, []);
  });

  const refused: readonly [string, object, RegExp][] = [
    ['a name with markup', { name: '<b>' }, /invalid name/],
    ['no name', { name: '' }, /invalid name/],
    ['another role', { role: 'admin' }, /unknown role "admin"/],
    ['a short password', { password: 'horse' }, /has 5 characters/],
  ];
  for (const [what, change, message] of refused) {
    it(`are refused with ${what}`, async () => {
      const { store, users } = await openUsers();
      await assert.rejects(
        users.addDashboardUser({ ...ADA, ...change }),
        refusal('INVALID_ARGUMENT', message),
      );
      assert.equal(store.view().cluster?.dashboardAccess, undefined);
    });
  }

  it('are refused until every manager supports them', async () => {
    const { users } = await openUsers(0);
    await assert.rejects(users.addDashboardUser(ADA), refusal('FAILED_PRECONDITION', /earlier version/));
  });
});
