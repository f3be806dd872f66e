import type { Node, Service, Task } from '../../../lib/domain/objects.ts';
import { jobOf } from '../../../lib/schedules/schedule.ts';
import { hasWritableMount } from '../../../lib/services/hidden-volumes.ts';

/**
 * Reports whether a task may go on after its stand-in has started. One with writable mounts must not continue after
 * another task has written there.
 */
export function mayRunTwice(service: Service, { spec }: Task, node: Node): boolean {
  const isServer = jobOf(service.spec) === undefined && spec.restart.condition === 'any';
  return isServer && !hasWritableMount(node, spec);
}
