import { X509Certificate } from 'node:crypto';
import type { NodeRole } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import type { Arrival } from '../../proto/method.ts';
import { requireCluster, type StoreView } from '../store/store.ts';
import { trustedRootsPem } from './core/root-rotation.ts';
import { signerOf } from './root-authority.ts';
import { UNIT_OF_ROLE } from './sign-certificate.ts';
import { CLIENT_AUTHENTICATION } from './x509.ts';

/** The caller, identified by its certificate. */
export interface AuthenticatedPeer {
  readonly nodeId: string;
  readonly role: NodeRole;
}

const JOIN_AGAIN = 'on that node: skep swarm leave --force, then skep swarm join';

function refuse(message: string, help: string = JOIN_AGAIN, cause?: unknown): SkepError {
  return new SkepError('UNAUTHENTICATED', message, { help, cause });
}

/** The facts about a certificate that never change and can be cached. Expiry is checked on each call. */
export interface CertificateDetails {
  readonly subject: ReturnType<typeof subjectOf>;
  /** True if a valid root of the cluster has signed it. */
  readonly isSigned: boolean;
  /** True if the certificate can belong to a node: it allows client authentication and is not a CA certificate. */
  readonly isOfNode: boolean;
  readonly beginsAtMs: number;
  readonly expiresAtMs: number;
}

/** Parses a certificate (DER) and verifies it against the cluster's roots. Throws UNAUTHENTICATED when invalid. */
export function readCertificate(der: Uint8Array, rootsPem: string): CertificateDetails {
  const certificate = parse(der);
  return {
    subject: subjectOf(certificate),
    isSigned: signerOf(certificate, rootsPem) !== undefined,
    isOfNode: !certificate.ca && isForClients(certificate),
    beginsAtMs: Date.parse(certificate.validFrom),
    expiresAtMs: Date.parse(certificate.validTo),
  };
}

/**
 * Identifies the caller by its certificate, whose key the TLS handshake has verified. `rootsPem` contains all valid
 * roots. Throws UNAUTHENTICATED for a missing, invalid or expired certificate, and for a certificate from another root
 * or cluster.
 */
export function authenticatePeer(
  peerCertificateDer: Uint8Array | null,
  rootsPem: string,
  nowMs: number,
  clusterId: string,
  read = readCertificate,
): AuthenticatedPeer {
  if (peerCertificateDer === null) throw refuse('the caller sent no certificate');
  const certificate = read(peerCertificateDer, rootsPem);
  const { CN, OU, O } = certificate.subject;
  const subject = CN === '' ? 'the caller' : `node ${CN}`;
  if (!certificate.isSigned) {
    throw refuse(`the certificate of ${subject} is not signed by this cluster's root`);
  }
  if (O !== clusterId) {
    throw refuse(`the certificate of ${subject} belongs to cluster ${O}, not ${clusterId}`);
  }
  checkValidity(certificate, subject, nowMs);
  const role = roleOfUnit(OU);
  if (!certificate.isOfNode || CN === '' || role === undefined) {
    throw refuse(`the certificate of ${subject} is not a node certificate`);
  }
  return { nodeId: CN, role };
}

function parse(der: Uint8Array): X509Certificate {
  try {
    return new X509Certificate(der);
  } catch (thrown) {
    throw refuse('cannot read the certificate of the caller', JOIN_AGAIN, thrown);
  }
}

function checkValidity(
  { beginsAtMs, expiresAtMs }: CertificateDetails,
  subject: string,
  nowMs: number,
): void {
  if (nowMs > expiresAtMs) {
    throw refuse(`the certificate of ${subject} expired at ${new Date(expiresAtMs).toISOString()}`);
  }
  if (nowMs < beginsAtMs) {
    throw refuse(
      `the certificate of ${subject} is not valid before ${new Date(beginsAtMs).toISOString()}`,
      'synchronize the clocks of both nodes',
    );
  }
}

/** Returns the subject attributes that identify a node; empty when missing or repeated. */
export function subjectOf(certificate: X509Certificate): {
  readonly CN: string;
  readonly OU: string;
  readonly O: string;
} {
  const subject: unknown = certificate.toLegacyObject().subject;
  const part = (name: string): string => {
    const value: unknown = (subject as Readonly<Record<string, unknown>> | undefined)?.[name];
    return typeof value === 'string' ? value : '';
  };
  return { CN: part('CN'), OU: part('OU'), O: part('O') };
}

