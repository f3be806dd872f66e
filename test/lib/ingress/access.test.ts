import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseUser } from '../../../lib/ingress/access.ts';
import { ownRoutes } from '../../../lib/ingress/own-routes.ts';

const bcrypt = (cost: string) => `$2y$${cost}$${'a'.repeat(53)}`;
const sha512 = (rounds: number) => `$6$rounds=${rounds}$salt$${'a'.repeat(86)}`;
const yescrypt = (parameters: string) => `$y$${parameters}$salt$${'a'.repeat(43)}`;
const scrypt = (parameters: string) => `$7$${parameters}salt$${'a'.repeat(43)}`;

describe('the hash of a password', () => {
  it('is accepted with the usual costs', () => {
    for (const hash of [
      bcrypt('05'),
      bcrypt('13'),
      sha512(656_000),
      yescrypt('j9T'),
      yescrypt('jCT'),
      scrypt('CU..../....'),
    ])
      assert.equal(parseUser(`ann:${hash}`).passwordHash, hash);
  });

  it('is refused if its check would stop HAProxy', () => {
    for (const hash of [
      bcrypt('14'),
      bcrypt('31'),
      sha512(999_999_999),
      yescrypt('jFT'),
      scrypt('zU..../....'),
    ])
      assert.throws(() => parseUser(`ann:${hash}`), /would hold up all sites; use a lower cost/);
  });

  it('costs only its own site if it is already stored, or one of too many', () => {
    const refusal = (count: number, cost: string) => {
      const users = Array.from({ length: count }, (_, index) => ({
        name: `u${index}`,
        passwordHash: bcrypt(cost),
      }));
      return ownRoutes('web', { routes: [{ host: 'a.test', path: '', port: 80 }], redirects: [], users })[0]
        ?.refusal;
    };
    assert.match(refusal(1, '17') ?? '', /domain user "u0"/);
    assert.match(refusal(100, '12') ?? '', /loading their 100 hashes/);
    assert.equal(refusal(100, '10'), undefined);
  });
});
