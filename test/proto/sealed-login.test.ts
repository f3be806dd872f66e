import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { createRootAuthority } from '../../manager/ca/root-authority.ts';
import { systemRandom } from '../../platform/system-clock.ts';
import { openLogin, sealLogin } from '../../proto/sealed-login.ts';
import { certifyNode } from '../samples/node-certificate.ts';

const LOGIN = {
  server: 'registry.example:5000',
  username: 'bee',
  password: 'päss\nword',
  identityToken: 'a token',
};
const NOW_MS = Date.UTC(2026, 10, 21);

async function makeNode(): Promise<{ certificateDer: Uint8Array; keyPem: string }> {
  const authority = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
  const node = { clusterId: 'c', nodeId: 'n', role: 'worker', nowMs: NOW_MS } as const;
  const { certificatePem, keyPem } = await certifyNode(authority, node);
  const base64 = certificatePem.replace(/-----[^-]+-----|\s/g, '');
  return { certificateDer: Buffer.from(base64, 'base64'), keyPem };
}

describe('a registry login that is encrypted for a node', () => {
  let own: Awaited<ReturnType<typeof makeNode>>;
  let other: Awaited<ReturnType<typeof makeNode>>;
  before(async () => {
    own = await makeNode();
    other = await makeNode();
  });
  const unreadable = { code: 'DATA_LOSS', message: /cannot decrypt .* with the key of this node/ };

  it('can only be decrypted by that node, and contains no readable text', () => {
    const sealed = sealLogin(LOGIN, 't1', own.certificateDer);
    assert.deepEqual(openLogin(sealed, 't1', own.keyPem), LOGIN);
    const text = Buffer.concat([sealed.ephemeralKey, sealed.nonce, sealed.ciphertext]).toString('latin1');
    for (const part of ['bee', 'word', 'token', 'registry']) assert.equal(text.includes(part), false);
    assert.throws(() => openLogin(sealed, 't1', other.keyPem), unreadable);
  });

  it('is only valid for its task', () => {
    const sealed = sealLogin(LOGIN, 't1', own.certificateDer);
    assert.throws(() => openLogin(sealed, 't2', own.keyPem), unreadable);
  });

  it('is different each time', () => {
    const [first, second] = [0, 1].map(() => sealLogin(LOGIN, 't1', own.certificateDer));
    assert.notDeepEqual(first?.ephemeralKey, second?.ephemeralKey);
    assert.notDeepEqual(first?.ciphertext, second?.ciphertext);
  });

  it('is refused after any change of a bit, or if it is truncated', () => {
    const sealed = sealLogin(LOGIN, 't1', own.certificateDer);
    for (const part of ['ephemeralKey', 'nonce', 'ciphertext'] as const) {
      const whole = sealed[part];
      for (const at of [0, 1, Math.floor(whole.byteLength / 2), whole.byteLength - 1]) {
        const flipped = Uint8Array.from(whole);
        flipped[at] = (flipped[at] ?? 0) ^ 1;
        const changed = { ...sealed, [part]: flipped };
        assert.throws(() => openLogin(changed, 't1', own.keyPem), unreadable, `${part} ${at}`);
      }
      for (const length of [0, 1, whole.byteLength - 1]) {
        const cut = { ...sealed, [part]: whole.subarray(0, length) };
        assert.throws(() => openLogin(cut, 't1', own.keyPem), unreadable, `${part} of ${length}`);
      }
    }
  });
});
