// Why something stays away after the loss of a node, and the command that prevents it.

import { isActive, nodeName } from '../../lib/cluster/nodes.ts';
import {
  isWanted,
  type Service,
  type SwarmAddress,
  type Task,
  type Volume,
} from '../../lib/domain/objects.ts';
import { createPlacementCheck } from '../../lib/placement/placement-check.ts';
import { isPerNode, replicasOf } from '../../lib/services/service-mode.ts';
import { containersOf } from '../../lib/services/sidecars.ts';
import { counted } from '../../lib/text/units.ts';
import type { Outage } from '../../proto/messages.ts';
import { candidatesOf, listReasons } from '../rules/addresses/candidates.ts';
import { isReplicated, volumesBeside } from '../rules/mirrors/mirror-state.ts';
import { MIN_MANAGERS, replicationOf } from '../rules/mirrors/replication-status.ts';
import { withWaitingReason } from '../rules/services/dependency-rules.ts';
import { oneNodeVolumes } from '../rules/volumes/volume-places.ts';
import { explainPlacement } from '../scheduler/explanation.ts';
import type { FilterName } from '../scheduler/filter.ts';
import { isPresent, isUsable, isWorking, managersWithout, type NodeLoss } from './node-loss.ts';

export type Advice = Pick<Outage, 'reason' | 'remedy'>;

const ADD_NODE = 'skep machine add USER@HOST';

export function quorumAdvice({ before, node }: NodeLoss): Advice {
  const { total, left, needed, away } = managersWithout(before, node);
  const reason = `${left} of ${counted(total, 'manager')} would be left, and it takes ${needed}: nothing is replaced or moved, and nothing can be changed`;
  const [absent] = away;
  if (absent !== undefined) return { reason, remedy: `ssh ${nodeName(absent)} systemctl start skepd` };
  const workers = [...before.nodes.values()].filter(
    ({ spec, status }) => spec.role === 'worker' && status.state === 'ready',
  );
  const missing = Math.max(1, MIN_MANAGERS - total);
  const names = workers.map(nodeName).sort().slice(0, missing);
  return { reason, remedy: names.length < missing ? ADD_NODE : `skep node promote ${names.join(' ')}` };
}

function withoutQuorum(loss: NodeLoss, consequence: string): Advice {
  return { reason: `without a quorum, ${consequence}`, remedy: quorumAdvice(loss).remedy };
}

/** `address add` replaces all settings. The values of options are not for viewers. */
function addAgain({ spec }: SwarmAddress, constraints = spec.constraints): string {
  return [
    `skep address add ${spec.name}`,
    ...(spec.provider === '' ? [] : [`--provider ${spec.provider} --credential-file FILE`]),
    ...(spec.link === '' ? [] : [`--interface ${spec.link}`]),
    ...[...new Set(constraints)].map((constraint) => `--constraint '${constraint}'`),
    ...Object.keys(spec.options).map((key) => `--opt ${key}=VALUE`),
  ].join(' ');
}

export function portAdvice({ before }: NodeLoss, address: SwarmAddress, { spec }: Service): Advice {
  const reason = `it moves to a node without a task of ${spec.name}, whose port is only open where it runs`;
  const own = address.spec.constraints;
  const lacking = spec.task.placement.constraints.filter((constraint) => !own.includes(constraint));
  if (lacking.length > 0) return { reason, remedy: addAgain(address, [...own, ...lacking]) };
  const nodes = [...before.nodes.values()].filter(isActive).length;
  const canGrow = !isPerNode(spec.mode) && replicasOf(spec.mode) < nodes;
  return { reason, remedy: canGrow ? `skep service scale ${spec.name}=${nodes}` : ADD_NODE };
}

export function addressAdvice(loss: NodeLoss, address: SwarmAddress): Advice {
  if (!loss.hasQuorum) return withoutQuorum(loss, 'it goes on leading to this node');
  const { provider, constraints } = address.spec;
  if (address.failure !== undefined)
    return { reason: `${provider} fails: ${address.failure.reason}`, remedy: addAgain(address) };
  const others = candidatesOf(loss.after, address, loss.endedAtMs).filter(
    ({ node }) => node.id !== loss.node.id,
  );
  const violated = createPlacementCheck();
  const [narrow] = others.flatMap(({ node }) => violated(constraints, node) ?? []);
  const wider = constraints.map((constraint) => (constraint === narrow ? 'WIDER' : constraint));
  return {
    reason: `no other node can serve it: ${listReasons(others)}`,
    remedy: narrow === undefined ? ADD_NODE : addAgain(address, wider),
  };
}

