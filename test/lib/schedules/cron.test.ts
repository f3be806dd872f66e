import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { latestTimeMs, nextTimeMs, requireSchedule } from '../../../lib/schedules/cron.ts';
import { refusal } from '../../harness/refusal.ts';

/** Returns the next due times in UTC, in the format `MM-DD HH:MM`. */
function due(cron: string, timeZone: string, after: string, count: number): readonly string[] {
  const times: string[] = [];
  let timeMs: number | undefined = Date.parse(after);
  while (times.length < count) {
    timeMs = nextTimeMs({ cron, timeZone, name: 'report' }, timeMs);
    if (timeMs === undefined) break;
    times.push(new Date(timeMs).toISOString().slice(5, 16).replace('T', ' '));
  }
  return times;
}

describe('a schedule', () => {
  const cases: readonly (readonly [cron: string, times: readonly string[]])[] = [
    ['0 3 * * *', ['01-02 03:00', '01-03 03:00', '01-04 03:00']],
    ['*/20 * * * *', ['01-01 12:20', '01-01 12:40', '01-01 13:00']],
    ['5/20 13 * * *', ['01-01 13:05', '01-01 13:25', '01-01 13:45']],
    ['0 8-18/5 * * MON-FRI', ['01-01 13:00', '01-01 18:00', '01-02 08:00']],
    ['0 0 * * 7', ['01-04 00:00', '01-11 00:00', '01-18 00:00']],
    ['0 0 * * 0-0', ['01-04 00:00', '01-11 00:00', '01-18 00:00']],
    ['0 0 * * sat-sun', ['01-03 00:00', '01-04 00:00', '01-10 00:00']],
    ['0 0 ? feb,Mar 1', ['02-02 00:00', '02-09 00:00', '02-16 00:00']],
    ['0 0 13 * 5', ['01-02 00:00', '01-09 00:00', '01-13 00:00']],
    ['0 0 */2 * 5', ['01-09 00:00', '01-23 00:00', '02-13 00:00']],
    ['@Daily', ['01-02 00:00', '01-03 00:00', '01-04 00:00']],
    ['@yearly', ['01-01 00:00', '01-01 00:00', '01-01 00:00']],
    ['@every 90m', ['01-01 13:30', '01-01 15:00', '01-01 16:30']],
    ['  0\t3 * * * ', ['01-02 03:00', '01-03 03:00', '01-04 03:00']],
  ];
  for (const [cron, times] of cases) {
    it(`is due like in cron: ${cron}`, () => {
      assert.deepEqual(due(cron, 'UTC', '2026-01-01T12:00:00Z', 3), times);
    });
  }

  it('can be due on 29 February only, including over a century', () => {
    const years = (after: string) =>
      new Date(
        nextTimeMs({ cron: '0 0 29 2 *', timeZone: 'UTC', name: '' }, Date.parse(after)) ?? 0,
      ).getUTCFullYear();
    assert.equal(years('2026-01-01T00:00:00Z'), 2028);
    assert.equal(years('2096-03-01T00:00:00Z'), 2104);
  });

  it('replaces H by a constant offset that depends on the name', () => {
    const at = (cron: string, name: string) => nextTimeMs({ cron, timeZone: 'UTC', name }, 0) ?? 0;
    const minutes = new Set<number>();
    for (let number = 0; number < 100; number++) {
      const timeMs = at('H 3 * * *', `report-${number}`);
      assert.equal(timeMs, at('h 3 * * *', `report-${number}`));
      assert.equal(new Date(timeMs).getUTCHours(), 3);
      minutes.add(new Date(timeMs).getUTCMinutes());
      assert.ok(new Date(at('H(10-15) * * * *', `report-${number}`)).getUTCMinutes() - 10 <= 5);
    }
    assert.ok(minutes.size > 30);
    const [first = '', second = '', third = ''] = due('H/15 * * * *', 'UTC', '2026-01-01T12:00:00Z', 3);
    assert.ok(Number(first.slice(-2)) < 15);
    assert.deepEqual(
      [second, third].map((time) => Number(time.slice(-2))),
      [Number(first.slice(-2)) + 15, Number(first.slice(-2)) + 30],
    );
  });

  it('is refused with the right way to write days and time zones', () => {
    const check = (cron: string) => () => requireSchedule({ cron, timeZone: 'UTC', name: '' }, 0);
    assert.throws(check('@every 2d'), /@every 48h/);
    assert.throws(check('CRON_TZ=Asia/Tokyo 0 3 * * *'), { help: /--time-zone Asia\/Tokyo/ });
  });

  it('is refused if it is invalid or never due', () => {
    const invalid = [
      '',
      '3',
      '* * * * * *',
      '0 25 * * *',
      '60 * * * *',
      '0 3 0 * *',
      '0 3 * 13 *',
      '*/0 * * * *',
    ];
    const moreInvalid = [
      '0 5-3 * * *',
      '0 3 * * 8',
      '0 3 * * fry',
      '1, * * * *',
      '@reboot',
      '@every 90s',
      '0 0 31 2 *',
    ];
    for (const cron of [...invalid, ...moreInvalid]) {
      assert.throws(
        () => requireSchedule({ cron, timeZone: 'UTC', name: '' }, 0),
        refusal('INVALID_ARGUMENT', /schedule/),
        cron,
      );
    }
    for (const cron of ['0 3 * * *', '@every 5m']) {
      const schedule = { cron, timeZone: 'Europe/Nowhere', name: '' };
      assert.throws(() => requireSchedule(schedule, 0), refusal('INVALID_ARGUMENT', /time zone/));
    }
  });

  it('can determine its latest due time', () => {
    for (const cron of ['* * * * *', '7 3 * * *', '0 0 29 2 *', '*/7 2-4 1,15 * *']) {
      const schedule = { cron, timeZone: 'Europe/Berlin', name: '' };
      const firstMs = nextTimeMs(schedule, Date.parse('2027-03-20T00:00:00Z')) ?? 0;
      const untilMs = Date.parse('2029-03-25T03:10:30Z');
      const latestMs = latestTimeMs(schedule, firstMs, untilMs);
      assert.ok(latestMs >= firstMs && latestMs <= untilMs);
      assert.ok((nextTimeMs(schedule, latestMs) ?? 0) > untilMs);
    }
  });
});

