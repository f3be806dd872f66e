import type { Event, Labels, Network } from '../../lib/domain/objects.ts';
import { type NodeObject, nodeEvents, type Use } from '../../lib/events/node-event.ts';
import { taskName } from '../../lib/identifiers.ts';
import { mainContainerOf } from '../../lib/services/sidecars.ts';
import { createEventLog, messagesOf } from '../../platform/event-log.ts';
import type { EventsMessage, EventsRequest } from '../../proto/messages.ts';
import type { Call } from '../../proto/rpc.ts';
import type { Engine, SwarmLink } from '../engine.ts';
import { LOCAL_POOL } from '../network/core/names.ts';
import { builtInNetworks } from '../network/local/core/built-in.ts';
import type { NodeNetworks } from '../node-networks.ts';
import { displayState } from '../standalone/core/container-record.ts';
import { isOnBridge } from '../standalone/core/joined-networks.ts';
import {
  type ContainerAction,
  hasRunningProcess,
  type LocalContext,
  type LocalRecord,
  volumesOf,
} from '../standalone/local-context.ts';

export interface NodeEventsDependencies {
  readonly engine: Pick<Engine, 'images' | 'volumes'>;
  readonly membership: SwarmLink;
  readonly networks: Pick<NodeNetworks, 'local' | 'onChange'>;
  readonly containers: LocalContext;
  /** Returns the events of the cluster; undefined unless this node is a manager. */
  readonly swarmEvents: (request: EventsRequest, call: Call) => AsyncIterable<EventsMessage> | undefined;
  readonly nowMs: () => number;
}

/** The interval at which containers of tasks are checked while somebody reads events. */
const CHECK_PERIOD_MS = 500;

/** Returns the networks and volumes that a standalone container uses. */
function usesOf(
  { containers, networks }: Pick<NodeEventsDependencies, 'containers' | 'networks'>,
  { stored }: LocalRecord,
): readonly Use[] {
  const { joined = [], spec } = stored;
  const network = (id: string, name: string, type: string): Use => {
    const attributes = { name, type };
    return { type: 'network', id, attributes, attributesAfter: attributes };
  };
  const builtIn = builtInNetworks(LOCAL_POOL).filter(({ spec: { name } }) =>
    name === 'bridge' ? isOnBridge(spec) : name === spec.network,
  );
  const targets = new Map(spec.container.mounts.map((mount) => [mount.target, mount.readOnly]));
  const volumes = volumesOf(containers, stored).map(({ name, target }): Use => {
    const writable = String(targets.get(target) !== true);
    const attributes = { driver: 'local', destination: target, propagation: '', 'read/write': writable };
    return { type: 'volume', id: name, attributes, attributesAfter: { driver: 'local' } };
  });
  return [
    ...builtIn.map(({ id, spec: networkSpec }) =>
      network(id, networkSpec.name, networkSpec.driver === 'none' ? 'null' : networkSpec.driver),
    ),
    ...joined.map(({ networkId, name, kind }) =>
      network(
        networkId,
        name,
        kind === 'cluster' ? 'overlay' : (networks.local.get(networkId)?.spec.driver ?? 'bridge'),
      ),
    ),
    ...volumes,
  ];
}

function attributesOf({ stored: { spec } }: LocalRecord): Labels {
  return { ...spec.container.labels, image: spec.container.image, name: spec.name };
}

function containerObject(
  dependencies: Pick<NodeEventsDependencies, 'containers' | 'networks'>,
  record: LocalRecord,
): NodeObject {
  const { stored, isPaused, health } = record;
  const isRunning = hasRunningProcess(record);
  return {
    type: 'container',
    id: stored.id,
    attributes: attributesOf(record),
    // A container that is being removed counts as running until its exit status is known.
    state: isRunning ? (isPaused ? 'paused' : 'running') : displayState(stored, { runs: false, isPaused }),
    health: health === null || health.status === 'none' ? '' : health.status,
    exitCode: stored.exitCode,
    ...(isRunning ? { uses: usesOf(dependencies, record) } : {}),
  };
}

function taskObjects({ active }: NodeEventsDependencies['membership']): readonly NodeObject[] {
  const containers = active()?.agent.worker.containers() ?? [];
  return containers.map(({ task, container }) => ({
    type: 'container',
    id: task.id,
    attributes: {
      ...mainContainerOf(task.spec).labels,
      image: mainContainerOf(task.spec).image,
      name: taskName(task),
      'com.docker.swarm.task.id': task.id,
      'com.docker.swarm.service.id': task.serviceId,
      'com.docker.swarm.service.name': task.serviceName,
    },
    state: container.exit === null ? 'running' : 'exited',
    health: '',
    ...(container.exit === null ? {} : { exitCode: container.exit.exitCode }),
  }));
}

