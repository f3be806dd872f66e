import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { containerVolumes } from '../../../agent/launch/request/container-request.ts';
import { isContainerVolumeName } from '../../../lib/containers/anonymous-volumes.ts';

describe('isContainerVolumeName', () => {
  it('accepts the anonymous volumes of standalone containers, but not those of tasks', () => {
    const mounts = [{ kind: 'volume' as const, source: '', target: '/cache', readOnly: false }];
    const resultsFor = (id: string) =>
      containerVolumes(id, mounts, { volumes: ['/data'] }).map(({ name }) => isContainerVolumeName(name));
    assert.deepEqual(resultsFor('a'.repeat(64)), [true, true]);
    assert.deepEqual(resultsFor('a'.repeat(25)), [false, false]);
  });
});
