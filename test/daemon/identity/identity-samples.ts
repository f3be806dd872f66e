import { createFirstIdentity } from '../../../daemon/identity/identity-file.ts';
import type { NodeIdentity } from '../../../daemon/identity/node-identity.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { systemRandom } from '../../../platform/system-clock.ts';

/** Returns an identity signed by a new root. */
export async function sampleIdentity(nodeId = 'node1'): Promise<NodeIdentity> {
  const nowMs = Date.now();
  const authority = await createRootAuthority({ nowMs, random: systemRandom });
  return createFirstIdentity({
    authority,
    clusterId: 'cluster1',
    nodeId,
    nowMs,
    expiryMs: 3_600_000,
    random: systemRandom,
  });
}
