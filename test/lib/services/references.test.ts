import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Service } from '../../../lib/domain/objects.ts';
import { mayRollBack, specsInUse } from '../../../lib/services/references.ts';
import { service } from '../../manager/api/cluster-samples.ts';

it('the previous version counts after a completed update, until a task of the new one has lasted', () => {
  const { spec, ...web } = service('web', {});
  const completed: Service = {
    ...web,
    spec: { ...spec, update: { ...spec.update, failureAction: 'rollback' } },
    previousSpec: spec,
    updateStatus: { state: 'completed', startedAtMs: 0, message: '' },
  };
  const crashing: Service = { ...completed, unproven: 'spec' };
  assert.deepEqual(specsInUse(completed), [completed.spec]);
  assert.deepEqual(specsInUse(crashing), [completed.spec, spec]);
  assert.equal(mayRollBack(crashing), false);
  const unwatched = { ...spec, update: { ...spec.update, failureAction: 'continue' as const } };
  assert.deepEqual(specsInUse({ ...crashing, spec: unwatched }), [unwatched]);
});
