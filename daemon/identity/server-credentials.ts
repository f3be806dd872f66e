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
    // Repeated in each context, because the listener accepts the lowest TLS version that any of them allows.
    minVersion: MIN_VERSION,
  };
}

/**
 * Requests a client certificate but does not require one, because joining nodes have none. Each call is authorized
 * separately. This is a class because gRPC requires one.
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

/** Caches the client certificate of each connection, because reading a certificate is slow. */
const peerCertificates = new WeakMap<object, AuthContext>();

/**
 * Exposes the certificate of the handshake, for `authenticatePeer` to check. gRPC hides certificates that OpenSSL
 * rejects, so a caller with an expired certificate would otherwise get the error that it sent none.
 */
const exposePeerCertificate: ServerInterceptor = (_method, call) => {
  const wrapped = new ServerInterceptingCall(call);
  const session = (call as unknown as CallOnStream).stream?.session;
  const socket = session?.socket;
  if (session === undefined || !(socket instanceof TLSSocket)) return wrapped;
  wrapped.getAuthContext = () => {
    const cached = peerCertificates.get(session);
    if (cached !== undefined) return cached;
    const certificate = socket.getPeerCertificate();
    if (certificate?.raw === undefined) return call.getAuthContext();
    const context: AuthContext = { transportSecurityType: 'ssl', sslPeerCertificate: certificate };
    peerCertificates.set(session, context);
    return context;
  };
  return wrapped;
};

/** Returns TLS 1.3 credentials for the cluster port. After a renewal, new connections use the new certificate. */
export function serverCredentials(identities: IdentityHolder): ServerCredentials {
  return experimental.createServerCredentialsWithInterceptors(new NodeServerCredentials(identities), [
    exposePeerCertificate,
  ]);
}
