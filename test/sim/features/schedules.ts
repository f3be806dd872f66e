import type { ServiceMode, ServiceSpec, TaskSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { changeService } from '../cluster/applications.ts';
import type { Inputs } from '../cluster/inputs.ts';
import { WORK } from '../cluster/versions.ts';
import type { Command, Feature, World } from '../cluster/world.ts';
import { serviceNamed } from '../cluster/world.ts';

const MINUTE_MS = 60_000;
const OVERLAPS = ['skip', 'replace', 'allow'] as const;

function deployedSpec({ chance, scale }: Inputs): ServiceSpec {
  const mode: ServiceMode = { kind: 'replicated', replicas: 1 + chance.below(3 * scale.size) };
  const blank = blankServiceSpec('billing', mode, `image:${chance.below(4)}`);
  const work = () => ({ command: [WORK, String(chance.below(400 * scale.userPause))] });
  const container = { ...blank.task.container, stopGracePeriodMs: 1_000 };
  return {
    ...blank,
    task: { ...blank.task, container, drainMs: 200 },
    update: { ...blank.update, parallelism: scale.size, monitorMs: 1_000 },
    deployCommands: { before: work(), after: work() },
  };
}

/** Some runs take longer than a minute. */
function scheduledSpec({ chance, scale }: Inputs): ServiceSpec {
  const overlap = chance.pick(OVERLAPS);
  const mode: ServiceMode = { kind: 'replicated-job', replicas: 1 + chance.below(2 * scale.size) };
  const blank = blankServiceSpec(`report-${overlap}`, mode, `image:${chance.below(4)}`);
  const { container, restart } = blank.task;
  const task: TaskSpec = {
    ...blank.task,
    drainMs: 0,
    restart: { ...restart, condition: chance.pick(['none', 'on-failure']), delayMs: 500 },
    container: { ...container, stopGracePeriodMs: 1_000, args: [WORK, String(chance.below(90_000))] },
  };
  return { ...blank, task, schedule: { cron: '* * * * *', timeZone: 'Europe/Berlin', overlap } };
}

function deploy(world: World, spec: ServiceSpec): Promise<boolean> {
  if (serviceNamed(world, spec.name) !== undefined)
    return changeService(world, `service update ${spec.name}`, spec.name, () => spec);
  return world.shell.onLeader(`service create ${spec.name}`, ({ api }) => api.createService(spec));
}

function runNow({ shell, inputs }: World): Promise<boolean> {
  const reference = `report-${inputs.chance.pick(OVERLAPS)}`;
  return shell.onLeader(`service run ${reference}`, ({ api }) => api.runService({ reference }));
}

function findUnplanned({ clock }: Inputs, { services }: StoreView): string | undefined {
  for (const { spec, runs } of services.values()) {
    // A run that began early, while the clock was ahead, is not repeated.
    const { nextAtMs = Number.POSITIVE_INFINITY, items = [] } = runs ?? {};
    if (spec.schedule !== undefined && nextAtMs > clock.nowMs() + (1 + items.length) * MINUTE_MS)
      return `the next run of ${spec.name} is not planned`;
  }
  return undefined;
}

/** Jobs that run every minute, and commands around a deploy. `checks/run-check.ts` has their rules. */
export const SCHEDULES: Feature = {
  name: 'schedules',
  join(world) {
    const { inputs } = world;
    const commands: readonly Command[] = [
      [2, () => deploy(world, scheduledSpec(inputs))],
      [2, () => deploy(world, deployedSpec(inputs))],
      [1, () => runNow(world)],
    ];
    return {
      setUp: () => deploy(world, scheduledSpec(inputs)),
      users: [{ commands, meanPauseMs: 2_000 + 400 * inputs.scale.userPause }],
      unfinished: (view) => findUnplanned(inputs, view),
    };
  },
};
