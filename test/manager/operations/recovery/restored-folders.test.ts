import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Plan } from '../../../../manager/operations/recovery/core/restore-plan.ts';
import { task } from '../../api/cluster-samples.ts';
import { app, host, NEW, notes, OLD, plan } from './old-swarm.ts';

const places = ({ volumes }: Plan) => volumes.map(({ part, nodeId }) => `${part.nodeId}>${nodeId}`).sort();

describe('the restore of a volume of which each node has its own', () => {
  const gallery = app('gallery', ['cache'], { mode: { kind: 'replicated', replicas: 2 } });
  const old = [...OLD, host('a', ['cache']), host('b', ['cache']), host('c'), gallery];

  it('brings the folders to different nodes, if there are enough', () => {
    assert.deepEqual(places(plan(old, [...NEW, host('b'), host('c')])), ['a>c', 'b>b']);
  });

  it('keeps the folder that the only remaining node got in an earlier attempt', () => {
    const first = plan(old, [...NEW, host('a'), host('b')]);
    const { identity } = first.volumes.find(({ nodeId }) => nodeId === 'b') ?? assert.fail();
    const volumeDetails = { identities: { cache: identity }, onStorage: [] };
    const second = plan(old, [...NEW, host('b', ['cache'], { description: { volumeDetails } })]);
    assert.deepEqual(places(second), ['b>b']);
    assert.match(notes(second), /volume cache of a: b gets the one of b; it stays in /);
  });

  it('does not take an unused folder of an earlier attempt for the data', () => {
    const used = [...old, task('one', 'gallery', 'RUNNING', { nodeId: 'a' })];
    const first = plan(used, [...NEW, host('a'), host('b')]);
    const { identity } = first.volumes.find(({ nodeId }) => nodeId === 'b') ?? assert.fail();
    const volumeDetails = { identities: { cache: identity }, onStorage: [] };
    assert.deepEqual(places(plan(used, [...NEW, host('b', ['cache'], { description: { volumeDetails } })])), [
      'a>b',
    ]);
  });
});
