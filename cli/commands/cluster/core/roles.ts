import { SkepError } from '../../../../lib/errors.ts';
import type { NodeInfo } from '../../../../proto/messages.ts';
import type { Refusal } from './server-facts.ts';

const DEFAULT_MANAGERS = 3;

/** Returns the number of managers. The default is never two, because losing either manager would lose the quorum. */
export function managerCount(servers: number, requested?: number): number {
  return Math.min(requested ?? (servers < DEFAULT_MANAGERS ? 1 : DEFAULT_MANAGERS), servers);
}

/** A server with the swarm state that its daemon reports. */
export interface Member {
  readonly name: string;
  readonly info: Pick<NodeInfo, 'swarmState' | 'clusterId' | 'role' | 'error'>;
  /** False if other servers cannot connect to it, so that it can only be a worker. */
  readonly isReachable?: boolean;
}

export interface SetUpPlan<Server extends Member> {
  /** A manager of the existing swarm, if there is one. */
  readonly manager: Server | undefined;
  /** The server that starts a new swarm when no swarm exists. */
  readonly first: Server | undefined;
  readonly joining: readonly { readonly server: Server; readonly role: 'manager' | 'worker' }[];
  /** Workers that become managers. */
  readonly promoted: readonly Server[];
  /** All servers that are managers in the end. */
  readonly managers: readonly Server[];
  readonly refused: readonly { readonly server: Server; readonly refusal: Refusal }[];
}

function refusalOf({ info, name }: Member, clusterId: string): Refusal | undefined {
  const leaveHelp = `remove it from that swarm: skep --host ssh://${name} swarm leave --force`;
  switch (info.swarmState) {
    case 'inactive':
      return undefined;
    case 'active':
      return info.clusterId === clusterId
        ? undefined
        : { reason: 'it is a node of another swarm', help: leaveHelp };
    case 'locked':
      return {
        reason: 'its manager is locked after a restart',
        help: `unlock it with skep --host ssh://${name} swarm unlock`,
      };
    case 'pending':
      return { reason: 'it is a node of a swarm whose managers do not answer', help: leaveHelp };
    default:
      return { reason: info.error === '' ? 'its daemon reports an error' : info.error, help: leaveHelp };
  }
}

/**
 * Decides how servers become one swarm. Existing nodes of the swarm stay, and may be promoted. Throws UNAVAILABLE
 * instead of starting a second swarm while one of `formerNodes`, the servers that joined earlier, does not answer.
 */
export function planSetUp<Server extends Member>(
  servers: readonly Server[],
  requestedManagers?: number,
  formerNodes: readonly string[] = [],
): SetUpPlan<Server> {
  const isManager = ({ info }: Server) => info.swarmState === 'active' && info.role === 'manager';
  const manager = servers.find(isManager);
  const clusterId = manager?.info.clusterId ?? '';
  const refused = servers.flatMap((server) => {
    const refusal = refusalOf(server, clusterId);
    return refusal === undefined ? [] : [{ server, refusal }];
  });
  const usable = servers.filter((server) => refused.every((each) => each.server !== server));
  const newServers = usable.filter(({ info }) => info.swarmState === 'inactive');
  const canManage = (server: Server) => server.isReachable !== false || isManager(server);
  const first = manager === undefined ? newServers.find(canManage) : undefined;
  const unreachable = formerNodes.filter((name) => servers.every((server) => server.name !== name));
  if (first !== undefined && unreachable.length > 0) {
    throw new SkepError(
      'UNAVAILABLE',
      `no manager of the cluster answers: cannot reach ${unreachable.join(', ')}`,
      {
        help: 'try again when a manager is back; to start a new swarm instead, first run skep cluster rm NAME',
      },
    );
  }
  const missingManagers =
    managerCount(usable.filter(canManage).length, requestedManagers) -
    usable.filter(isManager).length -
    (first === undefined ? 0 : 1);
  const others = newServers.filter((server) => server !== first);
  const workers = usable.filter((server) => server.info.swarmState === 'active' && !isManager(server));
  const promoted = workers.filter(canManage).slice(0, Math.max(missingManagers, 0));
  const newManagers = others.filter(canManage).slice(0, Math.max(missingManagers, 0) - promoted.length);
  return {
    manager,
    first,
    joining: others.map((server) => ({ server, role: newManagers.includes(server) ? 'manager' : 'worker' })),
    promoted,
    managers: [
      ...usable.filter(isManager),
      ...(first === undefined ? [] : [first]),
      ...newManagers,
      ...promoted,
    ],
    refused,
  };
}
