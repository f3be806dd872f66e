import { parseJoinToken } from '../../lib/cluster/join-token.ts';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import type { NodeAvailability } from '../../lib/domain/objects.ts';
import { hasCode, SkepError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { isVouchedFor, outdatedTokenError, rootCertificateHash } from '../../manager/ca/root-authority.ts';
import { tryPort } from '../../platform/try-ports.ts';
import type { CheckJoinResponse } from '../../proto/messages.ts';
import type { CallSettings } from '../../proto/rpc.ts';
import { certificateAuthorityMethods } from '../../proto/services.ts';
import { withAnyManager, withManager } from './ask-managers.ts';
import { joiningCredentials, unverifiedCredentials } from './channel-credentials.ts';
import {
  createSigningRequest,
  type IdentityHolder,
  type NodeIdentity,
  readIdentity,
  rootHashes,
} from './node-identity.ts';

/** Long enough for a slow quorum. */
const CALL_SETTINGS: CallSettings = { timeoutMs: 15_000 };
/** For all calls of a join, and below the time of a handshake. */
const JOIN_TIMEOUT_MS = 55_000;

/** Calls `CheckJoin` with the token of the join. */
export type AskLeader = (callBacks: readonly string[]) => Promise<CheckJoinResponse>;

export interface JoinRequest {
  /** The `host:port` of any manager. */
  readonly address: string;
  readonly token: string;
  readonly availability?: NodeAvailability;
  /** A swarm that encrypts refuses a node without it. */
  readonly hasWireguard?: boolean;
  /** Ends the attempt, unless the swarm may already store the node. */
  readonly signal?: AbortSignal | undefined;
  /** Runs before the swarm stores the node, and throws to prevent that. */
  readonly check?: (ask: AskLeader) => Promise<void>;
}

/** The identity of a node that has just joined, with the cluster settings that it needs. */
export interface JoinedNode extends NodeIdentity {
  /** The UDP port of the overlay. */
  readonly dataPathPort: number;
  readonly encrypts?: boolean;
}

/**
 * Requests a node certificate from a manager. The token is sent only after the manager's root certificate has matched
 * the hash in the token. Throws INVALID_ARGUMENT for a malformed token, PERMISSION_DENIED for a wrong root or token,
 * and UNAVAILABLE if the manager cannot be reached.
 */
export async function joinCluster(request: JoinRequest, timeoutMs = JOIN_TIMEOUT_MS): Promise<JoinedNode> {
  const { address } = request;
  const { rootHash } = parseJoinToken(request.token);
  await requireListener(address);
  const untilMs = performance.now() + timeoutMs;
  try {
    return await requestIdentity(request, rootHash, () => ({ timeoutMs: untilMs - performance.now() }));
  } catch (thrown) {
    if (!hasCode(thrown, 'DEADLINE_EXCEEDED')) throw thrown;
    throw new SkepError(
      'DEADLINE_EXCEEDED',
      `cannot join: the machine at ${address} accepts connections, but no manager has answered within ${timeoutMs / 1_000} s`,
      {
        help: 'it may be overloaded, or hang: try again, or join through another manager',
      },
    );
  }
}

/** Only a manager that may be busy is worth a long wait. */
async function requireListener(address: string): Promise<void> {
  const { host, port } = splitHostPort(address, DEFAULT_API_PORT);
  const state = await tryPort(host, port, CALL_SETTINGS.timeoutMs);
  if (state === 'open') return;
  const [reason, help] =
    state === 'refused'
      ? ['the connection is refused', 'check that this is a manager, and that its daemon runs']
      : ['no machine answers there', `check the address, and that firewalls allow TCP port ${port}`];
  throw new SkepError('UNAVAILABLE', `cannot reach ${address}: ${reason}`, { help });
}

async function requestIdentity(
  request: JoinRequest,
  rootHash: string,
  settings: () => CallSettings,
): Promise<JoinedNode> {
  const { address, token, signal } = request;
  const cancelable = () => ({ ...settings(), ...(signal && { signal }) });
  const rootCertificatePem = await fetchRoots(address, rootHash, cancelable);
  const { keyPem, signingRequestPem } = await createSigningRequest();
  const credentials = joiningCredentials(rootCertificatePem);
  return withManager(certificateAuthorityMethods, address, credentials, async (calls) => {
    await request.check?.((callBacks) => calls.checkJoin({ token: token.trim(), callBacks }, cancelable()));
    if (signal?.aborted) throw new SkepError('CANCELLED', 'the join was cancelled');
    const certificateRequest = {
      signingRequestPem,
      token: token.trim(),
      availability: request.availability ?? '',
      hasWireguard: request.hasWireguard === true,
      trustedRoots: rootHashes(rootCertificatePem),
    };
    const { certificatePem, dataPathPort, encrypts } = await calls.issueCertificate(
      certificateRequest,
      settings(),
    );
    return {
      ...readIdentity(rootCertificatePem, certificatePem, keyPem),
      dataPathPort,
      ...(encrypts === true && { encrypts }),
    };
  });
}

/** Returns the root certificate whose hash is in the token and, during a rotation, the roots that it has signed. */
async function fetchRoots(address: string, rootHash: string, settings: () => CallSettings): Promise<string> {
  const credentials = unverifiedCredentials();
  const answer = await withManager(certificateAuthorityMethods, address, credentials, (calls) =>
    calls.getRootCertificate({}, settings()),
  ).catch((thrown: unknown) => {
    const isUnexplained = thrown instanceof SkepError && thrown.code === 'UNAVAILABLE' && thrown.help === '';
    if (!isUnexplained || splitHostPort(address, DEFAULT_API_PORT).port === DEFAULT_API_PORT) throw thrown;
    throw new SkepError('UNAVAILABLE', `cannot reach ${address}: the port is open, but takes no joins now`, {
      help: `the usual port is ${DEFAULT_API_PORT}; skep swarm join-token worker on a manager shows the address`,
    });
  });
  const { certificatePem, others = [], formerRoots = [] } = answer;
  if (rootCertificateHash(certificatePem) === rootHash) {
    const vouched = others.filter((other) => isVouchedFor(other, certificatePem));
    return [certificatePem, ...vouched.map((other) => other.certificatePem)].join('');
  }
  // The server is not authenticated yet, but a false `formerRoots` could only change the error message.
  if (formerRoots.includes(rootHash)) throw outdatedTokenError();
  throw new SkepError('PERMISSION_DENIED', `the root certificate of ${address} does not match the token`, {
    help: 'check that the address and the token belong to the same cluster: skep swarm join-token worker',
  });
}

/** Asks the managers in turn to certify a new key. The current certificate authenticates the request. */
export async function renewIdentity(
  identities: IdentityHolder,
  managerAddresses: readonly string[],
): Promise<NodeIdentity> {
  const { keyPem, signingRequestPem } = await createSigningRequest();
  return withAnyManager(certificateAuthorityMethods, managerAddresses, identities, async (calls) => {
    const { rootCertificatePem } = identities.current();
    const certificateRequest = {
      signingRequestPem,
      token: '',
      availability: '',
      trustedRoots: rootHashes(rootCertificatePem),
    };
    const { certificatePem } = await calls.issueCertificate(certificateRequest, CALL_SETTINGS);
    return readIdentity(identities.current().rootCertificatePem, certificatePem, keyPem);
  });
}
