import { CLUSTER_DEFINITIONS } from './cluster.ts';
import { CONTAINER_DEFINITIONS } from './containers.ts';
import type { FamilyDefinition } from './family.ts';
import { INGRESS_DEFINITIONS } from './ingress.ts';
import { MANAGER_DEFINITIONS } from './manager.ts';
import { NODE_DEFINITIONS } from './node.ts';

export const DEFINITIONS: readonly FamilyDefinition[] = [
  ...NODE_DEFINITIONS,
  ...CONTAINER_DEFINITIONS,
  ...INGRESS_DEFINITIONS,
  ...MANAGER_DEFINITIONS,
  ...CLUSTER_DEFINITIONS,
];
