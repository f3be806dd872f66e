import type { BackupSpec } from '../domain/objects.ts';
import { invalidArgument, type SkepError } from '../errors.ts';
import { hashOf } from '../text/text-hash.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS, parseDurationMs } from '../text/units.ts';

/** The longest gap between two due times: eight years, for a schedule on 29 February. */
const MAX_DAYS = 8 * 366;

/** The allowed values of a field. `names` are aliases for the values from `min` on. */
interface FieldRange {
  readonly name: string;
  readonly min: number;
  readonly max: number;
  readonly names?: readonly string[];
  /** The maximum for `H`, which stands for a value chosen by a hash of the schedule's name; absent = `max`. */
  readonly maxHashed?: number;
}

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const WEEKDAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];

const RANGES = [
  { name: 'minute', min: 0, max: 59 },
  { name: 'hour', min: 0, max: 23 },
  // All months have at least 28 days.
  { name: 'day of the month', min: 1, max: 31, maxHashed: 28 },
  { name: 'month', min: 1, max: 12, names: MONTHS },
  { name: 'day of the week', min: 0, max: 7, names: WEEKDAYS, maxHashed: 6 },
] as const satisfies readonly FieldRange[];

const NICKNAMES: Readonly<Record<string, string>> = {
  '@hourly': '0 * * * *',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@weekly': '0 0 * * 0',
  '@monthly': '0 0 1 * *',
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
};

/** The values of a field, in order. */
interface CronField {
  readonly values: readonly number[];
  /** The field begins with `*`. */
  readonly isAny: boolean;
  /** The field contains `*` or a step. */
  readonly isRepeated: boolean;
  /** A part of the field is `*` without a step. */
  readonly hasPlainStar: boolean;
}

type Cron =
  | { readonly kind: 'every'; readonly periodMs: number }
  | {
      readonly kind: 'fields';
      readonly minutes: readonly number[];
      readonly hours: readonly number[];
      /** `dayMs` is the beginning of the day, as if it were in UTC. */
      readonly isDue: (dayMs: number) => boolean;
      /** True if the hour field has `*` or a step. Decides what happens when the clocks change; see `nextTimeMs`. */
      readonly followsClock: boolean;
    };

export interface CronSchedule {
  readonly cron: string;
  readonly timeZone: string;
  /** The name whose hash chooses the values for `H`. */
  readonly name: string;
  /** True if `*` with a step restricts a field for days, as in swarm-cronjob. In crontab it does not. */
  readonly stepsRestrictDays?: boolean;
}

export function scheduleOfBackup({
  volume = 'swarm',
  schedule,
  timeZone,
}: Pick<BackupSpec, 'schedule' | 'timeZone'> & { readonly volume?: string }): CronSchedule | undefined {
  return schedule === '' ? undefined : { cron: schedule, timeZone, name: volume };
}

function invalidSchedule(cron: string, why: string): SkepError {
  return invalidArgument(`invalid schedule "${cron}": ${why}`, {
    help: 'use five fields as in crontab: "0 3 * * *" is every night at three o\'clock',
  });
}

/** Every `step`th value from `first` to `last`. */
interface Steps {
  readonly first: number;
  readonly last: number;
  readonly step: number;
}

