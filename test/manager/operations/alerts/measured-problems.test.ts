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

  const ports = [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' }] as const;
  const server = { ...WEB, spec: { ...WEB.spec, endpoint: { ...WEB.spec.endpoint, ports } } };
  const status = { state: 'COMPLETE' } as const;
  for (const [what, subject, crash, severities] of [
    ['one warning for a program that crashes every 310 s', WEB, { afterMs: 310_000 }, ['warning']],
    [
      'one warning for a server that exits with 0 every 20 s',
      server,
      { afterMs: 20_000, status },
      ['warning'],
    ],
    ['no message for a worker that exits with 0 every 20 s', WEB, { afterMs: 20_000, status }, []],
  ] as const) {
    it(`gives ${what}`, async () => {
      const { swarm, told } = await watch(subject);
      swarm.crash = crash;
      await swarm.pass((7 * crash.afterMs) / 1_000);
      assert.deepEqual(
        told(),
        severities.map(() => '+service/web crash-loop'),
      );
      assert.deepEqual(
        swarm.problems().map(({ severity }) => severity),
        severities,
      );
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
