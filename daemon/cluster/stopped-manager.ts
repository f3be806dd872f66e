// What a node tells its users and its alert channels while its manager cannot work.

import type { StoppedManager } from '../../dashboard/server/page-server.ts';
import { DISK_FAULT_TEXTS, quorumOf } from '../../lib/cluster/nodes.ts';
import { SkepError } from '../../lib/errors.ts';
import type { WatchedManager } from '../../manager/operations/alerts/alert-loop.ts';
import { managersFor } from './activation.ts';
import { hasLeaderElsewhere } from './disk-images.ts';
import type { ActiveMember, MembershipContext } from './membership-context.ts';

/** Strangers get the refusal too, so it leaves out the error itself, which may name paths and other managers. */
export function stoppedManagerOf(active: ActiveMember | null): StoppedManager | undefined {
  if (active === null || active.manager !== null || active.managerFailure === '') return undefined;
  const disk = active.agent.diskFault();
  const reason = disk === undefined ? '' : `, because its disk ${DISK_FAULT_TEXTS[disk.kind]}`;
  return {
    refusal: new SkepError('UNAVAILABLE', `the manager of this node has stopped${reason}`, {
      help: 'use another manager; skep info on this node, without SKEP_TOKEN, shows more',
    }),
    store: active.stoppedStore,
    advertiseAddress: active.state.advertiseAddress,
  };
}

/** A manager that cannot work speaks for itself only if the others cannot, so that one cause gives one message. */
export function watchedManager({ active, standing, clock }: MembershipContext): WatchedManager | undefined {
  const store = active?.manager?.replica.store ?? active?.stoppedStore;
  if (active === null || store === undefined || standing === 'copy') return undefined;
  const { state, manager, identities } = active;
  const { nodeId, storeAddress } = state;
  const disk = active.agent.diskFault();
  if (manager !== null && (disk?.kind !== 'hanging' || storeAddress !== '')) {
    return {
      nodeId,
      store,
      hasLeader: () =>
        manager.replica.readBarrier().then(
          () => true,
          () => false,
        ),
    };
  }
  const others = managersFor(state, false);
  const areOthersEnough = others.length >= (storeAddress === '' ? quorumOf(others.length + 1) : 1);
  const leadership = manager?.replica.leadership();
  const hasOtherLeader = () =>
    leadership === undefined
      ? hasLeaderElsewhere(others, identities, clock)
      : leadership.leaderId !== null && leadership.leaderId !== nodeId;
  return {
    nodeId,
    store,
    fault: disk === undefined ? active.managerFailure : `its disk ${DISK_FAULT_TEXTS[disk.kind]}`,
    hasLeader: async () => areOthersEnough && hasOtherLeader(),
  };
}
