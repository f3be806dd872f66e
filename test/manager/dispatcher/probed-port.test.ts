import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Node } from '../../../lib/domain/objects.ts';
import { probedPortOf } from '../../../manager/dispatcher/core/liveness.ts';

it('a node is probed inside WireGuard, before its encryption closes the port outside', () => {
  const node = { routerAddress: '10.255.0.7', status: { address: '192.0.2.1' } };
  const portAt = (stage: string) =>
    probedPortOf({ ...node, description: { transferPort: 7000, encryption: { stage } } } as Node);
  assert.deepEqual(
    ['off', 'accepted', 'used', 'required'].map(portAt),
    ['192.0.2.1', '192.0.2.1', '247.83.0.7', '247.83.0.7'].map((host) => ({ host, port: 7000 })),
  );
});
