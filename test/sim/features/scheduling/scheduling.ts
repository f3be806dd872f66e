import type { Node, Service } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { Chance } from '../../../manager/raft/core/simulation/chance.ts';
import type { Inputs } from '../../cluster/inputs.ts';
import { type ManagerMachine, requireLeading } from '../../cluster/manager.ts';
import { DISKS } from '../../cluster/objects.ts';
import { createProcess } from '../../world/schedule.ts';
import { pickServiceName, rareSpecs, serviceSpecOf } from './services.ts';

const PAUSE_MS = 150;
const FIRST_SERVICES = 4;

type NodeSpec = Node['spec'];
type Api = ReturnType<typeof requireLeading>['api'];

/** Changes of nodes by the user. They are reverted before the end of the simulation. */
const NODE_CHANGES: readonly ((spec: NodeSpec, chance: Chance) => NodeSpec)[] = [
  (spec) => ({ ...spec, availability: 'drain' }),
  (spec, chance) => ({ ...spec, availability: 'drain', drainDeadlineMs: 500 + chance.below(4_000) }),
  (spec) => ({ ...spec, availability: 'pause' }),
  (spec, chance) => ({ ...spec, labels: { ...spec.labels, disk: chance.pick(DISKS) } }),
];

/** A user who changes services and nodes. */
export interface User {
  requests(): number;
  /** Stops changing things, and makes all nodes active again. */
  rest(): void;
  /** Removes all services soon. */
  removeServices(): void;
}

/** Starts the user, who sends requests to the current leader. */
export function startUser(
  inputs: Inputs,
  nodeNames: readonly string[],
  managers: () => readonly ManagerMachine[],
): User {
  const process = createProcess('user');
  const isLong = inputs.scale.userPause > 1;
  const changed = new Set<string>();
  let requests = 0;
  let isResting = false;
  let isLeaving = false;

  const ask = async (act: (api: Api) => Promise<unknown>): Promise<boolean> => {
    const manager = managers().find(({ running }) => running?.leading !== undefined);
    if (manager === undefined) return false;
    try {
      await inputs.rpc.unary({ name: 'user', process }, manager, async () =>
        act(requireLeading(manager).api),
      );
      requests++;
      return true;
    } catch (thrown) {
      if (thrown instanceof SkepError && thrown.code !== 'INTERNAL') return false;
      inputs.fail(thrown as Error);
      return false;
    }
  };
  const changeNode = async (reference: string, change: (spec: NodeSpec) => NodeSpec): Promise<boolean> =>
    ask(async (api) => {
      const { spec, version } = await api.getNode({ reference });
      return api.updateNode({ reference, version, spec: change(spec) });
    });
  const restoreNode = async (name: string): Promise<void> => {
    const isRestored = await changeNode(name, ({ drainDeadlineMs: _removed, ...spec }) => ({
      ...spec,
      availability: 'active',
    }));
    if (isRestored) changed.delete(name);
  };

  const changeService = async (): Promise<void> => {
    const name = pickServiceName(inputs.chance);
    const spec = serviceSpecOf(name, inputs.chance, inputs.scale.size);
    const kind = inputs.chance.pick([
      'update',
      'update',
      'update',
      'update',
      'scale',
      'rollback',
      'revision',
      'rebalance',
      'remove',
    ] as const);
    await ask(async (api) => {
      const { services } = await api.listServices();
      const found = services.find((service) => service.spec.name === name);
      if (found === undefined) return api.createService(spec);
      if (kind === 'remove') return api.removeService({ reference: found.id });
      if (kind === 'rebalance') return api.rebalanceService({ reference: found.id });
      if (kind === 'revision') return revertToRevision(api, found);
      const request = { reference: found.id, version: found.version, rollback: kind === 'rollback' };
      if (kind === 'rollback') return api.updateService(request);
      const { task, mode } = found.spec;
      return api.updateService({
        ...request,
        spec: { ...spec, ...(kind === 'scale' ? { task } : { mode }) },
      });
    });
  };
  /** Creates, changes or runs a service that only long simulations have. */
  const changeRare = async (): Promise<void> => {
    const spec = inputs.chance.pick(rareSpecs(inputs.chance, inputs.scale.size));
    const isRun = inputs.chance.happens(0.3);
    await ask(async (api) => {
      const { services } = await api.listServices();
      const found = services.find((service) => service.spec.name === spec.name);
      if (found === undefined) return api.createService(spec);
      if (isRun && spec.schedule !== undefined) return api.runService({ reference: found.id });
      return api.updateService({ reference: found.id, version: found.version, rollback: false, spec });
    });
  };
  const revertToRevision = async (api: Api, { id, version }: Service): Promise<unknown> => {
    const { revisions } = await api.listRevisions({ reference: id });
    const { number } = inputs.chance.pick(revisions);
    return api.rollBackService({ reference: id, version, number }, 'user');
  };
  const changeSomeNode = async (): Promise<void> => {
    const name = inputs.chance.pick(nodeNames);
    if (changed.has(name)) return restoreNode(name);
    if (changed.size >= nodeNames.length / 4) return;
    changed.add(name);
    const change = inputs.chance.pick(NODE_CHANGES);
    await changeNode(name, (spec) => change(spec, inputs.chance));
  };
  const removeAll = async (api: Api): Promise<void> => {
    const { services } = await api.listServices();
    for (const { id } of services) await api.removeService({ reference: id });
  };
  const act = async (): Promise<void> => {
    if (isLeaving) await ask(removeAll);
    if (!isResting && isLong && inputs.chance.happens(0.3)) return changeRare();
    if (!isResting) return inputs.chance.happens(0.8) ? changeService() : changeSomeNode();
    for (const name of [...changed]) await restoreNode(name);
  };
  const scheduleNext = (): void => {
    const pauseMs = isResting ? PAUSE_MS : PAUSE_MS * inputs.scale.userPause;
    inputs.schedule.after(process, inputs.chance.fraction() * 2 * pauseMs, 'user acts', () => {
      void act().then(scheduleNext);
    });
  };
  // Creates the first services before any fault happens.
  for (let count = 0; count < FIRST_SERVICES; count++) void changeService();
  scheduleNext();
  return {
    requests: () => requests,
    rest: () => {
      isResting = true;
    },
    removeServices: () => {
      isLeaving = true;
    },
  };
}
