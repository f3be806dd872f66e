import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { createProposals, stillUnanswered } from '../../../../manager/raft/member/proposals.ts';
import { createStore } from '../../../../manager/store/memory-store.ts';
import { nodeObject } from '../../dispatcher/cluster-fixture.ts';

it('a leader decides nothing while a change that has timed out may still be made', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval', 'Date'] });
  const proposals = createProposals(() => undefined);
  const entries: Uint8Array[] = [];
  const store = createStore({ nowMs: Date.now, log: () => undefined });
  store.connect({
    propose(entry) {
      entries.push(entry);
      return proposals.propose(entry);
    },
    requireSettled() {
      if (proposals.hasOverdue()) throw stillUnanswered();
    },
    version: () => store.view().index,
    isLeader: () => true,
  });
  const writes: Promise<void>[] = [];
  for (const id of ['a', 'b']) {
    writes.push(
      assert.rejects(
        store.update(() => [{ kind: 'put', object: nodeObject(id) }]),
        /may or may not/,
      ),
    );
    await setImmediate();
    t.mock.timers.tick(9_000);
  }
  await Promise.all(writes);
  for (const [place, entry] of entries.entries()) {
    await assert.rejects(
      store.update(() => []),
      /this one was not made/,
    );
    store.apply(entry, place + 1);
    proposals.resolve(place + 1, place + 1);
  }
  assert.equal(await store.update(() => []), 2);
});
