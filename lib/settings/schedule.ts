import type { Schedule, ServiceSpec } from '../domain/objects.ts';
import { DEFAULT_RUN_HISTORY } from '../schedules/schedule.ts';
import { inside, type Lens, lensesOf } from '../specification/field.ts';
import { count, duration, text, word } from './kinds.ts';
import { type Setting, settingsOf, shown } from './setting.ts';

const lens = lensesOf<ServiceSpec>()('schedule');

/** If no schedule is set, `cron` stays empty and validation reports it. */
function inSchedule<Value>(inner: Lens<Schedule, Value>): Lens<ServiceSpec, Value> {
  return inside(lens, inner, { cron: '' });
}

const schedule = settingsOf<Schedule>('schedule', inSchedule);
const block = 'Schedule';

export const SCHEDULE: readonly Setting[] = [
  shown('schedule', { title: 'Schedule', since: 7, feature: 'schedules' }),
  schedule.value('cron', {
    kind: { ...text, read: (typed) => typed.trim() },
    title: 'Schedule',
    flag: '--schedule <cron>',
    help: 'Run the job at certain times: "0 3 * * *" is every night at three (none = no schedule)',
    key: 'x-schedule.cron',
    note: 'Run the job at certain times: `0 3 * * *` is every night at three. With `none`, it is a job without a schedule, which runs when it is deployed',
    form: { example: '0 3 * * *', none: 'none' },
    pretty: { block, label: 'Times' },
    // `none` removes the other settings of the schedule too.
    set: (spec, cron = '') =>
      cron === '' || cron.toLowerCase() === 'none'
        ? lens.put(spec, undefined)
        : inSchedule(lensesOf<Schedule>()('cron')).put(spec, cron),
  }),
  schedule.value('timeZone', {
    kind: text,
    unset: 'UTC',
    title: 'Time zone',
    flag: '--time-zone <zone>',
    help: 'Time zone of the schedule, such as Europe/Berlin (default UTC)',
    key: 'x-schedule.time-zone',
    form: { example: 'UTC', none: 'UTC' },
    pretty: { block, label: 'Time zone' },
  }),
  schedule.value('overlap', {
    kind: word(['skip', 'replace', 'allow']),
    unset: 'skip',
    title: 'If the previous run has not ended',
    flag: '--overlap <word>',
    help: 'Action when the previous run has not ended: skip, replace or allow (default skip)',
    key: 'x-schedule.overlap',
    form: { words: ['', 'replace', 'allow'], example: 'skip', none: 'skip' },
    pretty: { block, label: 'Overlap' },
  }),
  schedule.value('deadlineMs', {
    kind: duration,
    unset: 0,
    title: 'Skip a run that cannot start within',
    flag: '--schedule-deadline <duration>',
    help: 'Skip a run that cannot start within this time (0 = unlimited)',
    key: 'x-schedule.deadline',
    form: { example: 'unlimited', none: '0' },
    pretty: { block, label: 'Deadline' },
  }),
  schedule.value('timeoutMs', {
    kind: duration,
    unset: 0,
    title: 'Stop a run after',
    flag: '--schedule-timeout <duration>',
    help: 'Stop a run that takes longer, and count it as failed (0 = unlimited)',
    key: 'x-schedule.timeout',
    form: { example: 'unlimited', none: '0' },
    pretty: { block, label: 'Timeout' },
    since: 8,
    feature: 'timeouts of runs',
  }),
  schedule.value('history', {
    kind: { ...count, yaml: 'positive count' },
    unset: DEFAULT_RUN_HISTORY,
    title: 'Number of runs to keep',
    flag: '--schedule-history <count>',
    help: 'Number of runs to keep (default 10)',
    key: 'x-schedule.history',
    form: { example: String(DEFAULT_RUN_HISTORY), none: String(DEFAULT_RUN_HISTORY) },
  }),
];