const NO_STATE = { state: '', health: '' };

function volumeObject(name: string): NodeObject {
  return { type: 'volume', id: name, attributes: { driver: 'local' }, ...NO_STATE };
}

function networkObject({ id, spec }: Network): NodeObject {
  return { type: 'network', id, attributes: { name: spec.name, type: spec.driver }, ...NO_STATE };
}

/** Lists the node's objects except standalone containers. Events are derived by comparing successive lists. */
function otherObjects({ engine, networks, membership }: NodeEventsDependencies): readonly NodeObject[] {
  return [
    ...taskObjects(membership),
    ...engine.images
      .list()
      .flatMap(({ id, references }) =>
        references.map((name) => ({ type: 'image' as const, id, attributes: { name }, ...NO_STATE })),
      ),
    ...engine.volumes.list().map(({ name }) => volumeObject(name)),
    ...networks.local.list().map(networkObject),
  ];
}

function keyOf({ type, id, attributes }: NodeObject): string {
  return type === 'image' ? `${type} ${id} ${attributes.name}` : `${type} ${id}`;
}

/** The events of this node, and on a manager those of its cluster. */
export type NodeEvents = ReturnType<typeof followNode>;

export function followNode(dependencies: NodeEventsDependencies) {
  const { engine, networks, containers, swarmEvents, nowMs } = dependencies;
  const log = createEventLog();
  const lastSeen = new Map(
    [
      ...[...containers.records.values()].map((record) => containerObject(dependencies, record)),
      ...otherObjects(dependencies),
    ].map((object) => [keyOf(object), object]),
  );
  const applyChange = (key: string, after: NodeObject | undefined): readonly Event[] => {
    const before = lastSeen.get(key);
    if (after === undefined) lastSeen.delete(key);
    else lastSeen.set(key, after);
    return nodeEvents(before, after, nowMs());
  };
  const check = (): void => {
    const now = new Map(otherObjects(dependencies).map((object) => [keyOf(object), object]));
    const gone = [...lastSeen].filter(([key, { id }]) => !now.has(key) && !containers.records.has(id));
    log.add([
      ...gone.flatMap(([key]) => applyChange(key, undefined)),
      ...[...now].flatMap(([key, object]) => applyChange(key, object)),
    ]);
  };
  const recordObject = (object: NodeObject, exists: boolean): void => {
    log.add(applyChange(keyOf(object), exists ? object : undefined));
  };
  const recordContainer = (record: LocalRecord): void => {
    const object = containerObject(dependencies, record);
    log.add(applyChange(keyOf(object), record.isGone ? undefined : object));
  };
  const logAction = ({ record, action, attributes }: ContainerAction): void => {
    const all = { ...attributesOf(record), ...attributes };
    const { id } = record.stored;
    log.add([{ type: 'container', action, id, attributes: all, scope: 'local', timeMs: nowMs() }]);
  };
  containers.watchers.add(recordContainer);
  containers.actionWatchers.add(logAction);
  const unwatch = [
    engine.images.onChange(check),
    engine.volumes.onChange((name, exists) => recordObject(volumeObject(name), exists)),
    networks.onChange((network, exists) => recordObject(networkObject(network), exists)),
  ];
  const timer = setTimeout(() => {
    if (log.readers() === 0) return;
    check();
    timer.refresh();
  }, CHECK_PERIOD_MS).unref();
  return {
    stream(request: EventsRequest, call: Call): AsyncIterable<EventsMessage> {
      check();
      const read: typeof log.read = (...given) => {
        timer.refresh();
        return log.read(...given);
      };
      const localMessages = messagesOf(read, request, call.signal);
      const ofSwarm = swarmEvents(request, call);
      return ofSwarm === undefined ? localMessages : mergeStreams([localMessages, ofSwarm]);
    },
    close() {
      clearTimeout(timer);
      for (const end of unwatch) end();
      containers.watchers.delete(recordContainer);
      containers.actionWatchers.delete(logAction);
    },
  };
}

/** Merges streams. Ends when all streams have ended, and throws the first error. */
async function* mergeStreams<Message>(streams: readonly AsyncIterable<Message>[]): AsyncGenerator<Message> {
  const next = (stream: AsyncIterator<Message>) => stream.next().then((result) => ({ stream, result }));
  const iterators = streams.map((stream) => stream[Symbol.asyncIterator]());
  const waiting = new Map(iterators.map((stream) => [stream, next(stream)]));
  while (waiting.size > 0) {
    const { stream, result } = await Promise.race(waiting.values());
    if (result.done === true) waiting.delete(stream);
    else {
      yield result.value;
      waiting.set(stream, next(stream));
    }
  }
}
