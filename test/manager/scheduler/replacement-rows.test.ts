import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { GenericResources, StoreObject, Task } from '../../../lib/domain/objects.ts';
import { decideScheduling } from '../../../manager/scheduler/scheduling.ts';
import { GIB, node, port, settle, task, taskSpec } from '../api/cluster-samples.ts';

const HELP =
  'the old task keeps its resources and addresses until the new one runs: update the service with --update-order stop-first';

function scheduled(objects: readonly StoreObject[]): readonly Task[] {
  return [...settle(decideScheduling, objects).view.tasks.values()];
}

/** Returns the node of the task, or the reason why it waits. */
function outcome(id: string, ...objects: readonly StoreObject[]): string {
  const found = scheduled(objects).find((each) => each.id === id);
  return found?.status.state === 'ASSIGNED' ? found.nodeId : (found?.status.message ?? 'no task');
}

const old = (changes: Partial<Task>) => task('old', 'web', 'RUNNING', { nodeId: 'n1', ...changes });
const next = (changes: Partial<Task>) => task('next', 'web', 'PENDING', { specVersion: 2, ...changes });
const WAITING = { desiredState: 'READY', inPlace: true } as const;

const one: GenericResources = { items: [{ kind: 'GPU', name: 'A', count: 1 }] };
const withReservations = (reservations: object) => ({ spec: taskSpec({ reservations }) });
/** A resource that a node has only once, used by the old task and requested by the new one. */
const SCARCE: readonly (readonly [string, Partial<Task>, Partial<Task>, RegExp])[] = [
  [
    'a port in host mode',
    { ports: [port(80, { publishMode: 'host' })] },
    { ports: [port(80, { publishMode: 'host' })] },
    /^no suitable node \(host port 80\/tcp in use on 1 node\)/,
  ],
  [
    'memory',
    withReservations({ memoryBytes: 6 * GIB }),
    withReservations({ memoryBytes: 7 * GIB }),
    /^no suitable node \(insufficient memory on 1 node\)/,
  ],
  [
    'the only replica of a node',
    { spec: taskSpec({ placement: { constraints: [], maxReplicasPerNode: 1 } }) },
    { spec: taskSpec({ placement: { constraints: [], maxReplicasPerNode: 1 } }) },
    /^no suitable node \(limit of 1 replica per node reached on 1 node\)/,
  ],
  [
    'a named generic resource',
    { ...withReservations({ generic: one }), assignedGeneric: one },
    withReservations({ generic: { items: [{ kind: 'GPU', count: 1 }] } }),
    /^no suitable node \(insufficient GPU: 1 requested, 0 free on 1 node\)/,
  ],
];

