import { ALL_PERMISSIONS } from '../../../lib/containers/device.ts';
import type { ContainerSpec, DeviceMapping } from '../../../lib/domain/container-spec.ts';
import type { GenericResources, TaskSpec } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { mainContainerOf, mainReservations } from '../../../lib/services/sidecars.ts';
import { joinedReference } from '../../../lib/validation/namespaces.ts';
import type { ContainerRequest, IdMap, NamespaceChoice } from '../../containers/executor/executor.ts';

export interface GenericDevices {
  readonly kind: string;
  readonly name: string;
  /** Absolute paths on the node. */
  readonly paths: readonly string[];
}

export interface ResourceConsumer {
  readonly spec: Pick<TaskSpec, 'container' | 'limits' | 'reservations' | 'sidecars'>;
  readonly assignedGeneric?: GenericResources;
}

type NodeOptionName =
  | 'privileged'
  | 'devices'
  | 'deviceRules'
  | 'controlGroup'
  | 'memoryReservationBytes'
  | 'memoryBytes'
  | 'nanoCpus'
  | 'pids';

function genericDevicesOf(consumer: ResourceConsumer, available: readonly GenericDevices[]): DeviceMapping[] {
  const assigned = consumer.assignedGeneric?.items ?? [];
  return available
    .filter((devices) => assigned.some(({ kind, name }) => kind === devices.kind && name === devices.name))
    .flatMap(({ paths }) =>
      paths.map((path) => ({ pathOnHost: path, pathInContainer: path, permissions: ALL_PERMISSIONS })),
    );
}

/** Returns a task's limits, privileges and devices, including the devices of its generic resources. */
export function nodeOptions(
  consumer: ResourceConsumer,
  genericDevices: readonly GenericDevices[] = [],
): Pick<ContainerRequest, NodeOptionName> {
  const { limits } = consumer.spec;
  const container = mainContainerOf(consumer.spec);
  const devices = [...genericDevicesOf(consumer, genericDevices), ...(container.devices?.mappings ?? [])];
  return {
    nanoCpus: limits.nanoCpus ?? null,
    memoryBytes: limits.memoryBytes ?? null,
    pids: limits.pids ?? null,
    memoryReservationBytes: mainReservations(consumer.spec).memoryBytes ?? null,
    ...(container.controlGroup === undefined ? {} : { controlGroup: container.controlGroup }),
    ...(container.privileged === true ? { privileged: true } : {}),
    ...(devices.length === 0 ? {} : { devices }),
    ...(container.devices === undefined ? {} : { deviceRules: container.devices.rules }),
  };
}

export interface ContainerDefaults {
  readonly noNewPrivileges: boolean;
  /** `unconfined`, or the text of a profile; absent = the built-in one. */
  readonly seccompProfile?: string;
  /** The default mapping of user and group IDs; absent = containers use the node's IDs. */
  readonly idMap?: IdMap;
  /** The mapping for containers with the userns mode `private`; absent = the node has no subordinate ID range. */
  readonly privateIdMap?: IdMap;
}

export const NO_DEFAULTS: ContainerDefaults = { noNewPrivileges: false };

/** Returns the security options; the default seccomp profile does not apply to privileged containers. */
export function confinementOf(
  spec: ContainerSpec,
  defaults: ContainerDefaults,
): Pick<ContainerRequest, 'seccompProfile' | 'noNewPrivileges' | 'apparmorProfile' | 'selinux'> {
  const defaultProfile = spec.privileged === true ? undefined : defaults.seccompProfile;
  const seccompProfile = spec.seccompProfile ?? defaultProfile;
  return {
    ...(seccompProfile === undefined ? {} : { seccompProfile }),
    ...(spec.apparmorProfile === undefined ? {} : { apparmorProfile: spec.apparmorProfile }),
    ...(spec.selinux === undefined ? {} : { selinux: spec.selinux }),
    noNewPrivileges: spec.noNewPrivileges ?? defaults.noNewPrivileges,
  };
}

function choiceOf(mode: string | undefined): NamespaceChoice {
  if (mode === 'host') return { kind: 'host' };
  const id = joinedReference(mode);
  return id === undefined ? { kind: 'own' } : { kind: 'container', id };
}

function idMapOf(mode: string | undefined, defaults: ContainerDefaults): IdMap | undefined {
  if (mode === 'host') return undefined;
  if (mode !== 'private') return defaults.idMap;
  if (defaults.privateIdMap !== undefined) return defaults.privateIdMap;
  throw new SkepError('FAILED_PRECONDITION', 'userns private: this node has no ID range for mapped users', {
    help: 'add the line root:100000:65536 to /etc/subuid and /etc/subgid, and restart skepd',
  });
}

/** `container:` modes must hold an ID, not a name. Throws FAILED_PRECONDITION for remapping without an ID range. */
export function namespaceOptions(
  spec: ContainerSpec,
  defaults: ContainerDefaults,
): Pick<ContainerRequest, 'pidNamespace' | 'ipcNamespace' | 'ipcSharing' | 'utsNamespace' | 'idMap'> {
  const idMap = idMapOf(spec.usernsMode, defaults);
  return {
    pidNamespace: choiceOf(spec.pidMode),
    ipcNamespace: choiceOf(spec.ipcMode),
    ipcSharing: spec.ipcMode === 'shareable' || spec.ipcMode === 'none' ? spec.ipcMode : 'private',
    utsNamespace: choiceOf(spec.utsMode),
    ...(idMap === undefined ? {} : { idMap }),
  };
}
