import { isSilent, nodeName } from '../../lib/cluster/nodes.ts';
import { DEFAULT_API_PORT, RAFT_PORT_OFFSET } from '../../lib/defaults.ts';
import { failedPrecondition } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';
import { isAnswering } from '../../platform/try-ports.ts';
import type { UpdateNodeRequest } from '../../proto/messages.ts';
import { findNode } from '../rules/find.ts';
import type { StoreView } from '../store/store.ts';

/** Throws FAILED_PRECONDITION if the request promotes a connected worker whose manager port this manager cannot reach. */
export async function checkPromotion(view: StoreView, { reference, spec }: UpdateNodeRequest): Promise<void> {
  if (spec?.role !== 'manager') return;
  const node = findNode(view, reference);
  const address = node.description?.advertiseAddress;
  if (node.spec.role === 'manager' || address === undefined || isSilent(node)) return;
  const { host, port } = splitHostPort(address, DEFAULT_API_PORT);
  if (await isAnswering(host, port)) return;
  const seen = node.status.address;
  throw failedPrecondition(
    `node "${nodeName(node)}" cannot become a manager: the leader cannot reach it at ${address}`,
    {
      help:
        seen === host
          ? `allow TCP ports ${port} and ${port + RAFT_PORT_OFFSET} from the other nodes in its firewall`
          : `if ${seen} is mapped to the node, restart its daemon with --advertise-addr ${seen}; a node behind an ordinary router can only be a worker (docs/start/nat.md)`,
    },
  );
}
