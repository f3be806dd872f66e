import { createPrivateKey, createPublicKey, X509Certificate as ParsedCertificate } from 'node:crypto';
import { SkepError } from '../../../lib/errors.ts';
import { certificatesIn } from '../root-authority.ts';
import {
  AuthorityKeyIdentifierExtension,
  importPrivateKey,
  KEY_ALGORITHM,
  Pkcs10CertificateRequestGenerator,
  SIGNING_ALGORITHM,
  SubjectAlternativeNameExtension,
  X509Certificate,
} from '../x509.ts';
import type { Issued } from './core/certificate-step.ts';

/** The reason why an order can no longer succeed. */
export class InvalidOrder extends SkepError {
  constructor(reason: string) {
    super('FAILED_PRECONDITION', reason);
  }
}

/** Returns a request (PKCS #10, DER) to sign a certificate for the names. */
export async function signingRequestFor(names: readonly string[], keyPem: string): Promise<Uint8Array> {
  const spki = createPublicKey(keyPem).export({ type: 'spki', format: 'der' });
  const keys = {
    privateKey: await importPrivateKey(keyPem),
    publicKey: await crypto.subtle.importKey('spki', spki, KEY_ALGORITHM, true, ['verify']),
  };
  const request = await Pkcs10CertificateRequestGenerator.create({
    keys,
    signingAlgorithm: SIGNING_ALGORITHM,
    extensions: [new SubjectAlternativeNameExtension(names.map((value) => ({ type: 'dns', value })))],
  });
  return new Uint8Array(request.rawData);
}

/** Reads the certificate that an authority sent. Throws when it does not belong to the key, or has expired. */
export function requireIssued(chainPem: string, keyPem: string, nowMs: number): Issued {
  const chain = certificatesIn(chainPem).map((pem) => `${pem.trimEnd()}\n`);
  const [leafPem] = chain;
  const leaf = leafPem === undefined ? undefined : new ParsedCertificate(leafPem);
  if (leaf?.checkPrivateKey(createPrivateKey(keyPem)) !== true) {
    throw new InvalidOrder('the authority sent a certificate for another key');
  }
  const validity = validityOf(leaf);
  if (validity.notAfterMs <= nowMs) {
    throw new InvalidOrder('the authority sent a certificate that has expired by the clock of the leader');
  }
  return { chainPem: chain.join(''), keyPem, ...validity };
}

export function validityOf(certificate: ParsedCertificate): Pick<Issued, 'notBeforeMs' | 'notAfterMs'> {
  return { notBeforeMs: Date.parse(certificate.validFrom), notAfterMs: Date.parse(certificate.validTo) };
}

/** Returns the identifier of a certificate for its renewal (RFC 9773, section 4.1); empty when it has none. */
export function renewalIdOf(chainPem: string): string {
  const [leafPem] = certificatesIn(chainPem);
  if (leafPem === undefined) return '';
  const leaf = new X509Certificate(leafPem);
  const keyId = leaf.getExtension(AuthorityKeyIdentifierExtension)?.keyId;
  if (keyId === undefined) return '';
  const serial = Buffer.from(leaf.serialNumber, 'hex');
  // DER integers are signed, so a serial number whose highest bit is set needs a leading zero.
  const hasHighBit = (serial.at(0) ?? 0) >= 0x80;
  const number = hasHighBit ? Buffer.concat([Buffer.of(0), serial]) : serial;
  return `${Buffer.from(keyId, 'hex').toString('base64url')}.${number.toString('base64url')}`;
}
