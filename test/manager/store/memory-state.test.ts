import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { StoreObject } from '../../../lib/domain/objects.ts';
import { objectsOf } from '../../../manager/store/core/indexes.ts';
import {
  applyTransaction,
  createState,
  type MemoryState,
  stateFromObjects,
  viewOfState,
} from '../../../manager/store/core/memory-state.ts';
import { createPendingState } from '../../../manager/store/core/pending-entry.ts';
import { plainView } from '../../../manager/store/core/plain-view.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { Transaction } from '../../../proto/messages.ts';
import { anyTransaction, contentOf, sampleTask } from './store-samples.ts';

/** Returns the expected objects from a simple implementation with one list. */
function naiveObjects(transactions: readonly Transaction[]): StoreObject[] {
  const objects: StoreObject[] = [];
  for (const [place, { changes, proposedAtMs }] of transactions.entries()) {
    for (const change of changes) {
      const kind = change.kind === 'put' ? change.object.kind : change.objectKind;
      const id = change.kind === 'put' ? change.object.id : change.id;
      const at = objects.findIndex((object) => object.kind === kind && object.id === id);
      const previous = objects[at];
      if (change.kind === 'remove') {
        if (at >= 0) objects.splice(at, 1);
        continue;
      }
      const createdAtMs = previous?.createdAtMs ?? proposedAtMs;
      const stored = { ...change.object, version: place + 1, createdAtMs, updatedAtMs: proposedAtMs };
      if (at >= 0) objects[at] = stored;
      else objects.push(stored);
    }
  }
  return objects;
}

function ofKind(objects: readonly StoreObject[], kind: StoreObject['kind']): StoreObject[] {
  return objects.filter((object) => object.kind === kind);
}

/** Returns the state after these transactions. Calls `look` with its view after each of them. */
function stateAfter(
  transactions: readonly Transaction[],
  onChange: (view: StoreView) => void = () => undefined,
): MemoryState {
  const state = createState();
  const view = viewOfState(state);
  for (const [place, transaction] of transactions.entries()) {
    applyTransaction(state, transaction, place + 1);
    onChange(view);
  }
  return state;
}

