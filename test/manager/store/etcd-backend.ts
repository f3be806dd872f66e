import { createEtcdReplica } from '../../../manager/etcd/etcd-replica.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import { SKIP_REASON, withEtcd } from '../etcd/etcd-server.ts';
import type { Backend } from './compliance.ts';
import { createGroup } from './replica-group.ts';

export const ETCD_BACKEND: Backend = {
  name: 'etcd',
  skip: SKIP_REASON,
  withReplicas: (count, body) =>
    withEtcd(async ({ endpoint }) => {
      const group = createGroup(count, (place, isNew) =>
        createEtcdReplica({
          guard: (_view, changes) => changes,
          endpoints: [endpoint],
          nodeId: `node-${place}`,
          isFirst: isNew && place === 1,
          clock: systemClock,
          random: systemRandom,
          log: () => undefined,
        }),
      );
      await group.run(body);
    }),
};
