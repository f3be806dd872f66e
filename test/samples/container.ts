import type { ContainerRequest } from '../../agent/containers/executor/executor.ts';
import type { ControlGroupSettings, HealthCheck } from '../../lib/domain/container-spec.ts';

/** Returns a minimal request for a container with the given fields replaced. */
export function containerRequest(changes: Partial<ContainerRequest> = {}): ContainerRequest {
  return {
    id: 'web',
    layers: ['/layers/a/fs', '/layers/b/fs'],
    argv: ['httpd'],
    env: [],
    workdir: '',
    user: '',
    hostname: 'web',
    binds: [],
    tmpfs: [],
    files: [],
    readOnlyRoot: false,
    init: false,
    capabilities: [],
    network: { kind: 'none' },
    nanoCpus: null,
    memoryBytes: null,
    pids: null,
    logPath: '/logs/web.json',
    ...changes,
  };
}

/** Returns control group settings with the given fields, and otherwise the defaults of the kernel. */
export function controlGroup(settings: Partial<ControlGroupSettings> = {}): ControlGroupSettings {
  return {
    readBytesPerSecond: [],
    writeBytesPerSecond: [],
    readOperationsPerSecond: [],
    writeOperationsPerSecond: [],
    ...settings,
  };
}

/** Returns a health check with default values and the given fields replaced. */
export function healthCheck(changes: Partial<HealthCheck> = {}): HealthCheck {
  return {
    test: ['CMD', '/bin/true'],
    intervalMs: 30_000,
    timeoutMs: 30_000,
    retries: 3,
    startPeriodMs: 0,
    startIntervalMs: 5_000,
    ...changes,
  };
}

/** A command in a container, without any options. */
export const PLAIN_EXEC = {
  argv: [],
  env: [],
  workdir: '',
  user: '',
  tty: false,
  stdin: false,
  privileged: false,
  detach: false,
};
