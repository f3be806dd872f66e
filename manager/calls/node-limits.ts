// How the methods of a node answer a limited caller. A method that is not listed here is refused.

import { denied, SWARM_OPERATOR, seesEverything } from '../../lib/access/rights.ts';
import { invalidArgument, notFound } from '../../lib/errors.ts';
import { findNetwork } from '../../lib/text/same-name.ts';
import type { Caller, NodeNetworkMessage, ObjectRequest, VolumeMessage } from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import type {
  containerMethods,
  detailsMethods,
  holdingsMethods,
  localMethods,
  nodeNetworksMethods,
} from '../../proto/services.ts';
import { OCI_CONFIG } from '../../registry/core/manifest.ts';
import { requireUsableImage } from '../access/core/images.ts';
import { createVolumeFilter, seesTask, visibleEvents, visibleView } from '../access/core/visible.ts';
import { findService } from '../rules/find.ts';
import { placeOfService } from '../rules/owners/places.ts';
import { wayToHost } from '../rules/services/ordinary-fields.ts';
import type { StoreView } from '../store/store.ts';
import { allSidecars, findTaskOfContainer } from '../tunnel/core/find-task.ts';
import type { Limits } from './limit-callers.ts';
import { findVisible, requireAbility } from './limited-control.ts';

function requireTask(view: StoreView, reference: string) {
  const task = findTaskOfContainer(view, reference);
  if (task === undefined) throw notFound(`No such container: ${reference}`, { subject: reference });
  return task;
}

/** Returns the request with the ID of a task that the caller may see, so that no other container can answer. */
function seen<Request extends ObjectRequest>(view: StoreView, { caller }: Call, request: Request): Request {
  if (seesEverything(caller)) return request;
  const { reference } = request;
  return {
    ...request,
    reference: findVisible(view, caller, { noun: 'container', reference }, requireTask).id,
  };
}

/** Like {@link seen}, for a terminal or the files. A container that leads to its host is only for operators of the swarm. */
function entered<Request extends ObjectRequest>(
  view: StoreView,
  { caller }: Call,
  request: Request,
): Request {
  const { reference } = request;
  const task = findVisible(view, caller, { noun: 'container', reference }, requireTask);
  const service = view.services.get(task.serviceId);
  const asked = `enter the container "${reference}"`;
  requireAbility(caller, 'terminal', service === undefined ? {} : placeOfService(view, service), asked);
  // A sidecar is found as a task of its own, but shares namespaces with the others.
  const whole = view
    .tasksOfService(task.serviceId)
    .filter(
      (other) =>
        other.nodeId === task.nodeId && other.slot === task.slot && other.specVersion === task.specVersion,
    );
  const special = [task, ...whole].map(({ spec }) => wayToHost(view, spec)).find((way) => way !== undefined);
  if (special !== undefined) throw denied(caller, `${asked}, which has ${special}`, SWARM_OPERATOR);
  return { ...request, reference: task.id };
}

async function* withFirst<Message>(
  messages: AsyncIterable<Message>,
  check: (first: Message) => Message,
): AsyncGenerator<Message> {
  let isFirst = true;
  for await (const message of messages) {
    yield isFirst ? check(message) : message;
    isFirst = false;
  }
}

/** Returns a test of the ID of a task or sidecar. Like `view`, it is valid until the next change. */
function seesContainer(view: StoreView, caller: Caller): (id: string | undefined) => boolean {
  if (seesEverything(caller)) return () => true;
  const visible = visibleView(view, caller);
  const ids = new Set([...visible.tasks.keys(), ...allSidecars(visible).map(({ id }) => id)]);
  return (id) => ids.has(id ?? '');
}

export const CONTAINER_LIMITS: Limits<typeof containerMethods> = (all, view) => ({
  list: async (request, call) => {
    const { containers } = await all.list(request, call);
    const sees = seesContainer(view(), call.caller);
    return { containers: containers.filter(({ taskId }) => sees(taskId)) };
  },
  inspect: (request, call) => all.inspect(seen(view(), call, request), call),
  logs: (request, call) => all.logs(seen(view(), call, request), call),
  // The arguments go to the ps of the node, which can show the variables of processes.
  top: async (request, call) => {
    // `skep top tasks` with flags first has to learn that no container has this name.
    const processes = await all.top({ ...seen(view(), call, request), psArguments: [] }, call);
    if (request.psArguments.length > 0) throw denied(call.caller, 'pass arguments to ps', SWARM_OPERATOR);
    return processes;
  },
  async *stats(request, call) {
    const references = request.references.map((reference) => seen(view(), call, { reference }).reference);
    for await (const { containers } of all.stats({ ...request, references }, call)) {
      const isSeen = references.length > 0 ? () => true : seesContainer(view(), call.caller);
      yield { containers: containers.filter(({ id }) => isSeen(id)) };
    }
  },
  diff: (request, call) => all.diff(entered(view(), call, request), call),
  statPath: (request, call) => all.statPath(entered(view(), call, request), call),
  copyFrom: (request, call) => all.copyFrom(entered(view(), call, request), call),
  copyTo: (requests, call) =>
    all.copyTo(
      withFirst(requests, ({ header, ...first }) => {
        if (header === undefined) throw invalidArgument('a copy must begin with its header');
        return { ...first, header: entered(view(), call, header) };
      }),
      call,
    ),
  exec: (requests, call) =>
    all.exec(
      withFirst(requests, ({ attach: _, exec, ...first }) => {
        if (exec === undefined) throw invalidArgument('an exec must begin with its header');
        if (exec.privileged) throw denied(call.caller, 'run a privileged program', SWARM_OPERATOR);
        return { ...first, exec: entered(view(), call, exec) };
      }),
      call,
    ),
});

