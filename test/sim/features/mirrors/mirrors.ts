import assert from 'node:assert/strict';
import type { MirrorPlan, Volume } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { copiesOf } from '../../../../lib/services/replicated-volumes.ts';
import { replicationOf } from '../../../../manager/rules/mirrors/replication-status.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { changeService, withContainer } from '../../cluster/applications.ts';
import { leader } from '../../cluster/cluster.ts';
import { checkRule } from '../../cluster/inputs.ts';
import { changeNode } from '../../cluster/users.ts';
import { type Command, type Feature, members, type World } from '../../cluster/world.ts';
import { reboot, rowsOn } from '../../drbd/kernel.ts';
import type { Container } from '../../node/machine.ts';
import { killDaemon, startDaemon } from '../../node/node.ts';
import { readAll } from '../volumes/orders.ts';
import { cutBetween, mirrorFaults } from './faults.ts';
import { abandonThePrimary, checkDeletion } from './leftover-copies.ts';
import { createMachines, type Machines } from './machines.ts';
import { disturbADrain, hangThePrimary, returnFromImage } from './single-faults.ts';

const SERVICE = 'bank';
const GIBIBYTE = 1024 ** 3;
const FAILOVER_LIMIT_MS = 60_000;
/** One in so many seeds ends with a state that has gone back. */
const SEEDS_PER_RESTORE = 10;
const SEEDS_PER_DRAIN = 2;
const SEEDS_PER_ADOPTION = 4;

interface Bank {
  readonly world: World;
  readonly machines: Machines;
  /** The acknowledged rows of each volume. */
  readonly ledgers: ReadonlyMap<string, Set<number>>;
  readonly acknowledged: Set<number>;
  /** What the store has had, for a restore of its state. */
  readonly earlier: Volume[];
  readonly counts: Record<(typeof CASES)[number], number>;
  lastWriter: string;
  sizeBytes: number;
}

const CASES = [
  'failovers',
  'primaries that go on alone',
  'switches to the other copy',
  'switches that wait for a node',
  'drains after a failed switch',
  'replaced copies',
  'volumes that leave a mirror',
  'plans that nodes give back',
  'abandoned copies that outlast their mirror',
] as const;

/** If two nodes both acknowledged, one of them would lack the rows of the other. */
function checkRows({ ledgers }: Bank, { mounts, task }: Container, volume: string): void {
  const content = mounts.get(volume);
  const device = content?.mounted?.();
  const rows = content?.mounted === undefined ? content?.rows : ((device && rowsOn(device)) ?? content.rows);
  const missing = [...(ledgers.get(volume) ?? [])].filter((row) => !rows?.has(row));
  assert.deepEqual(
    missing,
    [],
    `mirrors: ${task.nodeId} acknowledges a write to ${volume}, but lacks earlier ones`,
  );
}

function count({ counts, earlier, world }: Bank, volume: Volume): void {
  const before = earlier.findLast(({ id }) => id === volume.id)?.mirror?.plan;
  const { plan, isUnconfirmed } = volume.mirror ?? {};
  if (before?.generation === plan?.generation) return;
  earlier.push(volume);
  const nodesOf = (one: MirrorPlan) => copiesOf(one).map(({ nodeId }) => nodeId);
  const { phase, stage, generation, survivorId } = plan ?? {};
  world.inputs.log('info', 'A mirror has a new plan.', {
    volume: volume.id,
    generation,
    phase,
    stage,
    survivorId,
    nodes: plan && nodesOf(plan).join(),
  });
  if (before === undefined) return;
  if (plan === undefined) counts['volumes that leave a mirror'] += Number(before.stage === 'leaving');
  else if (isUnconfirmed === true)
    counts['plans that nodes give back'] += Number(plan.generation > before.generation);
  else if (plan.primary.id !== before.primary.id)
    counts[phase === 'alone' ? 'failovers' : 'switches to the other copy']++;
  else if (plan.secondary?.id !== before.secondary?.id) counts['replaced copies']++;
  else if (phase === 'alone' && before.phase !== phase) counts['primaries that go on alone']++;
}

function replicate({ world, sizeBytes }: Bank, name: string, copies: number): Promise<boolean> {
  return world.shell.onLeader(`volume replicate ${name} --copies ${copies}`, ({ volumes }) =>
    volumes.replicateVolume({ name, copies, sizeBytes }),
  );
}

/** Does to one volume what a restore of the swarm's state does. */
function goBack({ world }: Bank, { id, mirror: old, nodeId }: Volume): Promise<boolean> {
  return world.shell.onLeader(`the state of ${id} goes back`, ({ store }) =>
    store.update(({ volumes }) => {
      const volume = volumes.get(id);
      if (old?.plan.stage !== 'active' || volume?.mirror?.plan.id !== old.plan.id) return [];
      return [
        { kind: 'put', object: { ...volume, nodeId, mirror: { ...old, reports: [], isUnconfirmed: true } } },
      ];
    }),
  );
}

