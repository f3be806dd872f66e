import { parseJoinToken } from '../../lib/cluster/join-token.ts';
import type { NodeAvailability } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { isVouchedFor, outdatedTokenError, rootCertificateHash } from '../../manager/ca/root-authority.ts';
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

/** The timeout is long enough for a slow quorum, but short enough for a waiting user. */
const CALL_SETTINGS: CallSettings = { timeoutMs: 15_000 };

/** Calls `CheckJoin` with the token of the join. */
export type AskLeader = (callBacks: readonly string[]) => Promise<CheckJoinResponse>;

export interface JoinRequest {
  /** The `host:port` of any manager. */
  readonly address: string;
  readonly token: string;
  readonly availability?: NodeAvailability;
  /** A swarm that encrypts refuses a node without it. */
  readonly hasWireguard?: boolean;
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
export async function joinCluster(request: JoinRequest): Promise<JoinedNode> {
  const { address, token } = request;
  const { rootHash } = parseJoinToken(token);
  const rootCertificatePem = await fetchRoots(address, rootHash);
  const { keyPem, signingRequestPem } = await createSigningRequest();
  const credentials = joiningCredentials(rootCertificatePem);
  return withManager(certificateAuthorityMethods, address, credentials, async (calls) => {
    await request.check?.((callBacks) => calls.checkJoin({ token: token.trim(), callBacks }, CALL_SETTINGS));
    const certificateRequest = {
      signingRequestPem,
      token: token.trim(),
      availability: request.availability ?? '',
      hasWireguard: request.hasWireguard === true,
      trustedRoots: rootHashes(rootCertificatePem),
    };
    const { certificatePem, dataPathPort, encrypts } = await calls.issueCertificate(
      certificateRequest,
      CALL_SETTINGS,
    );
    return {
      ...readIdentity(rootCertificatePem, certificatePem, keyPem),
      dataPathPort,
      ...(encrypts === true && { encrypts }),
    };
  });
}

/** Returns the root certificate whose hash is in the token and, during a rotation, the roots that it has signed. */
async function fetchRoots(address: string, rootHash: string): Promise<string> {
  const credentials = unverifiedCredentials();
  const answer = await withManager(certificateAuthorityMethods, address, credentials, (calls) =>
    calls.getRootCertificate({}, CALL_SETTINGS),
  );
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
