import { NETWORK_LINES, NODE_LINES, SWARM_LINES } from './cluster-lines.ts';
import { CONTAINER_LINES, VOLUME_LINES } from './container-lines.ts';
import { IMAGE_LINES, SYSTEM_LINES } from './image-lines.ts';
import type { Line, Restart } from './line.ts';
import { FILE_LINES, SERVICE_LINES, STACK_LINES } from './service-lines.ts';

/** The lines for each client, in this order. The last lines of each subject remove what the first ones created. */
export const SUBJECTS: Readonly<Record<string, readonly (Line | Restart)[]>> = {
  images: IMAGE_LINES,
  containers: CONTAINER_LINES,
  volumes: VOLUME_LINES,
  nodes: NODE_LINES,
  networks: NETWORK_LINES,
  'secrets and configs': FILE_LINES,
  services: SERVICE_LINES,
  stacks: STACK_LINES,
  swarms: SWARM_LINES,
  system: SYSTEM_LINES,
};
