import { nodeName } from '../cluster/nodes.ts';
import type { Event, Labels, Node, Repository, Service, StoreObject, Task } from '../domain/objects.ts';
import { taskName } from '../identifiers.ts';
import { isSameData } from '../same-data.ts';
import { failureText, isReleasing } from '../services/release.ts';
import { mainContainerOf } from '../services/sidecars.ts';

/** The types of objects, besides tasks, whose changes are events. The others are internal to managers. */
const KINDS_WITH_EVENTS = ['service', 'node', 'network', 'secret', 'config', 'repository'] as const;

type EventObject = Extract<StoreObject, { readonly kind: (typeof KINDS_WITH_EVENTS)[number] }>;

function hasEvents(object: StoreObject): object is EventObject {
  return (KINDS_WITH_EVENTS as readonly string[]).includes(object.kind);
}

function nameOf(object: EventObject): string {
  return object.kind === 'node' ? nodeName(object) : object.spec.name;
}

/** Returns the properties that tools read from an update event, in Docker's words. */
function propertiesOf(object: EventObject): Labels {
  switch (object.kind) {
    case 'service':
      return serviceProperties(object);
    case 'node':
      return nodeProperties(object);
    case 'repository':
      return repositoryProperties(object);
    default:
      return {};
  }
}

function serviceProperties({ spec, updateStatus, release }: Service): Labels {
  const { mode, task } = spec;
  const { failure, share } = release ?? {};
  return {
    image: mainContainerOf(task).image,
    ...('replicas' in mode ? { replicas: String(mode.replicas) } : {}),
    ...(updateStatus === undefined ? {} : { updatestate: updateStatus.state }),
    // During a release: the new version's share of the traffic, or the reason why the version was withdrawn.
    ...(isReleasing({ release }) ? { traffic: `${share}%` } : {}),
    ...(failure === undefined ? {} : { withdrawn: failureText(failure) ?? failure.cause }),
  };
}

function nodeProperties({ spec, status, manager }: Node): Labels {
  return {
    availability: spec.availability,
    role: spec.role,
    state: status.state,
    ...(manager === undefined ? {} : { leader: String(manager.leader), reachability: manager.reachability }),
  };
}

function repositoryProperties({ status }: Repository): Labels {
  const { state, commit, message } = status;
  return { state, ...(commit === '' ? {} : { commit }), ...(message === '' ? {} : { message }) };
}

/** Returns the event for a change of a task. Avoids temporary objects, because tasks change very often. */
function taskEvent(task: Task, action: Event['action'], before: Task, timeMs: number): Event | undefined {
  const { id, serviceId, serviceName, nodeId, status, desiredState } = task;
  const hasNewState = before.status.state !== status.state;
  const hasNewDesiredState = before.desiredState !== desiredState;
  if (action === 'update' && !hasNewState && !hasNewDesiredState) return undefined;
  const attributes: Record<string, string> = {
    name: taskName(task),
    'service.id': serviceId,
    'service.name': serviceName,
  };
  if (nodeId !== '') attributes['node.id'] = nodeId;
  if (status.container?.exitCode !== undefined) attributes.exitCode = String(status.container.exitCode);
  if (hasNewState) {
    attributes['state.old'] = before.status.state.toLowerCase();
    attributes['state.new'] = status.state.toLowerCase();
  }
  if (hasNewDesiredState) {
    attributes['desiredstate.old'] = before.desiredState.toLowerCase();
    attributes['desiredstate.new'] = desiredState.toLowerCase();
  }
  return { type: 'task', id, scope: 'swarm', timeMs, action, attributes };
}

function differences(before: Labels, after: Labels): Labels {
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])];
  const changed = names.filter((name) => before[name] !== after[name]);
  return Object.fromEntries(
    changed.flatMap((name) => [
      ...(before[name] === undefined ? [] : [[`${name}.old`, before[name]]]),
      ...(after[name] === undefined ? [] : [[`${name}.new`, after[name]]]),
    ]),
  );
}

/** Returns the attribute `scaling` with the cause if autoscaling made this change; otherwise no attributes. */
function scalingOf(before: EventObject, after: EventObject): Labels {
  if (before.kind !== 'service' || after.kind !== 'service' || after.scaling === undefined) return {};
  return before.scaling?.changedAtMs === after.scaling.changedAtMs ? {} : { scaling: after.scaling.cause };
}

/** Reports whether a change is an event. Many changes of nodes do not matter to users. */
function mattersToUsers(before: EventObject, after: EventObject, changed: Labels): boolean {
  if (Object.keys(changed).length > 0) return true;
  return !isSameData(before.spec, after.spec);
}

/**
 * Returns the event for a change in the store; `before` and `after` are undefined when the object does not exist.
 * Returns undefined when the change does not matter to users.
 */
export function objectEvent(
  before: StoreObject | undefined,
  after: StoreObject | undefined,
  nowMs: number,
): Event | undefined {
  const object = after ?? before;
  if (object?.kind === 'task') {
    const action = before === undefined ? 'create' : after === undefined ? 'remove' : 'update';
    return taskEvent(object, action, before?.kind === 'task' ? before : object, nowMs);
  }
  if (object === undefined || !hasEvents(object)) return undefined;
  const common = { type: object.kind, id: object.id, scope: 'swarm', timeMs: nowMs } as const;
  const named = { name: nameOf(object) };
  if (before === undefined) return { ...common, action: 'create', attributes: named };
  if (after === undefined) return { ...common, action: 'remove', attributes: named };
  if (!hasEvents(before)) return undefined;
  const changed = differences(propertiesOf(before), propertiesOf(object));
  if (!mattersToUsers(before, object, changed)) return undefined;
  return { ...common, action: 'update', attributes: { ...named, ...changed, ...scalingOf(before, object) } };
}