/** Parses `*`, `H`, `H(0-29)`, a value or a range, each also with a step: `10-20/5`. */
function parseSteps(text: string, range: FieldRange, { cron, name }: CronSchedule): Steps {
  const { min, max, names = [], maxHashed = max } = range;
  const isWeekday = names === WEEKDAYS;
  const refuse = (why: string) =>
    invalidSchedule(cron, `"${text}" in the field for the ${range.name}: ${why}`);
  const numberOf = (word: string): number => {
    const nameIndex = names.indexOf(word);
    const value = nameIndex >= 0 ? nameIndex + min : Number(/^\d{1,2}$/.exec(word)?.[0] ?? Number.NaN);
    if (value >= min && value <= max) return value;
    throw refuse(`use ${min} to ${max}${names.length === 0 ? '' : `, or ${names[0]} to ${names.at(-1)}`}`);
  };
  const [, star, hashed, hashedFrom, hashedTo, from = '', to, stepText] =
    /^(?:([*?])|(h)(?:\((\w+)-(\w+)\))?|(\w+)(?:-(\w+))?)(?:\/(\d{1,2}))?$/.exec(text) ?? [];
  if (star === undefined && hashed === undefined && from === '') throw refuse('not a value, range or step');
  const step = Number(stepText ?? 1);
  if (step === 0) throw refuse('the step must be at least 1');
  const highest = isWeekday ? 6 : max;
  if (star !== undefined) return { first: min, last: highest, step };
  if (hashed !== undefined) {
    const lowest = hashedFrom === undefined ? min : numberOf(hashedFrom);
    const last = hashedTo === undefined ? maxHashed : numberOf(hashedTo);
    if (last < lowest) throw refuse('the range ends before it begins');
    const count = last - lowest + 1;
    const hash = hashOf(`${name} ${range.name}`);
    // With a step, the hash chooses only where the steps begin.
    if (stepText !== undefined) return { first: lowest + (hash % Math.min(step, count)), last, step };
    const chosen = lowest + (hash % count);
    return { first: chosen, last: chosen, step };
  }
  const first = numberOf(from);
  let last = stepText === undefined ? first : highest;
  if (to !== undefined) last = numberOf(to);
  // At the end of a range such as `fri-sun`, Sunday is 7 rather than 0.
  if (isWeekday && to !== undefined && last === 0 && first > 0) last = 7;
  if (last < first) throw refuse('the range ends before it begins; use two ranges');
  return { first, last, step };
}

function parseField(text: string, range: FieldRange, schedule: CronSchedule): CronField {
  const values = new Set<number>();
  for (const part of text.split(',')) {
    const { first, last, step } = parseSteps(part, range, schedule);
    // Sunday is both 0 and 7.
    for (let value = first; value <= last; value += step)
      values.add(range.names === WEEKDAYS ? value % 7 : value);
  }
  return {
    values: [...values].sort((left, right) => left - right),
    isAny: /^[*?]/.test(text),
    isRepeated: /[*?/]/.test(text),
    hasPlainStar: text.split(',').some((part) => /^[*?](?:\/0?1)?$/.test(part)),
  };
}

function parse(schedule: CronSchedule): Cron {
  const { cron } = schedule;
  const text = cron.trim().toLowerCase();
  const zone = /^\s*(?:CRON_)?TZ=(\S*)/i.exec(cron)?.[1];
  if (zone !== undefined) {
    throw invalidArgument(`invalid schedule "${cron}": the time zone is a separate setting`, {
      help: `use --time-zone ${zone}, or time-zone in a stack file`,
    });
  }
  const period = /^@every\s+(\S+)$/.exec(text)?.[1];
  if (period !== undefined) {
    const periodMs = parseDurationMs(period) ?? 0;
    if (periodMs >= MINUTE_MS && periodMs % MINUTE_MS === 0) return { kind: 'every', periodMs };
    const days = /^(\d+)d$/.exec(period)?.[1];
    if (days !== undefined) throw invalidSchedule(cron, `write days as hours: @every ${Number(days) * 24}h`);
    throw invalidSchedule(cron, 'the period must be whole minutes, written such as 90m or 24h');
  }
  if (text.startsWith('@') && NICKNAMES[text] === undefined)
    throw invalidSchedule(
      cron,
      `unknown shortcut; use one of ${Object.keys(NICKNAMES).join(', ')} and @every`,
    );
  const fields = (NICKNAMES[text] ?? text).split(/\s+/);
  if (fields.length !== RANGES.length) throw invalidSchedule(cron, `${fields.length} fields instead of five`);
  const [minute, hour, day, month, weekday] = RANGES.map((range, index) =>
    parseField(fields[index] ?? '', range, schedule),
  ) as [CronField, CronField, CronField, CronField, CronField];
  const needsBoth = [day, weekday].some((field) =>
    schedule.stepsRestrictDays === true ? field.hasPlainStar : field.isAny,
  );
  return {
    kind: 'fields',
    minutes: minute.values,
    hours: hour.values,
    followsClock: hour.isRepeated,
    isDue: (dayMs) => {
      const date = new Date(dayMs);
      if (!month.values.includes(date.getUTCMonth() + 1)) return false;
      const isDay = day.values.includes(date.getUTCDate());
      const isWeekday = weekday.values.includes(date.getUTCDay());
      // As in crontab(5), if both the day and the weekday are restricted, either may match.
      return needsBoth ? isDay && isWeekday : isDay || isWeekday;
    },
  };
}

