import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { volumeParts } from '../../../../manager/operations/recovery/core/coverage.ts';
import { createSlotTurns } from '../../../../manager/operations/recovery/slot-turns.ts';
import { MAX_RESTART_MS } from '../../../../manager/rules/volumes/other-slots.ts';
import { beginHold, endHolds } from '../../../../manager/rules/volumes/volume-holds.ts';
import { steppedClock } from '../../../harness/stepped-clock.ts';
import { members, slotSwarm } from '../../slot-swarm.ts';
import { SPEC } from './old-swarm.ts';

/** Asks for the copies of three slots at once, and ends the first. Its replica has not started yet. */
async function afterFirstCopy() {
  const swarm = slotSwarm();
  const { plane, agents } = swarm;
  swarm.create(members(3));
  for (const task of swarm.running()) swarm.claim(task, { [`data-${task.slot}`]: task.id });
  const { clock, advance } = steppedClock();
  const listeners = new Set<() => void>();
  const watch = (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  const parts = volumeParts(plane.view, SPEC).map((part) => ({ ...part, during: 'stop' as const }));
  const warnings: string[] = [];
  const store = { view: () => plane.view, watch };
  const inTurn = createSlotTurns({ store, clock, warnings, signal: new AbortController().signal }, parts);
  const begun: string[] = [];
  const ends: (() => void)[] = [];
  for (const part of parts) {
    void inTurn(
      part,
      () => undefined,
      async ({ name, during }) => {
        begun.push(`${during} ${name}`);
        plane.apply(beginHold(plane.view, name, name, 'backup', plane.nowMs()));
        await new Promise<void>((resolve) => ends.push(resolve));
        plane.apply(endHolds(plane.view, (id) => id === name));
      },
    );
  }
  const runAgents = async () => {
    agents.run(10_000);
    for (const listener of listeners) listener();
    await setImmediate();
  };
  await setImmediate();
  await runAgents();
  assert.equal(swarm.running().length, 2);
  ends[0]?.();
  await setImmediate();
  assert.deepEqual(begun, ['stop data-1']);
  return { swarm, begun, warnings, advance, runAgents };
}

describe('a backup of the swarm that stops replicas', () => {
  it('stops the next when the previous one runs again', async () => {
    const { begun, runAgents } = await afterFirstCopy();
    await runAgents();
    assert.deepEqual(begun, ['stop data-1', 'stop data-2']);
  });

  it('does not wait for a replica whose volume is lost', async () => {
    const { swarm, begun, warnings, runAgents } = await afterFirstCopy();
    const id = swarm.plane.view.volumes.get('data-1')?.nodeId ?? assert.fail();
    swarm.plane.apply([{ kind: 'remove', objectKind: 'node', id }]);
    await runAgents();
    assert.deepEqual(begun, ['stop data-1', 'pause data-2']);
    assert.match(warnings.join(), /data-2: .*paused.*data-1/);
  });

  it('only pauses the next if the previous one does not return', async () => {
    const { begun, warnings, advance } = await afterFirstCopy();
    advance(MAX_RESTART_MS);
    await setImmediate();
    assert.deepEqual(begun, ['stop data-1', 'pause data-2']);
    assert.match(warnings.join(), /data-2: .*paused.*data-1/);
  });
});
