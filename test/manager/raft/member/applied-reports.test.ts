import assert from 'node:assert/strict';
import { describe, it, mock } from 'node:test';
import { createAppliedReports } from '../../../../manager/raft/member/member.ts';
import type { ToConsensus } from '../../../../manager/raft/member/thread-messages.ts';

function withMockTimers(body: (posted: ToConsensus[]) => void): void {
  mock.timers.enable({ apis: ['setTimeout'] });
  try {
    body([]);
  } finally {
    mock.timers.reset();
  }
}

describe('reports of applied batches', () => {
  it('are combined and sent once after a delay', () =>
    withMockTimers((posted) => {
      const reports = createAppliedReports((message) => posted.push(message));
      reports.add(100);
      reports.add(100);
      assert.deepEqual(posted, []);
      mock.timers.tick(1_000);
      assert.deepEqual(posted, [{ kind: 'applied', batches: 2 }]);
      mock.timers.tick(1_000);
      assert.equal(posted.length, 1);
      reports.add(100);
      mock.timers.tick(1_000);
      assert.deepEqual(posted[1], { kind: 'applied', batches: 1 });
    }));

  it('are sent immediately after many bytes', () =>
    withMockTimers((posted) => {
      const reports = createAppliedReports((message) => posted.push(message));
      reports.add(1);
      reports.add(1024 * 1024);
      assert.deepEqual(posted, [{ kind: 'applied', batches: 2 }]);
      mock.timers.tick(1_000);
      assert.equal(posted.length, 1);
    }));

  it('are not sent after a stop', () =>
    withMockTimers((posted) => {
      const reports = createAppliedReports((message) => posted.push(message));
      reports.add(1);
      reports.stop();
      mock.timers.tick(1_000);
      assert.deepEqual(posted, []);
    }));
});