/** Returns warnings about the steps of a valid schedule that are longer than their field, such as 90 minutes. */
export function stepWarnings(cron: string): readonly string[] {
  const fields = cron.trim().split(/\s+/);
  return RANGES.flatMap(({ name, min, max }, index) => {
    const step = Number(/\/(\d+)/.exec(fields[index] ?? '')?.[1] ?? 0);
    if (step <= max - min + 1) return [];
    const period = [`${step}m`, `${step}h`, `${step * 24}h`][index];
    const help = period === undefined ? '' : `; for such a period, use "@every ${period}"`;
    return `schedule "${cron}": the step ${step} is longer than the field for the ${name}, so only its first value matches${help}`;
  });
}

/** A cache, because the managers need all schedules in every pass. */
const cache = new Map<string, Cron>();
const MAX_CACHED = 10_000;

function parseCached(schedule: CronSchedule): Cron {
  const key = `${schedule.cron}\n${schedule.name}\n${schedule.stepsRestrictDays}`;
  const found = cache.get(key) ?? parse(schedule);
  if (cache.size >= MAX_CACHED) cache.clear();
  cache.set(key, found);
  return found;
}

/** Returns the due times of a local day on which the clock changes, in order. */
function timesOfChangingDay(
  { minutes, hours, followsClock }: Extract<Cron, { kind: 'fields' }>,
  dayMs: number,
  { atMs, beforeMs, afterMs }: ClockChange,
): readonly number[] {
  const times = new Set<number>();
  for (const hour of hours) {
    for (const minute of minutes) {
      const wallClockMs = dayMs + hour * HOUR_MS + minute * MINUTE_MS;
      const [oldClockMs, newClockMs] = [wallClockMs - beforeMs, wallClockMs - afterMs];
      const isBeforeChange = oldClockMs < atMs;
      const isAfterChange = newClockMs >= atMs;
      if (isBeforeChange) times.add(oldClockMs);
      if (isAfterChange && (followsClock || !isBeforeChange)) times.add(newClockMs);
      // If the change skips this time, the run is due at the moment of the change.
      if (!followsClock && !isBeforeChange && !isAfterChange) times.add(atMs);
    }
  }
  return [...times].sort((left, right) => left - right);
}

/** Returns the first due time of a local day after `afterMs`. */
function timeOnDay(
  cron: Extract<Cron, { kind: 'fields' }>,
  dayMs: number,
  timeZone: string,
  afterMs: number,
): number | undefined {
  const change = changeNear(timeZone, dayMs);
  if (change.beforeMs !== change.afterMs)
    return timesOfChangingDay(cron, dayMs, change).find((timeMs) => timeMs > afterMs);
  const startMs = dayMs - change.beforeMs;
  for (const hour of cron.hours) {
    const hourMs = startMs + hour * HOUR_MS;
    if (hourMs + HOUR_MS <= afterMs) continue;
    const minute = cron.minutes.find((candidate) => hourMs + candidate * MINUTE_MS > afterMs);
    if (minute !== undefined) return hourMs + minute * MINUTE_MS;
  }
  return undefined;
}

/**
 * Returns the next due time after `afterMs`; undefined if there is none. Throws INVALID_ARGUMENT. When the clocks
 * change, a fixed hour is due exactly once: right after the change if it is skipped, and the first time if it is
 * repeated. An hour with `*` or a step is due whenever the clock shows it.
 */
