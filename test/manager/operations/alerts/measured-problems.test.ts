import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node, StoreObject } from '../../../../lib/domain/objects.ts';
import { HOUR_MS } from '../../../../lib/text/units.ts';
import { noteClock } from '../../../../manager/dispatcher/core/session-table.ts';
import { UPGRADED_CLUSTER } from '../../api/api-store.ts';
import { NOW_MS, service } from '../../api/cluster-samples.ts';
import { brief, openWatchedSwarm } from './watched-swarm.ts';

const NODE = UPGRADED_CLUSTER.find(({ kind }) => kind === 'node') as Node;
const WEB = service('web', { mode: { kind: 'replicated', replicas: 1 } });

function host(id: string, more: object = {}): Node {
  return { ...NODE, id, description: { ...NODE.description, hostname: id, ...more } } as Node;
}

async function watch(...objects: readonly StoreObject[]) {
  const swarm = await openWatchedSwarm(...objects);
  return { swarm, told: () => swarm.messages.map(brief) };
}

describe('what Skep measures', () => {
  const failing = { kind: 'requests', serviceId: WEB.id, container: '', sinceMs: NOW_MS, isSevere: true };
  const hosts = ['a', 'b'].map((id) => host(id, { symptoms: { items: [failing] } }));

  it('gives one message for a site whose requests fail on several nodes', async () => {
    const { swarm, told } = await watch(WEB, ...hosts);
    await swarm.pass(90);
    assert.deepEqual(told(), ['+service/web requests-fail']);
  });

  it('gives no second one if its tasks are the cause', async () => {
    const { swarm, told } = await watch(WEB);
    swarm.crash = { afterMs: 0 };
    await swarm.pass(60);
    await swarm.put(...hosts);
    await swarm.pass(90);
    assert.deepEqual(told(), ['+service/web crash-loop']);
  });

  for (const [what, crash] of [
    ['crashes every 310 s', { afterMs: 310_000 }],
    ['exits with 0 every 20 s', { afterMs: 20_000, status: { state: 'COMPLETE' } }],
  ] as const) {
    it(`gives one message for a server that ${what}`, async () => {
      const { swarm, told } = await watch(WEB);
      swarm.crash = crash;
      await swarm.pass((6 * crash.afterMs) / 1_000);
      assert.deepEqual(told(), ['+service/web crash-loop']);
    });
  }

  it('names the node whose clock differs from most, also if it leads', async () => {
    const { swarm } = await watch(host('a'), host('b'));
    const ids = [...swarm.store.view().nodes.keys()];
    const problemsWith = async (aheadMsOf: (id: string) => number) => {
      for (const id of ids)
        await swarm.store.update((view) => noteClock(view, id, aheadMsOf(id), swarm.clock.nowMs()));
      await swarm.pass(61);
      return swarm.problems().map(({ summary }) => summary);
    };
    const expected = ['the clock of node a is about 120 minutes ahead'];
    assert.deepEqual(await problemsWith((id) => (id === 'a' ? 2 * HOUR_MS : 0)), expected);
    assert.deepEqual(await problemsWith((id) => (id === 'a' ? 0 : -2 * HOUR_MS)), expected);
    assert.deepEqual(await problemsWith(() => 900), []);
  });
});
