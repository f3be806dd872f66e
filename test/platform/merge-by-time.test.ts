import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { mergeByTime } from '../../platform/merge-by-time.ts';
import { systemClock } from '../../platform/system-clock.ts';
import type { LogLine } from '../../proto/messages.ts';

function line(taskId: string, timestampMs: number): LogLine {
  const rest = { serviceId: 's', nodeId: 'n', stream: 'stdout', time: '', data: new Uint8Array() } as const;
  return { taskId, timestampMs, ...rest };
}

async function* source(taskId: string, batches: readonly (readonly number[])[]) {
  for (const batch of batches) yield batch.map((time) => line(taskId, time));
}

describe('merged logs of several tasks', () => {
  it('contain each line once, sorted by time', async () => {
    const gaps = fc.array(fc.array(fc.nat({ max: 5 }), { maxLength: 4 }), { maxLength: 4 });
    await fc.assert(
      fc.property(fc.array(gaps, { maxLength: 4 }), async (tasks) => {
        const logs = tasks.map((batches) => {
          let time = 0;
          return batches.map((batch) => batch.map((gap) => (time += gap)));
        });
        const found: LogLine[] = [];
        const sources = logs.map((batches, index) => source(String(index), batches));
        for await (const lines of mergeByTime(sources, false, systemClock)) found.push(...lines);
        const times = found.map(({ timestampMs }) => timestampMs);
        assert.deepEqual(
          times,
          [...times].sort((left, right) => left - right),
        );
        for (const [index, batches] of logs.entries()) {
          const own = found.filter(({ taskId }) => taskId === String(index));
          assert.deepEqual(
            own.map(({ timestampMs }) => timestampMs),
            batches.flat(),
          );
        }
      }),
      { seed: 7, numRuns: 200 },
    );
  });

  it('do not wait for a task without output while they are followed', async () => {
    let write: () => void = () => undefined;
    const written = new Promise<void>((resolve) => {
      write = resolve;
    });
    async function* quiet() {
      await written;
      yield [line('quiet', 1)];
    }
    const found: string[] = [];
    for await (const lines of mergeByTime([quiet(), source('busy', [[2], [3]])], true, systemClock)) {
      found.push(...lines.map(({ taskId, timestampMs }) => `${taskId} ${timestampMs}`));
      if (found.length === 2) write();
    }
    assert.deepEqual(found, ['busy 2', 'busy 3', 'quiet 1']);
  });
});
