import assert from 'node:assert/strict';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import { createRootAuthority, signerOf } from '../../../manager/ca/root-authority.ts';
import { readCustomRoot } from '../../../manager/ca/rotate-root.ts';
import {
  BasicConstraintsExtension,
  exportPrivateKey,
  SubjectKeyIdentifierExtension,
  X509CertificateGenerator,
} from '../../../manager/ca/x509.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { refusal } from '../../harness/refusal.ts';
import { certifyNode } from '../../samples/node-certificate.ts';

const DAY_MS = 24 * 3_600_000;
const NOW_MS = Date.UTC(2026, 10, 21);
const EXPIRY_MS = 90 * DAY_MS;
const NODE = { clusterId: 'c', nodeId: 'n', role: 'worker', nowMs: NOW_MS } as const;

interface RootOptions {
  readonly curve?: string;
  readonly isAuthority?: boolean;
  readonly beginsAtMs?: number;
  readonly endsAtMs?: number;
  readonly keyIdentifier?: string;
}

/** Returns a root certificate that was created by another tool. */
async function makeRoot(options: RootOptions = {}) {
  const algorithm = { name: 'ECDSA', namedCurve: options.curve ?? 'P-256' };
  const keys = await crypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ CN: ['the company'] }],
    keys,
    serialNumber: '01',
    notBefore: new Date(options.beginsAtMs ?? NOW_MS - DAY_MS),
    notAfter: new Date(options.endsAtMs ?? NOW_MS + 3_650 * DAY_MS),
    signingAlgorithm: { name: 'ECDSA', hash: 'SHA-256' },
    extensions: [
      new BasicConstraintsExtension(options.isAuthority ?? true, undefined, true),
      new SubjectKeyIdentifierExtension(options.keyIdentifier ?? 'abcdef'),
    ],
  });
  return { certificatePem: certificate.toString('pem'), keyPem: exportPrivateKey(keys.privateKey) };
}

const read = (given: { readonly certificatePem: string; readonly keyPem: string }) =>
  readCustomRoot(given, NOW_MS, EXPIRY_MS);

describe('a custom root certificate', () => {
  it('signs valid certificates, regardless of its key identifier and the format of its key', async () => {
    const { certificatePem, keyPem } = await makeRoot();
    const sec1 = createPrivateKey(keyPem).export({ type: 'sec1', format: 'pem' }).toString();
    const authority = read({ certificatePem: `some words before\n${certificatePem}`, keyPem: sec1 });
    const signed = await certifyNode(authority, NODE);
    const certificate = new X509Certificate(signed.certificatePem);
    assert.equal(signerOf(certificate, authority.certificatePem), authority.certificatePem);
  });

  it('is refused with the reason if it is invalid or cannot sign', async () => {
    const root = await makeRoot();
    const other = await makeRoot();
    const rows: readonly (readonly [given: { certificatePem: string; keyPem: string }, why: RegExp])[] = [
      [{ ...root, certificatePem: 'hello' }, /--ca-cert: the file contains no certificate/],
      [
        { ...root, certificatePem: `${root.certificatePem}\n${other.certificatePem}` },
        /contains 2 certificates/,
      ],
      [{ ...root, keyPem: 'hello' }, /--ca-key: the file contains no private key/],
      [{ ...root, keyPem: '-----BEGIN ENCRYPTED PRIVATE KEY-----' }, /--ca-key: encrypted keys/],
      [{ ...root, keyPem: other.keyPem }, /--ca-key: the key does not match the certificate/],
      [await makeRoot({ isAuthority: false }), /is not a CA certificate/],
      [await makeRoot({ curve: 'P-384' }), /secp384r1 key; only ECDSA P-256 is supported/],
      [await makeRoot({ beginsAtMs: NOW_MS + DAY_MS }), /not valid before 2026-11-22/],
      [
        await makeRoot({ endsAtMs: NOW_MS + 89 * DAY_MS }),
        /expires at 2027-02-18.* before the node certificates that it would sign/,
      ],
    ];
    for (const [given, why] of rows) assert.throws(() => read(given), refusal('INVALID_ARGUMENT', why));
    const authority = await createRootAuthority({ nowMs: NOW_MS, random: systemRandom });
    const ofNode = await certifyNode(authority, NODE);
    assert.throws(
      () => read({ ...root, certificatePem: ofNode.certificatePem }),
      refusal('INVALID_ARGUMENT', /is not a CA certificate/),
    );
  });
});
