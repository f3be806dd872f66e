/**
 * Files and folders (with a slash at the end) whose code must be pure: without access to files, clocks and so on. Code in
 * folders named `core/` must also be pure.
 */
export const PURE_PATHS: readonly string[] = [
  'agent/images/dockerfile/',
  'agent/containers/executor/seccomp/',
  'agent/launch/request/',
  'cli/format/',
  'cli/specification/',
  'dashboard/page/state/',
  'dashboard/protocol.ts',
  'docker-api/',
  'lib/',
  'manager/agenda.ts',
  'manager/allocator/',
  'manager/images/',
  'manager/orchestrator/',
  'manager/plan/',
  'manager/rules/',
  'manager/scheduler/',
  'manager/store/store.ts',
  'metrics/',
  'stack/',
  'test/sim/linearizability/history.ts',
  'test/sim/linearizability/register.ts',
];

/** Folders in them that have connections, or wait for responses of the node. */
export const PURE_EXCEPTIONS: readonly string[] = [
  'docker-api/server/',
  'docker-api/endpoints/',
  'docker-api/buildkit/',
];

/** Modules of Node.js that a pure file uses only for computations: `file module`. */
export const PURE_NODE_IMPORTS: readonly string[] = [
  'agent/builder/core/file-name.ts node:buffer',
  'agent/images/dockerfile/cache-key.ts node:crypto',
  'lib/images/digest.ts node:crypto',
  'manager/backup/core/backup-format.ts node:crypto',
  'manager/backup/core/backup-format.ts node:zlib',
  'manager/etcd/core/records.ts node:zlib',
  'manager/raft/core/log-segment.ts node:zlib',
  'manager/rules/swarm/recovery.ts node:crypto',
];
