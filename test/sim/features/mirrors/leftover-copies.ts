// Copies that their volume no longer uses: the rule for deleting one, and a scene that leaves one with the last writes.

import assert from 'node:assert/strict';
import { replicationOf } from '../../../../manager/rules/mirrors/replication-status.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { members, type World } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { killDaemon, startDaemon } from '../../node/node.ts';
import { readAll } from '../volumes/orders.ts';
import type { Machines } from './machines.ts';

const STEP_LIMIT_MS = 60_000;
const POLL_MS = 200;

interface Scene {
  readonly world: World;
  readonly machines: Machines;
  readonly ledgers: ReadonlyMap<string, Set<number>>;
  /** Also the rows that a user has given up since. */
  readonly acknowledged: ReadonlySet<number>;
  readonly counts: Record<'abandoned copies that outlast their mirror', number>;
}

export function checkDeletion(
  { world, machines, acknowledged }: Scene,
  machine: NodeMachine,
  id: string,
): void {
  const deleted = machines.kernelOf(machine).backings.get(id)?.content;
  const others = world.nodes
    .flatMap((node) => [
      ...[...machines.kernelOf(node).backings.values()].map(({ content }) => content),
      ...[...node.volumes.folders.values()].map(({ data }) => data),
    ])
    .filter((content) => content !== deleted);
  const lost = [...(deleted?.rows ?? [])].filter(
    (row) => acknowledged.has(row) && !others.some(({ rows }) => rows.has(row)),
  );
  assert.deepEqual(lost, [], `mirrors: ${machine.name} deletes the only copy of acknowledged writes`);
}

/** Reports whether it has happened in time. A third copy may take over, or a manager may be lost with its node. */
async function happens({ inputs: { clock } }: World, isDone: () => boolean): Promise<boolean> {
  for (const untilMs = clock.nowMs() + STEP_LIMIT_MS; !isDone(); await pause(clock, POLL_MS))
    if (clock.nowMs() >= untilMs) return false;
  return true;
}

/** Goes on with the older copy on this machine, as an ordinary volume. */
async function keepOlderCopy({ world, ledgers, counts }: Scene, name: string, older: NodeMachine) {
  const volume = () => world.view?.volumes.get(name) ?? assert.fail(`${name} is gone`);
  const advice = () => world.view && replicationOf(world.view, volume())?.reason;
  if (!(await happens(world, () => advice()?.endsWith(`--node ${older.name}`) === true))) return;
  ledgers.get(name)?.clear();
  await world.shell.onLeader(`volume adopt ${name}`, ({ volumes, call }) =>
    readAll(volumes.replaceVolume({ name, node: older.nodeId, content: 'existing', stop: false }, call)),
  );
  await world.shell.onLeader(`volume replicate ${name} --copies 1`, ({ volumes }) =>
    volumes.replicateVolume({ name, copies: 1, sizeBytes: 0 }),
  );
  if (await happens(world, () => volume().mirror === undefined))
    counts['abandoned copies that outlast their mirror']++;
}

/** The primary writes on alone, loses power, and returns after the user has given it up. */
export async function abandonThePrimary(scene: Scene): Promise<void> {
  const { world, ledgers } = scene;
  const [name = ''] = ledgers.keys();
  const plan = () => world.view?.volumes.get(name)?.mirror?.plan;
  const [primary, secondary] = [plan()?.primary, plan()?.secondary].map((copy) =>
    members(world).find(({ nodeId }) => nodeId === copy?.nodeId),
  );
  if (primary === undefined || secondary === undefined) return;
  const countRows = () => ledgers.get(name)?.size ?? 0;
  killDaemon(world, secondary, true);
  await happens(world, () => plan()?.phase === 'alone');
  const commonRows = countRows();
  await happens(world, () => countRows() > commonRows);
  killDaemon(world, primary, true);
  startDaemon(world, secondary);
  await keepOlderCopy(scene, name, secondary);
  startDaemon(world, primary);
}
