import { compareTaskStates, type Service, type Task, type TaskStatus } from '../../lib/domain/objects.ts';
import { address6WithPrefix, addressWithPrefix } from '../../lib/network/ip-address.ts';
import { cacheJson, withField } from '../json/json-text.ts';
import { timeText } from '../json/time-text.ts';
import { genericJson, portsJson, taskSpecJson } from '../service-spec.ts';
import { attachedNetworkJson } from './network-json.ts';
import { type Json, metaJson, type NetworksById } from './object-json.ts';

function statusJson({ state, timestampMs, message, error, container }: TaskStatus, task: Task): Json {
  const ports = state === 'RUNNING' ? task.ports.filter(({ publishMode }) => publishMode === 'host') : [];
  return {
    Timestamp: timeText(timestampMs),
    State: state.toLowerCase(),
    Message: message,
    ...(error === undefined ? {} : { Err: error }),
    ...(container === undefined
      ? {}
      : {
          ContainerStatus: {
            ContainerID: container.containerId,
            PID: container.pid ?? 0,
            ExitCode: container.exitCode ?? 0,
          },
        }),
    PortStatus: ports.length === 0 ? {} : { Ports: portsJson(ports) },
  };
}

/**
 * Hides the ingress address of a task without published ports. Otherwise Traefik would choose one of the task's
 * networks at random.
 */
function attachmentsJson({ attachments, ports }: Task, networks: NetworksById): readonly Json[] {
  return attachments.flatMap(({ networkId, address, address6 }) => {
    const network = networks.get(networkId);
    if (network === undefined || (network.spec.ingress && ports.length === 0)) return [];
    // Docker's ingress network has no IPv6, and Prometheus makes a target of each address.
    const shown6 = network.spec.ingress ? '' : address6WithPrefix(address6, network);
    const addresses = [addressWithPrefix(address, network), shown6];
    return [{ Network: attachedNetworkJson(network), Addresses: addresses.filter((text) => text !== '') }];
  });
}

/**
 * Leaves out the ingress address of a task with Traefik's labels and another network. Traefik could choose it, and only
 * published ports are open there. It stays if a label names that network.
 */
export function shownTask(task: Task, service: Service | undefined, networks: NetworksById): Task {
  if (task.ports.length === 0 || task.attachments.length < 2) return task;
  const labels = Object.entries(service?.spec.labels ?? {}).filter(([name]) => /^traefik\./i.test(name));
  if (labels.length === 0) return task;
  const [, chosen] = labels.find(([name]) => /\.(?:docker|swarm)\.network$/i.test(name)) ?? [];
  const attachments = task.attachments.filter(({ networkId }) => {
    const spec = networks.get(networkId)?.spec;
    return spec?.ingress !== true || spec.name === chosen;
  });
  return { ...task, attachments };
}

/** Returns the desired state as Docker reports it: `complete` instead of `running` for the tasks of a job. */
export function desiredStateOf({ desiredState, status }: Task, isJob: boolean): string {
  const isToComplete = status.state === 'COMPLETE' || compareTaskStates(desiredState, 'RUNNING') <= 0;
  return isJob && isToComplete ? 'complete' : desiredState.toLowerCase();
}

function taskFields(task: Task, networks: NetworksById, isJob: boolean): Json {
  const { nodeId, assignedGeneric } = task;
  // Docker numbers the slots of a job from 0, and Skep from 1. Clients rely on Docker's numbers to wait for a job.
  const slot = isJob ? Math.max(0, task.slot - 1) : task.slot;
  const attachments = attachmentsJson(task, networks);
  return {
    ...metaJson(task),
    Labels: task.serviceLabels?.items ?? {},
    ServiceID: task.serviceId,
    ...(slot === 0 ? {} : { Slot: slot }),
    ...(nodeId === '' ? {} : { NodeID: nodeId }),
    Status: statusJson(task.status, task),
    DesiredState: desiredStateOf(task, isJob),
    ...(attachments.length === 0 ? {} : { NetworksAttachments: attachments }),
    ...(assignedGeneric === undefined ? {} : { GenericResources: genericJson(assignedGeneric) }),
    ...(isJob ? { JobIteration: { Index: task.specVersion } } : {}),
  };
}

export function taskJson(task: Task, networks: NetworksById, isJob: boolean): Json {
  return { ...taskFields(task, networks, isJob), Spec: taskSpecJson(task.spec) };
}

/** The specification is cached separately, because the tasks of a service share it. */
const cachedSpecJson = cacheJson(taskSpecJson);

const cachedTaskJson = cacheJson((task: Task, networks: NetworksById, isJob: boolean) =>
  withField(taskFields(task, networks, isJob), 'Spec', cachedSpecJson(task.spec)),
);

/** Converts a task for a list. Tools poll lists, so the JSON is cached if the task's networks are known. */
export function listedTask(task: Task, networks: NetworksById, isJob: boolean): object {
  const isComplete = task.attachments.every(({ networkId }) => networks.has(networkId));
  return isComplete ? cachedTaskJson(task, networks, isJob) : taskJson(task, networks, isJob);
}
