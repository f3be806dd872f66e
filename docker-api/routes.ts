import type { Route } from './endpoint.ts';
import { BUILD_ROUTES } from './endpoints/build-routes.ts';
import { CONTAINER_FILE_ROUTES } from './endpoints/container-file-routes.ts';
import { CONTAINER_ROUTES } from './endpoints/container-routes.ts';
import { EXEC_ROUTES } from './endpoints/exec-routes.ts';
import { FILE_ROUTES } from './endpoints/file-routes.ts';
import { IMAGE_ROUTES } from './endpoints/image-routes.ts';
import { NETWORK_ROUTES } from './endpoints/network-routes.ts';
import { SERVICE_ROUTES } from './endpoints/service-routes.ts';
import { STREAM_ROUTES } from './endpoints/stream-routes.ts';
import { SWARM_ROUTES } from './endpoints/swarm-routes.ts';
import { SYSTEM_ROUTES } from './endpoints/system-routes.ts';
import { VOLUME_ROUTES } from './endpoints/volume-routes.ts';

export const ROUTES: readonly Route[] = [
  ...SYSTEM_ROUTES,
  ...CONTAINER_ROUTES,
  ...STREAM_ROUTES,
  ...EXEC_ROUTES,
  ...CONTAINER_FILE_ROUTES,
  ...IMAGE_ROUTES,
  ...BUILD_ROUTES,
  ...SWARM_ROUTES,
  ...SERVICE_ROUTES,
  ...FILE_ROUTES,
  ...NETWORK_ROUTES,
  ...VOLUME_ROUTES,
];
