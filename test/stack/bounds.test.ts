import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { Worker } from 'node:worker_threads';
import type { HostileReading } from './hostile-reader.ts';
import { HOSTILE_TEXTS } from './hostile-texts.ts';
import { findingsOf } from './reading.ts';

/** Memory for a file of at most 256 KiB. */
const MAX_MEGABYTES = 200;
/** About twice the work for the largest valid file. */
const MAX_STEPS = 25_000_000;

describe('a stack that would need many resources', () => {
  it('is refused with bounded work and memory', async () => {
    const worker = new Worker(new URL('./hostile-reader.js', import.meta.url), {
      resourceLimits: { maxOldGenerationSizeMb: MAX_MEGABYTES },
    });
    const readings: HostileReading[] = [];
    worker.on('message', (reading: HostileReading) => readings.push(reading));
    await once(worker, 'exit');
    assert.deepEqual(
      readings.map(({ name }) => name),
      HOSTILE_TEXTS.map(({ name }) => name),
    );
    for (const [index, { name, findings, steps }] of readings.entries()) {
      const refusal = HOSTILE_TEXTS[index]?.refusal;
      if (refusal === undefined) assert.deepEqual(findings, [], name);
      else assert.match(findings.join('\n'), refusal, name);
      assert.ok(steps > 0 && steps < MAX_STEPS, `${name} took ${steps} steps`);
    }
  });

  it('is refused if it needs too many files', () => {
    const names = Array.from({ length: 600 }, (_, index) => `f${index}`);
    const secrets = names.map((name) => `  ${name}: {file: ./${name}}\n`).join('');
    const found = findingsOf({
      'stack.yml': `services: {web: {image: x}}\nsecrets:\n${secrets}`,
      ...Object.fromEntries(names.map((name) => [name, name])),
    });
    assert.match(found.join('\n'), /the stack uses more than 500 files/);
  });
});
