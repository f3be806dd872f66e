import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import type { RootAuthority } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { validateClusterSpec } from '../../lib/validation/cluster-spec.ts';
import type { RootRotationStatus, RotateRootRequest } from '../../proto/messages.ts';
import { requireCluster } from '../store/store.ts';
import { beginRotation, rotationStatus } from './core/root-rotation.ts';
import { createDashboardUsers, type DashboardUserControl } from './dashboard-users.ts';
import { createDockerAccess, type DockerAccessControl } from './docker-access.ts';
import {
  type AuthorityDependencies,
  certificatesIn,
  createRootAuthority,
  isSignedBy,
  rootCertificateHash,
} from './root-authority.ts';

/**
 * Manages the three root certificates of a cluster: for nodes, clients of Docker's API, and browsers of dashboard
 * users.
 */
export interface RootControl extends DockerAccessControl, DashboardUserControl {
  /**
   * Starts to replace the root for nodes. Throws INVALID_ARGUMENT if the root that the user provides is unsuitable, and
   * FAILED_PRECONDITION while a manager does not support rotations.
   */
  rotateRoot(request: RotateRootRequest): Promise<RootRotationStatus>;
  getRootRotation(): Promise<RootRotationStatus>;
}

export function createRootControl(dependencies: AuthorityDependencies): RootControl {
  const { store, nowMs, random, log } = dependencies;
  const status = () => rotationStatus(requireCluster(store.view()), store.view(), nowMs());
  const nextRoot = async (request: RotateRootRequest, expiryMs: number): Promise<RootAuthority> => {
    const { certificatePem, keyPem } = request;
    if (certificatePem === undefined && keyPem === undefined)
      return createRootAuthority({ nowMs: nowMs(), random });
    if (certificatePem !== undefined && keyPem !== undefined) {
      return readCustomRoot({ certificatePem, keyPem }, nowMs(), expiryMs);
    }
    throw new SkepError('INVALID_ARGUMENT', 'a custom root needs both a certificate and a key', {
      help: 'use both --ca-cert and --ca-key, or neither for a new root',
    });
  };
  return {
    ...createDockerAccess(dependencies),
    ...createDashboardUsers(dependencies),
    rotateRoot: async (request) => {
      const { spec } = requireCluster(store.view());
      const { certificateExpiryMs = spec.certificateExpiryMs } = request;
      validateClusterSpec({ ...spec, certificateExpiryMs });
      const authority = await nextRoot(request, certificateExpiryMs);
      const next = { authority, hash: rootCertificateHash(authority.certificatePem) };
      await store.update((view) => beginRotation(view, next, request.certificateExpiryMs));
      log('info', 'Rotating the root of the cluster.', { root: next.hash });
      return status();
    },
    getRootRotation: async () => status(),
  };
}

const CURVE = 'prime256v1';
const EXAMPLE =
  'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 7300 -subj /CN=swarm-ca -keyout ca.key -out ca.pem';

function refuse(
  message: string,
  help = `create a certificate and key with: ${EXAMPLE}`,
  cause?: unknown,
): SkepError {
  return new SkepError('INVALID_ARGUMENT', message, { help, cause });
}

function readCertificate(pem: string): X509Certificate {
  const [only, ...more] = certificatesIn(pem);
  if (only === undefined) throw refuse('--ca-cert: the file contains no certificate in PEM');
  if (more.length > 0) {
    throw refuse(
      `--ca-cert: the file contains ${more.length + 1} certificates, but a swarm has one root`,
      'use only the root, without other certificates of its chain',
    );
  }
  try {
    return new X509Certificate(only);
  } catch (thrown) {
    throw refuse('--ca-cert: cannot read the certificate', undefined, thrown);
  }
}

function readKey(pem: string): KeyObject {
  if (/ENCRYPTED/.test(pem)) {
    throw refuse(
      '--ca-key: encrypted keys are not supported',
      'decrypt it first: openssl pkey -in ca.key -out ca.open.key',
    );
  }
  try {
    return createPrivateKey(pem);
  } catch (thrown) {
    throw refuse('--ca-key: the file contains no private key in PEM', undefined, thrown);
  }
}

function requireAuthority(root: X509Certificate): void {
  if (!root.ca) {
    throw refuse('--ca-cert: this is not a CA certificate (it lacks CA:TRUE), so it cannot sign others');
  }
  if (!isSignedBy(root, root)) {
    throw refuse('--ca-cert: the root of a swarm must be self-signed');
  }
  const { namedCurve } = root.publicKey.asymmetricKeyDetails ?? {};
  if (namedCurve !== CURVE) {
    const kind = namedCurve ?? root.publicKey.asymmetricKeyType ?? 'unknown';
    throw refuse(`--ca-cert: the certificate has a ${kind} key; only ECDSA P-256 is supported`);
  }
}

function requireValid(root: X509Certificate, nowMs: number, certificateExpiryMs: number): void {
  const beginsAt = new Date(root.validFrom);
  const endsAt = new Date(root.validTo);
  if (beginsAt.getTime() > nowMs) {
    throw refuse(
      `--ca-cert: the certificate is not valid before ${beginsAt.toISOString()}`,
      'use it after that time',
    );
  }
  if (endsAt.getTime() > nowMs + certificateExpiryMs) return;
  throw refuse(
    `--ca-cert: the certificate expires at ${endsAt.toISOString()}, before the node certificates that it would sign`,
    'use a root that is valid for years, or shorten the validity of node certificates with --cert-expiry',
  );
}

/** Returns the user's certificate and key as a root. Throws INVALID_ARGUMENT if they are unsuitable. */
export function readCustomRoot(
  custom: { readonly certificatePem: string; readonly keyPem: string },
  nowMs: number,
  certificateExpiryMs: number,
): RootAuthority {
  const root = readCertificate(custom.certificatePem);
  const key = readKey(custom.keyPem);
  requireAuthority(root);
  requireValid(root, nowMs, certificateExpiryMs);
  if (!root.checkPrivateKey(key)) {
    throw refuse('--ca-key: the key does not match the certificate in --ca-cert', 'use a matching pair');
  }
  return {
    certificatePem: root.toString(),
    keyPem: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}
