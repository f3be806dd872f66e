import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatFinding } from '../../stack/text/findings.ts';
import { desired } from './reading.ts';

function read(...lines: readonly string[]) {
  const text = ['services:', '  job:', '    image: job:1', ...lines.map((line) => `    ${line}`)].join(
    '\r\n',
  );
  const { result, findings } = desired(text);
  const { mode, schedule, deployCommands } = result?.services[0]?.spec ?? {};
  const messages = findings.map(formatFinding).join('\n');
  return { mode: mode?.kind, schedule, messages, ...(deployCommands && { deployCommands }) };
}

describe('x-schedule of a service', () => {
  it('has the same settings as the flags, or only a cron expression', () => {
    const settings = [
      'cron: 0 3 * * *',
      'time-zone: Europe/Berlin',
      'overlap: Allow',
      'deadline: 10m',
      'timeout: 1h',
      'history: 5',
    ];
    assert.deepEqual(read('x-schedule:', ...settings.map((line) => `  ${line}`)), {
      mode: 'replicated-job',
      schedule: {
        ...{ cron: '0 3 * * *', timeZone: 'Europe/Berlin', overlap: 'allow' },
        ...{ deadlineMs: 600_000, timeoutMs: 3_600_000, history: 5 },
      },
      messages: '',
    });
    const short = read('x-schedule: "@daily"', 'deploy: {mode: global-job}');
    assert.deepEqual(short, { mode: 'global-job', schedule: { cron: '@daily' }, messages: '' });
  });

  it('is refused with an unknown key', () => {
    assert.match(read('x-schedule: {cron: "@daily", zone: UTC}').messages, /x-schedule.*zone/);
  });
});

describe('x-before-deploy and x-after-deploy', () => {
  it('are strings, lists, or mappings with a timeout', () => {
    const { deployCommands, mode, messages } = read(
      ...[
        'x-before-deploy: ./manage.py migrate --no-input',
        'x-after-deploy:',
        '  command: [announce, "all tasks"]',
      ],
      '  timeout: 30s',
    );
    assert.deepEqual([mode, messages], ['replicated', '']);
    assert.deepEqual(deployCommands, {
      before: { command: ['./manage.py', 'migrate', '--no-input'] },
      after: { command: ['announce', 'all tasks'], timeoutMs: 30_000 },
    });
    assert.match(read('x-before-deploy: {timeout: 5m}').messages, /x-before-deploy.*command/);
  });
});
