import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { createSecureContext, rootCertificates } from 'node:tls';
import type { SiteCertificate } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { renewalMs } from '../../../lib/ingress/site-certificates.ts';
import { linesOf } from '../../../lib/text/user-text.ts';
import { isSignedBy } from '../root-authority.ts';
import type { Issued } from './core/certificate-step.ts';
import { validityOf } from './issued-certificate.ts';

/** OpenSSL refuses shorter server keys. */
const MIN_RSA_BITS = 2_048;
/** A generous limit: a typical chain has three or four certificates. */
const MAX_CERTIFICATES = 20;

interface CheckedCertificate {
  readonly certificate: Issued & Pick<SiteCertificate, 'names'>;
  readonly warnings: readonly string[];
}

function refuse(message: string, help = '', cause?: unknown): SkepError {
  return new SkepError('INVALID_ARGUMENT', message, { help, cause });
}

/** Returns the blocks of a PEM text; other text between them is ignored. */
function blocksIn(text: string): readonly { readonly title: string; readonly pem: string }[] {
  const lines = linesOf(text)
    .map((line) => line.trim())
    .join('\n');
  return [...lines.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----\n[\s\S]+?\n-----END \1-----/g)].map(
    ([pem, title = '']) => ({ title, pem: `${pem}\n` }),
  );
}

function readKey(text: string): KeyObject {
  const blocks = blocksIn(text).filter(({ title }) => title.endsWith('PRIVATE KEY'));
  const [block] = blocks;
  if (block === undefined) {
    throw refuse('there is no private key in PEM format', 'it begins with -----BEGIN PRIVATE KEY-----');
  }
  if (block.title.includes('ENCRYPTED') || block.pem.includes('ENCRYPTED')) {
    throw refuse(
      'the private key is encrypted',
      'decrypt it first: openssl pkey -in shop.key -out shop.open.key',
    );
  }
  try {
    return createPrivateKey(block.pem);
  } catch (thrown) {
    throw refuse(
      'cannot read the private key',
      'it may be damaged; check it with openssl pkey -in FILE -check',
      thrown,
    );
  }
}

function readCertificates(text: string): readonly X509Certificate[] {
  const blocks = blocksIn(text).filter(({ title }) => title.endsWith('CERTIFICATE'));
  if (blocks.length === 0) {
    throw refuse(
      'there is no certificate in PEM format',
      'it begins with -----BEGIN CERTIFICATE-----; convert other formats with openssl x509 -inform der -in FILE, or openssl pkcs12 -nodes -in FILE',
    );
  }
  if (blocks.length > MAX_CERTIFICATES) {
    throw refuse(
      `there are ${blocks.length} certificates, more than the ${MAX_CERTIFICATES} allowed`,
      'keep only the certificate of the site and its intermediate certificates',
    );
  }
  return blocks.map(({ pem }, index) => {
    try {
      return new X509Certificate(pem);
    } catch (thrown) {
      throw refuse(`cannot read certificate ${index + 1} of ${blocks.length}`, 'it may be damaged', thrown);
    }
  });
}

/** Returns the common name of a subject or issuer, or the whole name if it has no common name. */
export function commonNameOf(name: string): string {
  return /^CN=(.+)$/m.exec(name)?.[1] ?? name.replaceAll('\n', ', ');
}

/** Returns the leaf followed by its intermediate certificates, in order. Omits the root, which clients have. */
function chainOf(leaf: X509Certificate, all: readonly X509Certificate[]): readonly X509Certificate[] {
  const chain = [leaf];
  for (let last = leaf; !isSignedBy(last, last);) {
    const next = all.find((candidate) => !chain.includes(candidate) && isSignedBy(last, candidate));
    if (next === undefined || isSignedBy(next, next)) break;
    chain.push(next);
    last = next;
  }
  return chain;
}

function namesOf({ subjectAltName = '' }: X509Certificate): readonly string[] {
  const names = subjectAltName
    .split(', ')
    .flatMap((entry) => /^(?:DNS|IP Address):(.+)$/.exec(entry)?.[1] ?? []);
  return [...new Set(names.map((name) => name.toLowerCase()))].sort();
}

const CURVES_OF_TLS = ['prime256v1', 'secp384r1', 'secp521r1'];

function requireUsableKey(key: KeyObject): void {
  const { asymmetricKeyType: type = 'unknown', asymmetricKeyDetails: details } = key;
  if (type === 'ec') {
    const curve = details?.namedCurve ?? 'without a name';
    if (CURVES_OF_TLS.includes(curve)) return;
    throw refuse(`browsers do not support the curve ${curve}`, 'use prime256v1 or secp384r1');
  }
  if (type !== 'rsa') throw refuse(`browsers do not support ${type} keys`, 'use an ECDSA or RSA key');
  const bits = details?.modulusLength ?? 0;
  if (bits < MIN_RSA_BITS)
    throw refuse(`the RSA key has only ${bits} bits`, `${MIN_RSA_BITS} is the minimum`);
}

/** In DER, the identifier of an EC key, and the start of a sequence where a name should be (RFC 5480, 2.1.1). */
const EXPLICIT_CURVE = Buffer.from('06072a8648ce3d020130', 'hex');

