import { stageOfSwarm } from '../../lib/cluster/encryption-progress.ts';
import { parseJoinToken } from '../../lib/cluster/join-token.ts';
import { newNode } from '../../lib/cluster/new-node.ts';
import { DEFAULT_API_PORT } from '../../lib/defaults.ts';
import type { Change, Cluster, Node, NodeAvailability, NodeRole } from '../../lib/domain/objects.ts';
import { failedPrecondition, hasCode, invalidArgument, SkepError } from '../../lib/errors.ts';
import { isRemovedRaftId } from '../../lib/identifiers.ts';
import { type HostPort, splitHostPort } from '../../lib/network/host-port.ts';
import { hostOfPeer, parseAddress } from '../../lib/network/ip-address.ts';
import { sendsEncrypted } from '../../lib/network/node-encryption.ts';
import { callBack } from '../../platform/call-back.ts';
import type {
  CheckJoinRequest,
  CheckJoinResponse,
  IssueCertificateRequest,
  IssueCertificateResponse,
  RootCertificate,
} from '../../proto/messages.ts';
import type { Arrival } from '../../proto/method.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { certificateAuthorityMethods } from '../../proto/services.ts';
import { requireEncryptingJoin } from '../rules/swarm/encryption-admission.ts';
import { requireCluster, type StoreView } from '../store/store.ts';
import { authenticatePeer, originalCall, requireNode } from './authenticate.ts';
import { type FailureTable, isBlocked, recordFailure } from './core/failure-limit.ts';
import { otherRoots, otherSigners, signingRoot, trustedRootsPem } from './core/root-rotation.ts';
import {
  type AuthorityDependencies,
  outdatedTokenError,
  roleOfToken,
  rootCertificateHash,
  vouchFor,
} from './root-authority.ts';
import { signNodeCertificate } from './sign-certificate.ts';

interface CertificateAuthorityOptions extends AuthorityDependencies {
  readonly newId: () => string;
}

const AVAILABILITIES: readonly NodeAvailability[] = ['active', 'pause', 'drain'];

/**
 * Creates the handlers of the calls that need no certificate. `getRootCertificate` returns the root of the cluster.
 * `issueCertificate` lets a node join with a token or, without a token, renews the certificate of a node for its
 * current role. If another manager forwarded the call, the node that made it counts as the caller.
 */
export function certificateAuthorityHandlers(
  options: CertificateAuthorityOptions,
): Handlers<typeof certificateAuthorityMethods> {
  const failures: FailureTable = new Map();
  const { store, nowMs, log } = options;
  const countRefusals = async <T>(caller: string, work: () => Promise<T>): Promise<T> => {
    try {
      return await work();
    } catch (thrown) {
      if (isRefusal(thrown)) {
        recordFailure(failures, caller, nowMs());
        log('warn', 'Refused a certificate request.', { caller, reason: thrown.message });
      }
      throw thrown;
    }
  };
  /** Runs `work` for the machine that made the call, unless that machine was refused too often. */
  const forCaller = async <T>(call: Arrival, work: (original: Arrival) => Promise<T>): Promise<T> => {
    // If the sender is not allowed to forward calls, the failure counts against the sender's address.
    const original = await countRefusals(hostOfPeer(call.peerAddress), async () =>
      originalCall(call, store.view(), nowMs()),
    );
    const caller = hostOfPeer(original.peerAddress);
    if (isBlocked(failures, caller, nowMs())) {
      throw new SkepError('RESOURCE_EXHAUSTED', `${caller} was refused too often and must wait a minute`);
    }
    return countRefusals(caller, () => work(original));
  };
  return {
    getRootCertificate: async () => describeRoots(requireCluster(store.view())),
    checkMember: async ({ raftId }) => ({ isRemoved: isRemovedRaftId(store.view(), raftId) }),
    checkJoin: (request, call) => forCaller(call, (original) => checkJoin(store.view(), request, original)),
    issueCertificate: (request, call) =>
      forCaller(call, (original) =>
        retryAfterConflict(() =>
          request.token === '' ? renewCertificate(options, request, original) : joinNode(options, request),
        ),
      ),
  };
}

