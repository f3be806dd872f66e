import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatFinding } from '../../stack/text/findings.ts';
import { desired } from './reading.ts';

const withBackup = (lines: readonly string[]): string =>
  [
    'services: { db: { image: "db:1", volumes: ["data:/data"] } }',
    'volumes:',
    '  data:',
    '    x-backup:',
    ...lines.map((line) => `      ${line}`),
  ].join('\n');

describe('x-backup of a volume', () => {
  it('defines the destination and schedule of its backups', () => {
    const lines = [
      'to: /backups/',
      'schedule: "0 3 * * *"',
      'keep: 7,daily=14',
      'pause: true',
      'secret: keys',
    ];
    assert.deepEqual(desired(withBackup(lines)).result?.backups, [
      {
        ...{ volume: 'shop_data', to: '/backups', schedule: '0 3 * * *', timeZone: 'UTC' },
        keep: { last: 7, daily: 14, weekly: 0, monthly: 0 },
        ...{ before: '', during: 'pause', secret: 'keys' },
      },
    ]);
  });

  it('names the service and the time limit of the command', () => {
    const lines = ['to: /backups', 'before: dump', 'before-service: db', 'before-timeout: 30m'];
    const [backup] = desired(withBackup(lines)).result?.backups ?? [];
    assert.deepEqual([backup?.beforeService, backup?.beforeTimeoutMs], ['shop_db', 1_800_000]);
  });

  const invalidSettings: readonly (readonly [string, RegExp])[] = [
    ['too: /backups', /stack\.yml:5.*unknown key "too"/],
    ['schedule: "0 3 * * *"', /x-backup\.to: invalid backup destination/],
    ['{ to: /b, schedule: nightly }', /x-backup\.schedule: invalid schedule/],
    ['{ to: /b, keep: many }', /x-backup\.keep: invalid number/],
    ['{ to: /b, before: x, before-timeout: 30 }', /x-backup\.before-timeout: invalid time limit/],
    ['{ to: /b, pause: true, stop: true }', /either pause or stop/],
  ];
  for (const [line, message] of invalidSettings) {
    it(`is refused with a reason: ${line}`, () => {
      const { findings } = desired(withBackup([line]));
      assert.match(findings.map(formatFinding).join('\n'), message);
    });
  }
});