export function roleOfUnit(unit: string): NodeRole | undefined {
  if (unit === UNIT_OF_ROLE.manager) return 'manager';
  return unit === UNIT_OF_ROLE.worker ? 'worker' : undefined;
}

/** Reports whether the certificate allows client authentication. In Node.js, `keyUsage` lists the extended usages. */
function isForClients(certificate: X509Certificate): boolean {
  return certificate.keyUsage?.includes(CLIENT_AUTHENTICATION) ?? false;
}

/** Throws PERMISSION_DENIED when the caller is no node of the cluster, with its ID as the subject if a user removed it. */
export function requireNode(view: StoreView, peer: AuthenticatedPeer): void {
  if (view.nodes.has(peer.nodeId)) return;
  throw new SkepError('PERMISSION_DENIED', `node ${peer.nodeId} was removed from the cluster`, {
    help: JOIN_AGAIN,
    subject: view.cluster?.removedNodes?.ids.find((id) => id === peer.nodeId),
  });
}

/**
 * Throws PERMISSION_DENIED unless the caller is a manager by its certificate and in the store: a demoted node loses its
 * rights at once, not only when its certificate is renewed.
 */
export function requireManager(view: StoreView, peer: AuthenticatedPeer, method: string): void {
  requireNode(view, peer);
  if (peer.role === 'manager' && view.nodes.get(peer.nodeId)?.spec.role === 'manager') return;
  throw new SkepError('PERMISSION_DENIED', `node ${peer.nodeId} is a worker; ${method} is for managers`, {
    help: `run it on a manager, or promote this node: skep node update --role manager ${peer.nodeId}`,
  });
}

/** Contains the certificate of the original caller as base64 of its DER; empty if the caller had none. */
const CERTIFICATE_HEADER = 'skep-forwarded-certificate';
const ADDRESS_HEADER = 'skep-forwarded-address';
/** The size limit of a certificate in a header. Certificates of nodes have about 500 bytes. */
const MAX_CERTIFICATE_BYTES = 4_096;

export function isForwarded(call: Arrival): boolean {
  return call.header(ADDRESS_HEADER) !== undefined || call.header(CERTIFICATE_HEADER) !== undefined;
}

/**
 * Returns the headers that tell the leader who made a call that this manager forwards. Throws NOT_LEADER if the call
 * was already forwarded to this manager, because calls are forwarded only once, and UNAUTHENTICATED for a certificate
 * that is too long.
 */
export function forwardHeaders(call: Arrival): Record<string, string> {
  if (isForwarded(call)) {
    throw new SkepError('NOT_LEADER', 'this manager is no longer the leader; nothing was changed', {
      help: 'try again in a moment',
    });
  }
  const certificate = call.peerCertificate ?? new Uint8Array();
  if (certificate.byteLength > MAX_CERTIFICATE_BYTES) {
    throw new SkepError('UNAUTHENTICATED', 'the certificate of the caller is not a node certificate');
  }
  return {
    [CERTIFICATE_HEADER]: Buffer.from(certificate).toString('base64'),
    [ADDRESS_HEADER]: call.peerAddress,
  };
}

/**
 * Returns a call as if its original caller had made it here, with the certificate and address of that caller. Throws
 * PERMISSION_DENIED or UNAUTHENTICATED if the call was not forwarded by a manager of this cluster.
 */
export function originalCall(call: Arrival, view: StoreView, nowMs: number): Arrival {
  if (!isForwarded(call)) return call;
  const cluster = requireCluster(view);
  const peer = authenticatePeer(call.peerCertificate, trustedRootsPem(cluster), nowMs, cluster.id);
  requireManager(view, peer, 'forwarding calls');
  const certificate = call.header(CERTIFICATE_HEADER);
  const address = call.header(ADDRESS_HEADER);
  if (certificate === undefined || address === undefined || address === '') {
    throw new SkepError('INVALID_ARGUMENT', `manager ${peer.nodeId} forwarded a call without its caller`);
  }
  return {
    peerCertificate: certificate === '' ? null : Buffer.from(certificate, 'base64'),
    peerAddress: address,
    signal: call.signal,
    header: (name) => call.header(name),
  };
}
