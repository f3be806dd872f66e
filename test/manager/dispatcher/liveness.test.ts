import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { checkNodes } from '../../../manager/dispatcher/core/liveness.ts';
import {
  createSessionTable,
  openSession,
  type ProbeResult,
  recordProbe,
} from '../../../manager/dispatcher/core/session-table.ts';
import { createTestStore, nodeObject, put } from './cluster-fixture.ts';

const PERIOD_MS = 1_000;

interface Facts {
  /** The time since the last heartbeat of each node, in milliseconds. */
  readonly silentMs: readonly number[];
  /** The results of the last connection attempts to the first node, with the time since they began. */
  readonly answers?: readonly (readonly [agoMs: number, isAnswering: boolean])[];
}

async function checkFirstNode({ silentMs, answers = [] }: Facts) {
  const nowMs = 1_000_000;
  const store = createTestStore();
  const table = createSessionTable();
  for (const [index, agoMs] of silentMs.entries()) {
    const id = `n${index + 1}`;
    await put(store, nodeObject(id, { status: { state: 'ready', message: '', address: '192.0.2.1' } }));
    openSession(table, { id: `s${index}`, nodeId: id }, { seenAtMs: nowMs - agoMs, periodMs: PERIOD_MS });
  }
  for (const [agoMs, isAnswering] of answers) {
    const answer: ProbeResult = { isAnswering, triedAtMs: nowMs - agoMs };
    recordProbe(table, 'n1', answer);
  }
  const { changes, expired, suspects } = checkNodes(
    store.view(),
    table,
    { leaderId: 'm1', formerLeaderId: '', startedAtMs: 0 },
    nowMs,
  );
  assert.equal(changes.length, expired.length);
  return { expired, suspects };
}

describe('a node without recent heartbeats', () => {
  const known = [5_000, true] as const;
  const cases: readonly (readonly [string, Facts, { expired: string[]; suspects: string[] }])[] = [
    ['is ready for one period', { silentMs: [1_200, 0, 0], answers: [known] }, { expired: [], suspects: [] }],
    ['is then checked', { silentMs: [1_300, 0, 0], answers: [known] }, { expired: [], suspects: ['n1'] }],
    [
      'is down if its machine does not respond either',
      { silentMs: [1_800, 0, 0], answers: [known, [500, false]] },
      { expired: ['n1'], suspects: [] },
    ],
    [
      'is not down while its machine responds',
      { silentMs: [2_900, 0, 0], answers: [known, [100, true]] },
      { expired: [], suspects: [] },
    ],
    [
      'is checked again after a while',
      { silentMs: [2_900, 0, 0], answers: [known, [300, true]] },
      { expired: [], suspects: ['n1'] },
    ],
    [
      'is always down after three periods',
      { silentMs: [3_000, 0, 0], answers: [known, [100, true]] },
      { expired: ['n1'], suspects: [] },
    ],
    [
      'is not down early if its machine has never responded',
      { silentMs: [2_900, 0, 0], answers: [[1_000, false]] },
      { expired: [], suspects: [] },
    ],
    [
      'is not down because of a failed check before its last heartbeat',
      { silentMs: [1_200, 0, 0], answers: [known, [1_500, false]] },
      { expired: [], suspects: [] },
    ],
    [
      'is not down early if most nodes are silent, because the network of the leader may have failed',
      { silentMs: [1_800, 1_800, 1_800, 0], answers: [known, [500, false]] },
      { expired: [], suspects: [] },
    ],
  ];
  for (const [name, facts, expected] of cases) {
    it(name, async () => assert.deepEqual(await checkFirstNode(facts), expected));
  }
});
