import type { Node } from '../domain/objects.ts';

/** Returns a node that has not connected yet. `message` describes its state to users. */
export function newNode(
  id: string,
  { role, availability }: Pick<Node['spec'], 'role' | 'availability'>,
  certificateExpiresAtMs: number,
  message: string,
): Node {
  return {
    kind: 'node',
    id,
    version: 0,
    createdAtMs: 0,
    updatedAtMs: 0,
    spec: { role, availability, labels: {} },
    status: { state: 'unknown', message, address: '' },
    routerAddress: '',
    certificateExpiresAtMs,
  };
}
