import type { Node, Service, ServiceSpec } from '../../../../lib/domain/objects.ts';
import type { ControlApi } from '../../../../manager/api/control-api.ts';
import type { Chance } from '../../../manager/raft/core/simulation/chance.ts';
import { pickApplication } from '../../cluster/applications.ts';
import { liveNode, stopForAWhile } from '../../cluster/faults.ts';
import { DISKS } from '../../cluster/objects.ts';
import { activateNodes, changeNode } from '../../cluster/users.ts';
import type { Command, Feature, Undo, World } from '../../cluster/world.ts';
import { pickServiceName, serviceSpecOf, withOptions } from './services.ts';

const PAUSE_MS = 150;

type NodeSpec = Node['spec'];

/** Changes of nodes by the user. They are reverted before the end of the simulation. */
const NODE_CHANGES: readonly ((spec: NodeSpec, chance: Chance) => NodeSpec)[] = [
  (spec) => ({ ...spec, availability: 'drain' }),
  (spec, chance) => ({ ...spec, availability: 'drain', drainDeadlineMs: 500 + chance.below(4_000) }),
  (spec) => ({ ...spec, availability: 'pause' }),
  (spec, chance) => ({ ...spec, labels: { ...spec.labels, disk: chance.pick(DISKS) } }),
];

/** Changes a service, with another random specification at hand. */
type ServiceChange = (
  api: ControlApi,
  service: Service,
  drawn: ServiceSpec,
  chance: Chance,
) => Promise<unknown>;

function update(api: ControlApi, { id, version }: Service, spec: ServiceSpec) {
  return api.updateService({ reference: id, version, rollback: false, spec });
}

const revertToRevision: ServiceChange = async (api, { id, version }, _drawn, chance) => {
  const { number } = chance.pick((await api.listRevisions({ reference: id })).revisions);
  return api.rollBackService({ reference: id, version, number }, 'user');
};

const SERVICE_CHANGES: readonly (readonly [weight: number, name: string, change: ServiceChange])[] = [
  [8, 'update', (api, service, drawn) => update(api, service, { ...drawn, mode: service.spec.mode })],
  [2, 'scale', (api, service, drawn) => update(api, service, { ...drawn, task: service.spec.task })],
  [2, 'rollback', (api, { id, version }) => api.updateService({ reference: id, version, rollback: true })],
  [2, 'rollback --to', revertToRevision],
  [2, 'rebalance', (api, { id }) => api.rebalanceService({ reference: id })],
  [2, 'rm', (api, { id }) => api.removeService({ reference: id })],
];

function createOrChange({ inputs: { chance, scale }, shell }: World, text: string, change: ServiceChange) {
  const drawn = serviceSpecOf(pickServiceName(chance), chance, scale.size);
  return shell.onLeader(`service ${text} ${drawn.name}`, ({ api, store }) => {
    const found = [...store.view().services.values()].find(({ spec }) => spec.name === drawn.name);
    return found === undefined ? api.createService(drawn) : change(api, found, drawn, chance);
  });
}

async function changeSomeNode(world: World): Promise<unknown> {
  const { chance } = world.inputs;
  const nodes = [...(world.view?.nodes.values() ?? [])];
  if (nodes.filter(({ spec }) => spec.availability !== 'active').length >= nodes.length / 4)
    return activateNodes(world);
  const change = chance.pick(NODE_CHANGES);
  return changeNode(world.shell, chance.pick(nodes).id, (spec) => change(spec, chance));
}

async function rebalanceApplication(world: World): Promise<unknown> {
  const reference = pickApplication(world)?.spec.name;
  return (
    reference &&
    world.shell.onLeader(`service rebalance ${reference}`, ({ api }) => api.rebalanceService({ reference }))
  );
}

function reduceMemory(world: World, undo: Undo): void {
  const machine = liveNode(world);
  if (machine === undefined) return;
  machine.memoryBytes = (1 + world.inputs.chance.below(6)) * 2 ** 30;
  stopForAWhile(world, undo, machine, false);
}

/** Services and jobs with placement rules, priorities, budgets and dependencies compete for nodes that change. */
export const SCHEDULING: Feature = {
  name: 'scheduling',
  isBrisk: true,
  nodeCounts: [4, 6, 6, 6, 10],
  join(world) {
    const { chance, scale } = world.inputs;
    const commands: readonly Command[] = [
      ...SERVICE_CHANGES.map(
        ([weight, text, change]): Command => [weight, () => createOrChange(world, text, change)],
      ),
      [4, () => changeSomeNode(world)],
      [1, () => rebalanceApplication(world)],
    ];
    return {
      shape: (spec) => withOptions(spec, chance),
      concerns: ({ priority, rebalance, onPartition }) =>
        (priority ?? rebalance ?? onPartition) !== undefined,
      users: [{ commands, meanPauseMs: PAUSE_MS * scale.userPause }],
      faults: [[2, 'nodes with less memory', reduceMemory]],
    };
  },
};
