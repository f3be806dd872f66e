import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { decideRevisions } from '../../../manager/orchestrator/reaper.ts';
import { service, settle } from '../api/cluster-samples.ts';
import { sampleObject } from '../store/store-samples.ts';

describe('service revisions', () => {
  it('are removed with their service', () => {
    const revisions = ['web-1', 'web-2'].map((id) => sampleObject('revision', id, 'web'));
    const others = sampleObject('revision', 'gone-1', 'gone');
    const { view } = settle(decideRevisions, [service('web'), ...revisions, others]);
    assert.deepEqual([...view.revisions.keys()], ['web-1', 'web-2']);
    assert.deepEqual([...view.servicesWithRevisions()], ['web']);
  });
});
