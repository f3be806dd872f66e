import { parseJoinToken } from '../../../lib/cluster/join-token.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Change, Cluster, Node, RootAuthority, RootRotation } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import type { ClusterRoots, RootRotationStatus } from '../../../proto/messages.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';

/*
 * A rotation replaces the root certificate of the cluster while all nodes stay connected. First, the managers send the
 * next root to all nodes, until every node trusts it. Then the next root signs all certificates (`isSigning`), and the
 * nodes renew theirs. When every node has a new certificate, the old root is removed.
 */

/** How many former roots are remembered, to recognize outdated join tokens. */
const MAX_FORMER_ROOTS = 20;
/** The limit for the list of nodes that delay a rotation, so that it fits on a terminal. */
const MAX_LISTED_NODES = 20;
/**
 * The nodes renew their certificates at random moments within this time, so that managers do not all reconnect at once.
 * It is longer with many nodes, because each renewal takes the leader a few milliseconds.
 */
const MIN_RENEW_WITHIN_MS = 3_000;
const RENEW_WITHIN_MS_PER_NODE = 20;

type Nodes = Pick<StoreView, 'nodes'>;

/** A root with its hash, which join tokens contain. */
export interface HashedRoot {
  readonly authority: RootAuthority;
  readonly hash: string;
}

export function signingRoot({ rootAuthority, rootRotation }: Cluster): RootAuthority {
  return rootRotation?.isSigning === true ? rootRotation.next : rootAuthority;
}

/** Returns all valid roots except the one in the join tokens. */
export function otherRoots({ rootAuthority, rootRotation }: Cluster): readonly string[] {
  if (rootRotation === undefined) return [];
  const others = new Set([rootRotation.next.certificatePem, ...(rootRotation.replaced ?? [])]);
  others.delete(rootAuthority.certificatePem);
  return [...others];
}

/** Returns the roots from {@link otherRoots} that may have signed certificates. Every node must trust them. */
export function otherSigners({ rootRotation }: Cluster): readonly string[] {
  if (rootRotation === undefined) return [];
  const { isSigning, next, replaced = [] } = rootRotation;
  return isSigning ? [next.certificatePem, ...replaced] : replaced;
}

export function trustedRootsPem(cluster: Cluster): string {
  return [cluster.rootAuthority.certificatePem, ...otherRoots(cluster)].join('');
}

export function rootsForNodes(cluster: Cluster, nodeCount: number): ClusterRoots {
  const { rootRotation } = cluster;
  return {
    certificatesPem: trustedRootsPem(cluster),
    // Empty until all nodes trust the next root. Naming the root here makes the nodes renew their certificates.
    signingRoot: rootRotation?.isSigning === true ? rootRotation.nextHash : '',
    renewWithinMs: MIN_RENEW_WITHIN_MS + RENEW_WITHIN_MS_PER_NODE * nodeCount,
  };
}

/** A rotation does not wait for a node with an expired certificate, because that node must join again anyway. */
function countsForRotation({ certificateExpiresAtMs }: Node, nowMs: number): boolean {
  return certificateExpiresAtMs > nowMs;
}

function trusts({ description }: Node, rootHash: string): boolean {
  return description?.trustedRoots?.includes(rootHash) === true;
}

function hasCertificateOf({ description }: Node, rootHash: string): boolean {
  return description?.certificateRoot === rootHash;
}

/** Reports whether the node runs a version of Skep that only supports the root with which the node joined. */
function supportsOnlyOneRoot({ description }: Node): boolean {
  return description !== undefined && (description.trustedRoots ?? []).length === 0;
}

/**
 * Starts a rotation, or changes the next root of a rotation in progress. Throws FAILED_PRECONDITION while a manager
 * does not support rotations.
 */
