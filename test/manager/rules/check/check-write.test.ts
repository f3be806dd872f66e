import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Change, Repository, StoreObject } from '../../../../lib/domain/objects.ts';
import { pauseReasonOf } from '../../../../lib/services/previous-version.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { decideStacks } from '../../../../manager/orchestrator/stacks.ts';
import type { WriteOptions } from '../../../../manager/rules/check/check-write.ts';
import { checkWrite } from '../../../../manager/rules/check/check-write.ts';
import { withoutRefused } from '../../../../manager/rules/check/refused-decisions.ts';
import { findService } from '../../../../manager/rules/find.ts';
import { serviceRemoval } from '../../../../manager/rules/services/service-rules.ts';
import { requireCluster } from '../../../../manager/store/store.ts';
import { assertRefused, openApi, UPGRADED_CLUSTER } from '../../api/api-store.ts';
import {
  counter,
  NOW_MS,
  network,
  node,
  port,
  service,
  taskSpec,
  viewOf,
} from '../../api/cluster-samples.ts';

const written = (object: StoreObject): Change => ({ kind: 'put', object });
const publishing = (name: string, ...numbers: readonly number[]) =>
  service(name, { name, endpoint: { mode: 'vip', ports: numbers.map((number) => port(number)) } });
const attached = service('web', { task: taskSpec({ networks: [{ target: 'back', aliases: [] }] }) });
const NETWORK_REMOVAL: Change = { kind: 'remove', objectKind: 'network', id: 'back' };

function codesOf(
  stored: readonly StoreObject[],
  changes: readonly Change[],
  options: WriteOptions = { writer: 'user' },
) {
  const findings = checkWrite(viewOf(...UPGRADED_CLUSTER, ...stored), changes, options);
  return findings.map((finding) => `${finding.class} ${finding.code}`);
}

describe('the check of a write', () => {
  it('cannot be skipped by writing to the store', async () => {
    const { store } = await openApi(...UPGRADED_CLUSTER, publishing('a', 81), network('back'), attached);
    const write = (change: Change) => () => store.update(() => [change]);
    await assertRefused(
      store,
      write(written(publishing('b', 81))),
      'FAILED_PRECONDITION',
      /already published/,
    );
    await assertRefused(store, write(NETWORK_REMOVAL), 'FAILED_PRECONDITION', /is in use/);
  });

  it('cannot be skipped for other objects, whose stored faults do not stop the leader', async () => {
    const labels = { 'a=b': '' };
    const old = node('old', { spec: { labels } });
    const { store } = await openApi(...UPGRADED_CLUSTER, old);
    const swarm = requireCluster(store.view());
    const meta = { id: 'key', version: 0, createdAtMs: 0, updatedAtMs: 0 };
    const malformed: readonly StoreObject[] = [
      network('back', { labels }),
      node('new', { spec: { labels } }),
      { kind: 'secret', ...meta, spec: { name: 'key', labels }, data: Uint8Array.of(1) },
      { ...swarm, spec: { ...swarm.spec, taskHistoryLimit: -1 } },
    ];
    for (const object of malformed)
      await assertRefused(
        store,
        () => store.update(() => [written(object)]),
        'INVALID_ARGUMENT',
        /label|history/,
      );
    const drained = written({ ...old, spec: { ...old.spec, availability: 'drain' } });
    assert.deepEqual(codesOf([old], [drained], { writer: 'leader' }), []);
    assert.deepEqual(codesOf([], malformed.map(written), { writer: 'backup' }), []);
  });

  it('counts only new violations, also behind a stored one', () => {
    const stored = [publishing('a', 81, 82), publishing('b', 81)];
    assert.deepEqual(codesOf(stored, [written(publishing('b', 81, 83))]), []);
    assert.deepEqual(codesOf(stored, [written(publishing('b', 81, 82))]), ['invalid port-taken']);
    const reserving = (memoryBytes: number, labels = {}) =>
      service('big', { labels, task: taskSpec({ reservations: { memoryBytes } }) });
    assert.deepEqual(codesOf([reserving(2 ** 45)], [written(reserving(2 ** 45, { a: 'b' }))]), []);
    assert.deepEqual(codesOf([reserving(1)], [written(reserving(2 ** 45))]), [
      'invalid impossible-reservation',
    ]);
  });

  it('judges the finished changes, in any order', () => {
    const swapped = [publishing('a', 82), publishing('b', 81)].map(written);
    assert.deepEqual(codesOf([publishing('a', 81), publishing('b', 82)], swapped), []);
    assert.deepEqual(codesOf([network('back'), attached], [NETWORK_REMOVAL, serviceRemoval(attached)]), []);
    assert.deepEqual(codesOf([network('back')], [written(attached), NETWORK_REMOVAL]), [
      'invalid missing-reference',
      'invalid in-use',
    ]);
  });

  it('tells harm from advice', () => {
    const sent = service('a', {
      ...publishing('a', 7946).spec,
      dependsOn: { items: [{ service: 'db', condition: 'started' }] },
    });
    assert.deepEqual(codesOf([], [written(sent)], { writer: 'user', sent: [sent] }), [
      'harmful traffic-of-swarm',
      'advice unmet-dependency',
    ]);
  });

  it('refuses a rollback by hand what it refuses an update', async () => {
    const needing = (name: string) => ({
      dependsOn: { items: [{ service: name, condition: 'started' as const }] },
    });
    const first = publishing('a');
    const { api, store } = await openApi(
      ...UPGRADED_CLUSTER,
      { ...first, previousSpec: { ...first.spec, ...needing('b') } },
      service('b', { name: 'b', ...needing('a') }),
    );
    const goBack = () => api.updateService({ reference: 'a', version: 0, rollback: true });
    await assertRefused(store, goBack, 'INVALID_ARGUMENT', /circular dependency/);
  });

  it('pauses only the service that a controller may not change, and only once', async () => {
    const { store } = await openApi(
      ...UPGRADED_CLUSTER,
      publishing('a', 81),
      publishing('b'),
      publishing('c'),
    );
    const refused = written(publishing('b', 81));
    await store.update((view) => withoutRefused(view, [refused, written(publishing('c', 83))], NOW_MS));
    assert.match(pauseReasonOf(findService(store.view(), 'b')) ?? '', /already published by service "a"/);
    assert.equal(findService(store.view(), 'c').spec.endpoint.ports.length, 1);
    assert.deepEqual(withoutRefused(store.view(), [refused], NOW_MS + 1), []);
  });

  it('keeps the secret of a removed stack that a repository needs', async () => {
    const { api, store } = await openApi(...UPGRADED_CLUSTER);
    const spec = { name: 'key', labels: { [STACK_LABEL]: 'shop' } };
    await api.createFile({ kind: 'secret', spec, data: Buffer.from('x') });
    await api.removeStack({ reference: 'shop' });
    const repositories = new Map([['r', { spec: { name: 'blog', secret: 'key' } } as Repository]]);
    await store.update(
      (view) => decideStacks({ ...view, repositories }, { nowMs: NOW_MS, newId: counter('new') }).changes,
    );
    assert.deepEqual([store.view().stacks.size, store.view().secrets.size], [0, 1]);
  });
});
