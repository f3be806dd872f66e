import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServerMessage } from '../../../dashboard/protocol.ts';
import {
  createPageHub,
  MAX_UNREAD_BYTES,
  type SendText,
} from '../../../dashboard/server/page-connections.ts';
import type { Store } from '../../../manager/store/store.ts';
import {
  createManualClock,
  describedNode,
  openStoreWithNodes,
  put,
} from '../../manager/dispatcher/cluster-fixture.ts';

/** Returns a page that confirms messages only when `read` is called. */
function createPage() {
  const received: ServerMessage[] = [];
  const unconfirmed: (() => void)[] = [];
  const send: SendText = (text, onTaken) => {
    received.push(JSON.parse(text.toString()));
    unconfirmed.push(onTaken);
  };
  return {
    send,
    kinds: () => received.map(({ kind }) => kind),
    last: () => JSON.stringify(received.at(-1)),
    read: () => {
      for (const confirm of unconfirmed.splice(0)) confirm();
    },
  };
}

const LONG = 'x'.repeat(MAX_UNREAD_BYTES / 2);

async function open() {
  const { time, store } = await openStoreWithNodes('a', 'b');
  const rename = async (name: string) => {
    const node = describedNode('a');
    await put(store, { ...node, status: { ...node.status, message: name } });
    await time.advance(1_000);
  };
  return { time, store, rename, hub: createPageHub(store, time.clock) };
}

describe('the open pages of a manager', () => {
  it('get all data once, and then changes', async () => {
    const { time, hub, rename } = await open();
    const [first, second] = [createPage(), createPage()];
    hub.add(first.send);
    await time.advance(10);
    first.read();
    await rename('other');
    hub.add(second.send);
    await time.advance(10);
    assert.deepEqual([first.kinds(), second.kinds()], [['all', 'changes'], ['all']]);
    for (const page of [first, second]) assert.match(page.last(), /other/);
    assert.doesNotMatch(first.last(), /host-b/);
  });

  it('skip changes while they are slow, and then get all data again', async () => {
    const { time, hub, rename } = await open();
    const [slow, quick] = [createPage(), createPage()];
    for (const { send } of [slow, quick]) hub.add(send);
    await time.advance(10);
    for (const name of ['1', '2', '3', '4', '5']) {
      quick.read();
      await rename(LONG + name);
    }
    assert.deepEqual(quick.kinds(), ['all', ...Array(5).fill('changes')]);
    assert.deepEqual(slow.kinds(), ['all', 'changes']);
    slow.read();
    await time.advance(10);
    assert.deepEqual(slow.kinds(), ['all', 'changes', 'all']);
    assert.match(slow.last(), /x5"/);
  });

  it('have no cost if there are none', async () => {
    const { time, store } = await open();
    let watchers = 0;
    const watched: Pick<Store, 'view' | 'watch'> = {
      view: store.view,
      watch: (listener) => {
        watchers += 1;
        const unwatch = store.watch(listener);
        return () => {
          watchers -= 1;
          unwatch();
        };
      },
    };
    const { clock } = createManualClock();
    let timers = 0;
    const counting = {
      ...clock,
      schedule: (delayMs: number, callback: () => void) => {
        timers += 1;
        const cancel = time.clock.schedule(delayMs, () => {
          timers -= 1;
          callback();
        });
        return () => {
          timers -= 1;
          cancel();
        };
      },
    };
    const hub = createPageHub(watched, counting);
    assert.deepEqual([watchers, timers], [0, 0]);
    const page = createPage();
    const leave = hub.add(page.send);
    assert.deepEqual([watchers, timers], [1, 1]);
    leave();
    assert.deepEqual([watchers, timers], [0, 0]);
  });
});
