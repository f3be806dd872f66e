import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createProblemFeed } from '../../../dashboard/server/problem-feed.ts';
import type { DiskFault } from '../../../lib/domain/objects.ts';
import { alertControl } from '../../../manager/operations/alerts/alert-control.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { openWatchedSwarm } from '../../manager/operations/alerts/watched-swarm.ts';
import { ADMINISTRATOR, callBy } from '../../samples/call.ts';

async function open() {
  const swarm = await openWatchedSwarm();
  const page = { lists: 0, isRefused: false, received: [] as string[] };
  const leave = createProblemFeed(swarm.store, swarm.clock).add({
    list: async () => {
      page.lists++;
      if (page.isRefused) throw new Error('no answer');
      return swarm.problems().map((problem) => ({ problem }));
    },
    confirm: async () => assert.ok(!page.isRefused),
    send: (text) => page.received.push(text),
  });
  await swarm.pass(10);
  const [worker] = [...swarm.store.view().nodes.values()].filter(({ spec }) => spec.role === 'worker');
  return { swarm, page, leave, loseNode: () => swarm.setNode(worker?.id ?? '', 'down') };
}

describe('the problems of open pages', () => {
  it('are not listed again while nothing changes, or after the last page has closed', async () => {
    const { swarm, page, leave, loseNode } = await open();
    const { lists } = page;
    await swarm.pass(600);
    leave();
    await loseNode();
    await swarm.pass(120);
    assert.deepEqual([page.lists, page.received], [lists, ['{"kind":"problems","problems":[]}']]);
  });

  it('include one that becomes due without a change of the store', async () => {
    const { swarm, page, loseNode } = await open();
    await loseNode();
    await swarm.pass(5);
    assert.equal(page.received.length, 1);
    await swarm.pass(120);
    assert.match(page.received[1] ?? '', /node-lost/);
  });

  it('include a hanging disk that the manager cannot store', async () => {
    const { store, clock, pass, answer: send } = await openWatchedSwarm();
    const [nodeId = ''] = store.view().nodes.keys();
    let fault: DiskFault | undefined;
    const diskFault = () => fault;
    const control = alertControl(
      { store, clock, send, random: systemRandom, log: () => undefined },
      { nodeId, diskFault },
    );
    let received = '';
    createProblemFeed(store, clock, diskFault).add({
      list: async () => (await control.listProblems({}, callBy(ADMINISTRATOR))).problems,
      confirm: async () => undefined,
      send: (text) => {
        received = text;
      },
    });
    await pass(10);
    fault = { kind: 'hanging', sinceMs: clock.nowMs() };
    await pass(10);
    assert.match(received, /disk-failed/);
    fault = undefined;
    await pass(10);
    assert.doesNotMatch(received, /disk-failed/);
  });

  it('are unknown, and not empty, while the manager has no leader', async () => {
    const { swarm, page } = await open();
    page.isRefused = true;
    await swarm.pass(7);
    assert.equal(page.received.at(-1), '{"kind":"problems"}');
    page.isRefused = false;
    await swarm.pass(15);
    assert.match(page.received.at(-1) ?? '', /"problems":\[/);
  });
});
