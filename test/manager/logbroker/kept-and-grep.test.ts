import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createLogBroker } from '../../../manager/logbroker/log-broker.ts';
import { FOURTH_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import type { LogOptions, LogSubscription } from '../../../proto/messages.ts';
import {
  descriptionOf,
  nextId,
  nodeObject,
  openStoreWithNodes,
  put,
  settle,
} from '../dispatcher/cluster-fixture.ts';
import { sampleService, sampleTask } from '../store/store-samples.ts';

function node(id: string, logFormat: number, state: 'ready' | 'down' = 'ready') {
  const status = { state, message: '', address: '' };
  return nodeObject(id, { status, description: { ...descriptionOf(id), logFormat } });
}

/** Reads the logs of `web`, whose only task is on `old`, a node of the third release. */
async function read(options: Partial<LogOptions>) {
  const { time, store } = await openStoreWithNodes();
  const broker = createLogBroker({ store, clock: time.clock, newId: nextId, log: () => undefined });
  const status = { state: 'RUNNING', timestampMs: 0, message: '' } as const;
  const nodes = [node('old', THIRD_FORMAT), node('new', FOURTH_FORMAT), node('away', FOURTH_FORMAT, 'down')];
  await put(store, ...nodes, sampleService('web', 'web'), { ...sampleTask('now', 'web', 'old'), status });
  const { signal } = new AbortController();
  const asked = new Map<string, LogSubscription>();
  for (const nodeId of ['old', 'new'])
    void (async () => {
      for await (const message of broker.listen({ nodeId, signal })) asked.set(nodeId, message);
    })();
  const seen: string[] = [];
  const request = {
    selector: { serviceIds: ['web'], taskIds: [] },
    options: { follow: false, tail: -1, ...options },
  };
  const ended = (async () => {
    for await (const { lines, warning, searches } of broker.logs(request, signal))
      seen.push(...(searches ? ['searches'] : warning ? [warning] : lines.map(({ taskId }) => taskId)));
  })();
  ended.catch(() => undefined);
  await settle();
  async function publish(nodeId: string, ...writers: (readonly [string, string])[]) {
    const rest = { nodeId, stream: 'stdout', timestampMs: 1, data: new Uint8Array() } as const;
    const lines = writers.map(([taskId, serviceId]) => ({ ...rest, taskId, serviceId }));
    const requests = async function* () {
      yield { subscriptionId: asked.get(nodeId)?.id ?? '', lines, done: true };
    };
    await broker.publish(requests(), { nodeId, signal });
    await settle();
  }
  return { broker, asked, seen, ended, publish };
}

const AWAY = 'node away is down: cannot read the logs that it may keep of earlier tasks';

describe('the broker of logs', () => {
  it('passes on the kept logs of the service first, and names a node that is away', async () => {
    const { asked, seen, publish, broker } = await read({ follow: true });
    assert.deepEqual([asked.get('old')?.kept, asked.get('new')?.kept?.serviceIds], [undefined, ['web']]);
    await publish('old', ['now', 'web']);
    await publish('new', ['before', 'web'], ['foreign', 'db'], ['now', 'web']);
    assert.deepEqual(seen, [AWAY, 'before', 'now']);
    assert.deepEqual(broker.findRemoved(['web', 'db']), ['db']);
  });

  it('does not let a node of an earlier release answer a search', async () => {
    const { asked, seen, publish, ended } = await read({ grep: 'boom' });
    assert.deepEqual([[...asked.keys()], asked.get('new')?.options.grep], [['new'], 'boom']);
    await publish('new');
    await ended;
    const old = 'node old runs an earlier release, which cannot search: the logs of its tasks are left out';
    assert.deepEqual(seen, ['searches', old, AWAY]);
  });

  it('does not let such a node send the main container in place of a sidecar', async () => {
    const { asked, seen } = await read({ sidecar: 'proxy' });
    assert.deepEqual([[...asked.keys()], asked.get('new')?.options.sidecar], [['new'], 'proxy']);
    assert.match(seen.join(), /^searches,.*node old runs an earlier release, which cannot read sidecars/);
  });

  it('says why a node could not read its logs', async () => {
    const { broker, asked, seen, ended } = await read({ grep: 'boom' });
    const requests = async function* () {
      yield { subscriptionId: asked.get('new')?.id ?? '', lines: [], done: true, problem: 'I/O error' };
    };
    await broker.publish(requests(), { nodeId: 'new', signal: new AbortController().signal });
    await ended;
    assert.equal(seen.at(-1), 'lines of node new are missing: I/O error');
  });

  it('refuses patterns that are invalid, long or complex', async () => {
    await assert.rejects((await read({ grep: 'a(' })).ended, /invalid pattern "a\(" for --grep/);
    await assert.rejects((await read({ grep: 'a'.repeat(1_001) })).ended, /the limit is 1000/);
    await assert.rejects((await read({ grep: 'a{900}'.repeat(3) })).ended, /too complex/);
  });
});