export function nextTimeMs(schedule: CronSchedule, afterMs: number): number | undefined {
  const cron = parseCached(schedule);
  if (cron.kind === 'every') return (Math.floor(afterMs / cron.periodMs) + 1) * cron.periodMs;
  const { timeZone } = schedule;
  const firstDayMs = Math.floor(localTimeMs(timeZone, afterMs) / DAY_MS) * DAY_MS;
  for (let day = 0; day <= MAX_DAYS; day++) {
    const dayMs = firstDayMs + day * DAY_MS;
    if (!cron.isDue(dayMs)) continue;
    const timeMs = timeOnDay(cron, dayMs, timeZone, afterMs);
    if (timeMs !== undefined) return timeMs;
  }
  return undefined;
}

/** Returns the latest due time up to `untilMs`. `firstMs` is an earlier due time. */
export function latestTimeMs(schedule: CronSchedule, firstMs: number, untilMs: number): number {
  let latestMs = firstMs;
  let endMs = untilMs;
  while (endMs - latestMs >= MINUTE_MS) {
    const middleMs = Math.floor((latestMs + endMs) / 2);
    const timeMs = nextTimeMs(schedule, middleMs);
    if (timeMs !== undefined && timeMs <= untilMs) latestMs = timeMs;
    else endMs = middleMs;
  }
  return latestMs;
}

/** Throws INVALID_ARGUMENT for a schedule that is invalid or never due, or has an unknown time zone. */
export function requireSchedule(schedule: CronSchedule, nowMs: number): void {
  localTimeMs(schedule.timeZone, nowMs);
  if (nextTimeMs(schedule, nowMs) !== undefined) return;
  throw invalidArgument(`the schedule "${schedule.cron}" is never due: no date matches it`);
}

/** A cache, because creating a format is slow. There are a few hundred time zones. */
const formats = new Map<string, Intl.DateTimeFormat>();

function formatOf(timeZone: string): Intl.DateTimeFormat {
  const cached = formats.get(timeZone);
  if (cached !== undefined) return cached;
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
    formats.set(timeZone, format);
    return format;
  } catch (cause) {
    throw invalidArgument(`invalid time zone "${timeZone}" of the schedule`, {
      help: 'for example Europe/Berlin or UTC',
      cause,
    });
  }
}

/** Returns how far the clocks of a time zone are ahead of UTC. Throws INVALID_ARGUMENT for an unknown one. */
function offsetMs(timeZone: string, atMs: number): number {
  const [, sign, hours, minutes] = /GMT([+-])(\d\d):(\d\d)/.exec(formatOf(timeZone).format(atMs)) ?? [];
  const amountMs = Number(hours ?? 0) * HOUR_MS + Number(minutes ?? 0) * MINUTE_MS;
  return sign === '-' ? -amountMs : amountMs;
}

/** Returns the local time as if it were UTC. */
export function localTimeMs(timeZone: string, atMs: number): number {
  return atMs + offsetMs(timeZone, atMs);
}

/** A change of the UTC offset, as for daylight saving time. If there is no change, both offsets are equal. */
interface ClockChange {
  readonly atMs: number;
  /** The offset from UTC before the change. */
  readonly beforeMs: number;
  readonly afterMs: number;
}

/** Clocks are at most 14 hours ahead of UTC and 12 behind. */
const MAX_AHEAD_MS = 14 * HOUR_MS;
const MAX_BEHIND_MS = 12 * HOUR_MS;

/** Returns the change of the clocks on a local day, or close to it; `dayMs` is its beginning as shown by the clocks. */
function changeNear(timeZone: string, dayMs: number): ClockChange {
  let lastMs = dayMs - MAX_AHEAD_MS;
  let atMs = dayMs + 24 * HOUR_MS + MAX_BEHIND_MS;
  const beforeMs = offsetMs(timeZone, lastMs);
  const afterMs = offsetMs(timeZone, atMs);
  while (beforeMs !== afterMs && atMs - lastMs > MINUTE_MS) {
    const middleMs = lastMs + Math.floor((atMs - lastMs) / 2 / MINUTE_MS) * MINUTE_MS;
    if (offsetMs(timeZone, middleMs) === beforeMs) lastMs = middleMs;
    else atMs = middleMs;
  }
  return { atMs, beforeMs, afterMs };
}
