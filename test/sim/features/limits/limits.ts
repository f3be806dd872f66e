import assert from 'node:assert/strict';
import type { ControlClient } from '../../../../cli/context.ts';
import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import { type Change, isWanted, type Service } from '../../../../lib/domain/objects.ts';
import { createListeners } from '../../../../lib/listeners.ts';
import { canFallBack } from '../../../../lib/services/previous-version.ts';
import { followObjects } from '../../../../manager/calls/object-events.ts';
import { findLimitedStack } from '../../../../manager/rules/limits/limited-stacks.ts';
import { isUnderWay } from '../../../../manager/rules/versions/phase.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { createChance } from '../../../manager/raft/core/simulation/chance.ts';
import { runClient } from '../../cluster/command-line.ts';
import { checkRule } from '../../cluster/inputs.ts';
import { changeNode } from '../../cluster/users.ts';
import type { Command, Feature, Part, World } from '../../cluster/world.ts';
import {
  AGENT_LABEL,
  CUSTOMERS,
  callerOf,
  deploy,
  drawDatabase,
  firstDatabase,
  LIMITS,
  networkSpec,
  OWN_IMAGES,
  otherThan,
  SHARED_NETWORK,
} from './customers.ts';
import {
  checkHidden,
  checkHiddenEvents,
  checkLimits,
  checkUntouched,
  createNameCheck,
  customerOf,
  waitsForRoom,
} from './rules.ts';

type Counts = Record<'deploys within limits' | 'deploys beyond limits' | 'tasks without room', number>;
type Act = (control: ControlClient, stack: string) => Promise<unknown>;

function deployWith(control: ControlClient, stack: string, change: Partial<ContainerSpec>) {
  const { task, ...spec } = firstDatabase(stack);
  return deploy(control, stack, { ...spec, task: { ...task, container: { ...task.container, ...change } } });
}

const MISTAKES: Readonly<Record<string, Act>> = {
  'lifts its limits': (control, name) => control.limitStack({ name, limits: { tasks: 0 } }),
  'reads the limits of the other': (control, stack) => control.listStackLimits({ stack: otherThan(stack) }),
  'removes the client of the other': (control, stack) =>
    control.removeService({ reference: `${otherThan(stack)}_client` }),
  'runs the image of the other': (control, stack) =>
    deployWith(control, stack, { image: `${otherThan(stack)}-app:1` }),
  'mounts the volume of the other': (control, stack) =>
    deployWith(control, stack, {
      mounts: [{ kind: 'volume', source: `${otherThan(stack)}_state`, target: '/other', readOnly: true }],
    }),
  'takes a priority': (control, stack) => deploy(control, stack, { ...firstDatabase(stack), priority: 9 }),
};

async function setUp(world: World): Promise<void> {
  const { error } = await runClient(world, 'set up two customers', async ({ control }) => {
    await control().createNetwork({ spec: networkSpec(SHARED_NETWORK) });
    for (const stack of CUSTOMERS) {
      await control().limitStack({ name: stack, limits: LIMITS });
      await control().addShare({ kind: 'network', name: SHARED_NETWORK, stack });
      await deploy(control(), stack, firstDatabase(stack));
    }
  });
  assert.ifError(error);
}

function commandsOf(world: World, counts: Counts): readonly Command[] {
  const chance = createChance(world.plan.seed ^ 0x5eed);
  const asCustomer = (text: string, act: Act) => {
    const stack = chance.pick(CUSTOMERS);
    return runClient(world, `${stack} ${text}`, ({ control }) => act(control(), stack), callerOf(stack));
  };
  const work = async () => {
    const { error } = await asCustomer('deploys', (control, stack) =>
      deploy(control, stack, drawDatabase(stack, chance)),
    );
    assert.ok(error?.code !== 'PERMISSION_DENIED', `roles: ${error?.message}`);
    if (error === undefined) counts['deploys within limits']++;
    else if (error.message.includes('is limited to')) counts['deploys beyond limits']++;
  };
  const rollBack = async () => {
    const { error } = await asCustomer('rolls back', (control, stack) =>
      control.updateService({ reference: `${stack}_sql`, version: 0, rollback: true }),
    );
    assert.ok(!error?.message.includes('is limited to'), 'limits: a rollback is refused');
  };
  const makeMistake = async () => {
    const [text, act] = chance.pick(Object.entries(MISTAKES));
    assert.ok(!(await asCustomer(text, act)).isSuccess, `roles: a customer ${text}`);
  };
  const switchNode = () =>
    changeNode(world.shell, chance.pick(world.nodes).nodeId, ({ labels, ...spec }) => ({
      ...spec,
      labels: { ...labels, [AGENT_LABEL]: labels[AGENT_LABEL] === 'yes' ? 'no' : 'yes' },
    }));
  const changeLimit = () =>
    runClient(world, 'stack limit', ({ control }) =>
      control().limitStack({ name: CUSTOMERS[0], limits: { tasks: 1 + chance.below(LIMITS.tasks) } }),
    );
  return [
    [5, work],
    [1, rollBack],
    [2, makeMistake],
    [3, switchNode],
    [1, changeLimit],
  ];
}

