import { DEFAULT_CLUSTER_SPEC } from '../../lib/defaults.ts';
import type { Cluster } from '../../lib/domain/objects.ts';

/** Returns the initial object of a cluster with the given fields replaced. */
export function clusterSample(changes: Partial<Cluster> = {}): Cluster {
  return {
    version: 0,
    createdAtMs: 0,
    updatedAtMs: 0,
    kind: 'cluster',
    id: 'cluster',
    spec: DEFAULT_CLUSTER_SPEC,
    rootAuthority: { certificatePem: '', keyPem: '' },
    joinTokens: { worker: '', manager: '' },
    routerSubnet: '10.255.0.0/16',
    lastRaftId: 1,
    unlockKey: '',
    storeAddress: '',
    ...changes,
  };
}
