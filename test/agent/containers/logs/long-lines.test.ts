import assert from 'node:assert/strict';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, it } from 'node:test';
import * as fc from 'fast-check';
import { MAX_LINE_BYTES } from '../../../../agent/containers/logs/line-joiner.ts';
import type { LogRecord } from '../../../../agent/containers/logs/log-files.ts';
import { readLog } from '../../../../agent/containers/logs/read-log.ts';
import type { LogOptions } from '../../../../proto/messages.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { ALL, clock, createLogWriter, partsOf, recordLine, START_MS } from './log-writer.ts';

async function read(path: string, options: LogOptions, isLive = () => false): Promise<readonly LogRecord[]> {
  const { signal } = new AbortController();
  const lines: LogRecord[] = [];
  for await (const batch of readLog(path, options, { clock, isLive, signal })) lines.push(...batch);
  return lines;
}

/** Returns a short form of a line, so that failures are readable. */
const shown = ({ stream, text, timestampMs }: LogRecord) =>
  `${stream} ${(timestampMs - START_MS) / 1_000} ${text.length} ${text.slice(0, 12)}…${text.slice(-3)}`;

describe('a log line of more than 16 KiB', () => {
  let path = '';
  let folder = '';
  beforeEach(() => {
    folder = makeFolder();
    path = join(folder, 'web-json.log');
  });

  it('is returned as one line with the time of its end', async () => {
    const long = `${'x'.repeat(40_000)}\n`;
    const writer = createLogWriter(path, 1_000_000, 2);
    writer.write('first\n', START_MS);
    for (const [index, piece] of partsOf(long).entries()) writer.write(piece, START_MS + index);
    writer.write('last\n', START_MS + 9);
    const texts = async (options: Partial<LogOptions>) =>
      (await read(path, { ...ALL, ...options })).map(({ text }) => text);
    assert.deepEqual(await texts({}), ['first\n', long, 'last\n']);
    assert.deepEqual(await texts({ tail: 2 }), [long, 'last\n']);
    assert.deepEqual(await texts({ tail: 1 }), ['last\n']);
    assert.deepEqual(await texts({ sinceMs: START_MS + 2 }), [long, 'last\n'], 'the time of its end');
    assert.deepEqual(await texts({ sinceMs: START_MS + 3 }), ['last\n'], 'no partial line');
    assert.deepEqual(await texts({ untilMs: START_MS + 1 }), ['first\n']);
  });

  it('is complete across files and between lines of the other stream', async () => {
    const length = fc.oneof(
      fc.nat(60),
      fc.integer({ min: 5_440, max: 5_480 }),
      fc.integer({ min: 16_370, max: 16_400 }),
      fc.integer({ min: 30_000, max: 120_000 }),
    );
    const line = fc.record({ length, letter: fc.constantFrom('x', 'é', '€', '"'), isError: fc.boolean() });
    const tail = fc.integer({ min: -1, max: 12 });
    await fc.assert(
      fc.property(
        fc.array(line, { maxLength: 10 }),
        fc.iterator(fc.boolean(), { minLength: Infinity }),
        fc.constantFrom(1_000, 60_000, 10_000_000),
        fc.array(fc.record({ tail, since: fc.nat(40) }), { minLength: 3, maxLength: 3 }),
        async (lines, turns, maxBytes, requests) => {
          folder = makeFolder();
          path = join(folder, 'web-json.log');
          const writer = createLogWriter(path, maxBytes, 100);
          const waiting = { stdout: [] as string[][], stderr: [] as string[][] };
          for (const [index, { length, letter, isError }] of lines.entries()) {
            waiting[isError ? 'stderr' : 'stdout'].push([...partsOf(`${index} ${letter.repeat(length)}\n`)]);
          }
          const expected: LogRecord[] = [];
          const unfinished = { stdout: '', stderr: '' };
          for (let second = 0; waiting.stdout.length + waiting.stderr.length > 0; second++) {
            const next = turns.next().value === true ? 'stderr' : 'stdout';
            const stream = waiting[next].length > 0 ? next : next === 'stderr' ? 'stdout' : 'stderr';
            const pieces = waiting[stream][0] ?? [];
            const timestampMs = START_MS + second * 1_000;
            const piece = pieces.shift() ?? '';
            writer.write(piece, timestampMs, stream);
            unfinished[stream] += piece;
            if (pieces.length > 0) continue;
            waiting[stream].shift();
            expected.push({ stream, timestampMs, time: '', text: unfinished[stream] });
            unfinished[stream] = '';
          }
          assert.deepEqual((await read(path, ALL)).map(shown), expected.map(shown));
          for (const { tail, since } of requests) {
            const sinceMs = START_MS + since * 1_000;
            const last = (list: readonly LogRecord[]) => (tail < 0 ? list : list.slice(list.length - tail));
            const count = Math.min(tail, expected.length);
            const byTail = count < 0 ? expected : expected.slice(expected.length - count);
            assert.deepEqual((await read(path, { ...ALL, tail })).map(shown), byTail.map(shown));
            const inTime = expected.filter(({ timestampMs }) => timestampMs >= sinceMs);
            const wanted = tail > inTime.length ? inTime : last(inTime);
            assert.deepEqual((await read(path, { ...ALL, tail, sinceMs })).map(shown), wanted.map(shown));
          }
        },
      ),
      { numRuns: 30, seed: 1 },
    );
  });

  it('is followed as one line, and an incomplete one is returned when the container exits', async () => {
    const [first = '', ...others] = partsOf(`${'y'.repeat(50_000)}\n`);
    const turns = [[first], ['between\n'], others, [first]];
    const isLive = () => {
      const turn = turns.shift();
      for (const piece of turn ?? [])
        appendFileSync(path, recordLine(piece, START_MS, piece === 'between\n' ? 'stderr' : 'stdout'));
      return turn !== undefined;
    };
    const lines = await read(path, { ...ALL, follow: true }, isLive);
    assert.deepEqual(
      lines.map(({ text }) => text.length),
      ['between\n'.length, 50_001, first.length],
    );
    assert.deepEqual((await read(path, { ...ALL, tail: 1 })).map(shown), lines.slice(-1).map(shown));
    assert.deepEqual(await read(path, { ...ALL, tail: 0 }), []);
  });

  it('ends at the end of a run, or where a full disk caused a gap', async () => {
    const piece = 'z'.repeat(16_384);
    const gap = 'skep: 12 records (99 bytes) of this log were lost here: No space left on device\n';
    const records = ['unfinished', 'next run\n', piece, gap, 'after\n'];
    for (const text of records)
      appendFileSync(path, recordLine(text, START_MS, text === gap ? 'stderr' : 'stdout'));
    assert.deepEqual(
      (await read(path, ALL)).map(({ text }) => text),
      records,
    );
    assert.deepEqual(
      (await read(path, { ...ALL, tail: 1 })).map(({ text }) => text),
      ['after\n'],
    );
  });

  it('is split without loss if it is longer than the memory limit', async () => {
    const endless = `${'0123456789abcdef'.repeat(200_000)}\n`;
    for (const piece of partsOf(endless)) appendFileSync(path, recordLine(piece, START_MS));
    const parts = (await read(path, ALL)).map(({ text }) => text);
    assert.equal(parts.join(''), endless);
    assert.equal(parts.length, Math.ceil(endless.length / MAX_LINE_BYTES));
    assert.ok(parts.every((part) => part.length <= MAX_LINE_BYTES));
  });
});
