import type { MissingRoute } from './endpoint.ts';

const PLUGINS =
  'Skep does not support plugins: networks, volumes and logs are built in or use mounts on the node';

export const MISSING_ROUTES: readonly MissingRoute[] = [
  {
    method: 'PUT',
    path: '/volumes/{name}',
    instead: 'volumes are directories of their node and cannot be changed',
  },
  { method: 'GET', path: '/plugins/privileges', instead: PLUGINS },
  { method: 'POST', path: '/plugins/pull', instead: PLUGINS },
  { method: 'POST', path: '/plugins/create', instead: PLUGINS },
  { method: 'DELETE', path: '/plugins/{name...}', instead: PLUGINS },
];