/** Returns the volumes that the caller may see, without their options, which can have passwords. */
function visibleVolumes(
  view: StoreView,
  caller: Caller,
  all: readonly VolumeMessage[],
): readonly VolumeMessage[] {
  return seenVolumes(view, caller, all).map((volume) => ({ ...volume, options: {} }));
}

function seenVolumes<Item extends Pick<VolumeMessage, 'name' | 'users'>>(
  view: StoreView,
  caller: Caller,
  all: readonly Item[],
): readonly Item[] {
  if (seesEverything(caller)) return all;
  const services = [...visibleView(view, caller).services.values()];
  const isSeen = createVolumeFilter(view, caller);
  const isSeenUser = (user: string) => services.some(({ spec }) => user.startsWith(`${spec.name}.`));
  return all
    .filter(({ name }) => isSeen(name))
    .map((volume) => ({ ...volume, users: volume.users.filter(isSeenUser) }));
}

/** image-limits.ts adds the methods for images. */
export const LOCAL_LIMITS: Limits<typeof localMethods> = (all, view) => ({
  info: all.info,
  listVolumes: async (request, call) => {
    const { volumes } = await all.listVolumes(request, call);
    return { volumes: visibleVolumes(view(), call.caller, volumes) };
  },
  inspectVolume: async (request, call) => {
    const found = await all.inspectVolume(request, call);
    const [volume] = visibleVolumes(view(), call.caller, [found]);
    if (volume !== undefined) return volume;
    throw denied(call.caller, `see the volume "${request.reference}"`, 'the role viewer for its stack');
  },
  async *events(request, call) {
    for await (const { events } of all.events(request, call))
      yield { events: visibleEvents(view(), call.caller, events) };
  },
});

function visibleNetworks(
  view: StoreView,
  caller: Caller,
  all: readonly NodeNetworkMessage[],
): readonly NodeNetworkMessage[] {
  if (seesEverything(caller)) return all;
  const { networks } = visibleView(view, caller);
  const sees = seesContainer(view, caller);
  return all
    .filter(({ network }) => networks.has(network.id))
    .map((one) => ({
      ...one,
      members: one.members.filter(({ containerId }) => sees(containerId)),
    }));
}

export const NETWORK_LIMITS: Limits<typeof nodeNetworksMethods> = (all, view) => {
  const list = async (call: Call) =>
    visibleNetworks(view(), call.caller, (await all.list({}, call)).networks);
  return {
    list: async (_, call) => ({ networks: await list(call) }),
    inspect: async ({ reference }, call) =>
      findNetwork(
        await list(call),
        ({ network }) => ({ id: network.id, name: network.spec.name }),
        reference,
      ),
  };
};

export const DETAILS_LIMITS: Limits<typeof detailsMethods> = (all, view) => ({
  getRegistryRules: all.getRegistryRules,
  inspectDistribution: async (request, call) => {
    const found = await all.inspectDistribution(request, call);
    // A registry has checked the login itself.
    if (found.mediaType === OCI_CONFIG) requireUsableImage(view(), call.caller, request.reference);
    return found;
  },
  // Only the check of the service decides whether its image may be used.
  findLocalImage: all.findLocalImage,
  tasksOnNode: async (request, call) => {
    const { tasks } = await all.tasksOnNode(request, call);
    return { tasks: tasks.filter((task) => seesTask(view(), call.caller, task)) };
  },
});

/** What a node holds belongs to all stacks, so most of it is only for viewers of the whole swarm. */
export const HOLDINGS_LIMITS: Limits<typeof holdingsMethods> = (all, view) => {
  const ofSwarm =
    <Response>(handler: (request: ObjectRequest, call: Call) => Promise<Response>) =>
    async (request: ObjectRequest, call: Call) => {
      if (!seesEverything(call.caller))
        throw denied(call.caller, 'see what a node holds', 'the role viewer for the whole swarm');
      return handler(request, call);
    };
  return {
    nodeContainers: ofSwarm(all.nodeContainers),
    nodeVolumes: async (request, call) => {
      const held = await all.nodeVolumes(request, call);
      const volumes = seenVolumes(view(), call.caller, held.volumes);
      return seesEverything(call.caller) ? held : { volumes, total: volumes.length };
    },
    nodeNetworks: ofSwarm(all.nodeNetworks),
    nodeDisk: ofSwarm(all.nodeDisk),
    nodeLoad: ofSwarm(all.nodeLoad),
    serviceHistory: async ({ reference, spanMs }, call) => {
      const { id } = findVisible(view(), call.caller, { noun: 'service', reference }, findService);
      return all.serviceHistory({ reference: id, spanMs }, call);
    },
  };
};
