import assert from 'node:assert/strict';
import { DEFAULT_CLUSTER_SPEC } from '../../../lib/defaults.ts';
import { COSTS_MS } from '../world/rpc.ts';
import { leader, presentManagers, runFor } from './cluster.ts';
import { LONG_GAP_MS } from './faults.ts';
import { members, type World } from './world.ts';

/** The leader needs this many periods to answer a heartbeat of each node. */
const PERIODS_PER_ROUND = 3.5;
const ROUNDS = 8;

/** Leaves the managers of a calm swarm too little time for the heartbeats. That must cost no session and no node. */
export async function overloadManagers(world: World): Promise<void> {
  // Gaps outlast the other faults.
  await runFor(world, LONG_GAP_MS);
  const { inputs } = world;
  const nodes = members(world);
  const leading = leader(world)?.running?.leading;
  const isCalm = nodes.every(({ nodeId }) => {
    const status = world.view?.nodes.get(nodeId)?.status;
    return status?.state === 'ready' && status.isRelayed !== true;
  });
  if (!isCalm || world.view?.cluster?.spec.replaceAfterMs !== undefined) return;
  const roundMs = PERIODS_PER_ROUND * DEFAULT_CLUSTER_SPEC.heartbeatPeriodMs * inputs.scale.nodeBeat;
  const processes = presentManagers(world).flatMap((machine) => machine.process() ?? []);
  const before = { ...inputs.gapCheck.counts() };
  inputs.log('info', 'The managers are overloaded.');
  for (const process of processes) process.coreShare = (nodes.length * COSTS_MS.call) / roundMs;
  await runFor(world, ROUNDS * roundMs);
  for (const process of processes) process.coreShare = undefined;
  if (leading !== leader(world)?.running?.leading) return;
  for (const name of ['sessions', 'nodes down'] as const) {
    const more = inputs.gapCheck.counts()[name] - before[name];
    assert.ok(more === 0, `overload: a slow leader has caused ${more} more ${name}`);
  }
}
