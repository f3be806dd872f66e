import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createConnectionCleanup } from '../../../../agent/network/connections/connection-cleanup.ts';
import {
  endedAddresses,
  NO_STALE_TARGETS,
} from '../../../../agent/network/connections/core/stale-connections.ts';
import {
  be32Attribute,
  bytesAttribute,
  encodeMessage,
  NETLINK_NETFILTER,
  nestedAttribute,
  u8Attribute,
} from '../../../../agent/network/netlink/core/netlink-attributes.ts';
import type { NetworkState } from '../../../../lib/domain/assignment.ts';

const VIP = { networkId: 'net', address: '10.1.0.2' };

/** Returns a service with a task at each address. The value says whether it is ready. */
function stateOf(tasks: Readonly<Record<string, boolean>>, vips = [VIP]): NetworkState {
  return {
    peers: [],
    networks: [],
    balancers: [{ kind: 'balancer', id: 's', name: 'web', mode: 'vip', vips, ports: [] }],
    backends: Object.entries(tasks).map(([address, ready]) => ({
      ...{ kind: 'backend', id: address, serviceId: 's', nodeId: 'n', taskName: address, ready },
      attachments: [{ networkId: 'net', address, aliases: [] }],
    })),
  };
}

describe('the addresses whose connections end', () => {
  const tasks = { '10.1.0.5': true, '10.1.0.6': true, '10.1.0.7': false };

  it('are told apart by whether their task still got traffic', () => {
    assert.deepEqual(endedAddresses(stateOf(tasks), stateOf({ '10.1.0.6': false })), {
      gone: new Set(['10.1.0.5']),
      unready: new Set(['10.1.0.6']),
      drained: new Set(['10.1.0.7']),
    });
  });

  it('do not include a task that is not ready, if nothing is translated to it', () => {
    assert.equal(endedAddresses(stateOf(tasks, []), stateOf({ '10.1.0.6': false }, [])).unready.size, 0);
  });
});

function createCleanup() {
  const seen = { nowMs: 0, scans: [] as string[] };
  const cleanup = createConnectionCleanup({
    send: async (messages) => {
      seen.scans.push(...messages.map(({ description }) => description));
      return messages.map(() => ({ errno: 0, messages: [] }));
    },
    settings: { read: async () => '0', write: assert.fail },
    clock: { nowMs: () => seen.nowMs, schedule: () => assert.fail('no timer is expected') },
    log: (_level, message) => assert.fail(message),
  });
  return { cleanup, seen };
}

describe('the cleanup after drained tasks', () => {
  function start() {
    const { cleanup, seen } = createCleanup();
    cleanup.addDrained(new Set(['10.1.0.5']));
    return { cleanup, seen };
  }

  it('scans once for all that end within two seconds', async () => {
    const { cleanup, seen } = start();
    seen.nowMs = 1_999;
    cleanup.addDrained(new Set(['10.1.0.6']));
    await cleanup.prepareFor(stateOf({ '10.1.0.9': true }));
    await cleanup.run(stateOf({ '10.1.0.9': true }));
    assert.deepEqual([seen.scans, cleanup.dueAtMs()], [[], 2_000]);
    seen.nowMs = 2_000;
    await cleanup.run(stateOf({}));
    assert.deepEqual([seen.scans, cleanup.dueAtMs()], [['list connections'], undefined]);
  });

  it('does not wait if another task gets the address', async () => {
    const { cleanup, seen } = start();
    await cleanup.prepareFor(stateOf({ '10.1.0.5': false }));
    assert.deepEqual([seen.scans, cleanup.dueAtMs()], [['list connections'], undefined]);
  });
});

