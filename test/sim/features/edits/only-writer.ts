import assert from 'node:assert/strict';
import type { Context } from '../../../../cli/context.ts';
import type { ReleasePolicy, ServiceSpec } from '../../../../lib/domain/objects.ts';
import { pause } from '../../../../platform/system-clock.ts';
import { runClient } from '../../cluster/command-line.ts';
import { pickByWeight } from '../../cluster/users.ts';
import { MIGRATE, withVersion } from '../../cluster/versions.ts';
import { members, type World } from '../../cluster/world.ts';
import { type Container, runningContainers } from '../../node/machine.ts';
import { killDaemon, startDaemon } from '../../node/node.ts';
import { deployAndWait } from '../stacks/deploys.ts';
import { loseLeader } from './draft-stack.ts';
import { crashContainers, findContainers, newSpec, stackRequest, withVolume } from './half-way.ts';
import { policy } from './settings.ts';

const STACK = 'ledger';
const DB = 'ledger_db';
const VOLUME = 'ledger_data';
const MAX_PAUSE_MS = 3_000;
/** Long enough for a node to be down. */
const LONG_LOSS_MS = 22_000;
const LAST_WAIT_MS = 4_000;
const RELEASES: readonly ReleasePolicy[] = [
  { kind: 'canary', steps: [50], promote: 'manual' },
  { kind: 'blue-green', steps: [], promote: 'manual', keepMs: 2_000 },
];

type Control = ReturnType<Context['control']>;
type Step = (world: World, control: Control) => Promise<unknown>;

function isWriter({ mounts }: Container): boolean {
  return mounts.has(VOLUME);
}

/** Only the first version has the volume, and nobody asks for more than one task of it. */
export function checkOnlyWriter(world: World, container: Container): void {
  if (!isWriter(container)) return;
  const [other] = findContainers(world, isWriter);
  assert.ok(
    other === undefined,
    `only writer: task ${container.task.id} starts on ${VOLUME} beside ${other?.task.id}`,
  );
}

/** Returns a version without the volume, which mostly has more replicas, and has to wait for something. */
function nextSpec(world: World): ServiceSpec {
  const { chance, log } = world.inputs;
  const flaw = chance.pick(['none', 'none', 'crashes', 'unmigratable'] as const);
  const spec = policy({ order: chance.pick(['start-first', 'stop-first']) })(
    newSpec(world, DB, 1 + chance.below(3), flaw),
  );
  const update = { ...spec.update, failureAction: chance.pick(['pause', 'rollback'] as const) };
  const release = chance.happens(0.5) && chance.pick(RELEASES);
  const hasCommand = flaw === 'unmigratable' || chance.happens(0.3);
  log('info', 'An update is planned.', { flaw, hasCommand, kind: release ? release.kind : 'rolling' });
  return {
    ...spec,
    update,
    ...(release && { release, update: { ...update, order: 'start-first' } }),
    ...(hasCommand && { deployCommands: { before: { command: [MIGRATE] } } }),
  };
}

/** Leaves the first version alone: who scales that one asks for several writers. */
async function changeNewVersion(control: Control, change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
  const { spec, version } = await control.getService({ reference: DB });
  if (spec.task.container.mounts.length > 0) return;
  await control.updateService({ reference: DB, version, rollback: false, spec: change(spec) });
}

const scale: Step = ({ inputs }, control) =>
  changeNewVersion(control, (spec) => ({
    ...spec,
    mode: { kind: 'replicated', replicas: inputs.chance.below(5) },
  }));

const changeImage: Step = ({ inputs, versions }, control) =>
  changeNewVersion(control, (spec) =>
    withVersion(spec, versions.add(inputs.chance.pick(['none', 'crashes']))),
  );

const loseNode: Step = async (world) => {
  const { chance, clock } = world.inputs;
  const holder = members(world).find(({ keeper }) => runningContainers(keeper).some(isWriter));
  const machine = holder !== undefined && chance.happens(0.7) ? holder : chance.pick(members(world));
  killDaemon(world, machine, true);
  await pause(clock, chance.happens(0.3) ? LONG_LOSS_MS : chance.below(MAX_PAUSE_MS));
  startDaemon(world, machine);
};

const STEPS: readonly (readonly [weight: number, text: string, step: Step])[] = [
  [4, 'service scale', scale],
  [1, 'service update --image', changeImage],
  [2, 'service abort', (_, control) => control.abortService({ reference: DB })],
  [1, 'service promote', (_, control) => control.promoteService({ reference: DB, full: true })],
  [
    2,
    'service rollback',
    (_, control) => control.updateService({ reference: DB, version: 0, rollback: true }),
  ],
  [1, 'stack rollback', (_, control) => control.rollBackStack({ name: STACK })],
  [2, 'crash of the writer', async (world) => crashContainers(world, isWriter)],
  [1, 'loss of a node', loseNode],
  [1, 'loss of the leader', loseLeader],
];

/** Takes the volume from a service with one replica, and gives it more. Returns whether that update was accepted. */
export async function outgrowVolume(world: World): Promise<boolean> {
  const { chance, clock } = world.inputs;
  const { isSuccess } = await runClient(
    world,
    `stack deploy ${STACK}, then without its volume`,
    async (context) => {
      await deployAndWait(context, stackRequest(STACK, [withVolume(newSpec(world, DB), VOLUME)]));
      const spec = nextSpec(world);
      const control = context.control();
      if (chance.happens(0.3))
        return control.updateService({ reference: DB, version: 0, rollback: false, spec });
      const orBack = chance.happens(0.5) && {
        rollbackOnFailure: { timeoutMs: chance.pick([4_000, 60_000]) },
      };
      return control.deployStack({ ...stackRequest(STACK, [spec]), ...orBack });
    },
  );
  for (let left = isSuccess ? 2 + chance.below(3) : 0; left > 0; left--) {
    await pause(clock, chance.below(MAX_PAUSE_MS));
    const [, text, step] = pickByWeight(chance, STEPS);
    await runClient(world, `${text} (${DB})`, ({ control }) => step(world, control()));
  }
  await pause(clock, LAST_WAIT_MS);
  await runClient(world, `stack rm ${STACK}`, ({ control }) => control().removeStack({ reference: STACK }));
  return isSuccess;
}
