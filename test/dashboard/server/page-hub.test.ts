import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyMessage, EMPTY_CLUSTER } from '../../../dashboard/page/state/cluster.ts';
import type { ServerMessage } from '../../../dashboard/protocol.ts';
import {
  createPageHub,
  MAX_UNREAD_BYTES,
  type SendText,
} from '../../../dashboard/server/page-connections.ts';
import type { Store } from '../../../manager/store/store.ts';
import { DEPLOYER, openTwoStacks } from '../../manager/access/two-stacks.ts';
import { task } from '../../manager/api/cluster-samples.ts';
import {
  createManualClock,
  describedNode,
  openStoreWithNodes,
  put,
} from '../../manager/dispatcher/cluster-fixture.ts';
import { ADMINISTRATOR } from '../../samples/call.ts';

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
    received,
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
  return { time, store, rename, hub: createPageHub(store, time.clock, ADMINISTRATOR) };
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

  it('get only the rows of their stacks in each table, also when a share begins and ends', async () => {
    const { store, admin } = await openTwoStacks();
    const time = createManualClock();
    for (const { id } of [...store.view().services.values()])
      await put(store, task(`task-${id}`, id, 'RUNNING'));
    const [limited, whole] = [createPage(), createPage()];
    createPageHub(store, time.clock, DEPLOYER).add(limited.send);
    createPageHub(store, time.clock, ADMINISTRATOR).add(whole.send);
    const rowsOf = async ({ received }: typeof limited) => {
      await time.advance(1_000);
      const nameOf = (row: { id: string; name?: string; serviceId?: string }) =>
        row.name ?? store.view().services.get(row.serviceId ?? '')?.spec.name;
      const tables = Object.entries(received.reduce(applyMessage, EMPTY_CLUSTER));
      return Object.fromEntries(tables.map(([table, rows]) => [table, [...rows.values()].map(nameOf)]));
    };
    const { nodes, ...others } = await rowsOf(whole);
    for (const [table, names] of Object.entries(others)) assert.match(names.join(), /blog/, table);
    const own = { nodes, services: ['shop_web'], tasks: ['shop_web'], networks: ['ingress'], files: [] };
    assert.deepEqual(await rowsOf(limited), own);
    await admin('service update -d --env-add A=b blog_web');
    await admin('service rm blog_edge blog_web');
    assert.deepEqual(await rowsOf(limited), own);
    assert.deepEqual(limited.kinds(), ['all']);
    await admin('share add secret blog_key --stack shop');
    assert.deepEqual(await rowsOf(limited), { ...own, files: ['blog_key'] });
    await admin('share rm secret blog_key --stack shop');
    await admin('service update -d --label-add com.docker.stack.namespace=other shop_web');
    assert.deepEqual(await rowsOf(limited), { ...own, services: [], tasks: [] });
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
    const hub = createPageHub(watched, counting, ADMINISTRATOR);
    assert.deepEqual([watchers, timers], [0, 0]);
    const page = createPage();
    const leave = hub.add(page.send);
    assert.deepEqual([watchers, timers], [1, 1]);
    leave();
    assert.deepEqual([watchers, timers], [0, 0]);
  });
});
