import type { StoredContainer } from '../../agent/standalone/core/container-record.ts';
import { failedPrecondition, SkepError } from '../../lib/errors.ts';
import type { Store } from '../../manager/store/store.ts';
import type { Recorders } from '../audit/recorders.ts';
import type { NodeSeams } from '../engine/engine.ts';
import type { IdentityHolder } from '../identity/node-identity.ts';
import { managerIsLocked, type NodeSecrets } from '../identity/node-secrets.ts';
import type { Renewal } from '../identity/renewal.ts';
import type { AgentRole, CalledNodeHandlers } from './agent-role.ts';
import type { ManagerRole } from './manager-role.ts';
import type { NodeState } from './node-state.ts';

export interface MembershipDependencies extends NodeSeams {
  /** Returns the handlers for requests from managers to this node; null while the daemon is starting. */
  readonly nodeHandlers: () => CalledNodeHandlers | null;
  readonly localContainers: () => readonly StoredContainer[];
  readonly recorders: Pick<Recorders, 'clusterPort' | 'ownChanges'>;
}

/** The running components of a node that is in a cluster. */
export interface ActiveMember {
  readonly identities: IdentityHolder;
  readonly secrets: NodeSecrets;
  readonly renewal: Renewal;
  readonly agent: AgentRole;
  /** Null on a worker, and on a manager that was not admitted yet. */
  manager: ManagerRole | null;
  /** Why the manager failed to start or stopped; empty if it has not failed. */
  managerFailure: string;
  /** The last state of a manager that has failed, with the channels to which it reports that. */
  stoppedStore?: Pick<Store, 'view'> | undefined;
  /** Whether a state was set aside. `skep info` reads the disk only then, because that may hang. */
  hasKeptState: boolean;
  state: NodeState;
}

/** The state shared by all membership transitions: init, join, leave, unlock and role changes. */
export interface MembershipContext extends MembershipDependencies {
  active: ActiveMember | null;
  /** True while a manager waits for the unlock key. */
  isLocked: boolean;
  /** Why the managers refuse this node; empty when they do not. */
  rejection: string;
  /** Whether this machine is the node that its disk belongs to. */
  standing: 'node' | 'unconfirmed' | 'copy';
  activatedAtMs: number;
  /** Runs a transition after all earlier transitions have finished. */
  readonly runSerially: <T>(transition: () => Promise<T>) => Promise<T>;
  readonly checkRole: () => void;
  cancelRoleCheck: () => void;
}

/** Throws FAILED_PRECONDITION or UNAVAILABLE with the reason when this node has no manager. */
export function requireManager({
  active,
  isLocked,
}: Pick<MembershipContext, 'active' | 'isLocked'>): ManagerRole {
  if (isLocked) throw managerIsLocked();
  if (active === null) {
    throw failedPrecondition('this node is not a swarm manager: it is not part of a swarm', {
      help: 'create a swarm with skep swarm init, or join one with skep swarm join',
    });
  }
  if (active.manager !== null) return active.manager;
  if (active.state.role === 'manager') {
    const reason =
      active.managerFailure === '' ? 'it is still joining the other managers' : active.managerFailure;
    throw new SkepError('UNAVAILABLE', `the manager of this node is not running: ${reason}`, {
      help: 'this node keeps trying; use another manager until then',
    });
  }
  const managers = active.state.managers.map(({ address }) => address).join(', ');
  throw failedPrecondition('this node is not a swarm manager: it is a worker', {
    help: `workers cannot view or change the cluster; run the command on a manager: ${managers}`,
  });
}
