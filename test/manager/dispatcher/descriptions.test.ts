import assert from 'node:assert/strict';
import { it } from 'node:test';
import { createDispatcher } from '../../../manager/dispatcher/dispatcher.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { eventually } from '../../harness/eventually.ts';
import {
  clusterObject,
  createManualClock,
  createTestStore,
  descriptionOf,
  nodeObject,
  put,
} from './cluster-fixture.ts';

it('the dispatcher stores complete node descriptions when all managers support them', async () => {
  const { clock } = createManualClock();
  const store = createTestStore(clock.nowMs);
  const manager = { role: 'manager', availability: 'active', labels: {} } as const;
  await put(store, clusterObject(), nodeObject('m', { spec: manager }), nodeObject('w'));
  const dispatcher = createDispatcher({
    nodeId: 'leader',
    ...{ store, clock, random: systemRandom, log: () => undefined, managers: () => [] },
  });
  await dispatcher.start();
  const abort = new AbortController();
  for (const nodeId of ['w', 'm']) {
    const description = { ...descriptionOf(nodeId), logFormat: LOG_FORMAT, webServer: 'HAProxy 2.6.12' };
    const caller = { nodeId, address: '192.0.2.7:1', signal: abort.signal };
    await dispatcher.session({ description, updates: [] }, caller)[Symbol.asyncIterator]().next();
  }
  await eventually('both descriptions are complete', () =>
    ['w', 'm'].every((id) => store.view().nodes.get(id)?.description?.webServer === 'HAProxy 2.6.12'),
  );
  abort.abort();
  dispatcher.stop();
  assert.equal(store.view().nodes.size, 2);
});