function leavesFailure(service: Service, before: Service | undefined): boolean {
  const wasUnfinished =
    before !== undefined && before.specVersion !== service.specVersion && isUnderWay(before);
  const state = service.updateStatus?.state ?? '';
  return (
    state.endsWith('paused') || (state.startsWith('rollback') && (wasUnfinished || !canFallBack(service)))
  );
}

function rulesOf(world: World, counts: Counts): Part {
  const wanted = new Set<string>();
  const databases = new Map<string, Service>();
  const nameChecks = new Map<string, ReturnType<typeof createNameCheck>>();
  const granted = new Map(CUSTOMERS.map((stack) => [stack, { ...LIMITS, hasReturned: false }]));
  const entries = createListeners<[readonly Change[], number, number]>();
  let current: StoreView;
  let readEvents: ReturnType<typeof followObjects> | undefined;
  // After the end, the simulation may remove all services.
  let isOver = false;
  return {
    onEntry(view, changes) {
      if (isOver) return;
      current = view;
      readEvents ??= followObjects({ view: () => current, watch: entries.add });
      entries.call(changes, view.index, 0);
      const tasks = changes.flatMap((one) =>
        one.kind === 'put' && one.object.kind === 'task' ? one.object : [],
      );
      for (const [stack, most] of granted) {
        const { formerNeed = most } = findLimitedStack(view, stack) ?? {};
        most.tasks = Math.max(most.tasks, formerNeed.tasks);
        most.memoryBytes = Math.max(most.memoryBytes, formerNeed.memoryBytes);
        for (const service of view.servicesBy.named(`${stack}_sql`)) {
          most.hasReturned ||= leavesFailure(service, databases.get(stack));
          databases.set(stack, service);
        }
        checkLimits(view, stack, most);
        if (tasks.length < changes.length) checkHidden(view, stack);
        for (const task of tasks.filter(({ serviceName }) => customerOf(serviceName) === stack)) {
          checkUntouched(view, stack, task, wanted.delete(task.id));
          if (isWanted(task)) wanted.add(task.id);
          if (waitsForRoom(task)) counts['tasks without room']++;
        }
      }
    },
    onNetwork({ nodeId }, state) {
      const check = nameChecks.get(nodeId) ?? createNameCheck(nodeId);
      nameChecks.set(nodeId, check);
      if (!isOver) checkRule(world.inputs, () => check(state));
    },
    onStart(_machine, { task: { serviceName, spec } }) {
      assert.ok(
        !customerOf(serviceName) || spec.limits.memoryBytes,
        `limits: ${serviceName} starts without one`,
      );
    },
    async finish() {
      isOver = true;
      for await (const events of readEvents?.(0, AbortSignal.abort()) ?? [])
        for (const stack of CUSTOMERS) checkHiddenEvents(current, stack, events);
    },
  };
}

/** Two deployers have limited stacks with the same short names on a shared network. */
export const STACK_LIMITS: Feature = {
  name: 'limits',
  join(world) {
    for (const machine of world.nodes) machine.images = [...machine.images, ...OWN_IMAGES];
    const counts = { 'deploys within limits': 0, 'deploys beyond limits': 0, 'tasks without room': 0 };
    return {
      ...rulesOf(world, counts),
      setUp: () => setUp(world),
      users: [{ meanPauseMs: 1_200, commands: commandsOf(world, counts) }],
      counts: () => counts,
    };
  },
};
