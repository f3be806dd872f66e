import { HOST_GATEWAY } from '../../lib/defaults.ts';
import type { Service, ServiceEndpoint, ServiceSpec, UpdateStatus } from '../../lib/domain/objects.ts';
import { addressWithPrefix } from '../../lib/network/ip-address.ts';
import { describeAccess } from '../../lib/network/port-access.ts';
import { runVersion } from '../../lib/schedules/runs.ts';
import { scheduleOf } from '../../lib/schedules/schedule.ts';
import { isJob } from '../../lib/services/service-mode.ts';
import type { ServiceStatus } from '../../proto/messages.ts';
import { timeText } from '../json/time-text.ts';
import { portsJson, serviceSpecJson } from '../service-spec.ts';
import { type Json, metaJson, type NetworksById } from './object-json.ts';
import { asWritten, previousForm, withVolumeLabels } from './written-form.ts';

/** Docker has no field for a restriction, so the name of the port describes it. */
function namedPortJson(port: ServiceEndpoint['ports'][number]): readonly Json[] {
  const name = port.access === undefined ? {} : { Name: `open only ${describeAccess(port.access)}` };
  return portsJson([port]).map((json) => ({ ...name, ...json }));
}

/** With this label, Traefik sends requests to the container's port at any of the virtual addresses. */
const TRAEFIK_USES_ADDRESS = /^traefik\.(?:docker|swarm)\.lbswarm$/i;

/**
 * Returns the entry of the ingress network, from which tools such as Prometheus make targets for the published ports.
 * A service has no address of its own there, so this is the one at which every container reaches these ports.
 */
function ingressAddressJson({ spec, endpoint }: Service, networks: NetworksById): readonly Json[] {
  if (endpoint?.mode !== 'vip' || !endpoint.ports.some(({ publishMode }) => publishMode === 'ingress'))
    return [];
  if (Object.keys(spec.labels).some((name) => TRAEFIK_USES_ADDRESS.test(name))) return [];
  const ingress = [...networks.values()].find((network) => network.spec.ingress);
  if (ingress === undefined || endpoint.vips.some(({ networkId }) => networkId === ingress.id)) return [];
  return [{ NetworkID: ingress.id, Addr: `${HOST_GATEWAY}/32` }];
}

function endpointJson(service: Service, networks: NetworksById): Json {
  const { mode, ports, vips }: ServiceEndpoint = service.endpoint ?? { ...service.spec.endpoint, vips: [] };
  const own = vips.flatMap(({ networkId, address }) => {
    const network = networks.get(networkId);
    return network === undefined ? [] : [{ NetworkID: networkId, Addr: addressWithPrefix(address, network) }];
  });
  const addresses = [...own, ...ingressAddressJson(service, networks)];
  return {
    Spec: { Mode: mode, ...(ports.length === 0 ? {} : { Ports: portsJson(service.spec.endpoint.ports) }) },
    ...(ports.length === 0 ? {} : { Ports: ports.flatMap(namedPortJson) }),
    ...(addresses.length === 0 ? {} : { VirtualIPs: addresses }),
  };
}

function updateJson({ state, startedAtMs, completedAtMs, message }: UpdateStatus): Json {
  return {
    State: state,
    StartedAt: timeText(startedAtMs),
    ...(completedAtMs === undefined ? {} : { CompletedAt: timeText(completedAtMs) }),
    Message: message,
  };
}

/** Returns the numbers of tasks, for lists that request them. */
export function serviceStatusJson({ running, desired, completed = 0 }: ServiceStatus): Json {
  return { RunningTasks: running, DesiredTasks: desired, CompletedTasks: completed };
}

/** Adds the runtime, by which clients distinguish containers from plugins. */
function withRuntime(spec: Json): Json {
  return { ...spec, TaskTemplate: { ...(spec.TaskTemplate as Json), Runtime: 'container' } };
}

/** Reports a scheduled job as updated. Otherwise clients would wait for its tasks, which only start later. */
function idleStatus({ spec, updatedAtMs }: Service): UpdateStatus | undefined {
  if (!isJob(spec.mode) || scheduleOf(spec) === undefined) return undefined;
  const times = { startedAtMs: updatedAtMs, completedAtMs: updatedAtMs };
  return { state: 'completed', ...times, message: 'the next run starts at its time' };
}

/** `JobIteration` identifies the run. A run starts when the job's tasks change or its schedule fires. */
function jobStatusJson(service: Service): Json {
  const startedAtMs = service.runs?.items.findLast((run) => run.startedAtMs !== undefined)?.startedAtMs;
  return {
    JobIteration: { Index: runVersion(service) },
    ...(startedAtMs === undefined ? {} : { LastExecution: timeText(startedAtMs) }),
  };
}

/** With `includeDefaults`, the result also has the default values of fields that the client did not set. */
export function serviceJson(service: Service, networks: NetworksById, includeDefaults = true): Json {
  const { spec, previousSpec, updateStatus, writtenForm } = service;
  const status = updateStatus ?? idleStatus(service);
  const specJson = (shown: ServiceSpec, form: string | undefined) =>
    withRuntime(
      asWritten(withVolumeLabels(serviceSpecJson(shown), service.volumeLabels), form, includeDefaults),
    );
  return {
    ...metaJson(service),
    Spec: specJson(spec, writtenForm),
    ...(previousSpec === undefined
      ? {}
      : { PreviousSpec: specJson(previousSpec, previousForm(writtenForm) ?? writtenForm) }),
    Endpoint: endpointJson(service, networks),
    ...(status === undefined ? {} : { UpdateStatus: updateJson(status) }),
    ...(isJob(spec.mode) ? { JobStatus: jobStatusJson(service) } : {}),
  };
}
