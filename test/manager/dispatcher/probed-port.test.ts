import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Node } from '../../../lib/domain/objects.ts';
import { probedPortOf } from '../../../manager/dispatcher/core/liveness.ts';

it('a node is not probed at the port that its encryption closes', () => {
  const portAt = (stage: string) =>
    probedPortOf({ description: { transferPort: 7000, encryption: { stage } } } as Node);
  assert.deepEqual(['off', 'used', 'required'].map(portAt), [7000, undefined, undefined]);
});
