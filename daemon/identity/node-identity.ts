import { createPrivateKey, X509Certificate } from 'node:crypto';
import type { NodeRole } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { createListeners } from '../../lib/listeners.ts';
import { roleOfUnit, subjectOf } from '../../manager/ca/authenticate.ts';
import { certificatesIn, rootCertificateHash, signerOf } from '../../manager/ca/root-authority.ts';
import {
  exportPrivateKey,
  KEY_ALGORITHM,
  Pkcs10CertificateRequestGenerator,
  SIGNING_ALGORITHM,
} from '../../manager/ca/x509.ts';

export interface NodeIdentity {
  readonly nodeId: string;
  readonly clusterId: string;
  readonly role: NodeRole;
  /** The trusted roots: one, or several while the root is being replaced. */
  readonly rootCertificatePem: string;
  readonly certificatePem: string;
  readonly keyPem: string;
  /** The start of the certificate's validity, which is backdated by an hour. */
  readonly beginsAtMs: number;
  readonly expiresAtMs: number;
}

/** Parses an identity. Throws DATA_LOSS if the PEM texts are invalid, do not match, or do not belong to a node. */
export function readIdentity(
  rootCertificatePem: string,
  certificatePem: string,
  keyPem: string,
): NodeIdentity {
  const invalidCertificate = (reason: string, cause?: unknown) =>
    new SkepError('DATA_LOSS', `the certificate of this node ${reason}`, {
      help: 'leave and join again: skep swarm leave --force, then skep swarm join',
      cause,
    });
  try {
    const certificate = new X509Certificate(certificatePem);
    if (signerOf(certificate, rootCertificatePem) === undefined)
      throw invalidCertificate('is not signed by the root of its cluster');
    if (!certificate.checkPrivateKey(createPrivateKey(keyPem)))
      throw invalidCertificate('does not match its private key');
    const { CN, OU, O } = subjectOf(certificate);
    const role = roleOfUnit(OU);
    if (CN === '' || O === '' || role === undefined) throw invalidCertificate('is not a node certificate');
    return {
      nodeId: CN,
      clusterId: O,
      role,
      rootCertificatePem,
      certificatePem,
      keyPem,
      beginsAtMs: Date.parse(certificate.validFrom),
      expiresAtMs: Date.parse(certificate.validTo),
    };
  } catch (thrown) {
    throw thrown instanceof SkepError ? thrown : invalidCertificate('cannot be read', thrown);
  }
}

/** Returns the hashes of all roots in a PEM text, as in join tokens. */
export function rootHashes(rootsPem: string): readonly string[] {
  return certificatesIn(rootsPem).map(rootCertificateHash);
}

export function issuingRoot({ certificatePem, rootCertificatePem }: NodeIdentity): string {
  return signerOf(new X509Certificate(certificatePem), rootCertificatePem) ?? '';
}

/** Returns the hashes that a node reports to the managers: of its trusted roots, and of its certificate's issuer. */
export function describeRoots(identity: NodeIdentity): {
  readonly trustedRoots: readonly string[];
  readonly certificateRoot: string;
} {
  return {
    trustedRoots: rootHashes(identity.rootCertificatePem),
    certificateRoot: rootCertificateHash(issuingRoot(identity)),
  };
}

/** Holds the current identity. TLS credentials use a replacement automatically. */
export interface IdentityHolder {
  current(): NodeIdentity;
  /** Replaces the identity for all new connections. */
  replace(next: NodeIdentity): void;
  /**
   * Calls the listener after each replacement. Open connections keep their old certificate, which managers
   * refuse when it expires, so they must be reopened.
   */
  watch(listener: (identity: NodeIdentity) => void): () => void;
}

export function createIdentityHolder(identity: NodeIdentity): IdentityHolder {
  let current = identity;
  const listeners = createListeners<[identity: NodeIdentity]>();
  return {
    current: () => current,
    replace: (next) => {
      current = next;
      listeners.call(next);
    },
    watch: listeners.add,
  };
}

export interface SigningRequest {
  readonly keyPem: string;
  /** A PKCS #10 request in PEM. The managers add the node's identity. */
  readonly signingRequestPem: string;
}

/** Creates an ECDSA P-256 key pair and its signing request. */
export async function createSigningRequest(): Promise<SigningRequest> {
  const keys = await crypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  const request = await Pkcs10CertificateRequestGenerator.create({
    name: [{ CN: ['skep-node'] }],
    keys,
    signingAlgorithm: SIGNING_ALGORITHM,
  });
  return { keyPem: exportPrivateKey(keys.privateKey), signingRequestPem: request.toString('pem') };
}
