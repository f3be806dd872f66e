import type { DeployCommand } from '../../../lib/domain/objects.ts';
import { DEFAULT_RUN_HISTORY } from '../../../lib/schedules/schedule.ts';
import { serviceFields } from '../../../lib/specification/service-fields.ts';
import { formatCommand } from '../../../lib/text/shell-script.ts';
import { countText, durationText, type ServiceField, value } from './service-field.ts';

const { schedule, beforeDeploy, afterDeploy } = serviceFields;

const commandText = (command: DeployCommand | undefined) => command && formatCommand(command.command);

/** The schedule of a job, and the commands that run before and after a service is deployed. */
export const SCHEDULE: readonly ServiceField[] = [
  value('Schedule', 'schedule', 'schedule.cron', {
    field: schedule.cron,
    text: (spec) => spec.schedule?.cron,
    example: '0 3 * * *',
    none: 'none',
  }),
  value('Time zone', 'time-zone', 'schedule.timeZone', {
    field: schedule.timeZone,
    text: (spec) => spec.schedule?.timeZone,
    example: 'UTC',
    none: 'UTC',
  }),
  value('If the previous run has not ended', 'overlap', 'schedule.overlap', {
    field: schedule.overlap,
    text: (spec) => spec.schedule?.overlap,
    words: ['', 'replace', 'allow'],
    example: 'skip',
    none: 'skip',
  }),
  value('Skip a run that cannot start within', 'schedule-deadline', 'schedule.deadlineMs', {
    field: schedule.deadline,
    text: (spec) => durationText(spec.schedule?.deadlineMs),
    example: 'unlimited',
    none: '0',
  }),
  value('Stop a run after', 'schedule-timeout', 'schedule.timeoutMs', {
    field: schedule.timeout,
    text: (spec) => durationText(spec.schedule?.timeoutMs),
    example: 'unlimited',
    none: '0',
  }),
  value('Number of runs to keep', 'schedule-history', 'schedule.history', {
    field: schedule.history,
    text: (spec) => countText(spec.schedule?.history),
    example: String(DEFAULT_RUN_HISTORY),
    none: String(DEFAULT_RUN_HISTORY),
  }),
  value('Command before a deploy', 'before-deploy', 'deployCommands.before.command', {
    field: beforeDeploy.command,
    text: ({ deployCommands }) => commandText(deployCommands?.before),
    example: './migrate',
    none: 'none',
  }),
  value('Timeout of the command before', 'before-deploy-timeout', 'deployCommands.before.timeoutMs', {
    field: beforeDeploy.timeout,
    text: ({ deployCommands }) => durationText(deployCommands?.before?.timeoutMs),
    example: '5m',
    none: '0',
  }),
  value('Command after a deploy', 'after-deploy', 'deployCommands.after.command', {
    field: afterDeploy.command,
    text: ({ deployCommands }) => commandText(deployCommands?.after),
    example: './announce',
    none: 'none',
  }),
  value('Timeout of the command after', 'after-deploy-timeout', 'deployCommands.after.timeoutMs', {
    field: afterDeploy.timeout,
    text: ({ deployCommands }) => durationText(deployCommands?.after?.timeoutMs),
    example: '5m',
    none: '0',
  }),
];
