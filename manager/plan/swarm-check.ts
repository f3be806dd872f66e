// Which node must not fail.

import { isNodeCutOff } from '../../lib/cluster/cut-off.ts';
import { isAbsent, nodeName } from '../../lib/cluster/nodes.ts';
import { hasRebootMark } from '../../lib/cluster/reboot-mark.ts';
import { isWanted, type Service, type SwarmAddress, type Volume } from '../../lib/domain/objects.ts';
import { ingressOf } from '../../lib/ingress/ingress.ts';
import { needsLocalTask } from '../../lib/network/port-access.ts';
import { jobOf } from '../../lib/schedules/schedule.ts';
import { isPerNode } from '../../lib/services/service-mode.ts';
import type { Outage, SwarmCheckMessage } from '../../proto/messages.ts';
import type { Controller } from '../control-loop.ts';
import { type LocalImage, localImagesInUse } from '../images/standby-images.ts';
import { addressesOf, candidatesOf, RANKS } from '../rules/addresses/candidates.ts';
import { volumesOfService } from '../rules/volumes/volume-places.ts';
import { createTaskLookup } from '../rules/volumes/volume-users.ts';
import type { DecisionContext, StoreView } from '../store/store.ts';
import { copySimulation, createRound, runUntilStable } from './forecast.ts';
import {
  addressAdvice,
  imageAdvice,
  portAdvice,
  quorumAdvice,
  serviceAdvice,
  volumeAdvice,
} from './loss-advice.ts';
import {
  isPresent,
  isUsable,
  isWorking,
  loseNode,
  type NodeLoss,
  type Works,
  workingSlots,
} from './node-loss.ts';

interface Subject {
  readonly works: Works;
  /** `downMs` is undefined if it has worked all the time. */
  outages(loss: NodeLoss, downMs: number | undefined): readonly Outage[];
}

const ADDRESS_MOVES: Readonly<Record<SwarmAddress['spec']['way'], string>> = {
  lan: 'another node announces it',
  provider: 'it moves to another node, for which the provider needs its own time',
  dns: 'some visitors try this node until its record is removed, and has left their caches',
};

function addressSubject(before: StoreView, address: SwarmAddress): Subject {
  const { name, way } = address.spec;
  const named = { kind: 'address', name } as const;
  const chosenIn = (view: StoreView) =>
    addressesOf(view).find(({ spec }) => spec.name === name)?.nodeIds ?? [];
  const isReached = (view: StoreView, { id }: Service) =>
    view.tasksOfService(id).some((task) => chosenIn(view).includes(task.nodeId) && isWorking(view, task));
  const withLocalPorts = [...before.services.values()].filter(
    (service) => service.spec.endpoint.ports.some(needsLocalTask) && isReached(before, service),
  );
  const unreachedIn = (view: StoreView) => withLocalPorts.find((service) => !isReached(view, service));
  return {
    works: (view) => chosenIn(view).every((id) => isPresent(view, id)) && unreachedIn(view) === undefined,
    outages(loss, downMs) {
      if (downMs === undefined || !address.nodeIds.includes(loss.node.id)) return [];
      const chosen = chosenIn(loss.after);
      const canServe = candidatesOf(loss.after, address, loss.endedAtMs).every(
        ({ node, rank }) => !chosen.includes(node.id) || rank > RANKS.impaired,
      );
      if (!canServe || address.failure !== undefined)
        return [{ ...named, effect: 'down', ...addressAdvice(loss, address) }];
      const unreached = unreachedIn(loss.after);
      return unreached === undefined
        ? [{ ...named, effect: 'interrupted', downMs, reason: ADDRESS_MOVES[way], remedy: '' }]
        : [{ ...named, effect: 'down', ...portAdvice(loss, address, unreached) }];
    },
  };
}

function volumeSubject(volume: Volume): Subject {
  const named = { kind: 'volume', name: volume.id } as const;
  const works: Works = (view) => isUsable(view, view.volumes.get(volume.id) ?? volume);
  return {
    works,
    outages(loss, downMs) {
      if (!works(loss.after)) {
        // The folders of the other nodes go on, and cannot be replicated.
        if (volume.isOfNode !== true) return [{ ...named, effect: 'down', ...volumeAdvice(loss, volume) }];
        const reason = 'each node has its own data, and that of this one would be missing';
        return [{ ...named, name: volume.spec.name, effect: 'reduced', reason, remedy: '' }];
      }
      if (downMs === undefined) return [];
      const reason =
        volume.nodeId === loss.node.id ? 'its other copy takes over' : 'it pauses, and goes on with one copy';
      return [{ ...named, effect: 'interrupted', downMs, reason, remedy: '' }];
    },
  };
}

