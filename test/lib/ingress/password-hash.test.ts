import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { isPasswordHash, parseUser } from '../../../lib/ingress/access.ts';
import { hashPassword } from '../../../lib/ingress/password-hash.ts';
import { refusal } from '../../harness/refusal.ts';

/** Returns the hash by crypt(3), which HAProxy uses, with the settings of another hash. */
function crypt(password: string, hash: string): string {
  return execFileSync('perl', ['-e', 'print crypt($ARGV[0], $ARGV[1])', password, hash], {
    encoding: 'utf8',
  });
}

describe('the hash of a password', () => {
  it('is equal to that of crypt(3)', () => {
    for (const length of [1, 2, 7, 31, 32, 33, 64, 65, 200]) {
      const password = 'pässwörter '.repeat(20).slice(0, length);
      const hash = hashPassword(`shop/${length}`, password);
      assert.ok(isPasswordHash(hash), hash);
      assert.equal(crypt(password, hash), hash);
    }
  });

  it('is the same for each call, and differs between services and users', () => {
    const hashes = ['shop/a', 'shop/b', 'blog/a', 'shop/a'].map((owner) => hashPassword(owner, 'secret'));
    assert.equal(new Set(hashes).size, 3);
  });
});

describe('a user with a password hash', () => {
  const bcrypt = `$2y$05$${'a'.repeat(53)}`;
  const apache = ['$apr1$Fgklv/..$XBCd6vhLd.QuXVXPkb5tR1', '{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g='];
  for (const passwordHash of [bcrypt, ...apache]) {
    it(`is accepted as ${passwordHash.slice(0, 6)}`, () => {
      assert.deepEqual(parseUser(`ann:${passwordHash}`), { name: 'ann', passwordHash });
    });
  }

  for (const [text, reason] of [
    ['ann:$apr1$x$short', /"ann": the password is not a hash/],
    ['ann:{SHA}short', /not a hash of htpasswd/],
    ['ann:secret', /not a hash of htpasswd/],
    ['ann:$2y$05$short', /not a hash of htpasswd/],
    ['ann', /the name or the password is missing/],
    [':secret', /the name or the password is missing/],
  ] as const) {
    it(`is refused as "${text.slice(0, 20)}"`, () => {
      assert.throws(() => parseUser(text), refusal('INVALID_ARGUMENT', reason));
    });
  }
});
