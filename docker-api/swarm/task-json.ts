import { compareTaskStates, type Task, type TaskStatus } from '../../lib/domain/objects.ts';
import { address6WithPrefix, addressWithPrefix } from '../../lib/network/ip-address.ts';
import { rememberJson, withField } from '../json/json-text.ts';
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
 * Without published ports, tasks have no address in the ingress network for clients: Traefik would choose one of the
 * networks at random.
 */
function attachmentsJson({ attachments, ports }: Task, networks: NetworksById): readonly Json[] {
  return attachments.flatMap(({ networkId, address, address6 }) => {
    const network = networks.get(networkId);
    if (network === undefined || (network.spec.ingress && ports.length === 0)) return [];
    const addresses = [addressWithPrefix(address, network), address6WithPrefix(address6, network)];
    return [{ Network: attachedNetworkJson(network), Addresses: addresses.filter((text) => text !== '') }];
  });
}

/** Returns the desired state in Docker's words: tasks of jobs should complete. */
export function desiredStateOf({ desiredState, status }: Task, isJob: boolean): string {
  const isToComplete = status.state === 'COMPLETE' || compareTaskStates(desiredState, 'RUNNING') <= 0;
  return isJob && isToComplete ? 'complete' : desiredState.toLowerCase();
}

function taskFields(task: Task, networks: NetworksById, isJob: boolean): Json {
  const { nodeId, assignedGeneric } = task;
  // Slots of jobs start at 0, and clients wait for each of them.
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

/** `isJob`: the service of the task is a job. */
export function taskJson(task: Task, networks: NetworksById, isJob: boolean): Json {
  return { ...taskFields(task, networks, isJob), Spec: taskSpecJson(task.spec) };
}

/** Tasks of a service share their specification. */
const cachedSpecJson = rememberJson(taskSpecJson);

const cachedTaskJson = rememberJson((task: Task, networks: NetworksById, isJob: boolean) =>
  withField(taskFields(task, networks, isJob), 'Spec', cachedSpecJson(task.spec)),
);

/** Returns a task for lists, which tools poll. The result is cached when all of its networks are known. */
export function listedTask(task: Task, networks: NetworksById, isJob: boolean): object {
  const isComplete = task.attachments.every(({ networkId }) => networks.has(networkId));
  return isComplete ? cachedTaskJson(task, networks, isJob) : taskJson(task, networks, isJob);
}