/** While there are faults, few mirrors have had two plans in use. At the end, most have. */
async function forgetPlans(bank: Bank): Promise<void> {
  const { world, earlier, ledgers } = bank;
  for (const name of ledgers.keys()) {
    const { id, generation = 0 } = world.view?.volumes.get(name)?.mirror?.plan ?? {};
    const older = earlier.filter(
      ({ mirror: { plan } = {} }) =>
        plan?.stage === 'active' && plan.id === id && plan.generation < generation,
    );
    if (older.length > 0) await goBack(bank, world.inputs.chance.pick(older));
  }
}

function commandsOf(bank: Bank): readonly Command[] {
  const { world, ledgers } = bank;
  const { chance } = world.inputs;
  const anyName = () => chance.pick([...ledgers.keys()]);
  const move = () => {
    const request = { name: anyName(), toNode: chance.pick(members(world)).nodeId, fromNode: '' };
    return world.shell.onLeader(`volume move ${request.name} --to ${request.toNode}`, ({ volumes }) =>
      volumes.moveVolume(request),
    );
  };
  const grow = () => {
    bank.sizeBytes += GIBIBYTE;
    return replicate(bank, anyName(), 2);
  };
  const update = () =>
    changeService(world, `service update ${SERVICE}`, SERVICE, (spec) =>
      withContainer(spec, { args: [String(chance.below(100))] }),
    );
  return [
    [3, move],
    [3, grow],
    [2, update],
    [1, () => replicate(bank, anyName(), 1)],
    [
      1,
      () => changeNode(world.shell, bank.lastWriter || 'n2', (spec) => ({ ...spec, availability: 'drain' })),
    ],
    [1, () => goBack(bank, chance.pick(bank.earlier))],
  ];
}

async function setUp(bank: Bank): Promise<void> {
  const { world, ledgers } = bank;
  const { shell, inputs } = world;
  const managers = world.nodes.slice(0, 3);
  for (const machine of managers) machine.hasManager = true;
  await shell.onLeader('node promote', ({ store }) =>
    store.update(({ nodes }) =>
      managers
        .flatMap(({ nodeId }) => nodes.get(nodeId) ?? [])
        .map((node) => ({ kind: 'put', object: { ...node, spec: { ...node.spec, role: 'manager' } } })),
    ),
  );
  const names = [...ledgers.keys()];
  for (const name of names.filter(() => inputs.chance.happens(0.6))) {
    const spec = {
      name,
      labels: {},
      scope: 'one-node',
      replicas: { copies: 2, sizeBytes: GIBIBYTE },
    } as const;
    await shell.onLeader(`volume create ${name}`, ({ volumes, call }) =>
      volumes.createClusterVolume({ spec, node: '' }, call),
    );
  }
  const mounts = names.map(
    (source) => ({ kind: 'volume', source, target: `/${source}`, readOnly: false, noCopy: false }) as const,
  );
  const spec = withContainer(blankServiceSpec(SERVICE, { kind: 'replicated', replicas: 1 }, 'image:0'), {
    mounts,
    stopGracePeriodMs: 500,
  });
  await shell.onLeader(`service create ${SERVICE}`, ({ api }) => api.createService(spec));
  await pause(inputs.clock, inputs.chance.below(3_000));
  for (const name of names) await replicate(bank, name, 2);
}

/** Takes a way out that gives up rows, but only if no machine of the swarm is left with a certain copy. */
async function giveUp({ world, ledgers }: Bank, view: StoreView, volume: Volume): Promise<void> {
  const { id: name, mirror, nodeId } = volume;
  const nodeIds = mirror ? copiesOf(mirror.plan).map((copy) => copy.nodeId) : [nodeId];
  const { state, reason = '' } = replicationOf(view, volume) ?? {};
  if (
    nodeIds.every((id) => view.nodes.has(id)) ||
    (mirror && state !== 'stalled') ||
    /opened|takes over/.test(reason)
  )
    return;
  const adopted = members(world).find((machine) => reason.endsWith(`adopt ${name} --node ${machine.name}`));
  const request = {
    name,
    node: adopted?.nodeId ?? 'n1',
    content: adopted ? 'existing' : 'empty',
    stop: false,
  } as const;
  ledgers.get(name)?.clear();
  await world.shell.onLeader(`volume ${adopted ? 'adopt' : 'reset'} ${name}`, ({ volumes, call }) =>
    readAll(volumes.replaceVolume(request, call)),
  );
}

