import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { serviceFields } from '../../../../lib/specification/service-fields.ts';
import { type Flag, valueFlag } from '../../../specification/flag.ts';

type ServiceFlags = readonly Flag<ServiceSpec>[];

const { schedule } = serviceFields;

export const SCHEDULE: ServiceFlags = [
  valueFlag(
    '--schedule <cron>',
    'Run the job at certain times: "0 3 * * *" is every night at three (none = no schedule)',
    schedule.cron,
  ),
  valueFlag(
    '--time-zone <zone>',
    'Time zone of the schedule, such as Europe/Berlin (default UTC)',
    schedule.timeZone,
  ),
  valueFlag(
    '--overlap <word>',
    'Action when the previous run has not ended: skip, replace or allow (default skip)',
    schedule.overlap,
  ),
  valueFlag(
    '--schedule-deadline <duration>',
    'Skip a run that cannot start within this time (0 = unlimited)',
    schedule.deadline,
  ),
  valueFlag(
    '--schedule-timeout <duration>',
    'Stop a run that takes longer, and count it as failed (0 = unlimited)',
    schedule.timeout,
  ),
  valueFlag('--schedule-history <count>', 'Number of runs to keep (default 10)', schedule.history),
];

export const DEPLOY_COMMANDS: ServiceFlags = [
  valueFlag(
    '--before-deploy <command>',
    'Command to run once before the tasks get a new version, such as migrations (none = no command)',
    serviceFields.beforeDeploy.command,
  ),
  valueFlag(
    '--before-deploy-timeout <duration>',
    'Maximum time for the command before a deploy (default 5m)',
    serviceFields.beforeDeploy.timeout,
  ),
  valueFlag(
    '--after-deploy <command>',
    'Command to run once when all tasks have a new version (none = no command)',
    serviceFields.afterDeploy.command,
  ),
  valueFlag(
    '--after-deploy-timeout <duration>',
    'Maximum time for the command after a deploy (default 5m)',
    serviceFields.afterDeploy.timeout,
  ),
];
