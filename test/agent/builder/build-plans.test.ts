import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { builtDocument } from '../../../agent/builder/built-document.ts';
import { type CacheRecord, parseCacheRecord, recordsToDrop } from '../../../agent/builder/core/cache-plan.ts';
import { createOutputTail } from '../../../agent/builder/run-step.ts';
import {
  MAX_STAGES_AT_ONCE,
  type StagePhase,
  stagesToStart,
  stepName,
} from '../../../agent/builder/stages.ts';
import type { StagePlan } from '../../../agent/images/dockerfile/build-plan.ts';
import { EMPTY_IMAGE_CONFIG } from '../../../agent/images/store/image-config.ts';
import { createMessageQueue } from '../../../platform/message-queue.ts';

function stage(index: number, dependsOn: readonly number[]): StagePlan {
  return {
    index,
    name: '',
    base: { kind: 'scratch' },
    dependsOn,
    position: { line: 1, column: 1 },
  };
}

/** Lists of stages, each of which depends on earlier stages. */
const stageLists = fc
  .array(fc.array(fc.nat(20), { maxLength: 3 }), { maxLength: 12 })
  .map((needs) =>
    needs.map((own, index) => stage(index, index === 0 ? [] : [...new Set(own.map((need) => need % index))])),
  );

describe('the stages of a build', () => {
  it('start after their dependencies, within the limit of parallel stages, until all are done', async () => {
    await fc.assert(
      fc.property(stageLists, fc.iterator(fc.nat(), { minLength: Infinity }), (stages, choices) => {
        const states = new Map<number, StagePhase>(stages.map(({ index }) => [index, 'waiting']));
        for (let left = stages.length; left > 0; left--) {
          for (const index of stagesToStart(stages, states)) {
            assert.equal(states.get(index), 'waiting');
            for (const need of stages[index]?.dependsOn ?? []) assert.equal(states.get(need), 'done');
            states.set(index, 'running');
          }
          const running = [...states].filter(([, state]) => state === 'running').map(([index]) => index);
          assert.ok(running.length > 0 && running.length <= MAX_STAGES_AT_ONCE);
          const ending = running[(choices.next().value ?? 0) % running.length];
          states.set(ending ?? 0, 'done');
        }
        assert.ok([...states.values()].every((state) => state === 'done'));
      }),
      { numRuns: 100 },
    );
  });

  it('do not start after a stage has failed', () => {
    const stages = [stage(0, []), stage(1, [])];
    assert.deepEqual(
      stagesToStart(
        stages,
        new Map([
          [0, 'failed'],
          [1, 'waiting'],
        ]),
      ),
      [],
    );
  });

  it('have steps with the same names as in BuildKit', () => {
    const place = { number: 2, total: 5, isOnlyStage: false };
    assert.equal(stepName({ index: 0, name: 'maker' }, place, 'RUN make\nmore'), '[maker 2/5] RUN make');
    assert.equal(stepName({ index: 3, name: '' }, place, 'RUN make'), '[stage-3 2/5] RUN make');
    assert.equal(stepName({ index: 0, name: '' }, { ...place, isOnlyStage: true }, 'RUN x'), '[2/5] RUN x');
  });
});

function record(name: string, lastUsedAtMs: number, sizeBytes: number): CacheRecord {
  const key = `sha256:${name.padStart(64, '0')}`;
  return { key, diffId: null, imageId: '', createdAtMs: 0, lastUsedAtMs, sizeBytes };
}

describe('the records of the build cache', () => {
  const limits = { maxBytes: 100, maxAgeMs: 1_000, maxRecords: 3 };
  it('are dropped when they are too old, then the least recently used first until the rest fits the limits', () => {
    const rows = [record('a', 5_000, 60), record('b', 4_900, 30), record('c', 4_800, 20), record('d', 1, 1)];
    const names = (list: readonly CacheRecord[]) => list.map(({ key }) => key.at(-1)).join('');
    assert.equal(names(recordsToDrop(rows, limits, 5_000)), 'cd');
    assert.equal(names(recordsToDrop(rows.slice(0, 2), limits, 5_000)), '');
    assert.equal(names(recordsToDrop(rows, { ...limits, maxBytes: 1_000 }, 5_000)), 'd');
    assert.equal(names(recordsToDrop(rows, { ...limits, maxRecords: 1, maxBytes: 1_000 }, 5_000)), 'bcd');
  });

  it('are the same after writing and parsing, and invalid ones are ignored', () => {
    const whole = { ...record('a', 1, 2), diffId: 'sha256:x', imageId: 'sha256:y' };
    assert.deepEqual(parseCacheRecord(JSON.stringify(whole)), whole);
    for (const bad of [
      '',
      '{',
      'null',
      '[]',
      '{}',
      JSON.stringify({ ...whole, key: 'x' }),
      JSON.stringify({ ...whole, sizeBytes: -1 }),
    ]) {
      assert.equal(parseCacheRecord(bad), null, bad);
    }
  });
});

describe('the configuration of a built image', () => {
  const image = {
    base: null,
    os: 'linux',
    architecture: 'arm',
    variant: 'v7',
    config: EMPTY_IMAGE_CONFIG,
    layers: ['sha256:a'],
    history: [{ createdAtMs: 0, createdBy: 'RUN x', isEmpty: true }],
    author: 'me',
    createdAtMs: 1_000,
  };
  it('continues the history of the base image, and contains the author, time and platform', () => {
    const base = new TextEncoder().encode('{"history":[{"created_by":"before"}],"author":"them"}');
    const text = new TextDecoder().decode(builtDocument({ ...image, base }));
    assert.deepEqual(JSON.parse(text), {
      created: '1970-01-01T00:00:01.000Z',
      author: 'me',
      architecture: 'arm',
      variant: 'v7',
      os: 'linux',
      config: {},
      rootfs: { type: 'layers', diff_ids: ['sha256:a'] },
      history: [
        { created_by: 'before' },
        { created: '1970-01-01T00:00:00.000Z', created_by: 'RUN x', empty_layer: true },
      ],
    });
  });
  it('is refused without layers', () => {
    assert.throws(() => builtDocument({ ...image, layers: [] }), /would have no files/);
  });
});

describe('the message queue of a build', () => {
  it('delivers messages in order, and makes the writer wait for a slow reader', async () => {
    const queue = createMessageQueue<number>();
    let written = 0;
    const writing = (async () => {
      for (let number = 0; number < 500; number++) {
        await queue.push(number);
        written++;
      }
      queue.end();
    })();
    await new Promise((resolve) => setImmediate(resolve));
    assert.ok(written < 100);
    const seen: number[] = [];
    for await (const number of queue.read()) seen.push(number);
    await writing;
    assert.deepEqual(
      seen,
      Array.from({ length: 500 }, (_, number) => number),
    );
  });

  it('does not block the writer after the reader has stopped', async () => {
    const queue = createMessageQueue<number>();
    void queue.push(1);
    for await (const _ of queue.read()) break;
    for (let number = 0; number < 200; number++) await queue.push(number);
  });

  it('keeps the last ten lines of the output', () => {
    const tail = createOutputTail();
    for (let line = 0; line < 2_000; line++) tail.add(Buffer.from(`line ${line}\n`));
    tail.add(Buffer.from('unfinished'));
    assert.deepEqual(
      [tail.lines().length, tail.lines()[0], tail.lines().at(-1)],
      [10, 'line 1991', 'unfinished'],
    );
  });
});
