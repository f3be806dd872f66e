import { createHash, createPrivateKey, sign, timingSafeEqual, verify, X509Certificate } from 'node:crypto';
import { formatJoinToken, formatRootHash, newJoinSecret } from '../../lib/cluster/join-token.ts';
import type { JoinTokens, NodeRole, RootAuthority } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Log, Random } from '../../lib/seams.ts';
import type { VouchedRoot } from '../../proto/messages.ts';
import type { Store } from '../store/store.ts';
import {
  BasicConstraintsExtension,
  exportPrivateKey,
  KEY_ALGORITHM,
  KeyUsageFlags,
  KeyUsagesExtension,
  SIGNING_ALGORITHM,
  SubjectKeyIdentifierExtension,
  serialNumber,
  X509CertificateGenerator,
} from './x509.ts';

const ROOT_COMMON_NAME = 'swarm-ca';
/** 20 years, as in swarmkit `ca/config.go`. */
const ROOT_LIFETIME_MS = 20 * 365 * 24 * 3_600_000;
/** Certificates are backdated by an hour, for nodes whose clock is behind. */
export const BACKDATE_MS = 3_600_000;

export interface AuthorityDependencies {
  readonly store: Store;
  readonly nowMs: () => number;
  readonly random: Random;
  readonly log: Log;
}

/** Creates a cluster's root: an ECDSA P-256 key with a self-signed certificate, both PEM. */
export async function createRootAuthority(options: {
  readonly nowMs: number;
  readonly random: Random;
  /** Default: the name of the root for nodes. */
  readonly commonName?: string;
}): Promise<RootAuthority> {
  const keys = await crypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [options.commonName ?? ROOT_COMMON_NAME] }],
    keys,
    serialNumber: serialNumber(options.random),
    notBefore: new Date(options.nowMs - BACKDATE_MS),
    notAfter: new Date(options.nowMs + ROOT_LIFETIME_MS),
    signingAlgorithm: SIGNING_ALGORITHM,
    extensions: [
      // The root does not sign intermediate authorities.
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return {
    certificatePem: `${certificate.toString('pem')}\n`,
    keyPem: exportPrivateKey(keys.privateKey),
  };
}

/** Returns the hash by which join tokens identify a root certificate. Throws INVALID_ARGUMENT for invalid PEM. */
export function rootCertificateHash(certificatePem: string): string {
  let der: Uint8Array;
  try {
    der = new X509Certificate(certificatePem).raw;
  } catch (thrown) {
    throw new SkepError('INVALID_ARGUMENT', 'the root certificate is not a PEM certificate', {
      cause: thrown,
    });
  }
  return formatRootHash(createHash('sha256').update(der).digest());
}

export function outdatedTokenError(): SkepError {
  return new SkepError('PERMISSION_DENIED', 'the join token is outdated: its root certificate was replaced', {
    help: 'show the current token on a manager: skep swarm join-token worker',
  });
}

/** Creates a join token. The token contains no role: the caller stores it as either the worker or the manager token. */
export function createJoinToken(rootCertificatePem: string, random: Random): string {
  return formatJoinToken({
    rootHash: rootCertificateHash(rootCertificatePem),
    secret: newJoinSecret(random),
  });
}

export function createJoinTokens(rootCertificatePem: string, random: Random): JoinTokens {
  return {
    worker: createJoinToken(rootCertificatePem, random),
    manager: createJoinToken(rootCertificatePem, random),
  };
}

/** Returns the role that a token grants. Always compares both tokens, so that the duration reveals nothing. */
export function roleOfToken(token: string, tokens: JoinTokens): NodeRole | undefined {
  const digest = (text: string) => createHash('sha256').update(text).digest();
  const actual = digest(token.trim());
  const isWorker = timingSafeEqual(actual, digest(tokens.worker));
  const isManager = timingSafeEqual(actual, digest(tokens.manager));
  if (isManager) return 'manager';
  return isWorker ? 'worker' : undefined;
}

const CERTIFICATE_PATTERN = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----\n?/g;
/** The prefix of the text that `vouchFor` signs, so that the signature is not valid for any other purpose. */
const VOUCH_PREFIX = 'skep: this root is valid beside mine\n';

export function certificatesIn(pem: string): readonly string[] {
  return pem.match(CERTIFICATE_PATTERN) ?? [];
}

export function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

export function signerOf(certificate: X509Certificate, rootsPem: string): string | undefined {
  return certificatesIn(rootsPem).find((pem) => isSignedBy(certificate, new X509Certificate(pem)));
}

function vouchedText(certificatePem: string): Buffer {
  return Buffer.concat([Buffer.from(VOUCH_PREFIX), new X509Certificate(certificatePem).raw]);
}

/** Signs the certificate of another root, so that nodes which trust this root can trust the other one too. */
export function vouchFor(certificatePem: string, { keyPem }: RootAuthority): VouchedRoot {
  const signature = sign('sha256', vouchedText(certificatePem), createPrivateKey(keyPem));
  return { certificatePem, signature };
}

/** Reports whether the root `signerPem` has signed the other root with `vouchFor`. */
export function isVouchedFor({ certificatePem, signature }: VouchedRoot, signerPem: string): boolean {
  try {
    return verify('sha256', vouchedText(certificatePem), new X509Certificate(signerPem).publicKey, signature);
  } catch {
    return false;
  }
}
