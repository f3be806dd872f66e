import { isIP } from 'node:net';
import { domainToASCII } from 'node:url';
import type { NodeRole, RootAuthority } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Random } from '../../lib/seams.ts';
import { BACKDATE_MS } from './root-authority.ts';
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  CLIENT_AUTHENTICATION,
  ExtendedKeyUsageExtension,
  exportPrivateKey,
  importPrivateKey,
  KEY_ALGORITHM,
  KeyUsageFlags,
  KeyUsagesExtension,
  Pkcs10CertificateRequest,
  type PublicKeyType,
  SERVER_AUTHENTICATION,
  SIGNING_ALGORITHM,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  serialNumber,
  X509Certificate,
  X509CertificateGenerator,
} from './x509.ts';

interface CertificateContent {
  readonly authority: RootAuthority;
  /** The attributes in order, such as `[{ CN: ['x'] }]`. */
  readonly subject: readonly Readonly<Record<string, string[]>>[];
  readonly publicKey: PublicKeyType;
  readonly usages: readonly string[];
  /** Names and addresses of a server; absent for clients. */
  readonly hosts?: readonly string[];
  readonly nowMs: number;
  /** How long the certificate is valid from now on. */
  readonly expiryMs: number;
  readonly random: Random;
}

interface SignedCertificate {
  readonly certificatePem: string;
  /** Rounded down to a whole second, the precision of X.509. */
  readonly expiresAtMs: number;
}

export async function certifyNewKey(
  content: Omit<CertificateContent, 'publicKey'>,
): Promise<SignedCertificate & { readonly keyPem: string }> {
  const keys = await crypto.subtle.generateKey(KEY_ALGORITHM, true, ['sign', 'verify']);
  const signed = await signCertificate({ ...content, publicKey: keys.publicKey });
  return { ...signed, keyPem: exportPrivateKey(keys.privateKey) };
}

/** A certificate only takes ASCII, and no zone of an address. The value is empty if the name has no such form. */
function alternativeNameOf(host: string): { readonly type: 'dns' | 'ip'; readonly value: string } {
  if (isIP(host) !== 0) return { type: 'ip', value: host.replace(/%.*/, '') };
  return { type: 'dns', value: /^[ -~]*$/.test(host) ? host : domainToASCII(host) };
}

/** Signs a certificate that is valid from an hour ago. */
async function signCertificate(content: CertificateContent): Promise<SignedCertificate> {
  const { authority, subject, publicKey, usages, hosts = [], nowMs, random } = content;
  const root = new X509Certificate(authority.certificatePem);
  const expiresAtMs = Math.floor((nowMs + content.expiryMs) / 1_000) * 1_000;
  const names = hosts.map(alternativeNameOf).filter(({ value }) => value !== '');
  const certificate = await X509CertificateGenerator.create({
    subject: [...subject],
    issuer: root.subjectName.toJSON(),
    publicKey,
    signingKey: await importPrivateKey(authority.keyPem),
    serialNumber: serialNumber(random),
    notBefore: new Date(nowMs - BACKDATE_MS),
    notAfter: new Date(expiresAtMs),
    signingAlgorithm: SIGNING_ALGORITHM,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([...usages]),
      // With this identifier, clients find the right root, although all roots of a cluster have the same name.
      await authorityKeyOf(root),
      ...(names.length === 0 ? [] : [new SubjectAlternativeNameExtension(names)]),
    ],
  });
  return { certificatePem: `${certificate.toString('pem')}\n`, expiresAtMs };
}

/** Copies the key identifier from the root certificate, because a custom root may compute its identifier in any way. */
async function authorityKeyOf(root: X509Certificate): Promise<AuthorityKeyIdentifierExtension> {
  const identifier = root.getExtension(SubjectKeyIdentifierExtension);
  return identifier === null
    ? AuthorityKeyIdentifierExtension.create(root.publicKey)
    : new AuthorityKeyIdentifierExtension(identifier.keyId);
}

/** The organizational unit (OU) in the certificates of nodes. */
export const UNIT_OF_ROLE: Readonly<Record<NodeRole, string>> = {
  manager: 'swarm-manager',
  worker: 'swarm-worker',
};
/** A P-256 request has about 400 bytes. */
const MAX_SIGNING_REQUEST_LENGTH = 8_192;

interface NodeCertificateRequest
  extends Pick<CertificateContent, 'authority' | 'nowMs' | 'expiryMs' | 'random'> {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly role: NodeRole;
  /** PKCS #10 in PEM. Only its public key is used; the managers determine the identity. */
  readonly signingRequestPem: string;
}

/**
 * Signs a node certificate for servers and clients, valid from an hour ago: CN node ID, OU role, O cluster ID. Throws
 * INVALID_ARGUMENT when the request is invalid, not signed by its own key, or not for P-256.
 */
export async function signNodeCertificate(request: NodeCertificateRequest): Promise<SignedCertificate> {
  const { nodeId, role, clusterId } = request;
  return signCertificate({
    ...request,
    publicKey: await verifiedPublicKey(request.signingRequestPem),
    subject: [{ CN: [nodeId] }, { OU: [UNIT_OF_ROLE[role]] }, { O: [clusterId] }],
    usages: [SERVER_AUTHENTICATION, CLIENT_AUTHENTICATION],
  });
}

/** Returns the public key of a signing request, after verifying that its sender has the private key. */
async function verifiedPublicKey(signingRequestPem: string): Promise<Pkcs10CertificateRequest['publicKey']> {
  const refuse = (problem: string, cause?: unknown) =>
    new SkepError('INVALID_ARGUMENT', `the certificate signing request ${problem}`, { cause });
  if (signingRequestPem.length > MAX_SIGNING_REQUEST_LENGTH) {
    throw refuse(`is longer than ${MAX_SIGNING_REQUEST_LENGTH} characters`);
  }
  let isVerified: boolean;
  let request: Pkcs10CertificateRequest;
  try {
    request = new Pkcs10CertificateRequest(signingRequestPem);
    isVerified = await request.verify();
  } catch (thrown) {
    throw refuse('is invalid', thrown);
  }
  if (!isVerified) throw refuse('is not signed by its own key');
  const algorithm: { name: string; namedCurve?: string } = request.publicKey.algorithm;
  if (algorithm.name !== KEY_ALGORITHM.name || algorithm.namedCurve !== KEY_ALGORITHM.namedCurve) {
    throw refuse(`has a ${algorithm.namedCurve ?? algorithm.name} key; only ECDSA P-256 is supported`);
  }
  return request.publicKey;
}
