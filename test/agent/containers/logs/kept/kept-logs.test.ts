import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { createMatcher, searchLog } from '../../../../../agent/containers/logs/grep.ts';
import { openKeptLogs } from '../../../../../agent/containers/logs/kept/kept-logs.ts';
import { publishLogs } from '../../../../../agent/containers/logs/log-publisher.ts';
import { DAY_MS, MINUTE_MS } from '../../../../../lib/text/units.ts';
import { systemClock } from '../../../../../platform/system-clock.ts';
import type { LogOptions } from '../../../../../proto/messages.ts';
import { sampleTask } from '../../../../manager/store/store-samples.ts';
import { ALL, createLogWriter, partsOf, START_MS } from '../log-writer.ts';

function setUp(test: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'skep-kept-'));
  const { match, close } = createMatcher(systemClock);
  test.after(() => {
    close();
    rmSync(root, { recursive: true, force: true });
  });
  const folder = join(root, 'kept');
  const open = (nowMs = START_MS) => {
    const clock = { nowMs: () => nowMs, schedule: () => () => undefined };
    const log = (_: string, message: string) => assert.fail(message);
    return openKeptLogs({ folder, maxAgeMs: DAY_MS, maxBytes: 64 * 10_000, clock, log });
  };
  const kept = open();
  const write = (id: string, lines: readonly string[]) => {
    mkdirSync(join(root, id));
    const path = join(root, id, `${id}-json.log`);
    const writer = createLogWriter(path, 4_000, 100);
    for (const [n, line] of lines.entries())
      for (const part of partsOf(`${line}\n`)) writer.write(part, START_MS + n);
    return path;
  };
  const end = (id: string, serviceId: string, lines: readonly string[]) => {
    write(id, lines);
    const status = { state: 'FAILED', timestampMs: START_MS, message: '' } as const;
    return kept.keep(sampleTask(id, serviceId, 'n1'), status, join(root, id));
  };
  const read = async (path: string, options: Partial<LogOptions> = {}, nowMs = Date.now()) => {
    const clock = { ...systemClock, nowMs: () => nowMs };
    const search = { match, clock, isLive: () => false, signal: test.signal, onProgress: () => undefined };
    const texts: string[] = [];
    for await (const records of searchLog(path, { ...ALL, ...options }, search))
      texts.push(...records.map(({ text }) => text.trimEnd()));
    return texts;
  };
  return { folder, kept, open, write, end, read };
}

const LINES = Array.from({ length: 500 }, (_, n) => `line ${n}`);

describe('kept logs', () => {
  it('have the end of a long log, and nothing of an empty one', async (test) => {
    const { kept, end, read, folder } = setUp(test);
    await end('long', 'web', LINES);
    await end('empty', 'web', []);
    const lines = await read(kept.pathOf('long'));
    assert.ok(lines.length > 110 && lines.length < 135, `${lines.length} lines`);
    assert.deepEqual(lines, LINES.slice(-lines.length));
    assert.deepEqual(readdirSync(folder), ['long']);
  });

  it('are found by the next daemon, which removes old ones and what a crash left', async (test) => {
    const { kept, open, end, folder } = setUp(test);
    await end('a', 'web', ['boom']);
    mkdirSync(join(folder, 'half-removed'));
    writeFileSync(join(folder, 'half-removed', 'task.json'), '{"taskId":');
    writeFileSync(`${kept.pathOf('a')}.new`, 'half-trimmed');
    assert.deepEqual(await open().list(), await kept.list());
    assert.deepEqual(readdirSync(folder, { recursive: true }).sort(), ['a', 'a/a-json.log', 'a/task.json']);
    assert.deepEqual(await open(START_MS + DAY_MS).list(), []);
    assert.deepEqual(readdirSync(folder), []);
  });

  it('are removed when the leader says that their service is gone', async (test) => {
    const { kept, end, folder } = setUp(test);
    await end('a', 'web', ['boom']);
    await end('b', 'gone', ['boom']);
    const timers: (() => void)[] = [];
    const schedule = (delayMs: number, run: () => void) => {
      assert.equal(delayMs, MINUTE_MS);
      timers.push(run);
      return () => undefined;
    };
    const client = {
      async *listen() {
        timers.shift()?.();
        while (timers.length === 0) await new Promise(setImmediate);
        yield* [];
      },
      findRemoved: async () => ({ serviceIds: ['gone'] }),
    };
    const dependencies = { keptLogs: kept, clock: { schedule }, log: () => undefined };
    await publishLogs(client as never, 'session', dependencies as never, test.signal);
    assert.deepEqual(readdirSync(folder), ['a']);
  });
});

describe('a search in a log', () => {
  it('applies tail, since and follow to the matching lines', async (test) => {
    const { write, read } = setUp(test);
    const path = write('a', LINES);
    const grep = '(?i)^LINE \\d*00$';
    assert.deepEqual(await read(path, { grep }), ['line 100', 'line 200', 'line 300', 'line 400']);
    assert.deepEqual(await read(path, { grep, tail: 2 }), ['line 300', 'line 400']);
    assert.deepEqual(await read(path, { grep, tail: 0 }), []);
    assert.deepEqual(await read(path, { grep, tail: 3, sinceMs: START_MS + 301 }), ['line 400']);
    const followed = await read(path, { grep, tail: 1, follow: true }, START_MS + 300);
    assert.deepEqual(followed, ['line 200', 'line 300', 'line 400']);
  });

  it('sees a long line as a whole, and ends for a pattern that makes other engines backtrack', async (test) => {
    const { write, read } = setUp(test);
    const long = `start ${'a'.repeat(40_000)} end`;
    const path = write('a', [long, 'other']);
    assert.ok((await read(path, { grep: '^start.*end$', tail: 1 })).join() === long);
    assert.deepEqual(await read(path, { grep: '(a+)+$' }), []);
  });
});
