import {
  type ConnectionOptions,
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
  type SecureContextOptions,
} from 'node:tls';
import { ChannelCredentials } from '@grpc/grpc-js';
import { SkepError } from '../../../lib/errors.ts';

/** This member's certificate and key, and the required contents of the other members' certificates. */
export interface MemberTls {
  readonly rootCertificatePem: string;
  readonly certificatePem: string;
  readonly keyPem: string;
  /** Organization in every certificate of the cluster: the cluster id. */
  readonly organization: string;
  /** Organizational unit in the managers' certificates. */
  readonly organizationalUnit: string;
}

/** The connection settings of a member. Plain data, because it is sent to another thread. */
export interface TransportSettings {
  /** `host:port` to listen on; port 0 selects a free one. */
  readonly listen: string;
  /** Absent: no encryption and no authentication, for tests on the loopback interface only. */
  readonly tls?: MemberTls;
}

/** The server name in every handshake. Members are identified by the subject of their certificate, not by address. */
const SERVER_NAME = 'swarm-manager';
const MIN_VERSION = 'TLSv1.3';

/** The connection settings of a running member, whose certificate can be renewed. */
export interface Transport {
  readonly listen: string;
  /** Returns the settings for new connections. */
  tls(): MemberTls | undefined;
  /** Throws INVALID_ARGUMENT, without effect, when certificate and key do not match or TLS is off. */
  renew(tls: MemberTls): void;
  /** Adds a listener; listeners are called after each renewal, in order. */
  onRenewal(listener: () => void): void;
}

export function createTransport({ listen, tls }: TransportSettings): Transport {
  const listeners: (() => void)[] = [];
  let current = tls;
  return {
    listen,
    tls: () => current,
    renew: (renewed) => {
      if (current === undefined) throw unusable('this manager does not use certificates');
      try {
        createSecureContext(contextOptions(renewed));
      } catch (cause) {
        throw unusable('cannot use the new certificate of this manager', cause);
      }
      current = renewed;
      for (const listener of listeners) listener();
    },
    onRenewal: (listener) => void listeners.push(listener),
  };
}

function unusable(message: string, cause?: unknown): SkepError {
  return new SkepError('INVALID_ARGUMENT', message, { cause });
}

export function contextOptions(tls: MemberTls): SecureContextOptions {
  return {
    ca: tls.rootCertificatePem,
    cert: tls.certificatePem,
    key: tls.keyPem,
    // Every context must set this, or a listener would accept older TLS versions after a renewal.
    minVersion: MIN_VERSION,
  };
}

/** Splits `host:port`, where an IPv6 address has brackets. Throws INVALID_ARGUMENT for other texts. */
export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const [, ipv6, host = ipv6, port] = /^(?:\[(.+)\]|([^:]+)):(\d+)$/.exec(address) ?? [];
  if (host !== undefined) return { host, port: Number(port) };
  throw new SkepError('INVALID_ARGUMENT', `invalid manager address ${address}: must be HOST:PORT`);
}

interface PeerTlsOptions {
  readonly secureContext: SecureContext;
  readonly servername: string;
  readonly checkServerIdentity: NonNullable<ConnectionOptions['checkServerIdentity']>;
}

/** Returns the TLS options for a new connection to the member with that common name, or to any manager if unknown. */
export function peerTlsOptions(
  transport: Transport,
  commonName: string | undefined,
): PeerTlsOptions | undefined {
  const tls = transport.tls();
  if (tls === undefined) return undefined;
  return {
    secureContext: createSecureContext(contextOptions(tls)),
    servername: SERVER_NAME,
    checkServerIdentity: (_name, certificate) => checkSubject(tls, certificate.subject, commonName),
  };
}

/** Returns the same options as gRPC credentials. */
export function peerCredentials(transport: Transport, commonName: string | undefined): ChannelCredentials {
  const options = peerTlsOptions(transport, commonName);
  if (options === undefined) return ChannelCredentials.createInsecure();
  const { secureContext, checkServerIdentity } = options;
  return ChannelCredentials.createFromSecureContext(secureContext, { checkServerIdentity });
}

/** Returns the channel options that belong to `peerCredentials`. */
export function peerChannelOptions(transport: Transport): Record<string, string | number> {
  return {
    ...(transport.tls() === undefined ? {} : { 'grpc.ssl_target_name_override': SERVER_NAME }),
    // Reconnect to a returning member within an election timeout.
    'grpc.initial_reconnect_backoff_ms': 50,
    'grpc.max_reconnect_backoff_ms': 500,
    'grpc.keepalive_time_ms': 2_000,
    'grpc.keepalive_timeout_ms': 2_000,
  };
}

/**
 * Checks whose certificate another member uses, after its signature was verified. Returns undefined for the manager
 * with the given common name or, if the name is unknown, for any manager of this cluster.
 */
export function checkSubject(
  tls: MemberTls,
  subject: Pick<PeerCertificate['subject'], 'O' | 'OU' | 'CN'>,
  commonName: string | undefined,
): SkepError | undefined {
  const { O: organization, OU: unit, CN: name } = subject;
  const isOfCluster = organization === tls.organization && unit === tls.organizationalUnit;
  if (isOfCluster && (commonName === undefined || name === commonName)) return undefined;
  const expected = isOfCluster ? commonName : 'a manager of this cluster';
  return new SkepError(
    'PERMISSION_DENIED',
    `expected the certificate of ${expected}, but got one for ${name}`,
    {
      help: 'check that the address belongs to the intended member',
    },
  );
}