describe('the cleanup of unanswered connections', () => {
  const [first, second] = ['10.1.0.5', '10.1.0.6'];

  function start() {
    const { cleanup, seen } = createCleanup();
    const addAt = (nowMs: number, address: string) => {
      seen.nowMs = nowMs;
      cleanup.add({ ...NO_STALE_TARGETS, unready: new Set([address]) });
    };
    /** Returns the number of scans, and when the next run is due. */
    const runAt = async (nowMs: number, tasks: Readonly<Record<string, boolean>>) => {
      Object.assign(seen, { nowMs, scans: [] });
      await cleanup.run(stateOf(tasks));
      return [seen.scans.filter((scan) => scan.endsWith('without an answer')).length, cleanup.dueAtMs()];
    };
    addAt(0, first);
    return { addAt, runAt };
  }

  it('gives each task its own time to answer', async () => {
    const { addAt, runAt } = start();
    const tasks = { [first]: false, [second]: false };
    addAt(1_999, second);
    assert.deepEqual(await runAt(1_999, tasks), [0, 2_000]);
    assert.deepEqual(await runAt(2_000, tasks), [1, 3_999]);
    assert.deepEqual(await runAt(3_999, tasks), [1, undefined]);
  });

  it('waits anew for a task that was ready in between', async () => {
    const { addAt, runAt } = start();
    addAt(1_900, first);
    assert.deepEqual(await runAt(2_000, { [first]: false }), [0, 3_900]);
  });

  it('does not scan for a task that has ended or is ready again', async () => {
    const { addAt, runAt } = start();
    addAt(0, second);
    assert.deepEqual(await runAt(2_000, { [second]: true }), [0, undefined]);
  });
});

describe('the cleanup on a kernel that ignores filters', () => {
  // From linux/netfilter/nfnetlink_conntrack.h and nf_conntrack_common.h.
  const [SEEN_REPLY, DST_NAT] = [1 << 1, 1 << 5];

  function tcpEntry(lastByte: number, status: number): Uint8Array {
    const source = nestedAttribute(1, [bytesAttribute(1, Uint8Array.of(10, 1, 0, lastByte))]);
    const reply = nestedAttribute(2, [source, nestedAttribute(2, [u8Attribute(1, 6)])]);
    return encodeMessage({
      ...{ protocol: NETLINK_NETFILTER, type: 1 << 8, flags: 0, tolerated: [], description: '' },
      head: Uint8Array.of(2, 0, 0, 0),
      attributes: [reply, be32Attribute(3, status)],
    }).bytes;
  }

  /** Returns what is deleted, and the number of warnings. Only the task at .8 is ready. */
  async function clean(isRefused: (description: string) => boolean) {
    const table = [
      tcpEntry(5, DST_NAT),
      tcpEntry(6, DST_NAT | SEEN_REPLY),
      tcpEntry(7, 0),
      tcpEntry(8, DST_NAT),
    ];
    const seen = { deleted: [] as string[], warnings: 0 };
    let nowMs = 0;
    const cleanup = createConnectionCleanup({
      send: async (messages) =>
        messages.map(({ description }) => {
          if (isRefused(description)) throw new Error('the answer is too long');
          if (description.startsWith('list')) return { errno: 0, messages: table };
          seen.deleted.push(description);
          return { errno: 0, messages: [] };
        }),
      settings: { read: async () => '0', write: assert.fail },
      clock: { nowMs: () => nowMs, schedule: () => assert.fail('no timer is expected') },
      log: () => seen.warnings++,
    });
    cleanup.add({ ...NO_STALE_TARGETS, unready: new Set(['10.1.0.5', '10.1.0.6', '10.1.0.7']) });
    nowMs = 2_000;
    await cleanup.run(stateOf({ '10.1.0.5': false, '10.1.0.6': false, '10.1.0.7': false, '10.1.0.8': true }));
    return seen;
  }

  const deleted = ['delete connections answered by 10.1.0.5'];

  it('ends only the balanced connections that an unready task has not answered', async () => {
    assert.deepEqual(await clean(() => false), { deleted, warnings: 0 });
  });

  it('ends them even if an earlier scan fails', async () => {
    const isOtherScan = (description: string) => /^list(?!.*without an answer)/.test(description);
    assert.deepEqual(await clean(isOtherScan), { deleted, warnings: 1 });
  });
});
