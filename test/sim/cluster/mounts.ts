import type { Mount } from '../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import type { Chance } from '../../manager/raft/core/simulation/chance.ts';

/** The volume that is on other storage. */
export const ON_STORAGE = 'share';
/** The volume of a service with several replicas, of which each node has its own. */
export const SEPARATE = 'cache';
/** The volumes that exist once in the cluster. */
export const TRACKED: readonly string[] = ['data', 'files', 'index', ON_STORAGE];
/** How many backups of each volume are kept. */
export const KEPT_BACKUPS = 2;
export const GRACE_MS = 4_000;

/** The volumes of each service. Some services are the same one under two names. */
export const MOUNTS: Readonly<Record<string, readonly string[]>> = {
  db: ['data'],
  'db-renamed': ['data'],
  shop: ['files', 'index'],
  archive: [ON_STORAGE],
  web: [SEPARATE],
};

export function serviceSpecOf(name: string, chance: Chance): ServiceSpec {
  const volumes = MOUNTS[name] ?? [];
  const replicas = volumes.includes(SEPARATE) ? 2 : 1;
  const blank = blankServiceSpec(name, { kind: 'replicated', replicas }, `image:${chance.below(4)}`);
  const mounts = volumes.map(
    (source): Mount => ({ kind: 'volume', source, target: `/${source}`, readOnly: false }),
  );
  return {
    ...blank,
    task: {
      ...blank.task,
      drainMs: 0,
      restart: { condition: 'any', delayMs: 1_000, maxAttempts: 0, windowMs: 0 },
      container: { ...blank.task.container, args: ['write'], stopGracePeriodMs: GRACE_MS, mounts },
    },
    update: {
      ...blank.update,
      monitorMs: 1_000,
      failureAction: 'continue',
      order: chance.pick(['stop-first', 'start-first']),
    },
  };
}
