import { HOST_GATEWAY } from '../../../../lib/defaults.ts';
import type { Network, NetworkDriver } from '../../../../lib/domain/objects.ts';

/** Networks of every node, which cannot be created or removed. */
export const BUILT_IN_NAMES = ['bridge', 'host', 'none'] as const;
export type BuiltInName = (typeof BUILT_IN_NAMES)[number];

/** Fixed IDs, the same on every node, with 64 digits like all IDs of local networks. */
const IDS: Readonly<Record<BuiltInName, string>> = {
  bridge: '0b'.padEnd(64, '0'),
  host: '0c'.padEnd(64, '0'),
  none: '0d'.padEnd(64, '0'),
};

/** The ID of the default bridge, which has no name service: see docs/run/networks.md. */
export const BRIDGE_ID = IDS.bridge;

const DRIVERS: Readonly<Record<BuiltInName, NetworkDriver>> = {
  bridge: 'bridge',
  host: 'host',
  none: 'none',
};

/** Returns the built-in networks; `localPool` is the subnet of `bridge`. */
export function builtInNetworks(localPool: string): readonly Network[] {
  return BUILT_IN_NAMES.map((name) => ({
    kind: 'network' as const,
    id: IDS[name],
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    spec: {
      name,
      labels: {},
      driver: DRIVERS[name],
      internal: name === 'none',
      attachable: false,
      ingress: false,
      ...(name === 'bridge' ? { gateway: HOST_GATEWAY } : {}),
    },
    subnet: name === 'bridge' ? localPool : '',
  }));
}
