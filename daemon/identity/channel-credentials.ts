import type { Socket } from 'node:net';
import {
  type ConnectionOptions,
  createSecureContext,
  type PeerCertificate,
  connect as tlsConnect,
} from 'node:tls';
import { CallCredentials, ChannelCredentials, type experimental } from '@grpc/grpc-js';
import { ensureError } from '../../lib/errors.ts';
import { UNIT_OF_ROLE } from '../../manager/ca/sign-certificate.ts';
import { UNKNOWN_ROOT } from '../../proto/wire-error.ts';
import type { IdentityHolder, NodeIdentity } from './node-identity.ts';

interface HandshakeSettings {
  readonly timeoutMs: number;
  /** Called before the handshake, and throws to prevent it. */
  readonly onSocket?: (socket: Socket) => void;
}

/** For callers that can turn to another manager. */
const QUICK: HandshakeSettings = { timeoutMs: 5_000 };
/** For callers that would only begin again, which makes a busy manager busier. */
export const PATIENT: HandshakeSettings = { timeoutMs: 60_000 };

/** OpenSSL's codes for a certificate of an unknown root. */
const UNKNOWN_ROOT_CODES: ReadonlySet<unknown> = new Set([
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
]);

type ServerNameCheck = (name: string, certificate: PeerCertificate) => Error | undefined;

/**
 * Returns credentials for calls to managers. The server needs a manager's certificate from this cluster; host names are
 * not checked. Each new connection uses the node's current certificate.
 */
export function channelCredentials(identities: IdentityHolder, settings = QUICK): ChannelCredentials {
  return new HandshakeCredentials(() => optionsOf(identities.current()), settings);
}

/** A cache, because parsing the certificates and the key takes as long as a handshake. */
const optionsByIdentity = new WeakMap<NodeIdentity, ConnectionOptions>();

function optionsOf(identity: NodeIdentity): ConnectionOptions {
  const { rootCertificatePem: ca, certificatePem: cert, keyPem: key, clusterId } = identity;
  const options = optionsByIdentity.get(identity) ?? {
    secureContext: createSecureContext({ ca, cert, key, minVersion: 'TLSv1.3' }),
    checkServerIdentity: managerCheck(clusterId),
  };
  optionsByIdentity.set(identity, options);
  return options;
}

/** Returns credentials for a joining node. The server needs a manager certificate signed by the given root. */
export function joiningCredentials(rootCertificatePem: string): ChannelCredentials {
  const secureContext = createSecureContext({ ca: rootCertificatePem, minVersion: 'TLSv1.3' });
  return new HandshakeCredentials(
    () => ({ secureContext, checkServerIdentity: managerCheck(undefined) }),
    PATIENT,
  );
}

/** Returns credentials that accept any server, for fetching a root certificate with a known hash. */
export function unverifiedCredentials(): ChannelCredentials {
  const secureContext = createSecureContext({ minVersion: 'TLSv1.3' });
  return new HandshakeCredentials(() => ({ secureContext, rejectUnauthorized: false }), PATIENT);
}

function managerCheck(clusterId: string | undefined): ServerNameCheck {
  return (_name, { subject }) => {
    if (subject.OU !== UNIT_OF_ROLE.manager) return new Error(`node ${subject.CN} is not a manager`);
    if (clusterId !== undefined && subject.O !== clusterId) {
      return new Error(`node ${subject.CN} belongs to cluster ${subject.O}, not ${clusterId}`);
    }
    return undefined;
  };
}

/**
 * Gets the TLS options anew for each handshake, so that new connections use a renewed certificate. This is a class
 * because gRPC requires one.
 */
class HandshakeCredentials extends ChannelCredentials {
  readonly #options: () => ConnectionOptions;
  readonly #settings: HandshakeSettings;

  constructor(options: () => ConnectionOptions, settings: HandshakeSettings) {
    super();
    this.#settings = settings;
    this.#options = options;
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  override _createSecureConnector(
    _target: unknown,
    _options: unknown,
    callCredentials?: CallCredentials,
  ): experimental.SecureConnector {
    return {
      connect: (socket) => handshake(socket, this.#options, this.#settings),
      waitForReady: async () => undefined,
      getCallCredentials: () => callCredentials ?? CallCredentials.createEmpty(),
      destroy: () => undefined,
    };
  }
}

function handshake(
  socket: Socket,
  options: () => ConnectionOptions,
  { timeoutMs, onSocket }: HandshakeSettings,
): Promise<experimental.SecureConnectResult> {
  return new Promise((resolve, reject) => {
    onSocket?.(socket);
    const secured = tlsConnect({
      rejectUnauthorized: true,
      ...options(),
      socket,
      ALPNProtocols: ['h2'],
      // SNI does not allow IP addresses. Any name will do, because the role in the certificate is checked instead.
      servername: 'swarm-manager',
    });
    const timer = setTimeout(() => secured.destroy(new Error('TLS handshake timed out')), timeoutMs);
    const fail = (thrown: unknown) => {
      clearTimeout(timer);
      secured.destroy();
      const error = ensureError(thrown);
      const isUnknownRoot = 'code' in error && UNKNOWN_ROOT_CODES.has(error.code);
      reject(isUnknownRoot ? new Error(UNKNOWN_ROOT, { cause: error }) : error);
    };
    const closed = () => fail(new Error('the connection was closed during the TLS handshake'));
    secured.once('error', fail);
    secured.once('close', closed);
    secured.once('secureConnect', () => {
      clearTimeout(timer);
      secured.off('error', fail);
      secured.off('close', closed);
      resolve({ socket: secured, secure: true });
    });
  });
}
