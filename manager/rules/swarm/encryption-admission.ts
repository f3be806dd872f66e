import { usesEncryption } from '../../../lib/cluster/encryption-progress.ts';
import { formatHas } from '../../../lib/domain/abilities.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import type { IssueCertificateRequest } from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';

const ENCRYPTS = 'this swarm encrypts the traffic between its nodes';
const EARLIER_VERSION = `${ENCRYPTS}, which the version of Skep on this node cannot do`;
const UPGRADE = { help: 'upgrade Skep on this node' };

/** Throws FAILED_PRECONDITION for a joining node that cannot encrypt as the swarm does. */
export function requireEncryptingJoin(
  { cluster }: Pick<StoreView, 'cluster'>,
  { hasWireguard }: Pick<IssueCertificateRequest, 'hasWireguard'>,
): void {
  if (!usesEncryption(cluster) || hasWireguard === true) return;
  if (hasWireguard === undefined) throw failedPrecondition(EARLIER_VERSION, UPGRADE);
  throw failedPrecondition(`${ENCRYPTS}, and the kernel of this node has no WireGuard`, {
    help: 'run modprobe wireguard on Linux 5.6 or later, then join again',
  });
}

/** Throws for a downgraded node, which would send plain packets. Its `skep info` shows a PERMISSION_DENIED. */
export function requireEncryptingSession({ cluster }: Pick<StoreView, 'cluster'>, logFormat = 0): void {
  if (usesEncryption(cluster) && !formatHas(logFormat, 'swarmEncryption'))
    throw new SkepError('PERMISSION_DENIED', EARLIER_VERSION, UPGRADE);
}
