// Compares a verdict with what the machines do. It reads none of Skep's records.

import assert from 'node:assert/strict';
import { needsLocalTask } from '../../../../lib/network/port-access.ts';
import type { NodeVerdict } from '../../../../proto/messages.ts';
import { leader } from '../../cluster/cluster.ts';
import { members, servicesOf, type World } from '../../cluster/world.ts';
import { type Container, runningContainers } from '../../node/machine.ts';
import { BUILT_IMAGE, PREFIX } from './services.ts';

/** Elections, kernels and programs take a random time. */
const TOLERANCE_MS = 12_000;
const QUORUM = 'quorum ';

/** How many of each thing work, by its kind and name. */
export type Working = ReadonlyMap<string, number>;

export interface Observed {
  readonly before: Working;
  readonly after: Working;
  readonly gapsMs: ReadonlyMap<string, number>;
  /** True if a scheduled backup has stopped tasks meanwhile. */
  readonly wasHeld: boolean;
}

function canWrite({ mounts }: Container): boolean {
  return [...mounts.values()].every(({ mounted }) => mounted === undefined || mounted()?.isFrozen === false);
}

/** Leaves out the services of other features, whose programs may crash or end. */
export function findWorking(world: World): Working {
  const machines = members(world).filter(({ daemon }) => daemon !== undefined);
  const containers = machines
    .flatMap(({ keeper }) => runningContainers(keeper))
    .filter(({ task }) => task.serviceName === 'bank' || task.serviceName.startsWith(PREFIX))
    .filter(canWrite);
  const working = new Map<string, number>();
  for (const { task, mounts } of containers) {
    const key = `service ${task.serviceName}`;
    // A global service is complete with the nodes that there are.
    working.set(key, task.slot === 0 ? 1 : (working.get(key) ?? 0) + 1);
    for (const name of mounts.keys()) working.set(`volume ${name}`, 1);
  }
  if (machines.some(({ images }) => images.includes(BUILT_IMAGE))) working.set('image built:1', 1);
  // Whether an address then works depends on the ports of its node, which are not simulated.
  const hasLocalPorts = servicesOf(world).some(({ spec }) => spec.endpoint.ports.some(needsLocalTask));
  for (const name of hasLocalPorts ? [] : world.parts.flatMap((part) => part.servedAddresses?.() ?? []))
    working.set(`address ${name}`, 1);
  if (leader(world) !== undefined) working.set(QUORUM, 1);
  return working;
}

export function checkVerdict(
  { node, mayFail, outages }: NodeVerdict,
  { before, after, gapsMs, wasHeld }: Observed,
): void {
  for (const [key, count] of before) {
    const listed = outages.filter(({ kind, name }) => `${kind} ${name}` === key);
    const lasting = listed.find(({ effect }) => effect !== 'interrupted');
    const expected = lasting === undefined ? count : (lasting.remainingTasks ?? 0);
    const left = after.get(key) ?? 0;
    const facts = `without ${node}, ${key} has ${left} of ${count}; listed: ${JSON.stringify(listed)}`;
    assert.ok(left >= expected && (left > 0 || !mayFail), `losses: the check misses an outage: ${facts}`);
    assert.ok(left <= expected, `losses: the check lists what survives: ${facts}`);
    assert.notEqual(lasting?.remedy, '', `losses: no command helps: ${facts}`);
    if (left === 0 || key === QUORUM) continue;
    const { downMs = 0 } = listed.find(({ effect }) => effect === 'interrupted') ?? {};
    const gapMs = gapsMs.get(key) ?? 0;
    const isRight = downMs === 0 && !wasHeld ? gapMs === 0 : Math.abs(gapMs - downMs) <= TOLERANCE_MS;
    assert.ok(isRight, `losses: the check has the wrong time, which was ${gapMs} ms: ${facts}`);
  }
}
