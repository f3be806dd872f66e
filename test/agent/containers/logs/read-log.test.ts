import assert from 'node:assert/strict';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, it } from 'node:test';
import { parseLines, parseLogRecord } from '../../../../agent/containers/logs/log-files.ts';
import { readLog } from '../../../../agent/containers/logs/read-log.ts';
import { systemClock } from '../../../../platform/system-clock.ts';
import type { LogOptions } from '../../../../proto/messages.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { ALL } from './log-writer.ts';

function line(number: number): string {
  const time = new Date(Date.UTC(2026, 0, 1, 0, 0, number)).toISOString();
  return `${JSON.stringify({ log: `line ${number}\n`, stream: 'stdout', time })}\n`;
}

describe('reading the log of a container', () => {
  let folder = '';
  let path = '';
  beforeEach(() => {
    folder = makeFolder();
    path = join(folder, 'web-json.log');
  });

  async function read(options: LogOptions, isLive = () => false): Promise<readonly string[]> {
    const { signal } = new AbortController();
    const texts: string[] = [];
    for await (const records of readLog(path, options, { clock: systemClock, isLive, signal })) {
      texts.push(...records.map(({ text }) => text.trim()));
    }
    return texts;
  }

  it('returns all lines in order, also with several reads', async () => {
    const numbers = Array.from({ length: 3_000 }, (_, index) => index % 60);
    writeFileSync(path, numbers.map(line).join(''));
    assert.deepEqual(
      await read(ALL),
      numbers.map((number) => `line ${number}`),
    );
  });

  it('returns the requested number of last lines', async () => {
    writeFileSync(path, [1, 2, 3, 4, 5].map(line).join(''));
    assert.deepEqual(await read({ ...ALL, tail: 2 }), ['line 4', 'line 5']);
    assert.deepEqual(await read({ ...ALL, tail: 0 }), []);
  });

  it('returns the lines of the requested time range', async () => {
    writeFileSync(path, [1, 2, 3, 4, 5].map(line).join(''));
    const at = (second: number) => Date.UTC(2026, 0, 1, 0, 0, second);
    assert.deepEqual(await read({ ...ALL, sinceMs: at(2), untilMs: at(4) }), ['line 2', 'line 3', 'line 4']);
  });

  it('returns nothing without a log, also for an exited container', async () => {
    assert.deepEqual(await read(ALL), []);
    assert.deepEqual(await read({ ...ALL, follow: true }), []);
  });

  it('follows the log until the container exits, including its last lines', async () => {
    writeFileSync(path, line(1));
    let checks = 0;
    const isLive = () => {
      checks++;
      if (checks === 2) appendFileSync(path, line(2));
      // The container exits immediately after its last line, before the reader reads it.
      if (checks === 3) appendFileSync(path, line(3));
      return checks < 3;
    };
    assert.deepEqual(await read({ ...ALL, follow: true }, isLive), ['line 1', 'line 2', 'line 3']);
  });
});

describe('a log record', () => {
  it('is skipped if it is incomplete', () => {
    assert.equal(parseLogRecord('{"log":"half'), null);
    assert.equal(parseLogRecord('{"log":1,"stream":"stdout","time":"2026-01-01T00:00:00Z"}'), null);
  });

  it('is skipped if it is invalid, and other records are returned', () => {
    const lines = Buffer.from(`${line(1)}nonsense\nnull\n\n${line(2)}`);
    assert.deepEqual(
      parseLines(lines).map(({ text }) => text),
      ['line 1\n', 'line 2\n'],
    );
  });

  it('has its time in nanoseconds', () => {
    const time = '2026-01-01T00:00:00.123456789Z';
    const record = parseLogRecord(JSON.stringify({ log: 'x', stream: 'stderr', time }));
    assert.deepEqual(record, { stream: 'stderr', timestampMs: Date.UTC(2026, 0, 1) + 123, time, text: 'x' });
  });
});
