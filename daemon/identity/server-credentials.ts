import { type SecureContextOptions, TLSSocket } from 'node:tls';
import {
  experimental,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerInterceptor,
} from '@grpc/grpc-js';
import type { IdentityHolder, NodeIdentity } from './node-identity.ts';

const MIN_VERSION = 'TLSv1.3';

function contextOf(identity: NodeIdentity): SecureContextOptions {
  return {
    ca: identity.rootCertificatePem,
    cert: identity.certificatePem,
    key: identity.keyPem,
    // The listener uses the lowest version of all contexts.
    minVersion: MIN_VERSION,
  };
}

/**
 * A class, because gRPC requires one. Client certificates are requested but optional, because joining nodes have none.
 * Each call is authorized separately.
 */
class NodeServerCredentials extends ServerCredentials {
  constructor(identities: IdentityHolder) {
    super(
      { requestCert: true, rejectUnauthorized: false, minVersion: MIN_VERSION },
      contextOf(identities.current()),
    );
    identities.watch((identity) => this.updateSecureContextOptions(contextOf(identity)));
  }

  override _equals(other: ServerCredentials): boolean {
    return this === other;
  }
}

/** The part of gRPC's call that leads to its connection. */
interface CallOnStream {
  readonly stream?: { readonly session?: { readonly socket?: unknown } };
}

type AuthContext = ReturnType<ServerInterceptingCall['getAuthContext']>;

/** Client certificates by connection, because reading them takes time. */
const shownCertificates = new WeakMap<object, AuthContext>();

/**
 * gRPC hides certificates that OpenSSL rejects, such as expired ones, and the caller would be told that it has none.
 * This returns the certificate of the handshake, which `authenticatePeer` checks.
 */
const showPeerCertificate: ServerInterceptor = (_method, call) => {
  const wrapped = new ServerInterceptingCall(call);
  const session = (call as unknown as CallOnStream).stream?.session;
  const socket = session?.socket;
  if (session === undefined || !(socket instanceof TLSSocket)) return wrapped;
  wrapped.getAuthContext = () => {
    const known = shownCertificates.get(session);
    if (known !== undefined) return known;
    const certificate = socket.getPeerCertificate();
    if (certificate?.raw === undefined) return call.getAuthContext();
    const context: AuthContext = { transportSecurityType: 'ssl', sslPeerCertificate: certificate };
    shownCertificates.set(session, context);
    return context;
  };
  return wrapped;
};

/**
 * Returns credentials for the cluster port with TLS 1.3 and the current certificate. After a renewal, new connections
 * use the new one.
 */
export function serverCredentials(identities: IdentityHolder): ServerCredentials {
  return experimental.createServerCredentialsWithInterceptors(new NodeServerCredentials(identities), [
    showPeerCertificate,
  ]);
}
