import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { accessOf, withAccess } from '../../../lib/access/accounts.ts';
import type { Cluster, SignOnSpec, TokenOwner } from '../../../lib/domain/objects.ts';
import { withGrant } from '../../../manager/access/core/account-rules.ts';
import {
  checkedSignOn,
  groupsOf,
  MAX_LOGINS,
  nameOf,
  requireVerified,
  withLogin,
  withoutPerson,
  withoutSignOn,
  withSignOn,
} from '../../../manager/access/core/sign-on-rules.ts';
import { mergeClaims } from '../../../platform/openid-provider.ts';
import { refusal } from '../../harness/refusal.ts';
import { clusterSample } from '../../samples/cluster.ts';

const SPEC: SignOnSpec = {
  ...{ issuer: 'https://id.example/realm', clientId: 'skep', clientSecret: '', scopes: [] },
  ...{ groupsClaim: '', dashboardUrl: 'https://Swarm.example:443/', caPem: '' },
};
const USER: TokenOwner = { kind: 'user', name: 'ada', groups: [] };
const PERSON: TokenOwner = { kind: 'sign-on', name: 'sso/ada', groups: ['ops'] };

function swarm(): Cluster {
  const users = [{ name: 'ada', passwordHash: 'hash', createdAtMs: 1 }];
  const right = { role: 'viewer' } as const;
  const withUser = withGrant(
    withAccess(clusterSample(), { users }),
    { grantee: { kind: 'user', name: 'ada' }, right },
    1,
  );
  return withSignOn(withGrant(withUser, { grantee: { kind: 'group', name: 'ops' }, right }, 1), SPEC, 'key');
}

function logIn(
  cluster: Cluster,
  owner: TokenOwner,
  name: string,
  proof = owner === USER ? 'hash' : 'key',
): Cluster {
  return withLogin(cluster, { name, hash: name, createdAtMs: 1, expiresAtMs: 2, owner }, proof);
}

const tokensOf = (cluster: Cluster) => accessOf(cluster).tokens.map(({ name }) => name);

describe('the settings of a sign-on', () => {
  it('get their defaults', () => {
    const { scopes, groupsClaim, dashboardUrl } = checkedSignOn(clusterSample(), SPEC);
    assert.deepEqual(
      [scopes, groupsClaim, dashboardUrl],
      [['openid', 'profile', 'email'], 'groups', 'https://swarm.example'],
    );
  });

  for (const change of [
    { issuer: 'http://id.example' },
    { issuer: 'https://ada:password@id.example' },
    { issuer: 'https://id.example/.well-known/openid-configuration' },
    { issuer: 'https://login.microsoftonline.com/common/v2.0' },
    { issuer: 'https://login.microsoftonline.com/Organizations/v2.0' },
    { dashboardUrl: '' },
    { dashboardUrl: 'https://swarm.example/skep' },
    { clientSecret: 'two\nlines' },
    { scopes: ['"groups"'] },
    { caPem: 'text' },
    { groupsClaim: 'preferred_username' },
    { groupsClaim: 'address.locality' },
  ]) {
    it(`are refused with ${JSON.stringify(change)}`, () =>
      assert.throws(
        () => checkedSignOn(clusterSample(), { ...SPEC, ...change }),
        refusal('INVALID_ARGUMENT'),
      ));
  }

  it('leave nothing behind that earlier releases do not know', () => {
    assert.deepEqual(withoutSignOn(withSignOn(clusterSample(), SPEC, 'key')), clusterSample());
  });
});

describe('a login', () => {
  const both = logIn(logIn(swarm(), USER, 'user'), PERSON, 'person');

  it('of the sign-on outlasts a new secret, but not a new source of groups', () => {
    assert.deepEqual(tokensOf(withSignOn(both, { ...SPEC, clientSecret: 'new' }, 'next')), [
      'user',
      'person',
    ]);
    for (const field of ['issuer', 'clientId', 'groupsClaim']) {
      const changed = withSignOn(both, { ...SPEC, [field]: 'other' }, 'next');
      assert.deepEqual(tokensOf(changed), ['user']);
      assert.throws(() => logIn(changed, PERSON, 'late'), refusal('FAILED_PRECONDITION'));
    }
  });

  it('of a user is not ended with the person of the same name', () => {
    assert.deepEqual(tokensOf(withoutPerson(both, 'ada')), ['user']);
    assert.throws(() => withoutPerson(both, 'grace'), refusal('NOT_FOUND'));
  });

  it('fails if the user has another password by now', () => {
    assert.throws(() => logIn(swarm(), USER, 'late', 'earlier hash'), refusal('FAILED_PRECONDITION'));
  });

  it('ends the oldest of the same person if there are too many', () => {
    const names = Array.from({ length: MAX_LOGINS }, (_, index) => `login-${index}`);
    const full = names.reduce((cluster, name) => logIn(cluster, PERSON, name), both);
    assert.deepEqual(tokensOf(full), ['user', ...names]);
  });
});

describe('the claims of a provider', () => {
  it('have groups as a list, as one text, or below a path', () => {
    const claims = {
      list: ['a', 7, 'b'],
      one: 'a',
      realm: { roles: ['c'] },
      'https://x.example/groups': ['d'],
    };
    const names = ['list', 'one', 'realm.roles', 'https://x.example/groups', 'missing', 'constructor'];
    assert.deepEqual(
      names.map((name) => groupsOf(claims, name)),
      [['a', 'b'], ['a'], ['c'], ['d'], undefined, undefined],
    );
  });

  it('give rights to an address or number only if it is verified', () => {
    for (const claim of ['email', 'phone_number']) {
      const check = (verified: unknown) =>
        requireVerified({ sub: '7', [claim]: 'ada', [`${claim}_verified`]: verified }, claim);
      for (const verified of [true, 'true']) check(verified);
      for (const verified of [false, 'false', undefined])
        assert.throws(() => check(verified), refusal('PERMISSION_DENIED'));
    }
    requireVerified({ sub: '7', groups: ['ops'], email: 'ada', email_verified: false }, 'groups');
  });

  it('give the first name that is one printable word', () => {
    assert.equal(
      nameOf({ preferred_username: 'a\u001b[2J', email: 'ada@example.com', sub: '7' }),
      'sso/ada@example.com',
    );
    assert.throws(() => nameOf({ sub: '' }), refusal('UNAUTHENTICATED'));
  });
});

it('one source of claims does not vouch for the address in the other', () => {
  const verified = { email: 'a', email_verified: true };
  assert.deepEqual(mergeClaims({ email_verified: true }, { email: 'b' }), { email: 'b' });
  assert.deepEqual(mergeClaims({ email: 'b' }, verified), { email: 'b' });
  assert.deepEqual(mergeClaims({ email: 'a' }, verified), verified);
});
