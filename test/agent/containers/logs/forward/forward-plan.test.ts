import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  advanced,
  CONFIRM_MS,
  confirm,
  type FileSize,
  type ForwardState,
  NOTHING_SENT,
  parseState,
  type SentBatch,
  withExistingFiles,
} from '../../../../../agent/containers/logs/forward/core/forward-plan.ts';

const cursorAt = (file: string, offset: number) => ({ file, offset, mark: 'm' });
const fileSizes = (...sizes: readonly (readonly [string, number])[]): readonly FileSize[] =>
  sizes.map(([key, size]) => ({ key, size }));

describe('the progress of log forwarding', () => {
  it('counts a batch as received if the connection stayed open long enough after it', async () => {
    const batches = fc
      .array(fc.nat(10_000), { maxLength: 20 })
      .map((times) =>
        [...times]
          .sort((left, right) => left - right)
          .map((sentAtMs, index): SentBatch => ({ end: cursorAt('a', index), sentAtMs })),
      );
    await fc.assert(
      fc.property(batches, fc.nat(20_000), (sent, nowMs) => {
        const { cursor, open } = confirm(sent, nowMs);
        const old = sent.filter(({ sentAtMs }) => nowMs - sentAtMs >= CONFIRM_MS);
        assert.deepEqual(cursor, old.at(-1)?.end ?? null);
        assert.deepEqual(open, sent.slice(old.length));
      }),
    );
  });

  it('counts all removed bytes that were not sent', async () => {
    // Files have increasing numbers, and rotation removes the oldest.
    const cases = fc.record({
      sizes: fc.array(fc.integer({ min: 1, max: 1_000 }), { minLength: 1, maxLength: 12 }),
      cursor: fc.option(fc.record({ file: fc.nat(11), part: fc.double({ min: 0, max: 1, noNaN: true }) })),
      known: fc.tuple(fc.nat(11), fc.nat(11)),
      later: fc.nat(11),
    });
    await fc.assert(
      fc.property(cases, ({ sizes, cursor: wish, known, later }) => {
        const files = sizes.map((size, index) => ({ key: `f${index}`, size }));
        const last = files.length - 1;
        const from = Math.min(last, ...known);
        const to = Math.min(last, Math.max(...known));
        const at = wish === null ? null : Math.min(Math.max(wish.file, from), to);
        const offset = at === null || wish === null ? 0 : Math.floor(wish.part * (sizes[at] ?? 0));
        const cursor = at === null ? null : cursorAt(`f${at}`, offset);
        const before = withExistingFiles(
          { ...NOTHING_SENT, cursor },
          files.slice(from, to + 1),
          cursor !== null,
        );
        assert.equal(before.lostBytes, 0);
        const first = Math.min(last, Math.max(from, later));
        const after = withExistingFiles(before, files.slice(first), at !== null && at >= first);
        const removed = files.slice(at ?? from, Math.min(first, to + 1));
        const total = removed.reduce((sum, { size }) => sum + size, 0);
        assert.equal(after.lostBytes, removed.length === 0 ? 0 : total - offset);
        assert.deepEqual(after.files, files.slice(Math.max(at ?? from, first)));
        assert.deepEqual(after.cursor, at !== null && at >= first ? cursor : null);
      }),
    );
  });

  it('treats a smaller file with the same name as a new one', () => {
    const before: ForwardState = { cursor: cursorAt('a', 40), files: fileSizes(['a', 100]), lostBytes: 5 };
    assert.deepEqual(withExistingFiles(before, fileSizes(['a', 30]), false), {
      cursor: null,
      files: fileSizes(['a', 30]),
      lostBytes: 65,
    });
  });

  it('forgets files that were sent completely', () => {
    const before: ForwardState = {
      cursor: null,
      files: fileSizes(['a', 1], ['b', 2], ['c', 3]),
      lostBytes: 0,
    };
    assert.deepEqual(advanced(before, cursorAt('b', 2)).files, fileSizes(['b', 2], ['c', 3]));
    assert.deepEqual(advanced(before, cursorAt('d', 2)).files, before.files);
  });

  it('is the same after it is written and parsed, and a damaged file is ignored', async () => {
    const state: ForwardState = { cursor: cursorAt('a', 4), files: fileSizes(['a', 9]), lostBytes: 7 };
    assert.deepEqual(parseState(JSON.stringify(state)), state);
    const bad = [
      '',
      '{',
      'null',
      '[]',
      '{"cursor":{"file":1},"files":3,"lostBytes":"x"}',
      '{"files":[null]}',
    ];
    for (const text of bad) assert.deepEqual(parseState(text), NOTHING_SENT, text);
    await fc.assert(fc.property(fc.jsonValue(), (value) => void parseState(JSON.stringify(value))));
  });
});