/** The signature of a self-signed certificate does not count. */
function hasWeakHash(certificate: X509Certificate): boolean {
  return /md[245]|sha1/i.test(certificate.signatureAlgorithm ?? '') && !isSignedBy(certificate, certificate);
}

/**
 * Throws if a certificate of the chain is too weak for security level 2 of OpenSSL, which HAProxy has on Debian. The
 * OpenSSL of Node.js only judges the keys.
 */
function requireStrongChain(chain: readonly X509Certificate[]): void {
  for (const [index, certificate] of chain.entries()) {
    const name = `the ${index === 0 ? '' : 'intermediate '}certificate ${commonNameOf(certificate.subject)}`;
    const remedy =
      index === 0
        ? 'ask its authority for a certificate with'
        : 'remove it from the file if clients do not need it, or ask the authority for a chain with';
    if (hasWeakHash(certificate)) {
      throw refuse(
        `${name} is signed with a weak hash, such as SHA-1 or MD5, which HAProxy and browsers refuse`,
        `${remedy} SHA-256 or better`,
      );
    }
    if (certificate.publicKey.export({ type: 'spki', format: 'der' }).includes(EXPLICIT_CURVE)) {
      throw refuse(
        `${name} spells out its curve instead of naming it, which browsers refuse`,
        `${remedy} a named curve`,
      );
    }
    try {
      createSecureContext({ cert: certificate.toString(), ciphers: 'DEFAULT:@SECLEVEL=2' });
    } catch (thrown) {
      const { code } = thrown as NodeJS.ErrnoException;
      if (code !== 'ERR_SSL_EE_KEY_TOO_SMALL') throw refuse(`OpenSSL refuses ${name}`, '', thrown);
      const { modulusLength, namedCurve = 'unknown' } = certificate.publicKey.asymmetricKeyDetails ?? {};
      const size = modulusLength === undefined ? `curve ${namedCurve}` : `${modulusLength} bits`;
      throw refuse(
        `${name} has a weak key (${size}), which HAProxy refuses`,
        `${remedy} RSA of at least ${MIN_RSA_BITS} bits, or ECDSA with P-256`,
      );
    }
  }
}

function chainWarnings(
  chain: readonly X509Certificate[],
  all: readonly X509Certificate[],
): readonly string[] {
  const last = chain.at(-1);
  if (last === undefined) return [];
  const name = commonNameOf(last.subject);
  if (isSignedBy(last, last)) return [`${name} is signed by itself, so browsers will not trust it`];
  const isPublic = rootCertificates.some((pem) => isSignedBy(last, new X509Certificate(pem)));
  if (isPublic) return [];
  const issuer = commonNameOf(last.issuer);
  const isComplete = all.some((candidate) => isSignedBy(last, candidate));
  return [
    isComplete
      ? `${issuer} is not a public authority: only clients that have its root will trust the site`
      : `the chain may be incomplete: ${name} is signed by ${issuer}, whose certificate is missing; add it to the file, unless all clients have it`,
  ];
}

/**
 * Reads the certificate that a user uploads, with its key and intermediate certificates, in any order. Throws
 * INVALID_ARGUMENT with the reason if browsers would not accept it.
 */
export function readUploadedCertificate(
  certificates: string,
  keyText: string,
  nowMs: number,
): CheckedCertificate {
  const key = readKey(keyText === '' ? certificates : keyText);
  requireUsableKey(key);
  const all = readCertificates(certificates);
  const leaf = all.find((candidate) => candidate.checkPrivateKey(key));
  if (leaf === undefined) {
    const subjects = all.map(({ subject }) => commonNameOf(subject)).join(', ');
    throw refuse(
      `the private key does not belong to the certificate (${subjects})`,
      'use the key of the certificate request',
    );
  }
  const names = namesOf(leaf);
  if (names.length === 0) {
    throw refuse(
      `the certificate ${commonNameOf(leaf.subject)} has no alternative names, which browsers require`,
      'request a certificate with a subjectAltName',
    );
  }
  const chain = chainOf(leaf, all);
  const expired = chain.find((candidate) => validityOf(candidate).notAfterMs <= nowMs);
  if (expired !== undefined) {
    const expiredAt = new Date(validityOf(expired).notAfterMs).toISOString();
    throw refuse(
      `the certificate ${commonNameOf(expired.subject)} expired at ${expiredAt}`,
      'use a renewed certificate',
    );
  }
  requireStrongChain(chain);
  const validity = validityOf(leaf);
  const warnings = [...chainWarnings(chain, all)];
  if (validity.notBeforeMs > nowMs) {
    warnings.push(`the certificate is not valid before ${new Date(validity.notBeforeMs).toISOString()}`);
  } else if (renewalMs(validity) <= nowMs) {
    warnings.push(`the certificate expires at ${new Date(validity.notAfterMs).toISOString()}`);
  }
  const chainPem = chain.map((candidate) => candidate.toString()).join('');
  const keyPem = key.export({ type: 'pkcs8', format: 'pem' }).toString();
  return { certificate: { names, chainPem, keyPem, ...validity }, warnings };
}