/** These errors do not count as failures of the caller. */
const SERVER_ERRORS: ReadonlySet<string> = new Set(['UNAVAILABLE', 'NOT_LEADER', 'INTERNAL']);

function isRefusal(thrown: unknown): thrown is SkepError {
  return thrown instanceof SkepError && !SERVER_ERRORS.has(thrown.code);
}

/**
 * Returns the root whose hash is in the join tokens. During a rotation, also returns the other valid roots, signed by
 * that root, so that a joining node can trust them too.
 */
function describeRoots(cluster: Cluster): RootCertificate {
  const { rootAuthority, formerRoots = [] } = cluster;
  const others = otherRoots(cluster).map((pem) => vouchFor(pem, rootAuthority));
  return {
    certificatePem: rootAuthority.certificatePem,
    ...(others.length === 0 ? {} : { others }),
    ...(formerRoots.length === 0 ? {} : { formerRoots }),
  };
}

/** Retries once after a conflict, because the node's role or the root may change while a certificate is signed. */
async function retryAfterConflict<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    if (!hasCode(thrown, 'CONFLICT')) throw thrown;
    return work();
  }
}

/** Returns the role of a node that joins with the token. Throws PERMISSION_DENIED for an invalid token. */
function authorizeToken(cluster: Cluster, token: string): NodeRole {
  const role = roleOfToken(token, cluster.joinTokens);
  if (role !== undefined) return role;
  const { rootHash } = parseJoinToken(token);
  if (cluster.formerRoots?.includes(rootHash) === true) throw outdatedTokenError();
  throw new SkepError('PERMISSION_DENIED', 'the join token is not valid for this cluster', {
    help: 'it may have been rotated; show the current token on a manager: skep swarm join-token worker',
  });
}

const MAX_CALL_BACKS = 4;

async function checkJoin(
  view: StoreView,
  { token, callBacks }: CheckJoinRequest,
  call: Arrival,
): Promise<CheckJoinResponse> {
  const cluster = requireCluster(view);
  const role = authorizeToken(cluster, token);
  const addresses = callBacks.slice(0, MAX_CALL_BACKS).map((text) => splitHostPort(text, DEFAULT_API_PORT));
  if (callBacks.length > MAX_CALL_BACKS || addresses.some(({ host }) => parseAddress(host) === undefined))
    throw invalidArgument(`a joining node can name at most ${MAX_CALL_BACKS} IPv4 addresses of its own`);
  const seenAddress = hostOfPeer(call.peerAddress);
  // A caller must not reach programs that listen only on the leader itself, or the metadata service of its cloud.
  const isOfCaller = ({ host }: HostPort) => host === seenAddress || !/^(?:0|127|169\.254)\./.test(host);
  await Promise.all(addresses.filter(isOfCaller).map(callBack));
  return {
    role,
    encrypts: cluster.spec.encrypt === true && sendsEncrypted(stageOfSwarm(cluster)),
    seenAddress,
    dataPathPort: cluster.spec.dataPathPort,
    managerAddresses: [...view.nodes.values()].flatMap(({ manager }) => manager?.address ?? []),
  };
}

function parseAvailability(text: string): NodeAvailability {
  const known = AVAILABILITIES.find((availability) => availability === text);
  if (known !== undefined) return known;
  if (text === '') return 'active';
  throw invalidArgument(`invalid availability "${text}"`, {
    help: `use ${AVAILABILITIES.join(', ')}`,
  });
}

