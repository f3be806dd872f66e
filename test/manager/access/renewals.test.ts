import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { describeExpiry } from '../../../cli/commands/access/rights.ts';
import { accessOf, usersOf, withAccess } from '../../../lib/access/accounts.ts';
import type { Token } from '../../../lib/domain/objects.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import { changeAccounts } from '../../../manager/access/change-accounts.ts';
import { callerOfAccount } from '../../../manager/access/core/callers.ts';
import { findToken } from '../../../manager/access/tokens.ts';
import { matchesPasswordHash } from '../../../manager/ca/dashboard-users.ts';
import type { Store } from '../../../manager/store/store.ts';
import { openTwoStacks } from './two-stacks.ts';

const tokenIn = (store: Store, output: string) =>
  findToken(store.view(), output.split('\n')[0] ?? '', Date.now());
const callerOf = (store: Store, { name, createdAtMs }: Token) =>
  callerOfAccount(store.view(), { kind: 'token', name, createdAtMs, groups: [] }, 'm1', Date.now());

describe('a new token', () => {
  it('keeps the grants, ends the old one, and lasts longer only by an admin', async () => {
    const { admin, must, skep, store } = await openTwoStacks();
    await admin('token create other --role admin');
    const created = await admin('token create ci --role deployer --stack shop');
    const old = tokenIn(store, created);
    const caller = callerOf(store, old);
    for (const line of ['other', 'ci --ttl never', 'ci --ttl 91d'])
      assert.match((await skep(caller, `token rotate ${line}`)).output, /needs the role admin/);
    const next = tokenIn(store, await must(caller, 'token rotate ci'));
    assert.equal(next.expiresAtMs, old.expiresAtMs);
    assert.match(await must(callerOf(store, next), 'whoami'), /^token ci: deployer of stack shop;/);
    assert.throws(() => tokenIn(store, created), { code: 'UNAUTHENTICATED' });
    assert.match((await skep(caller, 'token rotate ci')).output, /was removed/);
    assert.equal(tokenIn(store, await admin('token rotate ci --ttl never')).expiresAtMs, undefined);
  });

  for (const [ttl, days] of [
    ['90d', 90],
    ['never', undefined],
  ] as const)
    it(`gets the lifetime ${ttl} again from an admin, after it has replaced itself`, async () => {
      const { admin, must, store } = await openTwoStacks();
      let token = tokenIn(store, await admin(`token create ci --role deployer --stack shop --ttl ${ttl}`));
      for (const line of ['token rotate ci --ttl 2d', 'token rotate ci'])
        token = tokenIn(store, await must(callerOf(store, token), line));
      const { createdAtMs, expiresAtMs } = tokenIn(store, await admin('token rotate ci'));
      assert.equal(expiresAtMs && Math.round((expiresAtMs - createdAtMs) / DAY_MS), days);
    });

  it('has the same time left a moment later', () => {
    assert.equal(describeExpiry(90 * DAY_MS, 60_000), describeExpiry(90 * DAY_MS, 0));
  });
});

async function openWithUser() {
  const swarm = await openTwoStacks();
  const { admin, store } = swarm;
  await admin('user add dev --role deployer --stack shop', 'the first one');
  await admin('grant add group:staff viewer');
  const logins = (['user', 'user', 'sign-on'] as const).map((kind, index) => ({
    ...{ name: `login-${index}`, hash: '', createdAtMs: 1 },
    owner: { kind, name: 'dev', groups: ['staff'] },
  }));
  await changeAccounts(store, (cluster) => withAccess(cluster, { tokens: logins }));
  return {
    ...swarm,
    user: callerOf(store, logins[0] as Token),
    namesake: callerOf(store, logins[2] as Token),
    logins: () => accessOf(store.view().cluster).tokens.map(({ name }) => name),
    isPassword: (text: string) =>
      matchesPasswordHash(text, usersOf(store.view().cluster)[0]?.passwordHash ?? ''),
  };
}

describe('a new password', () => {
  it('ends the other logins of its user', async () => {
    const { must, user, logins, isPassword } = await openWithUser();
    await must(user, 'user password dev', 'the first one\r\nthe second one\r\n');
    assert.deepEqual([logins(), await isPassword('the second one')], [['login-0', 'login-2'], true]);
    assert.match(await must(user, 'whoami'), /deployer of stack shop/);
  });

  it('needs the user with the current one, or an admin', async () => {
    const { skep, admin, user, namesake, logins, isPassword } = await openWithUser();
    assert.match(
      (await skep(namesake, 'user password dev', 'the first one\nthe second one')).output,
      /role admin/,
    );
    assert.match((await skep(user, 'user password dev', 'a guess\nthe second one')).output, /is wrong/);
    await admin('user password dev', 'the third one');
    assert.deepEqual([logins(), await isPassword('the third one')], [['login-2'], true]);
  });
});