async function repair(bank: Bank): Promise<void> {
  const { world, ledgers } = bank;
  const { view } = world;
  const volumes = [...ledgers.keys()].flatMap((name) => view?.volumes.get(name) ?? []);
  for (const volume of volumes) {
    const { id: name, nodeId, spec, mirror, mirrorFailure } = volume;
    if (view !== undefined) await giveUp(bank, view, volume);
    if (spec.replicas === undefined || (mirrorFailure !== undefined && mirror === undefined))
      await replicate(bank, name, 2);
    const toNode = volumes[0]?.nodeId ?? nodeId;
    if (
      toNode !== nodeId &&
      volumes.every((one) => one.move === undefined && one.mirror?.plan.phase === 'in-sync')
    )
      await world.shell.onLeader(`volume move ${name}`, (control) =>
        control.volumes.moveVolume({ name, toNode, fromNode: '' }),
      );
  }
}

function unfinished({ world, ledgers, machines }: Bank, view: StoreView): string | undefined {
  for (const name of ledgers.keys()) {
    const volume = view.volumes.get(name);
    const { state, reason } = (volume && replicationOf(view, volume)) ?? {};
    if (state !== 'protected' || volume?.move !== undefined) return `mirrors: ${name} is ${state}: ${reason}`;
  }
  const kernels = members(world).map(machines.kernelOf);
  const copies = kernels.flatMap(({ backings }) => [...backings.keys()]);
  if (kernels.some(({ backings }) => [...backings.values()].some(({ lostRows }) => lostRows?.length)))
    return 'mirrors: a copy from an image counts as current';
  if (kernels.some(({ isPaused }) => isPaused)) return 'a machine is frozen';
  return copies.length === 2 * ledgers.size ? undefined : `mirrors: the nodes have ${copies.length} copies`;
}

/** The promise of the manual, in a swarm without other faults. */
async function loseThePrimary(bank: Bank): Promise<void> {
  const { world, ledgers } = bank;
  const { chance, clock } = world.inputs;
  const [name = ''] = ledgers.keys();
  const machine = members(world).find(({ nodeId }) => nodeId === world.view?.volumes.get(name)?.nodeId);
  // The leader never counts its own node as down, and its manager is another machine here.
  if (machine === undefined || machine.nodeId === world.inputs.nodeOfManager?.(leader(world)?.raftId ?? 0))
    return;
  const others = [...world.nodes, ...world.machines].map((other) => other.name);
  const heal = cutBetween(world, machine.name, others);
  if (chance.happens(0.5)) killDaemon(world, machine, true);
  bank.lastWriter = machine.nodeId;
  for (
    const untilMs = clock.nowMs() + FAILOVER_LIMIT_MS;
    bank.lastWriter === machine.nodeId;
    await pause(clock, 500)
  )
    assert.ok(clock.nowMs() < untilMs, 'mirrors: no other node writes within a minute');
  heal();
  startDaemon(world, machine);
}

/** A database has one or two replicated volumes, whose machines, disks and links fail. */
export const MIRRORS: Feature = {
  name: 'mirrors',
  nodeCounts: [3, 4, 4],
  managerCounts: [1, 3],
  join(world) {
    const { chance } = world.inputs;
    const machines = createMachines(world, (machine, id) =>
      checkRule(world.inputs, () => checkDeletion(bank, machine, id)),
    );
    const ledgers = new Map(
      chance.pick([['accounts'], ['accounts', 'journal']]).map((name) => [name, new Set<number>()]),
    );
    const counts = Object.fromEntries(CASES.map((name) => [name, 0])) as Bank['counts'];
    const bank: Bank = {
      world,
      machines,
      ledgers,
      counts,
      acknowledged: new Set(),
      earlier: [],
      lastWriter: '',
      sizeBytes: GIBIBYTE,
    };
    world.volumeChanges.add((volume) => count(bank, volume));
    return {
      ...(chance.happens(0.7) && { settings: { replaceAfterMs: 3_000 } }),
      describe: ({ name }) => ({ mirrorSupport: {}, dataPathAddress: `10.9.0.${name.slice(1)}` }),
      startMirrors: machines.start,
      onReboot: (machine) => reboot(machines.kernelOf(machine)),
      setUp: () => setUp(bank),
      users: [{ commands: commandsOf(bank), meanPauseMs: 10_000 }],
      faults: mirrorFaults(world, machines),
      onRow(container, volume, row) {
        if (!ledgers.has(volume)) return;
        checkRows(bank, container, volume);
        ledgers.get(volume)?.add(row);
        bank.acknowledged.add(row);
        bank.lastWriter = container.task.nodeId;
      },
      repair: () => repair(bank),
      unfinished: (view) => unfinished(bank, view),
      calmCommands: [
        ...(chance.happens(0.6)
          ? [() => chance.pick([loseThePrimary, hangThePrimary, returnFromImage])(bank)]
          : []),
        ...(world.plan.seed % SEEDS_PER_DRAIN === 1 ? [() => disturbADrain(bank)] : []),
        ...(world.plan.seed % SEEDS_PER_RESTORE === 0 ? [() => forgetPlans(bank)] : []),
        ...(world.plan.seed % SEEDS_PER_ADOPTION === 2 ? [() => abandonThePrimary(bank)] : []),
      ],
      counts: () => counts,
    };
  },
};