export function beginRotation(
  view: Pick<StoreView, 'cluster' | 'nodes'>,
  next: HashedRoot,
  certificateExpiryMs?: number,
): readonly Change[] {
  const cluster = requireCluster(view);
  requireRotationSupport(view);
  const { rootRotation: current, rootAuthority, spec } = cluster;
  const isSame = current?.nextHash === next.hash;
  // If the rotation in progress already signs with its next root, that root stays valid until no node needs it.
  const interrupted = current?.isSigning === true ? [current.next.certificatePem] : [];
  const replaced = new Set([...interrupted, ...(current?.replaced ?? [])]);
  for (const valid of [next.authority, rootAuthority]) replaced.delete(valid.certificatePem);
  const rootRotation: RootRotation = {
    next: next.authority,
    nextHash: next.hash,
    isSigning: isSame && current.isSigning,
    ...(replaced.size === 0 ? {} : { replaced: [...replaced] }),
  };
  const expiry = certificateExpiryMs === undefined ? {} : { certificateExpiryMs };
  return [{ kind: 'put', object: { ...cluster, spec: { ...spec, ...expiry }, rootRotation } }];
}

function requireRotationSupport({ nodes }: Nodes): void {
  const earlier = [...nodes.values()].filter(
    (node) => (node.spec.role === 'manager' || node.manager !== undefined) && supportsOnlyOneRoot(node),
  );
  if (earlier.length === 0) return;
  const names = earlier.map((node) => `"${nodeName(node)}"`).join(', ');
  throw failedPrecondition(
    `the root cannot be rotated while managers run an earlier version of Skep that only supports one root: ${names}`,
    { help: 'upgrade them first, then try again' },
  );
}

/**
 * Returns the changes for the next step of a rotation, or none if it must still wait for a node. The last step also
 * replaces the join tokens, because they contain the hash of the root.
 */
export function decideRotation(
  { cluster, nodes }: Pick<StoreView, 'cluster' | 'nodes'>,
  nowMs: number,
  newJoinToken: (rootCertificatePem: string) => string,
): readonly Change[] {
  const rotation = cluster?.rootRotation;
  if (cluster === undefined || rotation === undefined) return [];
  const { next, nextHash, isSigning } = rotation;
  const isReady = isSigning ? hasCertificateOf : trusts;
  for (const node of nodes.values()) {
    if (countsForRotation(node, nowMs) && !isReady(node, nextHash)) return [];
  }
  if (!isSigning) {
    return [{ kind: 'put', object: { ...cluster, rootRotation: { ...rotation, isSigning: true } } }];
  }
  const { rootRotation: _, formerRoots = [], ...rest } = cluster;
  const former = new Set([parseJoinToken(cluster.joinTokens.worker).rootHash, ...formerRoots]);
  former.delete(nextHash);
  const object: Cluster = {
    ...rest,
    rootAuthority: next,
    joinTokens: { worker: newJoinToken(next.certificatePem), manager: newJoinToken(next.certificatePem) },
    ...(former.size === 0 ? {} : { formerRoots: [...former].slice(0, MAX_FORMER_ROOTS) }),
  };
  return [{ kind: 'put', object }];
}

export function rotationStatus(cluster: Cluster, { nodes }: Nodes, nowMs: number): RootRotationStatus {
  const { rootRotation } = cluster;
  const rootHash = rootRotation?.nextHash ?? parseJoinToken(cluster.joinTokens.worker).rootHash;
  const counted = [...nodes.values()].filter((node) => countsForRotation(node, nowMs));
  const trusting = counted.filter((node) => trusts(node, rootHash));
  const certified = counted.filter((node) => hasCertificateOf(node, rootHash));
  const isSigning = rootRotation?.isSigning === true;
  const done = new Set(isSigning ? certified : trusting);
  const awaited = rootRotation === undefined ? [] : counted.filter((node) => !done.has(node));
  return {
    isRunning: rootRotation !== undefined,
    rootHash,
    nodes: counted.length,
    trusting: trusting.length,
    certified: certified.length,
    awaited: awaited.slice(0, MAX_LISTED_NODES).map((node) => ({
      nodeId: node.id,
      name: nodeName(node),
      reason: reasonToWait(node, nowMs),
    })),
  };
}

/** Returns why the rotation waits for a node; empty if the node should be ready soon. */
function reasonToWait(node: Node, nowMs: number): string {
  const { id, status, certificateExpiresAtMs } = node;
  if (supportsOnlyOneRoot(node)) {
    return 'it runs an earlier version of Skep that only supports one root: upgrade it';
  }
  if (status.state === 'ready') return '';
  const days = Math.ceil((certificateExpiresAtMs - nowMs) / DAY_MS);
  return `it does not respond and may return while its certificate is valid, ${days} more ${days === 1 ? 'day' : 'days'}; start it, or remove it: skep node rm --force ${id}`;
}
