import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../../../lib/errors.ts';
import type { Log } from '../../../lib/seams.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { createSerialQueue } from '../../../platform/slots.ts';
import type { Executor } from './executor.ts';

async function reservationOf(group: string): Promise<number> {
  return Number(await textOrNull(join(group, 'memory.low'))) || 0;
}

async function protectReservations(parent: string): Promise<void> {
  const entries = await readdir(parent, { withFileTypes: true });
  const groups = entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(parent, name));
  const sumBytes = (await Promise.all(groups.map(reservationOf))).reduce((sum, bytes) => sum + bytes, 0);
  await writeFile(join(parent, 'memory.low'), String(sumBytes), { flag: 'r+' });
}

/**
 * Keeps `memory.low` of the parent group in version 2 at the sum of the containers' reservations, because the kernel
 * protects no group more than its parent (cgroup-v2, memory interface files). A larger value would protect containers
 * without a reservation too, as systemd mounts the hierarchy with `memory_recursiveprot`.
 */
export function withMemoryProtection<Actions extends Pick<Executor, 'start' | 'remove' | 'limit'>>(
  actions: Actions,
  parent: string,
  log: Log,
): Actions {
  const runSerially = createSerialQueue();
  const update = (isNeeded: () => Promise<boolean> = async () => true) =>
    runSerially(async () => {
      if (await isNeeded()) await protectReservations(parent);
    }).catch((thrown: unknown) =>
      log('warn', 'Cannot protect the reserved memory.', { group: parent, error: describeError(thrown) }),
    );
  // Earlier versions left running containers without this protection.
  void update(async () => (await textOrNull(join(parent, 'memory.low'))) !== null);
  return {
    ...actions,
    start: async (request) => {
      const state = await actions.start(request);
      if ((request.memoryReservationBytes ?? 0) > 0) await update();
      return state;
    },
    remove: async (id) => {
      await actions.remove(id);
      await update(async () => (await reservationOf(parent)) > 0);
    },
    limit: async (id, change) => {
      await actions.limit(id, change);
      if (change.before.memoryReservationBytes !== change.after.memoryReservationBytes) await update();
    },
  };
}
