import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { emptyBudget, putWithin } from '../../../lib/cluster/change-budget.ts';
import type { Change } from '../../../lib/domain/objects.ts';
import { transactionCodec } from '../../../proto/messages.ts';
import { sampleTask } from './store-samples.ts';

/** The maximum length of an id, and a large time. */
const LONGEST_ID = 'z'.repeat(25);
const LATE_MS = 2 ** 52;

describe('the estimated size of a task', () => {
  it('is never less than its size in the log', async () => {
    const text = fc.string({ unit: 'binary', maxLength: 300 });
    await fc.assert(
      fc.property(text, text, fc.nat(40), (message, image, addresses) => {
        const sample = sampleTask(LONGEST_ID, LONGEST_ID, LONGEST_ID, 2 ** 31 - 1);
        const task = {
          ...sample,
          version: LATE_MS,
          createdAtMs: LATE_MS,
          updatedAtMs: LATE_MS,
          statusAppliedAtMs: LATE_MS,
          runningSinceMs: LATE_MS,
          startNotBeforeMs: LATE_MS,
          inPlace: true,
          serviceName: message,
          spec: { ...sample.spec, container: { ...sample.spec.container, image } },
          status: { state: 'RUNNING', timestampMs: LATE_MS, message, error: message, health: 'healthy' },
          attachments: Array.from({ length: addresses }, () => ({
            networkId: LONGEST_ID,
            address: '255.255.255.255',
            aliases: [message],
          })),
        } as const;
        const budget = emptyBudget();
        putWithin(budget, task);
        const changes: readonly Change[] = [{ kind: 'put', object: task }];
        assert.ok(transactionCodec.encode({ changes, proposedAtMs: 0 }).byteLength <= budget.bytes);
      }),
    );
  });
});
