import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Node } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { createManagers } from '../../../manager/quorum/managers.ts';
import { startQuorumLoop } from '../../../manager/quorum/quorum-loop.ts';
import { removeNodeRule, updateNodeRule } from '../../../manager/rules/swarm/node-rules.ts';
import type { ReplicatedStore } from '../../../manager/store/memory-store.ts';
import { createManualClock, createTestStore, nodeObject, put } from '../dispatcher/cluster-fixture.ts';
import { CLUSTER, createModelQuorum, type ModelQuorum, managerNode } from './quorum-samples.ts';

const NODES = ['a', 'b', 'c', 'd', 'e'];

interface Simulation {
  readonly store: ReplicatedStore;
  readonly quorum: ModelQuorum;
  readonly time: ReturnType<typeof createManualClock>;
  /** The loop on the leader. */
  loop: ReturnType<typeof startQuorumLoop>;
  leader: string;
}

/** Returns a cluster with four managers, and the worker `e`. */
async function startSimulation(): Promise<Simulation> {
  const time = createManualClock();
  const store = createTestStore(time.clock.nowMs);
  const quorum = createModelQuorum({ raftId: 1, nodeId: 'a' });
  const managers = ['a', 'b', 'c', 'd'].map((id, index) => managerNode(id, index + 1));
  for (const { id, manager } of managers.slice(1)) quorum.put(manager?.raftId ?? 0, id, true);
  await put(store, { ...CLUSTER, lastRaftId: 4 }, ...managers, nodeObject('e'));
  const sim = { store, quorum, time, leader: 'a' };
  return { ...sim, loop: startQuorumLoop({ ...sim, quorum: quorum.control, nodeId: 'a', ...time, log }) };
}

const log = (): void => undefined;

/** Moves the loop to the new leader after a change. */
function followLeader(sim: Simulation): void {
  const { nodeId = '' } = sim.quorum.members.get(sim.quorum.control.raftId) ?? {};
  if (nodeId === sim.leader) return;
  sim.loop.close();
  sim.leader = nodeId;
  const { store, quorum, time } = sim;
  sim.loop = startQuorumLoop({ store, quorum: quorum.control, nodeId, ...time, log });
}

async function passTime(sim: Simulation, forMs: number): Promise<void> {
  for (let passedMs = 0; passedMs < forMs; passedMs += 500) {
    await sim.time.advance(500);
    followLeader(sim);
  }
}

function memberOf({ store, quorum }: Simulation, id: string) {
  return quorum.members.get(store.view().nodes.get(id)?.manager?.raftId ?? 0);
}

/** Stops the member, unless the quorum would be lost. If it was the leader, another voter becomes the leader. */
function goDown(sim: Simulation, id: string): void {
  const member = memberOf(sim, id);
  if (member === undefined) return;
  member.isUp = false;
  if (!sim.quorum.hasQuorum()) {
    member.isUp = true;
    return;
  }
  if (member.raftId !== sim.quorum.control.raftId) return;
  const next = [...sim.quorum.members.values()].find(({ isUp, isVoter }) => isUp && isVoter);
  sim.quorum.lead(next?.raftId ?? 0);
  followLeader(sim);
}

async function join(sim: Simulation, id: string): Promise<void> {
  const { store, quorum, time, leader } = sim;
  const managers = createManagers({ store, quorum: quorum.control, nodeId: leader, ...time, log });
  const joined = managers.join(id, { address: `${id}:2377`, raftAddress: `${id}:2378` });
  await Promise.allSettled([joined, passTime(sim, 1_000)]);
}

type Event =
  | { readonly kind: 'role'; readonly id: string; readonly role: Node['spec']['role'] }
  | { readonly kind: 'down' | 'up' | 'wiped' | 'removed' | 'joins'; readonly id: string };

async function applyEvent(sim: Simulation, event: Event): Promise<void> {
  const { store } = sim;
  const { id } = event;
  const member = memberOf(sim, id);
  const node = store.view().nodes.get(id);
  if (node === undefined) return;
  switch (event.kind) {
    case 'role':
      await store.update((view) => {
        const spec = { ...node.spec, role: event.role };
        return updateNodeRule(view, { reference: id, version: 0, spec }, 0).changes;
      });
      return;
    case 'removed':
      await store.update((view) => removeNodeRule(view, id, true, 0).changes);
      return;
    case 'down':
      goDown(sim, id);
      return;
    case 'up':
      if (member !== undefined) member.isUp = true;
      return;
    case 'joins':
      await join(sim, id);
      return;
    case 'wiped':
      goDown(sim, id);
      if (member?.isUp === false) await join(sim, id);
      return;
  }
}

const anyNode = fc.constantFrom(...NODES);
const anyEvent: fc.Arbitrary<Event> = fc.oneof(
  fc.record({
    kind: fc.constant('role' as const),
    id: anyNode,
    role: fc.constantFrom('worker' as const, 'manager' as const),
  }),
  fc.record({ kind: fc.constantFrom('down', 'up', 'wiped', 'removed', 'joins'), id: anyNode }),
);

/** Starts all stopped members, and lets managers that are not members join. */
async function recover(sim: Simulation): Promise<void> {
  const { store, quorum } = sim;
  for (const { id, spec } of [...store.view().nodes.values()]) {
    const member = memberOf(sim, id);
    if (member !== undefined) member.isUp = true;
    else if (spec.role === 'manager') await join(sim, id);
  }
  assert.ok(quorum.hasQuorum());
  await passTime(sim, 30_000);
}

/** Each run uses random events, so that many runs of the tests cover more cases. */
const RUNS = 60;

describe('the quorum', () => {
  it('never loses its majority through a change by the leader, and finally contains exactly the managers of the store', async () => {
    let steps = 0;
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(anyEvent, fc.constantFrom(0, 500, 4_000)), { maxLength: 14 }),
        async (events) => {
          const sim = await startSimulation();
          const { store, quorum } = sim;
          await passTime(sim, 1_000);
          for (const [event, pauseMs] of events) {
            // Some events are refused, such as the removal of the last manager.
            await applyEvent(sim, event).catch((thrown: unknown) => assert.ok(thrown instanceof SkepError));
            await passTime(sim, pauseMs);
          }
          await recover(sim);
          sim.loop.close();
          assert.deepEqual(quorum.violations, []);
          const nodes = [...store.view().nodes.values()];
          const wanted = nodes.filter(({ spec }) => spec.role === 'manager');
          assert.deepEqual(
            [...quorum.members.values()].map(({ raftId, isVoter }) => ({ raftId, isVoter })).sort(byId),
            wanted.map(({ manager }) => ({ raftId: manager?.raftId ?? 0, isVoter: true })).sort(byId),
          );
          for (const { spec, manager, id } of nodes) {
            assert.equal(manager !== undefined, spec.role === 'manager');
            if (manager === undefined) continue;
            assert.equal(manager.reachability, 'reachable');
            assert.equal(manager.leader, id === sim.leader);
          }
          steps += quorum.steps.length;
        },
      ),
      { numRuns: RUNS },
    );
    assert.ok(steps > RUNS / 2, `steps were taken: ${steps}`);
  });
});

function byId(left: { readonly raftId: number }, right: { readonly raftId: number }): number {
  return left.raftId - right.raftId;
}
