import type { ServiceSpec } from '../domain/objects.ts';
import { requireSchedule } from '../schedules/cron.ts';
import { jobOf } from '../schedules/schedule.ts';
import { isJob } from '../services/service-mode.ts';
import { invalid, requireDuration, requireInteger, requireOneOf, requireText } from '../text/requirements.ts';

/** The history is limited, because it is part of the service, which is stored again after each run. */
const MAX_HISTORY = 100;
const MAX_CRON_LENGTH = 500;

export function validateSchedule(subject: string, { name, mode, schedule }: ServiceSpec): void {
  if (schedule === undefined) return;
  const { cron, timeZone = 'UTC', overlap, deadlineMs, timeoutMs, history } = schedule;
  if (cron.trim() === '') {
    throw invalid(subject, 'the schedule is missing', 'for example --schedule "0 3 * * *"');
  }
  if (!isJob(mode)) {
    throw invalid(
      subject,
      'only a job can have a schedule',
      `use the mode ${mode.kind === 'global' ? 'global-job' : 'replicated-job'}; an existing service cannot change its mode`,
    );
  }
  if (cron.length > MAX_CRON_LENGTH)
    throw invalid(subject, `the schedule has more than ${MAX_CRON_LENGTH} characters`);
  // The time 0 is arbitrary: the result is the same for any time.
  requireSchedule({ cron, timeZone, name }, 0);
  if (overlap !== undefined) requireOneOf(subject, 'overlap', overlap, ['skip', 'replace', 'allow']);
  if (overlap === 'allow' && mode.kind === 'global-job') {
    throw invalid(
      subject,
      'a global job cannot run twice at the same time, because it has one task on each node',
      'use --overlap skip or replace',
    );
  }
  if (deadlineMs !== undefined) requireDuration(subject, 'schedule-deadline', deadlineMs, 1_000);
  if (timeoutMs !== undefined) requireDuration(subject, 'schedule-timeout', timeoutMs, 1_000);
  if (history !== undefined) {
    requireInteger(subject, 'schedule-history', history, { min: 1, max: MAX_HISTORY });
  }
}

export function validateDeployCommands(subject: string, spec: ServiceSpec): void {
  const { before, after } = spec.deployCommands ?? {};
  if ((before ?? after) !== undefined && jobOf(spec) !== undefined) {
    throw invalid(
      subject,
      'a job cannot have before-deploy or after-deploy commands',
      'run the command in the job itself',
    );
  }
  for (const [name, command] of [['before-deploy', before] as const, ['after-deploy', after] as const]) {
    if (command === undefined) continue;
    if (command.command.length === 0)
      throw invalid(subject, `the command of ${name} is missing`, `for example --${name} "./migrate"`);
    for (const word of command.command) requireText(subject, name, word);
    if (command.timeoutMs !== undefined) {
      requireDuration(subject, `${name}-timeout`, command.timeoutMs, 1_000);
    }
  }
}
