import type { TaskSpec } from '../../../lib/domain/objects.ts';
import { isCommandJob } from '../../../lib/services/deploy-commands.ts';
import type { StoreView } from '../../../manager/store/store.ts';

/** The volume that is on other storage. */
export const ON_STORAGE = 'share';
/** The volume of a service with several replicas, of which each node has its own. */
export const SEPARATE = 'cache';
/** The name of the volume that each replica of an application has, and those of the first replicas. */
export const OF_SLOT = 'member-{{.Task.Slot}}';
export const MEMBERS: readonly string[] = ['member-1', 'member-2'];
/** The volumes that exist once in the cluster. */
export const TRACKED: readonly string[] = [
  'data',
  'files',
  'index',
  'logs',
  'uploads',
  'blog_pages',
  ON_STORAGE,
  ...MEMBERS,
];
/** How many backups of each volume are kept. */
export const KEPT_BACKUPS = 2;

/** The volumes of each application in a swarm with volumes. Some are the same one under two names. */
export const MOUNTS: Readonly<Record<string, readonly string[]>> = {
  db: ['data'],
  'db-renamed': ['data'],
  shop: ['files', 'index'],
  members: MEMBERS,
  archive: [ON_STORAGE],
  gallery: [SEPARATE],
  feed: [SEPARATE],
  blog_wiki: ['blog_pages'],
  go_web: ['uploads'],
};

/** The second volume that users give to an application and take away. */
export const OPTIONAL_MOUNTS: Readonly<Record<string, string>> = {
  db: 'logs',
  'db-renamed': 'logs',
  shop: 'index',
};

/** Returns the volumes of one slot, or else of the first ones. */
export function volumesOf({ container }: TaskSpec, slot?: number): readonly string[] {
  return container.mounts.flatMap((mount) => {
    if (mount.kind !== 'volume') return [];
    if (mount.source !== OF_SLOT) return mount.source;
    return slot === undefined ? MEMBERS : `member-${slot}`;
  });
}

/** Returns the volumes that the services of users mount. */
export function mountedIn({ services }: StoreView): readonly string[] {
  return [...services.values()].flatMap((service) =>
    isCommandJob(service) ? [] : volumesOf(service.spec.task),
  );
}