describe('the replacement of a task in place', () => {
  const n1 = node('n1', { description: { generic: one } });
  for (const [what, held, asked, problem] of SCARCE) {
    it(`can get ${what} that the old task still uses`, () => {
      assert.equal(outcome('next', n1, old(held), next({ ...asked, ...WAITING })), 'n1');
      const preassigned = { ...asked, ...WAITING, slot: 0, nodeId: 'n1' };
      assert.equal(outcome('next', n1, old({ ...held, slot: 0 }), next(preassigned)), 'n1');
      const otherTask = task('other', 'api', 'PENDING', { ...asked, serviceId: 'api' });
      if (!what.includes('replica')) {
        const both = [n1, old(held), next({ ...asked, ...WAITING, status: inPlace('READY'), nodeId: 'n1' })];
        assert.match(outcome('other', ...both, otherTask), problem, 'no other task gets it meanwhile');
      }
    });

    it(`lends ${what} to a restart of the old version only once the old task has ended`, () => {
      const waiting = next({ ...held, ...WAITING, status: inPlace('READY'), nodeId: 'n1' });
      const restart = task('restart', 'web', 'PENDING', { ...asked, desiredState: 'READY' });
      const stopping = old({ ...held, desiredState: 'SHUTDOWN' });
      assert.match(outcome('restart', n1, stopping, waiting, restart), problem);
      assert.equal(outcome('restart', n1, waiting, restart), 'n1');
    });

    it(`is suggested in the error if a start-first update waits for ${what}`, () => {
      const reason = outcome('next', n1, old(held), next(asked));
      assert.match(reason, problem);
      assert.ok(reason.endsWith(`; ${HELP}`), reason);
    });
  }

  it('is not suggested if it would not help either', () => {
    const reason = outcome('next', n1, old({}), next(withReservations({ memoryBytes: 9 * GIB })));
    assert.equal(reason, 'no suitable node (insufficient memory on 1 node)');
  });

  it('reports why even the node of the old task is unsuitable', () => {
    const small = node('n1', { description: { memoryBytes: 4 * GIB } });
    const ports = [port(80, { publishMode: 'host' })];
    const busy = task('busy', 'api', 'RUNNING', { nodeId: 'n2', ports });
    const replacement = next({ ...withReservations({ memoryBytes: 5 * GIB }), ...WAITING, ports });
    assert.equal(
      outcome('next', small, node('n2'), old({ ports }), busy, replacement),
      'no suitable node (host port 80/tcp in use on 1 node; insufficient memory on 1 node)',
    );
  });

  it('never exceeds the resources of a node, regardless of which of the two tasks runs', async () => {
    const anySlot = fc.record({
      home: fc.nat(2),
      before: fc.integer({ min: 0, max: 3 }),
      isUpdated: fc.boolean(),
    });
    const anyCluster = fc.record({
      slots: fc.array(anySlot, { maxLength: 9 }),
      after: fc.integer({ min: 0, max: 4 }),
      more: fc.nat(4),
    });
    await fc.assert(
      fc.property(anyCluster, ({ slots, after, more }) => {
        const nodes = ['n0', 'n1', 'n2'].map((id) => node(id, { description: { memoryBytes: 6 * GIB } }));
        const free = new Map(nodes.map(({ id }) => [id, 6]));
        const tasks = slots.flatMap(({ home, before, isUpdated }, index) => {
          const nodeId = `n${home}`;
          if ((free.get(nodeId) ?? 0) < before) return [];
          free.set(nodeId, (free.get(nodeId) ?? 0) - before);
          const slot = index + 1;
          const running = task(`r${slot}`, 'web', 'RUNNING', {
            ...withReservations({ memoryBytes: before * GIB }),
            nodeId,
            slot,
          });
          const successor = next({ ...withReservations({ memoryBytes: after * GIB }), ...WAITING, slot });
          return isUpdated ? [running, { ...successor, id: `s${slot}` }] : [running];
        });
        const others = Array.from({ length: more }, (_, index) =>
          task(`o${index}`, 'api', 'PENDING', withReservations({ memoryBytes: 2 * GIB })),
        );
        const placed = scheduled([...nodes, ...tasks, ...others]).filter(({ nodeId }) => nodeId !== '');
        for (const { id } of nodes) {
          const slotsHere = new Map<string, number>();
          for (const each of placed.filter(({ nodeId }) => nodeId === id)) {
            const key = each.serviceId === 'api' ? each.id : String(each.slot);
            const size = (each.spec.reservations.memoryBytes ?? 0) / GIB;
            slotsHere.set(key, Math.max(size, slotsHere.get(key) ?? 0));
          }
          const sum = [...slotsHere.values()].reduce((total, size) => total + size, 0);
          assert.ok(sum <= 6, `${id} has ${sum} of 6 GiB reserved`);
        }
        for (const each of placed.filter(({ id }) => id.startsWith('s'))) {
          assert.equal(each.status.state, 'ASSIGNED');
        }
      }),
      { numRuns: 300 },
    );
  });
});

function inPlace(state: 'READY'): Task['status'] {
  return { state, timestampMs: 0, message: '' };
}
