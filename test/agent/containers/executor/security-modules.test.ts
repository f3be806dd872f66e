import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { SecurityLabels } from '../../../../agent/containers/executor/label-plan.ts';
import { startLabelled } from '../../../../agent/containers/executor/security-modules.ts';
import { refusal } from '../../../harness/refusal.ts';

const FILES = 'system_u:object_r:container_file_t:s0:c1,c2';
const LABELS: SecurityLabels = { profile: 'skep-default', program: 'system_u:r:t:s0', file: FILES };

/** Simulates a keeper with or without support for labels, and records the requested labels. */
function keeper(knowsLabels: boolean) {
  const requests: SecurityLabels[] = [];
  const start = async (labels: SecurityLabels) => {
    requests.push(labels);
    return knowsLabels || labels.file === undefined ? 'started' : null;
  };
  return { requests, start };
}

describe('a container on a node with SELinux or AppArmor', () => {
  it('starts with labels', async () => {
    const { requests, start } = keeper(true);
    assert.equal(await startLabelled(LABELS, false, start), 'started');
    assert.deepEqual(requests, [LABELS]);
  });

  it('starts without file labels if the keeper is too old for them', async () => {
    const { requests, start } = keeper(false);
    assert.equal(await startLabelled(LABELS, false, start), 'started');
    assert.deepEqual(requests, [LABELS, { profile: 'skep-default' }]);
  });

  it('is refused with an old keeper if it requests a label', async () => {
    const { requests, start } = keeper(false);
    await assert.rejects(
      startLabelled(LABELS, true, start),
      refusal('FAILED_PRECONDITION', /too old to set SELinux labels/),
    );
    assert.deepEqual(requests, [LABELS]);
  });
});
