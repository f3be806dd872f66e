import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createDispatcher } from '../../../manager/dispatcher/dispatcher.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import {
  clusterObject,
  createManualClock,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
  settle,
} from './cluster-fixture.ts';

const PERIOD_MS = 1_000;

describe('a node that returns just before it would be down', () => {
  it('stays ready while the leader is still storing its return', async () => {
    const { clock, advance } = createManualClock();
    const store = createTestStore(clock.nowMs);
    await put(store, clusterObject(undefined, undefined, { heartbeatPeriodMs: PERIOD_MS }), nodeObject('n1'));
    let stored = Promise.resolve();
    const update: typeof store.update = async (decide) => {
      const result = await store.update(decide);
      await stored;
      return result;
    };
    const dispatcher = createDispatcher({
      store: { ...store, update },
      nodeId: 'm1',
      clock,
      random: systemRandom,
      log: () => undefined,
      managers: () => [],
    });
    const caller = { nodeId: 'n1', address: '192.0.2.7:4711', signal: new AbortController().signal };
    const request = { description: descriptionOf('h1'), updates: [] };
    const open = () => dispatcher.session(request, caller)[Symbol.asyncIterator]().next();
    const state = () => store.view().nodes.get('n1')?.status.state;
    await dispatcher.start();
    await open();
    await advance(16 * PERIOD_MS);
    assert.equal(state(), 'disconnected');

    let finish = (): void => undefined;
    stored = new Promise((resolve) => {
      finish = resolve;
    });
    const opening = open();
    await settle();
    await advance(PERIOD_MS);
    assert.equal(state(), 'ready');
    finish();
    await opening;
    dispatcher.stop();
  });
});
