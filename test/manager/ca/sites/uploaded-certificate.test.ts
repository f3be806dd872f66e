import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, type KeyObject, type webcrypto } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { decodeUserText } from '../../../../lib/text/user-text.ts';
import { certificatesIn } from '../../../../manager/ca/root-authority.ts';
import { readUploadedCertificate } from '../../../../manager/ca/sites/uploaded-certificate.ts';
import {
  BasicConstraintsExtension,
  exportPrivateKey,
  KEY_ALGORITHM,
  SIGNING_ALGORITHM,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from '../../../../manager/ca/x509.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { refusal } from '../../../harness/refusal.ts';

const NOW = Date.UTC(2026, 11, 21);
const DAY_MS = 86_400_000;

interface Signer {
  readonly name: string;
  readonly keys: webcrypto.CryptoKeyPair;
}
interface Made extends Signer {
  readonly pem: string;
  readonly keyPem: string;
}

let serial = 0;

async function make(
  name: string,
  signer: Signer | undefined,
  {
    hosts = [],
    endsAtMs = NOW + 90 * DAY_MS,
  }: { readonly hosts?: readonly string[]; readonly endsAtMs?: number } = {},
): Promise<Made> {
  const keys = await crypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  serial++;
  const certificate = await X509CertificateGenerator.create({
    ...{ subject: `CN=${name}`, issuer: `CN=${signer?.name ?? name}`, serialNumber: `0${serial % 10}` },
    ...{
      publicKey: keys.publicKey,
      signingKey: (signer?.keys ?? keys).privateKey,
      signingAlgorithm: SIGNING_ALGORITHM,
    },
    ...{ notBefore: new Date(NOW - 30 * DAY_MS), notAfter: new Date(endsAtMs) },
    extensions: [
      new BasicConstraintsExtension(hosts.length === 0, undefined, true),
      ...(hosts.length === 0
        ? []
        : [new SubjectAlternativeNameExtension(hosts.map((value) => ({ type: 'dns' as const, value })))]),
    ],
  });
  return {
    name,
    keys,
    pem: `${certificate.toString('pem')}\n`,
    keyPem: exportPrivateKey(keys.privateKey),
  };
}

const read = (certificates: string, key = '') => readUploadedCertificate(certificates, key, NOW);
const pemOf = (key: KeyObject): string => key.export({ type: 'pkcs8', format: 'pem' }).toString();

describe('a certificate of a user', () => {
  let [root, middle, shop]: Made[] = [];
  before(async () => {
    root = await make('Root', undefined);
    middle = await make('Middle', root);
    shop = await make('shop', middle, { hosts: ['Shop.example.com', '*.example.org'] });
  });
  const parts = () => {
    assert.ok(root !== undefined && middle !== undefined && shop !== undefined);
    return { root, middle, shop };
  };

  it('is accepted in common encodings, and stored in order without the root', () => {
    const { root: top, middle: between, shop: leaf } = parts();
    const text = `Subject: shop\n${top.pem}${leaf.pem}\n\n${between.pem}`;
    const encodings: Readonly<Record<string, Buffer>> = {
      'UTF-8 with a byte order mark': Buffer.from(`\ufeff${text}`),
      'Windows line breaks': Buffer.from(text.replaceAll('\n', '\r\n')),
      'old Mac line breaks': Buffer.from(text.replaceAll('\n', '\r')),
      'UTF-16': Buffer.from(`\ufeff${text}`, 'utf16le'),
      'spaces at the ends of lines': Buffer.from(text.replaceAll('\n', '  \n')),
    };
    for (const [title, bytes] of Object.entries(encodings)) {
      const { certificate } = read(decodeUserText(bytes, title), leaf.keyPem);
      assert.deepEqual(certificate.names, ['*.example.org', 'shop.example.com'], title);
      assert.deepEqual(certificatesIn(certificate.chainPem), [leaf.pem, between.pem], title);
    }
    assert.equal(read(`${leaf.keyPem}${text}`).certificate.keyPem, leaf.keyPem, 'the key in the same file');
  });

  it('is refused with the reason if certificate or key are not usable', async () => {
    const { middle: between, shop: leaf } = parts();
    const chain = `${leaf.pem}${between.pem}`;
    const expired = await make('old', between, { hosts: ['old.example.com'], endsAtMs: NOW - DAY_MS });
    const nameless = await make('nameless', between);
    const weak = generateKeyPairSync('rsa', { modulusLength: 1_024 }).privateKey;
    const unsupported = generateKeyPairSync('ed25519').privateKey;
    const encrypted = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
    const encryptedPem = encrypted
      .export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' })
      .toString();
    const cases: readonly (readonly [() => unknown, RegExp])[] = [
      [() => read(chain), /no private key/],
      [() => read('hello', leaf.keyPem), /no certificate in PEM/],
      [() => read(chain, between.keyPem.replace(/[A-Za-z]{8}/, 'AAAAAAAA')), /private key/],
      [() => read(chain, expired.keyPem), /does not belong to the certificate \(shop, Middle\)/],
      [() => read(chain, encryptedPem), /encrypted/],
      [() => read(chain, pemOf(weak)), /only 1024 bits/],
      [() => read(chain, pemOf(unsupported)), /do not support ed25519/],
      [
        () => read(chain, pemOf(generateKeyPairSync('ec', { namedCurve: 'secp256k1' }).privateKey)),
        /do not support the curve secp256k1/,
      ],
      [() => read(expired.pem, expired.keyPem), /old expired at 2026-12-20/],
      [() => read(nameless.pem, nameless.keyPem), /no alternative names/],
      [
        () => read(leaf.pem.replace(/MII.{20}/, 'MIIAAAAAAAAAAAAAAAAAAAAA'), leaf.keyPem),
        /cannot read certificate 1 of 1/,
      ],
    ];
    for (const [act, reason] of cases) assert.throws(act, refusal('INVALID_ARGUMENT', reason));
  });

  const folder = makeFolder();
  /** Lets OpenSSL create a certificate, because WebCrypto has no weak algorithms. */
  function create(name: string, key: string, hash: string, signer?: string): string {
    const signing = signer === undefined ? '' : ` -CA ${signer}.pem -CAkey ${signer}.key`;
    const newKey = key.startsWith('rsa') ? key : `ec -pkeyopt ec_paramgen_curve:${key}`;
    const words = `req -x509 -nodes -days 36500 -newkey ${newKey} -${hash} -subj /CN=${name} -keyout ${name}.key -out ${name}.pem -addext subjectAltName=DNS:${name}.example.com${signing}`;
    execFileSync('openssl', words.split(' '), { cwd: folder, stdio: 'pipe' });
    return ['pem', 'key'].map((ending) => readFileSync(join(folder, `${name}.${ending}`), 'utf8')).join('');
  }

  it('is refused if its chain has a weak signature or key, apart from the root, which is not sent', () => {
    const top = create('top', 'rsa:1024', 'sha1');
    const below = (name: string, key: string, hash: string) => {
      const middle = create(name, key, hash, 'top');
      return `${create('site', 'P-256', 'sha256', name)}${middle}${top}`;
    };
    const cases: readonly (readonly [string, RegExp])[] = [
      [create('a', 'P-256', 'sha1', 'top'), /the certificate a is signed with a weak hash, such as SHA-1/],
      [create('b', 'P-256', 'md5', 'top'), /the certificate b is signed with a weak hash/],
      [create('c', 'P-192', 'sha256', 'top'), /do not support the curve prime192v1/],
      [
        create('h', 'P-256 -pkeyopt ec_param_enc:explicit', 'sha256', 'top'),
        /certificate h spells out its curve/,
      ],
      [below('i', 'P-256 -pkeyopt ec_param_enc:explicit', 'sha256'), /intermediate certificate i spells out/],
      [below('d', 'P-256', 'sha1'), /intermediate certificate d is signed with a weak hash/],
      [below('e', 'rsa:1024', 'sha256'), /intermediate certificate e has a weak key \(1024 bits\)/],
    ];
    for (const [text, reason] of cases) assert.throws(() => read(text), refusal('INVALID_ARGUMENT', reason));
    assert.equal(certificatesIn(read(below('f', 'P-256', 'sha256')).certificate.chainPem).length, 2);
    assert.deepEqual(read(create('g', 'P-256', 'sha1')).certificate.names, ['g.example.com']);
  });

  it('causes warnings about problems that clients may have with it', async () => {
    const { root: top, middle: between, shop: leaf } = parts();
    const warningsOf = (pem: string, key: string) => read(pem, key).warnings.join();
    assert.match(warningsOf(leaf.pem, leaf.keyPem), /incomplete: shop is signed by Middle/);
    assert.match(
      warningsOf(`${leaf.pem}${between.pem}${top.pem}`, leaf.keyPem),
      /Root is not a public authority/,
    );
    const alone = await make('alone', undefined, { hosts: ['alone.example.com'], endsAtMs: NOW + DAY_MS });
    assert.match(warningsOf(alone.pem, alone.keyPem), /signed by itself.*expires at 2026-12-22/);
  });
});