describe('when daylight saving time changes', () => {
  it('a fixed time is due once, immediately after the skipped hour', () => {
    const spring = (cron: string) => due(cron, 'Europe/Berlin', '2026-03-28T12:00:00Z', 2);
    assert.deepEqual(spring('30 2 * * *'), ['03-29 01:00', '03-30 00:30']);
    assert.deepEqual(spring('*/30 2 * * *'), ['03-29 01:00', '03-30 00:00']);
    assert.deepEqual(spring('0 3 * * *'), ['03-29 01:00', '03-30 01:00']);
    assert.deepEqual(due('15 2 * * *', 'Australia/Lord_Howe', '2026-10-03T12:00:00Z', 2), [
      '10-03 15:30',
      '10-04 15:15',
    ]);
  });

  it('a fixed time is due once, in the first of two equal hours', () => {
    assert.deepEqual(due('30 2 * * *', 'Europe/Berlin', '2026-10-24T12:00:00Z', 2), [
      '10-25 00:30',
      '10-26 01:30',
    ]);
    assert.deepEqual(due('45 1 * * *', 'Australia/Lord_Howe', '2026-04-04T12:00:00Z', 2), [
      '04-04 14:45',
      '04-05 15:15',
    ]);
  });

  it('an hour with an asterisk or a step follows the local time', () => {
    assert.deepEqual(due('30 * * * *', 'Europe/Berlin', '2026-03-29T00:00:00Z', 3), [
      '03-29 00:30',
      '03-29 01:30',
      '03-29 02:30',
    ]);
    assert.deepEqual(due('30 * * * *', 'Europe/Berlin', '2026-10-25T00:00:00Z', 3), [
      '10-25 00:30',
      '10-25 01:30',
      '10-25 02:30',
    ]);
    assert.deepEqual(due('0 */2 * * *', 'Europe/Berlin', '2026-03-28T22:30:00Z', 3), [
      '03-28 23:00',
      '03-29 02:00',
      '03-29 04:00',
    ]);
  });

  it('a time on a day that a time zone skips is due the next day', () => {
    assert.deepEqual(due('0 3 * * *', 'Pacific/Apia', '2011-12-29T14:00:00Z', 2), [
      '12-30 10:00',
      '12-30 13:00',
    ]);
  });
});