function imageSubject({ image, holders }: LocalImage): Subject {
  const works: Works = (view) => holders.some(({ id }) => isPresent(view, id));
  return {
    works,
    outages: (loss) =>
      works(loss.after) ? [] : [{ kind: 'image', name: image, effect: 'down', ...imageAdvice(loss, image) }],
  };
}

function serviceSubject(before: StoreView, service: Service): Subject {
  const { name, mode } = service.spec;
  const tasks = workingSlots(before, service);
  const spread = tasks === 1 ? `skep service scale ${name}=2` : `skep service rebalance ${name}`;
  const meanwhile =
    volumesOfService(before, service).length > 0
      ? { reason: 'it waits for its volumes', remedy: '' }
      : { reason: 'it starts again on another node', remedy: spread };
  return {
    works: (view) => view.tasksOfService(service.id).some((task) => isWorking(view, task)),
    outages(loss, downMs) {
      const remainingTasks = workingSlots(loss.after, service);
      const named = { kind: 'service', name, remainingTasks } as const;
      if (remainingTasks === 0) return [{ ...named, effect: 'down', ...serviceAdvice(loss, service) }];
      const outages: Outage[] = [];
      if (downMs !== undefined) outages.push({ ...named, effect: 'interrupted', downMs, ...meanwhile });
      if (remainingTasks < tasks && !isPerNode(mode))
        outages.push({ ...named, effect: 'reduced', ...serviceAdvice(loss, service) });
      return outages;
    },
  };
}

/** Returns what works now. */
function subjectsOf(view: StoreView): readonly Subject[] {
  const tasksOf = createTaskLookup(view);
  const byName = (left: Service | Volume, right: Service | Volume) =>
    left.spec.name.localeCompare(right.spec.name, 'en');
  const volumes = [...view.volumes.values()].filter(({ spec, nodeId }) =>
    tasksOf(spec.name).some((task) => isWanted(task) && task.nodeId === nodeId),
  );
  const images = new Map(localImagesInUse(view).map((local) => [local.imageId, local]));
  const services = [...view.services.values()].filter(({ spec }) => jobOf(spec) === undefined);
  return [
    ...addressesOf(view).map((address) => addressSubject(view, address)),
    ...volumes.sort(byName).map(volumeSubject),
    ...[...images.values()].map(imageSubject),
    ...services.sort(byName).map((service) => serviceSubject(view, service)),
  ].filter(({ works }) => works(view));
}

const NO_ADDRESS_HINT =
  'visitors who know only one node lose all sites and ports with it; unless a load balancer of yours is in front, run skep address add ADDRESS';

function hintsOf(view: StoreView): readonly string[] {
  const hasVisitors = [...view.services.values()].some(
    ({ spec }) => spec.endpoint.ports.length > 0 || ingressOf(spec) !== undefined,
  );
  const absences = [...view.nodes.values()]
    .filter((node) => node.status.state !== 'ready' || isNodeCutOff(view.nodes, node))
    .map(
      (node) =>
        `${nodeName(node)} is ${node.status.state === 'ready' ? 'cut off from the overlay' : node.status.state}, and the check assumes that it stays so; skep alert ls shows what is down already`,
    );
  const reboots = [...view.nodes.values()]
    .filter(({ spec }) => hasRebootMark(spec))
    .map(
      (node) =>
        `the reboot of ${nodeName(node)} has not ended, and what waits for it is not listed; if it was interrupted, run skep machine reboot --if-required`,
    );
  return [
    ...absences,
    ...reboots,
    ...(hasVisitors && addressesOf(view).length === 0 ? [NO_ADDRESS_HINT] : []),
  ];
}

/** Yields a verdict for each node that is present, and then the hints. Each undefined lets other work run. */
export function* checkSwarm(
  current: StoreView,
  controllers: readonly Controller[],
  start: DecisionContext,
): Generator<SwarmCheckMessage | undefined, void> {
  const settled = yield* copySimulation(current, start);
  yield* runUntilStable(settled, createRound(settled, controllers));
  const subjects = subjectsOf(settled.view);
  const watched = subjects.map(({ works }) => works);
  const nodes = [...settled.view.nodes.values()]
    .filter((node) => !isAbsent(node))
    .sort((left, right) => nodeName(left).localeCompare(nodeName(right), 'en', { numeric: true }));
  for (const node of nodes) {
    const loss = yield* loseNode(settled, node, controllers, watched);
    const outages = subjects.flatMap((subject) => subject.outages(loss, loss.gapsMs.get(subject.works)));
    if (!loss.hasQuorum) outages.unshift({ kind: 'quorum', name: '', effect: 'down', ...quorumAdvice(loss) });
    const mayFail = outages.every(({ effect }) => effect !== 'down');
    yield { verdict: { nodeId: node.id, node: nodeName(node), mayFail, outages } };
  }
  for (const hint of hintsOf(settled.view)) yield { hint };
}