describe('the state of a store', () => {
  it('is equal to that of a simple implementation after any transactions', async () => {
    await fc.assert(
      fc.property(fc.array(anyTransaction, { maxLength: 12 }), (transactions) => {
        // Reading after each transaction fills caches, which later changes must invalidate.
        const view = viewOfState(stateAfter(transactions, contentOf));
        const objects = naiveObjects(transactions);
        assert.deepEqual([...view.nodes.values()], ofKind(objects, 'node'));
        assert.deepEqual([...view.services.values()], ofKind(objects, 'service'));
        assert.deepEqual([...view.networks.values()], ofKind(objects, 'network'));
        assert.deepEqual([...view.tasks.values()], ofKind(objects, 'task'));
        assert.deepEqual(view.cluster === undefined ? [] : [view.cluster], ofKind(objects, 'cluster'));
        const tasks = [...view.tasks.values()];
        for (const key of ['s1', 's2', 'x', 'y', 'n1', 'n2']) {
          assert.deepEqual(
            view.tasksOfService(key),
            tasks.filter((task) => task.serviceId === key),
          );
          assert.deepEqual(
            view.tasksOfNode(key),
            tasks.filter((task) => task.nodeId === key),
          );
        }
        assert.equal(view.index, transactions.length);
      }),
    );
  });

  it('is the same after it is created again from its objects', async () => {
    await fc.assert(
      fc.property(fc.array(anyTransaction, { maxLength: 12 }), (transactions) => {
        const state = stateAfter(transactions);
        const again = stateFromObjects(objectsOf(viewOfState(state)), state.index);
        assert.deepEqual(contentOf(viewOfState(again)), contentOf(viewOfState(state)));
      }),
    );
  });

  it('has correct indexes after any transactions', async () => {
    const indexed = (view: StoreView) => ({
      content: contentOf(view),
      nodes: [...view.nodesWithTasks()].sort(),
      services: [...view.servicesWithTasks()].sort(),
      waiting: [...view.newTasks.services()].sort().map((id) => view.newTasks.of(id)),
      uses: ['n1', 'n2'].map((id) => view.useOfNode(id)?.taskCount ?? 0),
    });
    await fc.assert(
      fc.property(fc.array(anyTransaction, { maxLength: 12 }), (transactions) => {
        stateAfter(transactions, (view) => assert.deepEqual(indexed(view), indexed(plainView(view))));
      }),
    );
  });

  it('returns the actual changes, without removals of unknown objects', () => {
    const state = createState();
    const task = sampleTask('t', 's1', 'n1');
    const happened = applyTransaction(
      state,
      {
        changes: [
          { kind: 'remove', objectKind: 'task', id: 't' },
          { kind: 'put', object: task },
        ],
        proposedAtMs: 7,
      },
      3,
    );
    assert.deepEqual(happened, [
      { kind: 'put', object: { ...task, version: 3, createdAtMs: 7, updatedAtMs: 7 } },
    ]);
  });

  it('keeps the creation time of an updated object', () => {
    const state = createState();
    const change = { kind: 'put', object: sampleTask('t', 's1', '') } as const;
    applyTransaction(state, { changes: [change], proposedAtMs: 10 }, 1);
    applyTransaction(state, { changes: [change], proposedAtMs: 20 }, 2);
    const stored = state.tasks.get('t');
    assert.deepEqual([stored?.version, stored?.createdAtMs, stored?.updatedAtMs], [2, 10, 20]);
  });

  it('refuses an entry with an old index', () => {
    const state = createState();
    applyTransaction(state, { changes: [], proposedAtMs: 1 }, 4);
    assert.throws(() => applyTransaction(state, { changes: [], proposedAtMs: 1 }, 4), /entry 4/);
  });
});

describe('the pending state with uncommitted transactions', () => {
  it('is equal to the later committed state, and does not change the current one', async () => {
    await fc.assert(
      fc.property(
        fc.array(anyTransaction, { maxLength: 6 }),
        fc.array(anyTransaction, { maxLength: 6 }),
        (before, uncommitted) => {
          const state = stateAfter(before);
          const untouched = structuredClone(contentOf(viewOfState(state)));
          const ahead = createPendingState(state);
          for (const [place, transaction] of uncommitted.entries()) {
            ahead.add(transaction, before.length + place + 1);
            contentOf(ahead.view);
          }
          const drafted = structuredClone(contentOf(ahead.view));
          assert.deepEqual(contentOf(viewOfState(state)), untouched);
          for (const [place, transaction] of uncommitted.entries()) {
            applyTransaction(state, transaction, before.length + place + 1);
          }
          assert.deepEqual(drafted, contentOf(viewOfState(state)));
        },
      ),
    );
  });

  it('is equal to the committed state after all entries are applied, regardless of their indexes', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.record({ transaction: anyTransaction, skipped: fc.nat(2) }), { maxLength: 8 }),
        fc.nat(3),
        (entries, inFlight) => {
          const state = createState();
          const ahead = createPendingState(state);
          const guesses: number[] = [];
          const confirm = (place: number): void => {
            const entry = entries[place];
            if (entry === undefined) return;
            const index = state.index + 1 + entry.skipped;
            ahead.confirm(applyTransaction(state, entry.transaction, index), guesses[place] ?? 0, index);
          };
          for (const [place, { transaction }] of entries.entries()) {
            guesses.push(ahead.view.index + 1);
            ahead.add(transaction, ahead.view.index + 1);
            confirm(place - inFlight);
          }
          for (let place = Math.max(0, entries.length - inFlight); place < entries.length; place++)
            confirm(place);
          assert.deepEqual(contentOf(ahead.view), contentOf(viewOfState(state)));
        },
      ),
    );
  });
});
