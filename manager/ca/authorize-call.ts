import type { Cluster } from '../../lib/domain/objects.ts';
import { ensureError } from '../../lib/errors.ts';
import type { Log } from '../../lib/seams.ts';
import type { Arrival } from '../../proto/method.ts';
import { requireCluster, type Store } from '../store/store.ts';
import {
  type AuthenticatedPeer,
  authenticatePeer,
  type CertificateDetails,
  originalCall,
  readCertificate,
  requireManager,
  requireNode,
} from './authenticate.ts';
import { trustedRootsPem } from './core/root-rotation.ts';

export interface CallAuthorizer {
  /** Allows any node of the cluster. Throws UNAUTHENTICATED or PERMISSION_DENIED. */
  node(call: Arrival, method: string): AuthenticatedPeer;
  /** Allows managers only. Throws UNAUTHENTICATED or PERMISSION_DENIED. */
  manager(call: Arrival, method: string): AuthenticatedPeer;
}

/** The maximum number of cached certificates: more than the nodes of a cluster have, including renewed ones. */
const MAX_CERTIFICATES = 10_000;

/** Caches parsed certificates, because a node sends the same certificate with every call. */
function createCertificateCache(): typeof readCertificate {
  const cache = new Map<string, CertificateDetails>();
  let roots = '';
  return (der, rootsPem) => {
    if (rootsPem !== roots || cache.size >= MAX_CERTIFICATES) cache.clear();
    roots = rootsPem;
    const key = Buffer.from(der.buffer, der.byteOffset, der.byteLength).toString('latin1');
    const certificate = cache.get(key) ?? readCertificate(der, rootsPem);
    cache.set(key, certificate);
    return certificate;
  };
}

/** Authorizes calls from other nodes, and logs refusals. For a forwarded call, checks the original caller. */
export function createCallAuthorizer(options: {
  readonly store: Store;
  /** PEM of the roots that this node trusts, which may be newer than those in its store. */
  readonly localRoots?: () => string;
  readonly nowMs: () => number;
  readonly log: Log;
}): CallAuthorizer {
  const { store, nowMs, log } = options;
  const read = createCertificateCache();
  const validRoots = (cluster: Cluster): string => {
    const roots = trustedRootsPem(cluster);
    const localRoots = options.localRoots?.() ?? roots;
    return localRoots === roots ? roots : roots + localRoots;
  };
  const authorize = (call: Arrival, method: string, isForManagers: boolean): AuthenticatedPeer => {
    try {
      const view = store.view();
      const cluster = requireCluster(view);
      const { peerCertificate } = originalCall(call, view, nowMs());
      const peer = authenticatePeer(peerCertificate, validRoots(cluster), nowMs(), cluster.id, read);
      if (isForManagers) requireManager(view, peer, method);
      else requireNode(view, peer);
      return peer;
    } catch (thrown) {
      log('warn', 'Refused a call.', {
        method,
        caller: call.peerAddress,
        reason: ensureError(thrown).message,
      });
      throw thrown;
    }
  };
  return {
    node: (call, method) => authorize(call, method, false),
    manager: (call, method) => authorize(call, method, true),
  };
}
