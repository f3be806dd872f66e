import {
  DEFAULT_DRAIN_MS,
  DEFAULT_RESTART_POLICY,
  DEFAULT_STOP_GRACE_PERIOD_MS,
  DEFAULT_UPDATE_POLICY,
} from '../defaults.ts';
import type { ContainerSpec } from '../domain/container-spec.ts';
import type { LocalContainerSpec } from '../domain/local-container.ts';
import type { ServiceMode, ServiceSpec, TaskSpec } from '../domain/objects.ts';
import { mainContainerOf } from './sidecars.ts';

function blankContainerSpec(image: string): ContainerSpec {
  return {
    image,
    command: [],
    args: [],
    env: [],
    labels: {},
    mounts: [],
    hosts: [],
    dns: [],
    dnsSearch: [],
    dnsOptions: [],
    stopGracePeriodMs: DEFAULT_STOP_GRACE_PERIOD_MS,
    readOnlyRoot: false,
    init: false,
    tty: false,
    capabilityAdd: [],
    capabilityDrop: [],
    groups: [],
    ulimits: [],
    sysctls: {},
  };
}

export function blankTaskSpec(image: string): TaskSpec {
  return {
    container: blankContainerSpec(image),
    limits: {},
    reservations: {},
    restart: DEFAULT_RESTART_POLICY,
    placement: { constraints: [], maxReplicasPerNode: 0 },
    networks: [],
    drainMs: DEFAULT_DRAIN_MS,
    forceUpdate: 0,
  };
}

/** Returns a service specification with only an image and Docker's defaults. */
export function blankServiceSpec(name: string, mode: ServiceMode, image: string): ServiceSpec {
  return {
    name,
    labels: {},
    mode,
    task: blankTaskSpec(image),
    update: DEFAULT_UPDATE_POLICY,
    rollback: DEFAULT_UPDATE_POLICY,
    endpoint: { mode: 'vip', ports: [] },
  };
}

export function blankLocalContainer(name: string, image: string): LocalContainerSpec {
  return {
    name,
    container: mainContainerOf(blankTaskSpec(image)),
    limits: {},
    reservations: {},
    restart: { name: 'no', maxRetries: 0 },
    network: 'bridge',
    ports: [],
    publishAll: false,
    autoRemove: false,
  };
}