export function volumeAdvice(loss: NodeLoss, volume: Volume): Advice {
  const { before, hasQuorum } = loss;
  const replicate = ({ id }: Volume) => `skep volume replicate ${id} --size SIZE`;
  if (!isReplicated(volume)) return { reason: 'no other node has its data', remedy: replicate(volume) };
  if (!hasQuorum) return withoutQuorum(loss, 'its other copy may not go on alone');
  const ordinary = volumesBeside(before, volume).find((other) => !isReplicated(other));
  return {
    reason: `it is not protected: ${replicationOf(before, volume)?.reason || 'its other copy cannot take over'}`,
    remedy: ordinary === undefined ? `skep volume move ${volume.id} --to NODE` : replicate(ordinary),
  };
}

export function imageAdvice({ after }: NodeLoss, image: string): Advice {
  return {
    reason: 'it comes from no registry, and no other node has a copy yet',
    remedy: [...after.nodes.values()].some(isActive) ? `skep save ${image} | ssh NODE skep load` : ADD_NODE,
  };
}

function constraintRemedy({ after }: NodeLoss, { serviceName, spec }: Task): string {
  const violated = createPlacementCheck();
  const [constraint] = [...after.nodes.values()]
    .filter(isActive)
    .flatMap((node) => violated(spec.placement.constraints, node) ?? []);
  return constraint === undefined
    ? ADD_NODE
    : `skep service update --constraint-rm '${constraint}' ${serviceName}`;
}

function placementAdvice(loss: NodeLoss, task: Task): Advice {
  const { after, endedAtMs } = loss;
  const { reason, filters } = explainPlacement(after, task, endedAtMs);
  const update = (flags: string) => `skep service update ${flags} ${task.serviceName}`;
  const resting = [...after.nodes.values()].find((node) => node.status.state === 'ready' && !isActive(node));
  const onlyHere = containersOf(task.spec).find(({ imageId }) => imageId !== undefined);
  const remedies: Readonly<Record<string, string | undefined>> = {
    constraints: constraintRemedy(loss, task),
    cpu: update('--reserve-cpu LESS'),
    memory: update('--reserve-memory LESS'),
    'replicas per node': update(`--replicas-max-per-node ${task.spec.placement.maxReplicasPerNode + 1}`),
    image: onlyHere && imageAdvice(loss, onlyHere.image).remedy,
  } satisfies Partial<Record<FilterName, string | undefined>>;
  const [obstacle] = filters
    .filter(
      ({ filter, exampleNodeId }) =>
        !['availability', 'volumes'].includes(filter) && isPresent(after, exampleNodeId),
    )
    .sort((left, right) => right.refused - left.refused);
  const moreNodes = resting ? `skep node update --availability active ${nodeName(resting)}` : ADD_NODE;
  return { reason, remedy: remedies[obstacle?.filter ?? ''] ?? moreNodes };
}

export function serviceAdvice(loss: NodeLoss, { id, spec }: Service): Advice {
  const { before, after, hasQuorum } = loss;
  const idle = after.tasksOfService(id).filter((task) => isWanted(task) && !isWorking(after, task));
  const missing = idle.flatMap((task) => oneNodeVolumes(after, task)).find((one) => !isUsable(after, one));
  const volume = before.volumes.get(missing?.id ?? '');
  if (volume !== undefined)
    return { reason: `it needs volume ${volume.id}`, remedy: volumeAdvice(loss, volume).remedy };
  if (isPerNode(spec.mode))
    return {
      reason: 'it runs on no other node',
      remedy: idle[0] ? constraintRemedy(loss, idle[0]) : ADD_NODE,
    };
  if (!hasQuorum) return withoutQuorum(loss, 'its tasks are not replaced');
  const unplaced = idle.find(({ status }) => status.state === 'PENDING');
  if (unplaced !== undefined) return placementAdvice(loss, unplaced);
  const held = idle.find(({ nodeId }) => nodeId === '' || isPresent(after, nodeId));
  if (held !== undefined) {
    const { error, message } = withWaitingReason(after)(held).status;
    return {
      reason: error ?? message,
      remedy: `skep service scale ${spec.name}=${replicasOf(spec.mode) + 1}`,
    };
  }
  return spec.onPartition?.action === 'keep'
    ? {
        reason: 'its tasks wait for their node',
        remedy: `skep service update --on-partition replace ${spec.name}`,
      }
    : {
        reason: 'its tasks are not restarted',
        remedy: `skep service update --restart-condition any ${spec.name}`,
      };
}
