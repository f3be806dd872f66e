import type { NetworkSpec } from '../../lib/domain/objects.ts';

/** Returns the specification of an overlay network with the given fields replaced. */
export function networkSpec(changes: Partial<NetworkSpec> = {}): NetworkSpec {
  return {
    name: 'n',
    labels: {},
    driver: 'overlay',
    internal: false,
    attachable: false,
    ingress: false,
    ...changes,
  };
}
