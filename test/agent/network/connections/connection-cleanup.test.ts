import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createConnectionCleanup } from '../../../../agent/network/connections/connection-cleanup.ts';
import { endedAddresses } from '../../../../agent/network/connections/core/stale-connections.ts';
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

describe('the cleanup after drained tasks', () => {
  function start() {
    const seen = { nowMs: 0, scans: [] as string[] };
    const cleanup = createConnectionCleanup({
      send: async (messages) => {
        seen.scans.push(...messages.map(({ description }) => description));
        return messages.map(() => ({ errno: 0, messages: [] }));
      },
      settings: { read: async () => '0', write: assert.fail },
      clock: { nowMs: () => seen.nowMs, schedule: assert.fail },
      log: (_level, message) => assert.fail(message),
    });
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
