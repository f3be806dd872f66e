import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { nextTimeMs } from '../../../lib/schedules/cron.ts';
import { localTimeText } from '../../../lib/schedules/run-text.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import type { PlanResponse } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import type { Flags } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { type PlannedChange, planWith, printPlans } from '../print-plan.ts';
import { addCreateOptions, addUpdateOptions } from './core/service-flags.ts';
import { prepareCreate } from './create.ts';
import {
  addRevisionOption,
  parseScale,
  prepareRollback,
  prepareScale,
  prepareUpdate,
  revisionFlag,
  type ServiceChange,
} from './update.ts';

function nextRunOf(spec: ServiceSpec, nowMs: number): { readonly nextRun?: string } {
  const schedule = scheduleOf(spec);
  const nextAtMs = schedule && nextTimeMs(schedule.times, nowMs);
  if (schedule === undefined || nextAtMs === undefined) return {};
  const { timeZone } = schedule.times;
  return { nextRun: `${localTimeText(nextAtMs, timeZone)} ${timeZone}` };
}

const plannedUpdate = ({ before, request }: ServiceChange, nowMs: number, to?: number): PlannedChange => ({
  request:
    to === undefined
      ? { updateService: request }
      : { rollBackService: { reference: before.id, version: before.version, number: to } },
  before: { ...before.spec, ...nextRunOf(before.spec, nowMs) },
  after: ({ service }) => service && { ...service.spec, ...nextRunOf(service.spec, nowMs) },
  service: before,
});

/** Returns the few properties to show for a new service, because the full specification is long. */
function mainProperties({ service }: PlanResponse, nowMs: number): unknown {
  if (service === undefined) return {};
  const { name, mode, task, schedule } = service.spec;
  const shown = { name, mode, image: mainContainerOf(task).image };
  return schedule === undefined
    ? shown
    : { ...shown, schedule: schedule.cron, ...nextRunOf(service.spec, nowMs) };
}

export function addPlans(parent: SkepCommand, context: Context): void {
  const { nowMs } = context.terminal;
  const plan = parent.command('plan').description('Show the effects of a change without making it');
  plan.enablePositionalOptions();

  const createCommand = planWith(plan.command('create').description('Plan a new service'));
  createCommand
    .argument('<image>', 'image of the service')
    .argument('[command...]', 'arguments of the container');
  addCreateOptions(createCommand);
  createCommand.endFlagsAtOperand();
  createCommand.action(async (image: string, args: string[], flags: Flags) => {
    const createService = await prepareCreate(context, image, args, flags);
    await printPlans(
      context,
      [{ request: { createService }, before: {}, after: (answer) => mainProperties(answer, nowMs()) }],
      flags,
    );
  });

  const updateCommand = planWith(plan.command('update').description('Plan the update of a service'));
  addUpdateOptions(updateCommand.argument('<service>'));
  updateCommand.action(async (reference: string, flags: Flags) =>
    printPlans(context, [plannedUpdate(await prepareUpdate(context, reference, flags), nowMs())], flags),
  );

  const scaleCommand = planWith(plan.command('scale').description('Plan a new number of replicas'));
  scaleCommand.argument('<service=replicas...>');
  scaleCommand.action(async (words: string[], flags: Flags) => {
    const wanted = await Promise.all(words.map((word) => prepareScale(context, parseScale(word))));
    await printPlans(
      context,
      wanted.map((change) => plannedUpdate(change, nowMs())),
      flags,
    );
  });

  const rollbackCommand = planWith(
    plan.command('rollback').description('Plan a rollback to an earlier specification'),
  );
  addRevisionOption(rollbackCommand.argument('<service>'));
  rollbackCommand.action(async (reference: string, flags: Flags) => {
    const to = revisionFlag(flags);
    await printPlans(context, [plannedUpdate(await prepareRollback(context, reference), nowMs(), to)], flags);
  });
}
