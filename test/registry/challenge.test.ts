import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { chooseChallenge, parseChallenges } from '../../registry/core/token-plan.ts';
import { refusalOf } from '../harness/refusal.ts';

describe('WWW-Authenticate', () => {
  it('contains the parameters of a token challenge', () => {
    const header =
      'Bearer realm="https://auth.example/token",service="registry.example",scope="repository:a/b:pull,push"';
    assert.deepEqual(parseChallenges(header), [
      {
        scheme: 'bearer',
        parameters: {
          realm: 'https://auth.example/token',
          service: 'registry.example',
          scope: 'repository:a/b:pull,push',
        },
      },
    ]);
  });

  it('can contain several challenges, with and without parameters', () => {
    const header = 'Negotiate, Basic realm="a, \\"b\\" = c" , charset=UTF-8, NTLM abc==, BEARER Realm = x';
    assert.deepEqual(parseChallenges(header), [
      { scheme: 'negotiate', parameters: {} },
      { scheme: 'basic', parameters: { realm: 'a, "b" = c', charset: 'UTF-8' } },
      { scheme: 'ntlm', parameters: {} },
      { scheme: 'bearer', parameters: { realm: 'x' } },
    ]);
  });

  it('selects token authentication if it is available, and otherwise a password', () => {
    assert.equal(chooseChallenge(parseChallenges('Basic realm=a, Bearer realm=b'))?.scheme, 'bearer');
    assert.equal(chooseChallenge(parseChallenges('Digest realm=a, Basic realm=b'))?.scheme, 'basic');
    assert.equal(chooseChallenge(parseChallenges('Digest realm=a')), null);
  });

  it('uses the first of two parameters with the same name', () => {
    assert.equal(parseChallenges('Bearer realm=a, realm=b')[0]?.parameters.realm, 'a');
  });

  it('is refused if a quotation mark is missing, or if it is too long', () => {
    assert.throws(() => parseChallenges('Basic realm="a'), { code: 'UNAUTHENTICATED' });
    assert.throws(() => parseChallenges(`Basic realm="${'a'.repeat(9000)}"`), { code: 'UNAUTHENTICATED' });
  });

  it('causes no unexpected errors with random content', async () => {
    const word = fc.constantFrom('Basic', 'Bearer', 'realm', '=', '"', '\\', ',', ' ', 'x==', '\t', '(', 'é');
    const text = fc.oneof(
      fc.array(word, { maxLength: 30 }).map((words) => words.join('')),
      fc.string({ unit: 'binary', maxLength: 60 }),
    );
    await fc.assert(
      fc.property(text, (header) => {
        refusalOf(() => parseChallenges(header));
      }),
      { numRuns: 500 },
    );
  });
});