async function joinNode(
  options: CertificateAuthorityOptions,
  request: IssueCertificateRequest,
): Promise<IssueCertificateResponse> {
  const cluster = requireCluster(options.store.view());
  const role = authorizeToken(cluster, request.token);
  const availability = parseAvailability(request.availability);
  const nodeId = options.newId();
  const { certificatePem, expiresAtMs } = await sign(options, cluster, nodeId, role, request);
  const node = newNode(nodeId, { role, availability }, expiresAtMs, 'joined, not connected yet');
  await options.store.update((view) => {
    // The token may have been rotated while the certificate was signed.
    authorizeToken(requireCluster(view), request.token);
    requireSameRoot(view, cluster);
    requireEncryptingJoin(view, request);
    return [{ kind: 'put', object: node }];
  });
  options.log('info', 'A node joined the cluster.', { nodeId, role });
  const { dataPathPort, encrypt } = cluster.spec;
  return {
    nodeId,
    clusterId: cluster.id,
    role,
    certificatePem,
    dataPathPort,
    ...(encrypt === true && { encrypts: true }),
  };
}

async function renewCertificate(
  options: CertificateAuthorityOptions,
  request: IssueCertificateRequest,
  call: Arrival,
): Promise<IssueCertificateResponse> {
  const view = options.store.view();
  const cluster = requireCluster(view);
  const nowMs = options.nowMs();
  const peer = authenticatePeer(call.peerCertificate, trustedRootsPem(cluster), nowMs, cluster.id);
  requireNode(view, peer);
  const role = roleToGrant(view.nodes.get(peer.nodeId), peer.role);
  const { certificatePem, expiresAtMs } = await sign(options, cluster, peer.nodeId, role, request);
  await options.store.update((latest): readonly Change[] => {
    requireNode(latest, peer);
    const node = latest.nodes.get(peer.nodeId);
    if (node === undefined) return [];
    requireSameRoot(latest, cluster);
    if (roleToGrant(node, role) !== role) {
      throw new SkepError('CONFLICT', `the role of node ${node.id} has changed`, { help: 'try again' });
    }
    return [{ kind: 'put', object: { ...node, certificateExpiresAtMs: expiresAtMs } }];
  });
  options.log('info', 'Renewed a node certificate.', { nodeId: peer.nodeId, role });
  const { dataPathPort } = cluster.spec;
  return { nodeId: peer.nodeId, clusterId: cluster.id, role, certificatePem, dataPathPort };
}

/**
 * Returns the role for the next certificate of a node. Throws UNAVAILABLE for a demoted manager that has not left the
 * quorum yet, because it still needs its current certificate.
 */
function roleToGrant(node: Node | undefined, currentRole: NodeRole): NodeRole {
  if (node?.spec.role !== 'worker' || node.manager === undefined) return node?.spec.role ?? currentRole;
  throw new SkepError('UNAVAILABLE', `node ${node.id} was demoted, but is still part of the quorum`, {
    help: 'try again in a moment',
  });
}

/** Throws CONFLICT when the root that signs certificates is no longer that of `earlier`. */
function requireSameRoot(view: StoreView, earlier: Cluster): void {
  const { certificatePem } = signingRoot(requireCluster(view));
  if (certificatePem === signingRoot(earlier).certificatePem) return;
  throw new SkepError('CONFLICT', 'the root of the cluster has changed', { help: 'try again' });
}

/** Throws when the node does not trust every root that signs certificates: it could not connect to all other nodes. */
function requireTrust(cluster: Cluster, { trustedRoots = [] }: IssueCertificateRequest): void {
  if (otherSigners(cluster).every((pem) => trustedRoots.includes(rootCertificateHash(pem)))) return;
  throw failedPrecondition(
    'the root of the swarm is being rotated, and this node runs an earlier version of Skep that only supports the old root',
    { help: 'upgrade it, or wait until skep swarm ca --rotate has finished' },
  );
}

async function sign(
  options: CertificateAuthorityOptions,
  cluster: Cluster,
  nodeId: string,
  role: NodeRole,
  request: IssueCertificateRequest,
) {
  requireTrust(cluster, request);
  return signNodeCertificate({
    authority: signingRoot(cluster),
    clusterId: cluster.id,
    nodeId,
    role,
    signingRequestPem: request.signingRequestPem,
    nowMs: options.nowMs(),
    expiryMs: cluster.spec.certificateExpiryMs,
    random: options.random,
  });
}
